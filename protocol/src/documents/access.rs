//! The rights of users on a document. Its own grants are part of its record, and those of its collection come with the
//! caller.
//!
//! Invariant: each restriction holds by itself. A grant on a collection opens no restricted document, and a grant on a
//! document opens no restricted collection.

use serde::{Deserialize, Serialize};

use super::Document;
use crate::keys::Scope;
use crate::people::{DocumentRole, Member, Reader, UserGroupId, UserId};

/// Most grants of a document or a collection to users, and to groups. They must fit into its record.
pub const GRANTS_MAX: usize = 100;
pub const GROUP_GRANTS_MAX: usize = 50;

/// Gives a user a role on a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGrant {
    pub user: UserId,
    pub role: DocumentRole,
}

/// Gives the members of a group a role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupGrant {
    pub group: UserGroupId,
    pub role: DocumentRole,
}

/// The grants of a document or a collection, and whether it exists for users without one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    pub is_restricted: bool,
    /// At most one for each user.
    pub grants: Vec<UserGrant>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupGrant>,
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

    /// The highest role of a user and of the user's groups.
    #[must_use]
    pub fn role_with(&self, user: &UserId, groups: &[UserGroupId]) -> Option<DocumentRole> {
        let own = self.groups.iter().filter(|grant| groups.contains(&grant.group));
        own.map(|grant| grant.role).chain(self.granted(user)).max()
    }

    /// Whether a user or a group is a commenter, which older nodes cannot decode.
    #[must_use]
    pub fn has_commenter(&self) -> bool {
        self.grants.iter().any(|grant| grant.role == DocumentRole::Commenter)
            || self.groups.iter().any(|grant| grant.role == DocumentRole::Commenter)
    }

    /// Whether it restricts what was open, or at least opens nothing and raises no grant.
    #[must_use]
    pub fn narrows(&self, before: &Self) -> bool {
        if before.is_restricted != self.is_restricted {
            return self.is_restricted;
        }
        let was_given = |new: &GroupGrant| {
            before.groups.iter().any(|old| old.group == new.group && old.role >= new.role)
        };
        self.grants.iter().all(|grant| before.granted(&grant.user) >= Some(grant.role))
            && self.groups.iter().all(was_given)
    }

    /// Makes `to` an owner in place of `from`, and returns whether `from` was one.
    pub fn hand_over(&mut self, from: &UserId, to: &UserId) -> bool {
        if self.granted(from) != Some(DocumentRole::Owner) {
            return false;
        }
        self.grants.retain(|grant| grant.user != *from && grant.user != *to);
        self.grants.push(UserGrant { user: to.clone(), role: DocumentRole::Owner });
        self.changes += 1;
        true
    }
}

impl Document {
    /// Whether the document does not exist for a user who is no admin.
    #[must_use]
    pub fn excludes(&self, Reader { id, reach }: &Reader) -> bool {
        reach.closes(self.collection.as_ref())
            || (self.access.is_restricted && self.access.role_with(id, &reach.groups).is_none())
    }

    /// Whether the document does not exist for a caller. Here and below, `None` is an API key or an operator.
    #[must_use]
    pub fn hides_from(&self, caller: Option<&Member>) -> bool {
        caller.and_then(Member::reader).is_some_and(|reader| self.excludes(&reader))
    }

    /// Decides an action. A missing scope is reported before a hidden document, as it is before a missing one.
    pub fn check(&self, caller: Option<&Member>, action: Action) -> Result<(), Denial> {
        let Some(user) = caller else { return Ok(()) };
        let scope = action.scope();
        let has_scope = user.scopes.has(scope);
        if user.is_admin() && has_scope {
            return Ok(());
        }
        let collection = self.collection.as_ref();
        let is_closed = user.reach.closes(collection);
        let inherited = user.reach.role_in(collection).filter(|_| !self.access.is_restricted);
        let own = self.access.role_with(&user.id, &user.reach.groups).filter(|_| !is_closed);
        match own.max(inherited) {
            Some(role) if role >= action.role() => Ok(()),
            Some(_) => Err(Denial::Role(action.role())),
            None if !has_scope => Err(Denial::Scope(scope.included_in().unwrap_or(scope))),
            None if self.access.is_restricted || is_closed => Err(Denial::Hidden),
            None if action == Action::Share => Err(Denial::Role(DocumentRole::Owner)),
            None => Ok(()),
        }
    }

    /// The highest role whose actions a caller may all take on a document that it sees.
    #[must_use]
    pub fn role_of(&self, caller: Option<&Member>) -> DocumentRole {
        let allowed = |action: &Action| self.check(caller, *action).is_ok();
        let highest = [Action::Share, Action::Edit, Action::Comment].into_iter().find(allowed);
        highest.map_or(DocumentRole::Viewer, Action::role)
    }
}

/// The kinds of requests on a document that need different rights.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Read,
    /// Comments and suggests, which leaves the text as it is.
    Comment,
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
            Self::Comment | Self::Edit | Self::Delete | Self::Share => Scope::DocumentsWrite,
        }
    }

    fn role(self) -> DocumentRole {
        match self {
            Self::Read => DocumentRole::Viewer,
            Self::Comment => DocumentRole::Commenter,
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
    /// The action needs a grant with this role on the collection.
    Collection(DocumentRole),
}
