//! The reasons for which texts are not anonymized. No message contains a part of a text.

use actors::indexes::IndexError;
use actors::models::NotReady;
use actors::slots::SlotError;
use base::shares::Busy;

/// Why texts have no result.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AnonymizeError {
    /// The model has refused a part of the text at this position.
    #[error("the model for names cannot read this text")]
    Refused(usize),
    #[error("the recognisers cannot examine this text")]
    Panicked,
    #[error(transparent)]
    Busy(#[from] Busy),
    #[error("the model for names does not run: {0}")]
    NoModel(String),
    #[error("the cluster map is not known")]
    NoMap,
}

impl From<NotReady> for AnonymizeError {
    fn from(why: NotReady) -> Self {
        Self::NoModel(why.to_string())
    }
}

impl From<IndexError> for AnonymizeError {
    fn from(error: IndexError) -> Self {
        if matches!(error, IndexError::Slot(SlotError::Overloaded)) {
            return Self::Busy(Busy::Pool { pool: "batches" });
        }
        Self::NoModel(error.to_string())
    }
}
