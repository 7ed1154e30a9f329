//! Watches of pages and their events in the HTTP API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schedules::Recurrence;

/// A page whose main text is compared at intervals.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Watch {
    #[serde(flatten)]
    pub recurrence: Recurrence,
    pub url: String,
    pub every_s: u64,
    pub threshold: f64,
    /// Without its query, which may contain a secret.
    pub callback_url: Option<String>,
    /// Verifies the callbacks. Only the response to the creation has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub callback_secret: Option<String>,
    pub checks: u64,
    pub checked_at: Option<String>,
    /// Why the last check failed.
    pub error: Option<String>,
}

/// A change of a page, or the first of consecutive failed checks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct WatchEvent {
    pub watch_id: String,
    /// `watch.changed` or `watch.failed`.
    #[serde(rename = "type")]
    pub kind: String,
    pub url: String,
    /// Share of the words of both texts that differ, 0 to 1.
    pub change: Option<f64>,
    /// A unified diff from the text of the last change, or of the first check.
    pub diff: Option<String>,
    /// Whether the end of the diff is cut off.
    pub truncated: bool,
    pub error: Option<String>,
    pub created_at: String,
}
