//! Reads the shape of a model from its `config.json`, and refuses every model that would be computed wrongly.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use protocol::models::Task;
use serde::Deserialize;
use serde_json::Value;

use super::{
    CONFIG, ConvertError, MODULES, POOLING, Recipe, TOKENS_MAX, json, optional, required,
    unsupported,
};
use crate::evaluate::is_harmless;

mod families;

pub(super) use families::{Distances, Rotations};

/// The kinds of encoders. The first three share their layers, and differ in names, positions and heads.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Family {
    Bert,
    Roberta,
    Distilbert,
    Deberta(Distances),
    ModernBert(Rotations),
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
    /// For each label of a detector, whether it means an attack.
    pub(super) attacks: Vec<bool>,
}

/// The fields of the file. The aliases are those of `DistilBERT` and `ModernBERT`.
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
    #[serde(alias = "activation", alias = "hidden_activation")]
    hidden_act: String,
    max_position_embeddings: usize,
    layer_norm_eps: Option<f32>,
    norm_eps: Option<f32>,
    classifier_pooling: Option<String>,
    pad_token_id: Option<u32>,
    position_embedding_type: Option<String>,
    problem_type: Option<String>,
    id2label: Option<BTreeMap<usize, String>>,
}

impl Config {
    pub(super) fn read(dir: &Path, recipe: &Recipe) -> Result<Self, ConvertError> {
        // The thorough detector brings its own head.
        let task = if recipe.thorough.is_some() { Task::Encoder } else { recipe.task };
        let bytes = required(dir, CONFIG)?;
        let family = family(&json(CONFIG, &bytes)?)?;
        let fields: Fields = json(CONFIG, &bytes)?;
        fields.check(&family, task).map_err(|why| unsupported(CONFIG, why))?;
        let padding_id = fields.pad_token_id.unwrap_or_else(|| (family == Family::Roberta).into());
        let first_position = if family == Family::Roberta { padding_id + 1 } else { 0 };
        let labels = fields.labels();
        let attacks = match task == Task::Detector {
            true => {
                attacks(&labels, &recipe.attack_labels).map_err(|why| unsupported(CONFIG, why))?
            }
            false => Vec::new(),
        };
        let pooling = match fields.classifier_pooling.as_deref() {
            _ if recipe.task == Task::Encoder => pooling(dir)?,
            Some("mean") => Pooling::Mean,
            Some(_) | None => Pooling::First,
        };
        // Without a table of positions, a model takes any length; its tables are written for this one.
        let positions_end = match family {
            Family::Deberta(_) | Family::ModernBert(_) => TOKENS_MAX,
            Family::Bert | Family::Roberta | Family::Distilbert => usize::MAX,
        };
        Ok(Self {
            family,
            hidden: fields.hidden_size,
            heads: fields.num_attention_heads,
            layers: fields.num_hidden_layers,
            epsilon: fields.norm_eps.or(fields.layer_norm_eps).unwrap_or(1e-12),
            padding_id: padding_id as i32,
            positions: first_position as usize..fields.max_position_embeddings.min(positions_end),
            has_independent_labels: labels.len() == 1
                || fields.problem_type.as_deref() == Some("multi_label_classification"),
            labels,
            pooling,
            attacks,
        })
    }
}

impl Fields {
    fn check(&self, family: &Family, task: Task) -> Result<(), String> {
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
            Task::Reader | Task::Tagger if matches!(family, Family::ModernBert(_)) => {
                return Err(format!("a {} cannot be a ModernBERT", task.name()));
            }
            Task::Encoder => "",
            Task::Classifier | Task::Reranker | Task::Detector => "ForSequenceClassification",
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
        Some("deberta-v2") => Distances::read(config).map(Family::Deberta),
        Some("modernbert") => Rotations::read(config).map(Family::ModernBert),
        _ => {
            let known = "bert, roberta, xlm-roberta, distilbert, deberta-v2 or modernbert";
            Err(unsupported(CONFIG, format!("model_type is {kind}, not {known}")))
        }
    }
}

/// For each label, whether it means an attack. A guess would turn a detector around, so only known names count.
fn attacks(labels: &[String], named: &[String]) -> Result<Vec<bool>, String> {
    if let Some(unknown) = named.iter().find(|name| !labels.contains(name)) {
        return Err(format!("the model has no label {unknown:?}, only {labels:?}"));
    }
    let is_attack = |label: &String| match named.is_empty() {
        true => !is_harmless(label),
        false => named.contains(label),
    };
    let attacks: Vec<bool> = labels.iter().map(is_attack).collect();
    let is_clear = attacks.contains(&true)
        && (attacks.contains(&false) || labels.len() == 1 && !named.is_empty());
    if is_clear {
        return Ok(attacks);
    }
    Err(format!("say with --attack-label which of the labels {labels:?} mean an attack"))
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
