//! The rights of users on one document. They are part of its record, so whatever reads the document also reads them.

use serde::{Deserialize, Serialize};

use crate::keys::Scope;
use crate::people::{Member, UserId};

/// Most grants of a document. They must fit into its record.
pub const GRANTS_MAX: usize = 100;

/// The role of a user on a document, the lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DocumentRole {
    Viewer,
    Editor,
    Owner,
}

/// Gives a user a role on a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGrant {
    pub user: UserId,
    pub role: DocumentRole,
}

/// The grants of a document, and whether it exists for users without one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    pub is_restricted: bool,
    /// At most one for each user.
    pub grants: Vec<UserGrant>,
    /// Changes since the document was created.
    pub changes: u64,
}

impl Access {
    /// The access of a new document, which a user owns if it has created it.
    #[must_use]
    pub fn of_creator(creator: Option<&Member>) -> Self {
        let owner = |user: &Member| UserGrant { user: user.id.clone(), role: DocumentRole::Owner };
        Self { grants: creator.map(owner).into_iter().collect(), ..Self::default() }
    }

    #[must_use]
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// The entity tag. It counts from 1, independently of the versions of the text.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.changes + 1
    }

    /// The role that a grant gives to a user.
    #[must_use]
    pub fn granted(&self, user: &UserId) -> Option<DocumentRole> {
        self.grants.iter().find(|grant| grant.user == *user).map(|grant| grant.role)
    }

    /// Whether the document does not exist for a user who is no admin.
    #[must_use]
    pub fn excludes(&self, user: &UserId) -> bool {
        self.is_restricted && self.granted(user).is_none()
    }

    /// Whether the document does not exist for a caller. Here and below, `None` is an API key or an operator.
    #[must_use]
    pub fn hides_from(&self, caller: Option<&Member>) -> bool {
        caller.is_some_and(|user| !user.is_admin() && self.excludes(&user.id))
    }

    /// Decides an action. A missing scope is reported before a hidden document, as it is before a missing one.
    pub fn check(&self, caller: Option<&Member>, action: Action) -> Result<(), Denial> {
        let Some(user) = caller else { return Ok(()) };
        let scope = action.scope();
        let has_scope = user.scopes.has(scope);
        if user.is_admin() && has_scope {
            return Ok(());
        }
        match self.granted(&user.id) {
            Some(role) if role >= action.role() => Ok(()),
            Some(_) => Err(Denial::Role(action.role())),
            None if !has_scope => Err(Denial::Scope(scope.included_in().unwrap_or(scope))),
            None if self.is_restricted => Err(Denial::Hidden),
            None if action == Action::Share => Err(Denial::Role(DocumentRole::Owner)),
            None => Ok(()),
        }
    }

    /// The highest role whose actions a caller may all take on a document that it sees.
    #[must_use]
    pub fn role_of(&self, caller: Option<&Member>) -> DocumentRole {
        let allowed = |action: &Action| self.check(caller, *action).is_ok();
        let highest = [Action::Share, Action::Edit].into_iter().find(allowed);
        highest.map_or(DocumentRole::Viewer, Action::role)
    }
}

/// The kinds of requests on a document that need different rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Read,
    Edit,
    Delete,
    /// Changes the access.
    Share,
}

impl Action {
    /// The scope that a caller without a grant needs.
    #[must_use]
    pub fn scope(self) -> Scope {
        match self {
            Self::Read => Scope::DocumentsRead,
            Self::Edit | Self::Delete | Self::Share => Scope::DocumentsWrite,
        }
    }

    fn role(self) -> DocumentRole {
        match self {
            Self::Read => DocumentRole::Viewer,
            Self::Edit => DocumentRole::Editor,
            Self::Delete | Self::Share => DocumentRole::Owner,
        }
    }
}

/// Why a user may not take an action on a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Denial {
    Hidden,
    /// The user has no grant, and its role lacks the scope for documents that this one includes. Older nodes cannot
    /// decode the narrower one.
    Scope(Scope),
    /// The action needs a grant with this role.
    Role(DocumentRole),
}
