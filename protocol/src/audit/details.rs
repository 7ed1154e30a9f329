//! The details of an audit record: whose rights a call has changed, and which documents it has shown.
//!
//! Invariant: details have ids, roles and scopes, and no content, address or title.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::hash::Parts;
use crate::Digest;

/// The target of a key that a command creates. The state machine appends the number.
pub const NEW_KEY: &str = "key:";
/// The beginning of every hash that covers details, so that a verifier notices when they are left out.
pub const MARK: [u8; 8] = [0xde; 8];

/// The effect of a call on one user, role, key, document or collection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = AuditDetail)]
pub struct Detail {
    pub action: Action,
    /// `user:NAME`, `role:NAME`, `group:NAME`, `key:NUMBER`, `document:ID`, `collection:NAME`, `plan:NAME` or
    /// `sign_in:rules`.
    pub target: String,
    /// The role of a user, the scopes of a role or a key, the access of a document, or the rules of a collection.
    pub before: Vec<String>,
    /// The same after the call.
    pub after: Vec<String>,
}

/// The kind of a detail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = AuditAction)]
pub enum Action {
    Created,
    Changed,
    Deleted,
    Read,
    SignInFailed,
}

impl Action {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Changed => "changed",
            Self::Deleted => "deleted",
            Self::Read => "read",
            Self::SignInFailed => "sign_in_failed",
        }
    }
}

impl Detail {
    /// A detail that changes no right.
    #[must_use]
    pub fn of(action: Action, target: String) -> Self {
        Self { action, target, before: Vec::new(), after: Vec::new() }
    }

    /// The change of a target, whose rights are `None` while it does not exist. Equal rights have no detail.
    #[must_use]
    pub fn of_change(
        target: String,
        before: Option<Vec<String>>,
        after: Option<Vec<String>>,
    ) -> Option<Self> {
        let action = match (&before, &after) {
            _ if before == after => return None,
            (None, _) => Action::Created,
            (_, None) => Action::Deleted,
            (Some(_), Some(_)) => Action::Changed,
        };
        Some(Self {
            action,
            target,
            before: before.unwrap_or_default(),
            after: after.unwrap_or_default(),
        })
    }

    /// About the size of its encoding.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let texts = self.before.iter().chain(&self.after).chain([&self.target]);
        texts.map(|text| text.len() + 4).sum()
    }
}

/// The `response_sha256` of a record. It covers the details, so that the hash of the record does too and keeps its
/// released form.
#[must_use]
pub fn covered(outcome: Digest, details: &[Detail]) -> Digest {
    if details.is_empty() {
        return outcome;
    }
    let mut parts = Parts::empty();
    parts.text("skep-details-1");
    parts.shown(outcome);
    for Detail { action, target, before, after } in details {
        parts.text(action.name());
        parts.text(target);
        for rights in [before, after] {
            parts.shown(rights.len());
            rights.iter().for_each(|right| parts.text(right));
        }
    }
    let mut digest = parts.digest();
    digest.0[..MARK.len()].copy_from_slice(&MARK);
    digest
}
