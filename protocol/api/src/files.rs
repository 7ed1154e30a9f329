//! The account of a file that was read.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A part of the input that was left out. A verdict says nothing about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Unread {
    /// Such as `page 3`, or the name of an attachment.
    pub part: String,
    pub reason: String,
}

impl From<(String, String)> for Unread {
    fn from((part, reason): (String, String)) -> Self {
        Self { part, reason }
    }
}
