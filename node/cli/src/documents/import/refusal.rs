//! The reasons for which the access of one document, or a legal hold, refuses its change. Such a document fails alone.

use std::fmt;

use client::ClientError;

use crate::failure::hints;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refusal {
    /// The external id belongs to a restricted document on which the user has no grant.
    Hidden,
    ReadOnly,
    /// The user may not delete the document.
    Undeletable,
    Held,
}

impl Refusal {
    /// The refusal behind a failed write. A missing scope is none, because it would fail every document.
    pub(super) fn of_write(error: &ClientError) -> Option<Self> {
        let problem = error.problem()?;
        if problem.status == 409 && problem.detail == "the id of a document is taken" {
            return Some(Self::Hidden);
        }
        hints::missing_role(problem).map(|_| Self::ReadOnly)
    }

    pub(super) fn of_deletion(error: &ClientError) -> Option<Self> {
        let problem = error.problem()?;
        if problem.status == 409 && problem.detail.ends_with("is under a legal hold") {
            return Some(Self::Held);
        }
        hints::missing_role(problem).map(|_| Self::Undeletable)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Hidden => "not stored: its document is restricted, and you have no grant on it",
            Self::ReadOnly => "not stored: you may only read its document",
            Self::Undeletable => "not deleted: you need the role owner on its document",
            Self::Held => "not deleted: its collection is under a legal hold",
        })
    }
}
