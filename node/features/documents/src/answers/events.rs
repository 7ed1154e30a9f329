//! The events of a streamed answer.

use api::search::CitedAnswer;
use axum::body::Bytes;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use web::event_stream::event;

/// The data of an event `delta`, or of the last event, `done`.
#[derive(Debug, Serialize, ToSchema)]
#[serde(untagged)]
pub(super) enum AnswerEventData {
    /// The next part of the text, which is not yet checked.
    Delta { text: String },
    /// The checked answer, which replaces the parts.
    #[schema(value_type = CitedAnswer)]
    Done(Value),
}

impl AnswerEventData {
    pub(super) fn delta(text: &str) -> Self {
        Self::Delta { text: text.to_owned() }
    }

    /// The event as it is sent, with `number` as its id.
    pub(super) fn render(&self, number: u64) -> Option<Bytes> {
        let name = match self {
            Self::Delta { .. } => "delta",
            Self::Done(_) => "done",
        };
        event(number, name, self)
    }
}
