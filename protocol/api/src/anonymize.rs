//! Anonymized texts in the HTTP API, and the form of their replacements.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The type of the names of persons. It needs a model.
pub const PERSON: &str = "PERSON";
/// Every type of entity.
pub const TYPES: [&str; 8] =
    [PERSON, "EMAIL_ADDRESS", "PHONE_NUMBER", "CREDIT_CARD", "SSN", "IBAN", "IP_ADDRESS", "SECRET"];
/// Texts in one request.
pub const TEXTS_MAX: usize = 1_000;
/// Characters of all texts of a request, and of one document of a job.
pub const CHARACTERS_MAX: usize = 1_000_000;
/// Characters of all texts of a request in which names are looked for: about half a minute of one core.
pub const NAMES_CHARACTERS_MAX: usize = 50_000;

/// A field with one of [`TYPES`], for the API document.
pub(super) enum EntityType {}

protocol::words! {
    EntityType, "EntityType": TYPES;
}

/// The form of a replacement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// The type and a number, such as `<EMAIL_ADDRESS_1>`.
    #[default]
    Label,
    /// One `*` for each character.
    Mask,
    /// The type and a digest that is keyed by the tenant.
    Hash,
}

impl Mode {
    /// Every mode with its name in the API.
    pub const NAMES: &[(&str, Self)] =
        &[("label", Self::Label), ("mask", Self::Mask), ("hash", Self::Hash)];
}

/// Which entities are replaced, and how. The documents of a job are stored with it, so its field names are data.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AnonymizeOptions {
    /// Some of [`TYPES`]. An empty set means all types that the cluster can find.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub entities: BTreeSet<String>,
    #[serde(default)]
    pub mode: Mode,
}

/// The class of a text: that of its most sensitive entity, whether or not this was replaced.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Sensitivity {
    #[default]
    Public,
    Internal,
    Sensitive,
    Restricted,
}

/// Response of `POST /v1/anonymize`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AnonymizeAnswer {
    /// One for each text, in order.
    pub results: Vec<AnonymizedText>,
    /// The types that were looked for. The results say nothing about other types.
    #[schema(value_type = Vec<EntityType>)]
    pub checked_types: Vec<String>,
}

/// A text whose entities are replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AnonymizedText {
    pub text: String,
    pub classification: Sensitivity,
    /// In the order of the text; they do not overlap.
    pub entities: Vec<ReplacedEntity>,
}

/// A piece of personal data or a secret that was replaced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplacedEntity {
    #[serde(rename = "type")]
    #[schema(value_type = EntityType)]
    pub kind: String,
    /// Its first character in the original text, from 0.
    pub start: usize,
    /// The character after its last one.
    pub end: usize,
    pub replacement: String,
}

impl AnonymizedText {
    /// Applies replacements to a text. They must be in order and must not overlap.
    #[must_use]
    pub fn new(original: &str, classification: Sensitivity, entities: Vec<ReplacedEntity>) -> Self {
        let mut text = String::with_capacity(original.len());
        let mut rest = original.chars();
        let mut position = 0;
        for entity in &entities {
            text.extend(rest.by_ref().take(entity.start.saturating_sub(position)));
            rest.by_ref().take(entity.end.saturating_sub(entity.start)).for_each(drop);
            text.push_str(&entity.replacement);
            position = entity.end;
        }
        text.push_str(rest.as_str());
        Self { text, classification, entities }
    }
}

/// Numbers the values of each type in the order of their first appearance.
#[derive(Debug, Default)]
pub struct Labels(BTreeMap<String, BTreeMap<String, usize>>);

impl Labels {
    /// The label of a value, such as `<EMAIL_ADDRESS_1>`.
    pub fn of(&mut self, kind: &str, value: String) -> String {
        let numbers = self.0.entry(kind.to_owned()).or_default();
        let next = numbers.len() + 1;
        format!("<{kind}_{}>", numbers.entry(value).or_insert(next))
    }
}
