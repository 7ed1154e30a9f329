//! JSON types of the HTTP API for the feedback on answers.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::Versioned;

/// Whether an answer has helped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Rating {
    Up,
    Down,
}

impl Rating {
    /// The word in JSON and in queries.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Up => "up",
            Self::Down => "down",
        }
    }
}

/// The rating of an answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Feedback {
    pub answer_id: String,
    pub rating: Rating,
    pub comment: Option<String>,
    /// When it is deleted: 90 days after the answer.
    pub expires_at: String,
    #[serde(flatten)]
    pub versioned: Versioned,
}
