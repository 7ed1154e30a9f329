//! The access of a document or a collection: whether it is restricted, and the roles of users and groups on it.

use serde::Serialize;
use serde_json::json;

use super::{DOCUMENTS, DocumentAccess, DocumentGroupGrant, DocumentRole, Grantees, Reply, write};
use crate::{Call, Client};

/// The access that replaces the one of a document.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct NewAccess {
    /// The document exists only for users with a grant, for admins and for API keys.
    pub restricted: bool,
    pub grants: Vec<NewGrant>,
}

/// Gives a user a role on a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NewGrant {
    /// A name or a mail address.
    pub user: String,
    pub role: DocumentRole,
}

impl From<DocumentAccess> for NewAccess {
    fn from(access: DocumentAccess) -> Self {
        let grants = access.grants.into_iter().map(|it| NewGrant { user: it.user, role: it.role });
        Self { restricted: access.restricted, grants: grants.collect() }
    }
}

/// The access that replaces the one of a document or a collection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct AccessChange {
    #[serde(flatten)]
    pub access: NewAccess,
    /// `None` keeps the grants of groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<DocumentGroupGrant>>,
}

/// A document by its id, or a collection by its name.
#[derive(Debug, Clone, Copy)]
pub enum AccessOf<'a> {
    Document(&'a str),
    Collection(&'a str),
}

impl AccessOf<'_> {
    fn call(self, method: fn(&str) -> Call) -> Call {
        match self {
            Self::Document(id) => method(DOCUMENTS).segment(id).segment("access"),
            Self::Collection(name) => method("/v1/collections").segment(name).segment("access"),
        }
    }
}

impl Client {
    pub async fn access(&self, of: AccessOf<'_>) -> Reply<DocumentAccess> {
        self.json(of.call(Call::get)).await
    }

    /// `if_version` is [`DocumentAccess::version`].
    pub async fn put_access(
        &self,
        of: AccessOf<'_>,
        change: &AccessChange,
        if_version: Option<u64>,
    ) -> Reply<DocumentAccess> {
        self.json(write(of.call(Call::put).json(change)?, if_version)).await
    }

    /// Like [`Self::put_access`] for a document, and mails a link to each user who had no grant before.
    pub async fn put_access_and_notify(
        &self,
        id: &str,
        change: &AccessChange,
        if_version: Option<u64>,
    ) -> Reply<DocumentAccess> {
        let mut body = json!(change);
        body["notify"] = true.into();
        self.json(write(AccessOf::Document(id).call(Call::put).json(&body)?, if_version)).await
    }

    /// Up to 20 users and groups whose name, display name or address contains a text. The caller must own the document.
    pub async fn document_people(&self, id: &str, text: &str) -> Reply<Grantees> {
        self.json(Call::get(DOCUMENTS).segment(id).segment("people").query("q", Some(text))).await
    }

    pub async fn document_access(&self, id: &str) -> Reply<DocumentAccess> {
        self.json(Call::get(DOCUMENTS).segment(id).segment("access")).await
    }

    /// `if_version` is [`DocumentAccess::version`], not the version of the text.
    pub async fn put_document_access(
        &self,
        id: &str,
        access: &NewAccess,
        if_version: Option<u64>,
    ) -> Reply<DocumentAccess> {
        let call = Call::put(DOCUMENTS).segment(id).segment("access").json(access)?;
        self.json(write(call, if_version)).await
    }
}
