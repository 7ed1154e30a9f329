//! Runs a model in 8 bits and in floats on this machine, and prints the speed of both and how well they agree.

use std::path::Path;
use std::time::Instant;

use inference::convert::Converted;
use inference::outputs::{self, Span};
use inference::{EngineChoice, Scorer};
use protocol::Name;
use protocol::models::Task;

use crate::failure::Failure;
use crate::output::Output;

/// Model-written questions, each with a passage. The last passage has no answer.
const SAMPLES: [(&str, &str); 4] = [
    (
        "When is the deposit due?",
        "Maria Keller rents the flat at Oak House from the first of April. The deposit of 2,400 euros is due two weeks \
         before the lease begins, and is returned within a month after it ends.",
    ),
    (
        "Who approved the repair?",
        "The pump in the north cellar failed twice last winter. Daniel Okafor approved its repair on Monday, and a \
         fitter from Leeds will bring the new seal as soon as the supplier has sent it.",
    ),
    (
        "How long are backups kept?",
        "Each night the service writes a backup to a second site. Backups are kept for six weeks, and a restore is \
         tested on the first day of every month. So far the results have been excellent.",
    ),
    (
        "What does the ticket cost?",
        "The museum in Lisbon shows maps, globes and instruments from four centuries. Sadly, the upper floor was \
         closed during our visit, and the guide could not tell us when it would open again.",
    ),
];

/// Names the version of the package, because later ones have an uploader of telemetry.
const GET_RUNTIME: &str = "ONNX Runtime was not found here; it is usually faster than the built-in engine. To get it, \
    run `pip install --no-deps --target DIR onnxruntime==1.28.0` on each node, and set inference.library to \
    DIR/onnxruntime/capi";

/// The results of one precision on one engine.
struct Run {
    results: Vec<Vec<f32>>,
    ms_per_text: f64,
}

pub(super) fn print(int8: &Converted, float: &Converted, output: Output) -> Result<(), Failure> {
    let task = int8.manifest.task;
    let is_pair = matches!(task, Task::Reranker | Task::Reader);
    let texts =
        SAMPLES.map(
            |(question, passage)| {
                if is_pair { outputs::pair(question, passage) } else { passage.to_owned() }
            },
        );
    let texts = texts.each_ref().map(String::as_str);
    let int8_dir = tempfile::tempdir()?;
    let float_dir = tempfile::tempdir()?;
    int8.write(int8_dir.path())?;
    float.write(float_dir.path())?;
    let report = |engine: EngineChoice, name: &str| -> Result<f64, String> {
        let rounded = run(int8_dir.path(), engine, &texts)?;
        let exact = run(float_dir.path(), engine, &texts)?;
        let agreement = agreement(task, &int8.manifest.labels, &rounded.results, &exact.results);
        output.note(&format!(
            "{name}: {:.0} ms for a short text in 8 bits, {:.0} ms in floats; on {} texts, {agreement}",
            rounded.ms_per_text,
            exact.ms_per_text,
            texts.len(),
        ));
        Ok(rounded.ms_per_text)
    };
    let built_in = report(EngineChoice::Rten, "built-in engine");
    let built_in =
        built_in.map_err(|why| Failure::failed(format!("the model does not run: {why}")))?;
    match report(EngineChoice::Ort, "ONNX Runtime") {
        Ok(ms) if ms < built_in => {
            output.note("ONNX Runtime is faster here, and nodes use it if they find its library")
        }
        Ok(_) => {}
        Err(why) => {
            output.detail(&why);
            output.note(GET_RUNTIME);
        }
    }
    Ok(())
}

fn run(dir: &Path, engine: EngineChoice, texts: &[&str]) -> Result<Run, String> {
    let mut scorer = Scorer::load(dir, engine, None)?;
    let began = Instant::now();
    let results = scorer.score(texts)?;
    Ok(Run { results, ms_per_text: began.elapsed().as_secs_f64() * 1e3 / texts.len() as f64 })
}

fn agreement(task: Task, labels: &[Name], rounded: &[Vec<f32>], exact: &[Vec<f32>]) -> String {
    let pairs = rounded.iter().zip(exact);
    match task {
        Task::Encoder => {
            let cosines = pairs.map(|(a, b)| a.iter().zip(b).map(|(a, b)| a * b).sum::<f32>());
            format!("the least cosine of both is {:.3}", cosines.fold(1.0, f32::min))
        }
        Task::Detector => {
            let differences = pairs.map(|(a, b)| (a[0] - b[0]).abs());
            format!("their log-odds differ by at most {:.2}", differences.fold(0.0, f32::max))
        }
        Task::Classifier | Task::Reranker => {
            let differences = pairs.flat_map(|(a, b)| a.iter().zip(b).map(|(a, b)| (a - b).abs()));
            format!("their scores differ by at most {:.3}", differences.fold(0.0, f32::max))
        }
        Task::Reader => {
            let answer =
                |numbers| Span::of(numbers).filter(|span| span.margin > 0.0).map(|span| span.bytes);
            format!(
                "{} have the same answer",
                pairs.filter(|(a, b)| answer(a) == answer(b)).count()
            )
        }
        Task::Tagger => {
            let names = |numbers| {
                let all = outputs::entities(numbers, labels).into_iter().flatten();
                all.map(|entity| (entity.kind, entity.bytes)).collect::<Vec<_>>()
            };
            format!("{} have the same names", pairs.filter(|(a, b)| names(a) == names(b)).count())
        }
    }
}
