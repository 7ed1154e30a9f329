//! Converts published models and compares their results with known ones. `SKEP_HUB` names a folder with their files.

use std::path::{Path, PathBuf};

use inference::convert::{CONFIG, POOLING, Precision, Recipe, WEIGHTS, check, convert};
use inference::outputs::{Span, entities, pair};
use inference::{EngineChoice, Scorer, bundle};
use protocol::Name;
use protocol::models::Task;

const RERANKER: &str = "cross-encoder/ms-marco-MiniLM-L6-v2";
const QUESTION: &str = "How many people live in Berlin?";
const ANSWER: &str = "Berlin had a population of 3,520,031 registered inhabitants in an area of 891.82 square kilometers.";
const OTHER: &str = "Berlin is well known for its museums.";
const BERT: &str = r#"{"model_type": "bert", "architectures": ["BertModel"], "hidden_size": 4,
    "num_attention_heads": 2, "num_hidden_layers": 1, "hidden_act": "gelu", "max_position_embeddings": 8}"#;

struct Model {
    scorer: Scorer,
    labels: Vec<Name>,
}

impl Model {
    /// The model on each engine, with windows of 64 tokens, so that a short text has several.
    fn load(repository: &str, task: Task, precision: Precision) -> Vec<Self> {
        let Some(hub) = std::env::var_os("SKEP_HUB").map(PathBuf::from) else {
            skip::skipped(repository, "SKEP_HUB names no folder");
            return Vec::new();
        };
        let recipe = Recipe::new(task, precision);
        let mut converted = convert(&hub.join(repository), &recipe).expect("a known model");
        converted.manifest.tokens_max = 64;
        let dir = tempfile::tempdir().expect("a folder");
        converted.write(dir.path()).expect("room on the disk");
        let mut models = Vec::new();
        for engine in engines() {
            let scorer = Scorer::load(dir.path(), engine, None).expect("a valid bundle");
            models.push(Self { scorer, labels: converted.manifest.labels.clone() });
        }
        models
    }

    fn score(&mut self, text: &str) -> Vec<f32> {
        self.scorer.score(&[text]).expect("a result").remove(0)
    }
}

fn engines() -> Vec<EngineChoice> {
    if std::env::var_os("ORT_DYLIB_PATH").is_none() {
        skip::skipped("ONNX Runtime", "set ORT_DYLIB_PATH");
        return vec![EngineChoice::Rten];
    }
    vec![EngineChoice::Rten, EngineChoice::Ort]
}

#[test]
fn a_reranker_gives_the_scores_of_its_model_card() {
    for (precision, tolerance) in [(Precision::Float, 0.001), (Precision::Int8, 0.4)] {
        for mut model in Model::load(RERANKER, Task::Reranker, precision) {
            for (passage, published) in [(ANSWER, 8.607), (OTHER, -4.320)] {
                let score = model.score(&pair(QUESTION, passage))[0];
                assert!(
                    (score - published).abs() < tolerance,
                    "{precision:?}: {score}, not {published}"
                );
            }
        }
    }
}

#[test]
fn a_reader_finds_an_answer_beyond_its_first_window() {
    let repository = "deepset/tinyroberta-squad2";
    for mut model in Model::load(repository, Task::Reader, Precision::Int8) {
        let passage = format!("{}{ANSWER}", "The café </s> in Rome is open. ".repeat(8));
        let span = Span::of(&model.score(&pair(QUESTION, &passage))).unwrap();
        assert_eq!((&passage[span.bytes], span.margin > 0.0), ("3,520,031", true));
        assert!(Span::of(&model.score(&pair(QUESTION, OTHER))).unwrap().margin < 0.0);
        assert_eq!(Span::of(&model.score(&pair(&QUESTION.repeat(20), ""))), None);
    }
}

#[test]
fn a_tagger_finds_each_name_once_in_overlapping_windows() {
    let repository = "dslim/bert-base-NER";
    for mut model in Model::load(repository, Task::Tagger, Precision::Int8) {
        let text = "Yesterday the café paid Wolfgang Schmitzberger for it. ".repeat(12);
        let found = entities(&model.score(&text), &model.labels).unwrap();
        let found: Vec<_> =
            found.iter().map(|one| (&*one.kind, &text[one.bytes.clone()])).collect();
        assert_eq!(found, [("per", "Wolfgang Schmitzberger"); 12]);
        assert_eq!(entities(&model.score(""), &model.labels), Some(Vec::new()));
    }
}

#[test]
fn deberta_and_modernbert_give_the_scores_of_transformers() {
    engines().into_iter().for_each(check_scores_of_transformers);
}

#[cfg(test)]
fn check_scores_of_transformers(engine: EngineChoice) {
    for kind in ["deberta", "deberta-unshared", "modernbert"] {
        let source =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/models").join(kind);
        let expected = std::fs::read(source.join("expected.json")).unwrap();
        let expected: Vec<(String, [f32; 2])> = serde_json::from_slice(&expected).unwrap();
        let texts = Vec::from_iter(expected.iter().map(|(text, _)| text.as_str()));
        let scores = |recipe: &Recipe| {
            let dir = tempfile::tempdir().unwrap();
            convert(&source, recipe).unwrap().write(dir.path()).unwrap();
            Scorer::load(dir.path(), engine, None).unwrap().score(&texts).unwrap()
        };
        let mut detector = Recipe::new(Task::Detector, Precision::Float);
        detector.attack_labels.extend((kind == "deberta-unshared").then(|| "LABEL_1".to_owned()));
        let [exact, rounded] = [Precision::Float, Precision::Int8]
            .map(|it| scores(&Recipe::new(Task::Classifier, it)));
        for (at, ((_, [harmless, attack]), odds)) in
            expected.iter().zip(scores(&detector)).enumerate()
        {
            assert!((exact[at][1] - attack).abs() < 1e-4, "{kind} {at}: {exact:?}, not {attack}");
            assert!(
                (rounded[at][1] - attack).abs() < 0.1,
                "{kind} {at}: {rounded:?}, not {attack}"
            );
            assert!((odds[0] - (attack / harmless).ln()).abs() < 1e-3, "{kind} {at}: {odds:?}");
        }
    }
}

fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a folder");
    for (name, content) in files {
        let path = dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap_or_else(|| Path::new("."))).expect("a folder");
        std::fs::write(path, content).expect("room on the disk");
    }
    dir
}

#[test]
fn a_model_that_would_be_computed_wrongly_is_refused() {
    let refusal = |files: &[(&str, &str)], task| {
        check(folder(files).path(), &Recipe::new(task, Precision::Int8)).unwrap_err().to_string()
    };
    assert_eq!(
        refusal(&[(CONFIG, &BERT.replace("gelu", "relu"))], Task::Encoder),
        r#"config.json: the activation is "relu", not "gelu""#
    );
    assert_eq!(
        refusal(&[(CONFIG, BERT)], Task::Reader),
        r#"config.json: a reader needs a model ForQuestionAnswering, not "BertModel""#
    );
    assert_eq!(
        refusal(&[(CONFIG, &BERT.replace("Model", "ForSequenceClassification"))], Task::Reranker),
        "config.json: a reranker has one label, not 2"
    );
    assert_eq!(
        refusal(
            &[(CONFIG, BERT), (POOLING, r#"{"pooling_mode_max_tokens": true}"#)],
            Task::Encoder
        ),
        "1_Pooling/config.json: only the mean of the tokens or the first token is supported"
    );
}

#[test]
fn a_pointer_of_git_lfs_is_named_as_the_cause() {
    let pointer = "version https://git-lfs.github.com/spec/v1\n";
    let dir = folder(&[(CONFIG, BERT), (bundle::TOKENIZER, "{}"), (WEIGHTS, pointer)]);
    let recipe = Recipe::new(Task::Encoder, Precision::Int8);
    let error = convert(dir.path(), &recipe).map(drop).unwrap_err().to_string();
    assert_eq!(error, "model.safetensors: not a safetensors file; is it a pointer of Git LFS?");
}
