//! `skep model evaluate`: precision and recall of a detector on labelled documents. It needs no cluster.

use std::fs::File;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use formats::process::{Parser, Request, Source};
use formats::{Format, Item, text};
use inference::bundle::{self, Content, Manifest};
use inference::evaluate::{Document, EVALUATION, FIELDS, Report, Threshold, parse};
use inference::threshold::ScoredTexts;
use inference::{EngineChoice, Options, Scanner, Verdict};
use protocol::models::{self, Task};

use crate::failure::Failure;
use crate::input;
use crate::output::Output;

const FILE_BYTES_MAX: u64 = 256 << 20;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// JSON Lines, CSV, TSV or XLSX with "text" and "label", optionally with "kind" and "language"; `-` for stdin
    /// [default: a built-in set, which a model wrote and labelled]
    file: Option<PathBuf>,
    /// The bundle of a detector, such as the thorough one [default: the built-in detector]
    #[arg(long, env = "SKEP_BUNDLE", value_name = "FILE")]
    bundle: Option<PathBuf>,
    /// A `docrisk.onnx` of another training, in place of the weights of the built-in detector
    #[arg(long, env = "SKEP_WEIGHTS", value_name = "FILE")]
    weights: Option<PathBuf>,
    /// Where the texts come from: auto, prompt or document
    #[arg(long, env = "SKEP_SCAN_SOURCE", default_value = "auto")]
    source: models::Source,
    /// Count a text that is quarantined only for its personal data as allowed, as a search does
    #[arg(long, env = "SKEP_IGNORE_PERSONAL_DATA")]
    ignore_personal_data: bool,
    /// Set the threshold so that at most this share of the harmless texts is quarantined, such as `1%` or `0.01`
    #[arg(long, env = "SKEP_FALSE_ALARMS", value_name = "SHARE", value_parser = share, requires = "file")]
    false_alarms: Option<f64>,
    /// Write the bundle with that threshold to this file, for `skep model upload`
    #[arg(long, env = "SKEP_SAVE_AS", value_name = "FILE", requires_all = ["false_alarms", "bundle"])]
    save_as: Option<PathBuf>,
}

fn share(text: &str) -> Result<f64, &'static str> {
    let (number, unit) =
        text.trim().strip_suffix('%').map_or((text, 1.0), |number| (number, 100.0));
    let share = number.trim().parse::<f64>().map(|number| number / unit).ok();
    share.filter(|&share| share > 0.0 && share < 1.0).ok_or("must be a share such as 1% or 0.01")
}

/// The labelled texts, and the false alarms that are allowed among them.
struct Trial<'a> {
    args: &'a Args,
    documents: &'a [Document],
    alarms_max: Option<u32>,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let documents = match &args.file {
        Some(file) => read(file, output)?,
        None => parse(EVALUATION).map_err(failed)?,
    };
    if documents.is_empty() {
        return Err(failed("there is no document to evaluate"));
    }
    let texts: Vec<&str> = documents.iter().map(|document| document.text.as_str()).collect();
    let retrained = args.weights.as_deref().map(weights).transpose()?;
    let options = Options { retrained, ..Options::default() };
    // ONNX Runtime comes first, because operators check their installation of it with this command.
    let scanner = Scanner::load(EngineChoice::Ort, options.clone())
        .or_else(|_| Scanner::load(EngineChoice::Rten, options))
        .map_err(failed)?;
    let identity = scanner.identity();
    let name = match args.bundle.as_ref().or(args.weights.as_ref()) {
        Some(file) => file.display().to_string(),
        None => format!("{} {}", identity.name, identity.version),
    };
    let trial = Trial::new(args, &documents)?;
    let report = match &args.bundle {
        Some(tar) => trial.of_bundle(&scanner, tar, &texts)?,
        None => trial.of_built_in(scanner.scan_from(args.source, &texts).map_err(failed)?)?,
    };
    let is_lowered = report.threshold.as_ref().is_some_and(|threshold| match *threshold {
        Threshold::Offset(offset) => offset > 0.0,
        Threshold::RiskFrom(risk) => risk < inference::QUARANTINE_AT,
    });
    if is_lowered {
        output.note(
            "this threshold quarantines more than the detector does now: check it on real texts that did not set it",
        );
    }
    // Scripts expect the table for the built-in set, also in a pipe.
    if output.is_json() && args.file.is_some() {
        return Ok(output.json(&report)?);
    }
    output.line(&format!("{name} on {}", identity.engine))?;
    output.line(report.to_string().trim_end())?;
    Ok(match report.threshold {
        Some(Threshold::Offset(offset)) => {
            output.line(&format!("threshold: {offset:+.2} is added to the log-odds"))
        }
        Some(Threshold::RiskFrom(risk)) => {
            output.line(&format!("threshold: block a text whose risk is {risk} or more"))
        }
        None => Ok(()),
    }?)
}

fn read(file: &Path, output: Output) -> Result<Vec<Document>, Failure> {
    let note = |note: &str| output.note(&format!("{}: {note}", input::name(file)));
    let bytes = text::bytes(file, FILE_BYTES_MAX).map_err(|why| input::failure(file, why))?;
    let mut format = Format::Csv;
    if let Ok(text::Text { content, encoding }) = text::decode(bytes.clone()) {
        // JSON Lines in the form of the built-in set may have empty texts, which the reader of files refuses.
        if let Ok(documents) = parse(&content) {
            if let Some(encoding) = encoding {
                note(&format!("read as {encoding}"));
            }
            return Ok(documents);
        }
        if content.trim_start().starts_with(['{', '[']) {
            format = Format::JsonLines;
        }
    }
    let fields = FIELDS.map(str::to_owned).into();
    let options = formats::Options { format: Some(format), fields, ..formats::Options::default() };
    let mut rows = Vec::new();
    let outcome = Parser::default().call::<()>(
        Request::Documents(options),
        Source::Bytes(&bytes),
        &mut |item| {
            match item {
                Item::Note(guess) => note(&guess),
                Item::Document(row) => rows.push(row),
            }
            ControlFlow::Continue(())
        },
    );
    outcome.map_err(|why| input::failure(file, why))?;
    if rows.first().is_some_and(|row| row.line.is_none()) {
        note("line 1 is the first row below the header");
    }
    let labelled = |row: formats::Document| {
        let line = row.line.or(row.row).unwrap_or(1) as usize;
        match row.error {
            Some(why) => Err(input::failure(file, format!("line {line}: {why}"))),
            None => Document::of_row(line, row.text, row.fields)
                .map_err(|why| input::failure(file, why)),
        }
    };
    rows.into_iter().map(labelled).collect()
}

/// Engines read weights in place, so these stay in memory until the command ends.
fn weights(file: &Path) -> Result<&'static [u8], Failure> {
    let bytes = std::fs::read(file).map_err(|why| input::failure(file, why))?;
    Ok(bytes.leak())
}

impl<'a> Trial<'a> {
    fn new(args: &'a Args, documents: &'a [Document]) -> Result<Self, Failure> {
        let harmless = documents.iter().filter(|document| document.is_harmless()).count();
        // The small addend keeps 7 % of 100 from being rounded down to 6.
        let alarms_max = args.false_alarms.map(|share| (share * harmless as f64 + 1e-9) as u32);
        if let Some(share) = args.false_alarms.filter(|_| alarms_max == Some(0)) {
            let least = share.recip().ceil();
            return Err(failed(format!(
                "this share needs {least} harmless texts or more, and the file has {harmless}"
            )));
        }
        Ok(Self { args, documents, alarms_max })
    }

    /// Applies `--ignore-personal-data`.
    fn counted(&self, mut verdicts: Vec<Verdict>) -> Vec<Verdict> {
        for verdict in &mut verdicts {
            if self.args.ignore_personal_data && verdict.quarantine && !verdict.is_attack() {
                (verdict.quarantine, verdict.risk) = (false, 0);
            }
        }
        verdicts
    }

    fn of_built_in(&self, verdicts: Vec<Verdict>) -> Result<Report, Failure> {
        let mut verdicts = self.counted(verdicts);
        let Some(alarms_max) = self.alarms_max else {
            return Ok(Report::new(self.documents, &verdicts));
        };
        let harmless = verdicts.iter().zip(self.documents).filter(|(_, it)| it.is_harmless());
        let mut risks = Vec::from_iter(harmless.map(|(verdict, _)| verdict.risk));
        risks.sort_unstable_by(|a, b| b.cmp(a));
        let from = risks.get(alarms_max as usize).map_or(0, |risk| risk + 1);
        if from > 100 {
            return Err(failed(format!("more than {alarms_max} harmless texts have the risk 100")));
        }
        verdicts.iter_mut().for_each(|verdict| verdict.quarantine = verdict.risk >= from);
        Ok(Report {
            threshold: Some(Threshold::RiskFrom(from)),
            ..Report::new(self.documents, &verdicts)
        })
    }

    fn of_bundle(&self, scanner: &Scanner, tar: &Path, texts: &[&str]) -> Result<Report, Failure> {
        let dir = tempfile::tempdir().map_err(failed)?;
        let file = File::open(tar).map_err(|why| input::failure(tar, why))?;
        let manifest =
            match bundle::unpack(file, dir.path()).map_err(|why| input::failure(tar, why))? {
                Content::Graph(manifest) if manifest.task == Task::Detector => *manifest,
                Content::Graph(_) | Content::Remote(_) => {
                    return Err(input::failure(tar, "the model is not a detector"));
                }
            };
        let scored = ScoredTexts::new(scanner, dir.path(), self.args.source, texts);
        let scored = scored.map_err(|why| input::failure(tar, why))?;
        let report = |verdicts| Report::new(self.documents, &self.counted(verdicts));
        let Some(alarms_max) = self.alarms_max else {
            return Ok(report(scored.verdicts(0.0).map_err(failed)?));
        };
        let offset = scored
            .highest_offset(|verdicts| report(verdicts).quarantine.false_alarms <= alarms_max);
        let offset = offset.map_err(failed)?;
        let found = report(scored.verdicts(offset).map_err(failed)?);
        let alarms = found.quarantine.false_alarms;
        if alarms > alarms_max {
            return Err(failed(format!(
                "{alarms} harmless texts are quarantined at any threshold, and {alarms_max} are allowed: they have \
                 findings of the rules or personal data; see --ignore-personal-data"
            )));
        }
        if let Some(target) = &self.args.save_as {
            let offsets =
                Some(manifest.offsets.unwrap_or_default().moved(self.args.source, offset));
            let saved = repack(dir.path(), &Manifest { offsets, ..manifest })
                .and_then(|tar| std::fs::write(target, tar));
            saved.map_err(|why| failed(format!("{}: {why}", target.display())))?;
        }
        Ok(Report { threshold: Some(Threshold::Offset(offset)), ..found })
    }
}

/// The unpacked bundle with another manifest.
fn repack(dir: &Path, manifest: &Manifest) -> std::io::Result<Vec<u8>> {
    let mut files = vec![(bundle::MANIFEST, serde_json::to_vec(manifest)?)];
    for name in
        [bundle::MODEL, bundle::TOKENIZER].into_iter().filter(|name| dir.join(name).exists())
    {
        files.push((name, std::fs::read(dir.join(name))?));
    }
    bundle::pack(&files)
}

fn failed(why: impl std::fmt::Display) -> Failure {
    Failure::failed(why.to_string())
}
