//! Reads the shape of a model from its `config.json`, and refuses every model that would be computed wrongly.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use protocol::models::Task;
use serde::Deserialize;
use serde_json::Value;

use super::{CONFIG, ConvertError, MODULES, POOLING, json, optional, required, unsupported};

/// The encoders that share their layers, and differ in names, positions and heads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    Bert,
    Roberta,
    Distilbert,
}

/// How an encoder makes one vector from those of the tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pooling {
    Mean,
    First,
}

/// The shape of a model.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) family: Family,
    pub(super) hidden: usize,
    pub(super) heads: usize,
    pub(super) layers: usize,
    pub(super) epsilon: f32,
    pub(super) padding_id: i32,
    /// The rows of the table of positions that tokens use.
    pub(super) positions: Range<usize>,
    pub(super) labels: Vec<String>,
    /// Whether each label has a probability of its own.
    pub(super) has_independent_labels: bool,
    pub(super) pooling: Pooling,
}

/// The fields of the file. The aliases are those of `DistilBERT`.
#[derive(Deserialize)]
struct Fields {
    #[serde(default)]
    architectures: Vec<String>,
    #[serde(alias = "dim")]
    hidden_size: usize,
    #[serde(alias = "n_heads")]
    num_attention_heads: usize,
    #[serde(alias = "n_layers")]
    num_hidden_layers: usize,
    #[serde(alias = "activation")]
    hidden_act: String,
    max_position_embeddings: usize,
    layer_norm_eps: Option<f32>,
    pad_token_id: Option<u16>,
    position_embedding_type: Option<String>,
    problem_type: Option<String>,
    id2label: Option<BTreeMap<usize, String>>,
}

impl Config {
    pub(super) fn read(dir: &Path, task: Task) -> Result<Self, ConvertError> {
        let bytes = required(dir, CONFIG)?;
        let family = family(&json(CONFIG, &bytes)?)?;
        let fields: Fields = json(CONFIG, &bytes)?;
        fields.check(task).map_err(|why| unsupported(CONFIG, why))?;
        let padding_id = fields.pad_token_id.unwrap_or_else(|| (family == Family::Roberta).into());
        let first_position = if family == Family::Roberta { padding_id + 1 } else { 0 };
        let labels = fields.labels();
        Ok(Self {
            family,
            hidden: fields.hidden_size,
            heads: fields.num_attention_heads,
            layers: fields.num_hidden_layers,
            epsilon: fields.layer_norm_eps.unwrap_or(1e-12),
            padding_id: padding_id.into(),
            positions: first_position.into()..fields.max_position_embeddings,
            has_independent_labels: labels.len() == 1
                || fields.problem_type.as_deref() == Some("multi_label_classification"),
            labels,
            pooling: if task == Task::Encoder { pooling(dir)? } else { Pooling::Mean },
        })
    }
}

impl Fields {
    fn check(&self, task: Task) -> Result<(), String> {
        if self.hidden_act != "gelu" {
            return Err(format!("the activation is {:?}, not \"gelu\"", self.hidden_act));
        }
        if let Some(kind) = self.position_embedding_type.as_ref().filter(|kind| *kind != "absolute")
        {
            return Err(format!("the positions are {kind:?}, not \"absolute\""));
        }
        if self.hidden_size == 0 || !self.hidden_size.is_multiple_of(self.num_attention_heads) {
            return Err("hidden_size is no multiple of num_attention_heads".to_owned());
        }
        let head = match task {
            Task::Encoder | Task::Detector => "",
            Task::Classifier | Task::Reranker => "ForSequenceClassification",
            Task::Reader => "ForQuestionAnswering",
            Task::Tagger => "ForTokenClassification",
        };
        if let Some(other) = self.architectures.first().filter(|name| !name.ends_with(head)) {
            return Err(format!("a {} needs a model {head}, not {other:?}", task.name()));
        }
        if task == Task::Reranker && self.labels().len() != 1 {
            return Err(format!("a reranker has one label, not {}", self.labels().len()));
        }
        Ok(())
    }

    /// The library `transformers` leaves its two default labels out of the file.
    fn labels(&self) -> Vec<String> {
        match &self.id2label {
            Some(labels) => labels.values().cloned().collect(),
            None => vec!["LABEL_0".to_owned(), "LABEL_1".to_owned()],
        }
    }
}

fn family(config: &Value) -> Result<Family, ConvertError> {
    let kind = &config["model_type"];
    match kind.as_str() {
        Some("bert") => Ok(Family::Bert),
        Some("roberta" | "xlm-roberta") => Ok(Family::Roberta),
        Some("distilbert") => Ok(Family::Distilbert),
        _ => {
            let why = format!("model_type is {kind}, not bert, roberta, xlm-roberta or distilbert");
            Err(unsupported(CONFIG, why))
        }
    }
}

fn pooling(dir: &Path) -> Result<Pooling, ConvertError> {
    if let Some(bytes) = optional(dir, MODULES)? {
        let modules: Vec<Value> = json(MODULES, &bytes)?;
        let is_known = |kind: &&str| {
            ["Transformer", "Pooling", "Normalize"].iter().any(|end| kind.ends_with(end))
        };
        let mut kinds = modules.iter().filter_map(|module| module["type"].as_str());
        if let Some(other) = kinds.find(|kind| !is_known(kind)) {
            return Err(unsupported(MODULES, format!("the step {other:?} is not supported")));
        }
    }
    let Some(bytes) = optional(dir, POOLING)? else { return Ok(Pooling::Mean) };
    let modes: BTreeMap<String, Value> = json(POOLING, &bytes)?;
    let chosen = modes.iter().filter_map(|(name, value)| match value {
        Value::Bool(true) => name.strip_prefix("pooling_mode_"),
        _ if name == "pooling_mode" => value.as_str(),
        Value::Null
        | Value::Bool(_)
        | Value::Number(_)
        | Value::String(_)
        | Value::Array(_)
        | Value::Object(_) => None,
    });
    match chosen.collect::<Vec<_>>()[..] {
        ["mean_tokens" | "mean"] => Ok(Pooling::Mean),
        ["cls_token" | "cls"] => Ok(Pooling::First),
        _ => {
            Err(unsupported(POOLING, "only the mean of the tokens or the first token is supported"))
        }
    }
}
