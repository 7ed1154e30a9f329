//! The settings of the programs that work on stored documents.

use serde::Deserialize;

use crate::secrets::Secret;

/// The program that reads scanned pages.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ocr {
    pub program: String,
    pub languages: String,
}

/// The language model that writes answers.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Answers {
    pub endpoint: String,
    pub model: String,
    pub key_file: String,
    pub key: Secret,
    pub timeout_s: u16,
    pub prompt_bytes_max: u32,
}
