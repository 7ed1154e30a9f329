//! The part of a tenant's data that one of its users reaches: documents by their grants, and its own records.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::documents::Document;
use protocol::id::DocumentId;
use protocol::people::{Member, Reader, UserId};
use protocol::records::{IndexEntry, RecordKey};
use protocol::{Digest, TenantId};
use raft::boxed;

use crate::app::App;
use crate::auth::Caller;
use crate::context::Context;
use crate::error::{Code, Problem, internal};
use crate::query::Consistency;
use crate::quoted::Quoted;

const LOOKUPS_AT_ONCE: usize = 16;

/// A caller, as far as the data that it sees depends on it.
#[derive(Clone, Debug)]
pub struct Viewpoint {
    pub tenant: TenantId,
    user: Option<Member>,
    /// The request whose reads are recorded; `None` for the cluster's own work.
    context: Option<Arc<Context>>,
}

impl<const S: u8> Caller<S> {
    /// The viewpoint of this caller.
    pub fn viewpoint(&self) -> Viewpoint {
        let user = self.user().cloned();
        Viewpoint { tenant: self.tenant, user, context: Some(Arc::clone(&self.context)) }
    }
}

impl Viewpoint {
    /// The viewpoint of an API key, which sees everything.
    #[must_use]
    pub fn of_tenant(tenant: TenantId) -> Self {
        Self { tenant, user: None, context: None }
    }

    /// 403 for a user who is no admin.
    pub fn check_unlimited(&self) -> Result<(), Problem> {
        let refusal =
            || Problem::new(Code::ScopeMissing).detail("only an admin or an API key may do this");
        self.limited_to().map_or(Ok(()), |_| Err(refusal()))
    }

    /// `None` for an API key or an operator.
    #[must_use]
    pub fn user(&self) -> Option<&Member> {
        self.user.as_ref()
    }

    /// The user to whom the records of this request belong.
    #[must_use]
    pub fn user_id(&self) -> Option<UserId> {
        self.user().map(|user| user.id.clone())
    }

    /// The user, unless the caller sees all data of the tenant.
    #[must_use]
    pub fn limited_to(&self) -> Option<&UserId> {
        self.user().filter(|user| !user.is_admin()).map(|user| &user.id)
    }

    /// Like [`Self::limited_to`], with the user's groups and collections.
    #[must_use]
    pub fn reader(&self) -> Option<Reader> {
        self.user()?.reader()
    }

    /// Whether the caller sees a record of this user, or of no user.
    #[must_use]
    pub fn reaches(&self, owner: Option<&UserId>) -> bool {
        self.limited_to().is_none_or(|user| Some(user) == owner)
    }

    #[must_use]
    pub fn sees(&self, document: &Document) -> bool {
        !document.hides_from(self.user())
    }

    /// The consistency of a read of documents. A stale replica may still have a grant that was taken away.
    #[must_use]
    pub fn consistency(&self, asked: Consistency) -> Consistency {
        if self.limited_to().is_some() { Consistency::Linearizable } else { asked }
    }

    /// Records that the caller is shown these [audited](App::is_audited) documents. Call it before they are.
    #[boxed]
    pub async fn record_reads(
        &self,
        app: &App,
        documents: BTreeSet<DocumentId>,
    ) -> Result<(), Problem> {
        let Some(context) = &self.context else { return Ok(()) };
        app.record_reads(self.tenant, context, documents).await
    }

    /// Records that the caller is shown a document, if it is audited. It is the last step before the response.
    #[boxed]
    pub async fn record_read(
        &self,
        app: &App,
        document: &Document,
        consistency: Consistency,
    ) -> Result<(), Problem> {
        if !app.is_audited(self.tenant, document, self.consistency(consistency)).await? {
            return Ok(());
        }
        self.record_reads(app, [document.id].into()).await
    }

    /// Whether the caller may still read a stored answer.
    #[boxed]
    pub async fn sees_all(&self, app: &App, quoted: &Quoted) -> Result<bool, Problem> {
        Ok(self.hidden(app, quoted.clone()).await?.is_empty())
    }

    /// Those of the documents that are deleted or hidden from the caller. A limited user must not be able to tell the
    /// two apart. The others count as read.
    #[boxed]
    pub async fn hidden(&self, app: &App, quoted: Quoted) -> Result<Quoted, Problem> {
        let lookups = quoted.0.into_iter().map(|id| self.look_up(app, id));
        let found: Vec<_> = stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).try_collect().await?;
        let mut hidden = Quoted::default();
        let mut audited = BTreeSet::new();
        for sight in found {
            match sight {
                Sight::Hidden(id) => hidden.0.extend([id]),
                Sight::Audited(id) => audited.extend([id]),
                Sight::Plain => {}
            }
        }
        self.record_reads(app, audited).await.map(|()| hidden)
    }

    /// Whether one of the documents is deleted.
    #[boxed]
    pub async fn is_any_deleted(
        app: &App,
        tenant: TenantId,
        quoted: &Quoted,
    ) -> Result<bool, Problem> {
        Ok(!Self::of_tenant(tenant).sees_all(app, quoted).await?)
    }

    async fn look_up(&self, app: &App, id: String) -> Result<Sight, Problem> {
        let key = RecordKey::parse(&id).map_err(internal)?;
        let found = app.find::<Document>(self.tenant, key).await?;
        let Some((document, _)) = found.filter(|(document, _)| self.sees(document)) else {
            return Ok(Sight::Hidden(id));
        };
        let is_audited = self.context.is_some()
            && app.is_audited(self.tenant, &document, Consistency::Linearizable).await?;
        Ok(if is_audited { Sight::Audited(document.id) } else { Sight::Plain })
    }
}

/// A quoted document, for one caller.
enum Sight {
    Hidden(String),
    Audited(DocumentId),
    Plain,
}

/// A key that differs from that of every other user and name.
#[must_use]
pub fn user_key(user: &UserId, name: &str) -> RecordKey {
    RecordKey::of_id(Digest::blake3(format!("{}\0{}\0{name}", user.created_at.0, user.name)))
}

/// Finds the records of a user. A `value` that is not empty narrows them.
#[must_use]
pub fn user_entry(user: &UserId, value: &str) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("user"), value: user_key(user, value) }
}
