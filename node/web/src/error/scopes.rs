//! The refusal of a caller who lacks a scope.

use protocol::keys::Scope;

use super::Problem;

impl Problem {
    /// 403 that names the scopes of which the caller needs one, the narrower one last.
    #[must_use]
    pub fn lacks(scope: Scope) -> Self {
        match scope.included_in() {
            Some(wider) => {
                Self::scope_missing(format_args!("{} or {}", wider.name(), scope.name()))
            }
            None => Self::scope_missing(scope.name()),
        }
    }
}
