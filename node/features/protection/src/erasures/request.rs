//! Decides the first transaction of an erasure: it deletes the named documents and the user, and stores the erasure.
//! The versions of the documents follow later, because those of many documents do not fit into one log entry.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use jobs::copies::ErasedSource;
use people::erasure::UserErasure;
use protocol::documents::{Action, Document, Policy};
use protocol::id::{DocumentId, base62_of_u128};
use protocol::keys::Scope;
use protocol::records::{Check, Collection, Query, RecordId, RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use protocol::{Refusal, TenantId};
use web::app::{App, denied, refused};
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::error::{Problem, internal};
use web::grants::Viewpoint;
use web::query::PAGE_LIMIT_MAX;
use web::reads;
use web::sweep::Erased;

use super::owners::Owners;
use super::record::{Erasure, Stage};
use super::restored::ErasureStep;
use crate::collections::LatestHold;

/// Erasures of a tenant that run at a time. No quota limits them, and each one makes all nodes rewrite files.
const RUNNING_MAX: usize = 100;
const READS_AT_ONCE: usize = 8;

/// Body of `POST /v1/erasures`.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) documents: BTreeSet<DocumentId>,
    /// A name or an address.
    pub(super) user: Option<String>,
}

impl Request {
    /// 422 if the request names nothing.
    pub(super) fn check(&self) -> Result<(), Problem> {
        if self.documents.is_empty() && self.user.is_none() {
            return Err(Problem::invalid("/documents", "a document or a user is required"));
        }
        Ok(())
    }

    /// The transaction and the response.
    pub(super) async fn decide(
        &self,
        app: &App,
        caller: &Caller<DOCUMENTS_WRITE>,
    ) -> Result<(Transaction, api::erasures::Erasure), Problem> {
        let viewpoint = caller.viewpoint();
        let mut transaction = Transaction::default();
        let mut erasure = Erasure {
            id: RecordKey::of_id(format!(
                "era_{}",
                base62_of_u128(base::clock::new_id().as_u128())
            )),
            erased: Erased::default(),
            more_documents: 0,
            has_all_documents: false,
            address: None,
            requested_by: viewpoint.user_id(),
            requested_at: base::clock::now(),
            stage: Stage::Clearing,
            counts: app.check_protocol(ProtocolRange::TEAMS).is_ok().then(BTreeMap::new),
        };
        if let Some(name) = &self.user {
            let first = delete_user(app, caller, name).await?;
            transaction = first.transaction;
            erasure.erased.user = Some(first.user);
            erasure.address = first.address;
        }
        let deletions: Vec<_> =
            self.documents.iter().map(|&id| delete_document(app, &viewpoint, id)).collect();
        let deletions: Vec<_> =
            stream::iter(deletions).buffered(READS_AT_ONCE).try_collect().await?;
        for deletion in deletions {
            transaction.checks.extend(deletion.checks);
            transaction.writes.extend(deletion.writes);
        }
        check_running(app, caller.tenant).await?;
        erasure.erased.documents = self.documents.iter().map(DocumentId::to_string).collect();
        erasure.count(app, &transaction.writes, |_| true)?;
        transaction.replace(&erasure, 0).map_err(internal)?;
        let documents = self.documents.iter().map(RecordKey::of_id).collect();
        let step = ErasureStep { erasure, documents };
        transaction.writes.extend(app.journal(&step)?);
        Ok((transaction, step.erasure.shown()))
    }
}

/// The deletion of a document without its versions, if the caller may delete it.
async fn delete_document(
    app: &App,
    viewpoint: &Viewpoint,
    id: DocumentId,
) -> Result<Transaction, Problem> {
    let Some((document, version)) = deletable(app, viewpoint, id).await? else {
        return Ok(Transaction::default());
    };
    let protocol = app.map()?.protocol_version;
    let checks = vec![(Document::record(id), Check::Unchanged(version))];
    let event = document.announce_deletion(protocol);
    let mark = ErasedSource::mark(&document, protocol).map_err(internal)?;
    let writes = document.current_records().map(Write::Delete).chain(event).chain(mark).collect();
    Ok(Transaction { checks, writes, ..Transaction::default() })
}

/// A document that the caller may erase, and the version of its record; `None` if it is deleted.
pub(super) async fn deletable(
    app: &App,
    viewpoint: &Viewpoint,
    id: DocumentId,
) -> Result<Option<(Document, u64)>, Problem> {
    let Some((document, version)) =
        app.find::<Document>(viewpoint.tenant, Document::record(id).key).await?
    else {
        // A limited user gets the same response as for a hidden document, for which no certificate may be made.
        if viewpoint.user().is_some_and(|user| !user.scopes.has(Scope::DocumentsWrite)) {
            return Err(Problem::lacks(Scope::DocumentsWrite));
        }
        if viewpoint.limited_to().is_some() {
            return Err(Problem::not_found());
        }
        return Ok(None);
    };
    document.check(viewpoint.user(), Action::Delete).map_err(denied)?;
    Ok(Some((document, version)))
}

/// The deletion of a user, if the caller may delete users and documents.
pub(super) async fn deletable_user(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    name: &str,
) -> Result<UserErasure, Problem> {
    let mut needed = [Scope::DocumentsWrite, Scope::KeysWrite].into_iter();
    if let Some(missing) = needed.find(|&scope| !caller.scopes().has(scope)) {
        return Err(Problem::lacks(missing));
    }
    UserErasure::of(app, caller, name).await
}

/// Like [`deletable_user`]; 409 if a hold keeps a document that would go with the user.
async fn delete_user(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    name: &str,
) -> Result<UserErasure, Problem> {
    let mut first = deletable_user(app, caller, name).await?;
    let owners = Owners::read(app, caller.tenant, &first.user).await?;
    let latest = LatestHold {}.key();
    let read = app.find::<LatestHold>(caller.tenant, latest.clone()).await?;
    let unchanged = Check::Unchanged(read.map_or(0, |(_, version)| version));
    first.transaction.checks.push((RecordId::of::<LatestHold>(latest), unchanged));
    for (policy, _) in app.all_records::<Policy>(caller.tenant, Some(Policy::held())).await? {
        if owns_document_in(app, caller.tenant, &owners, &policy.name).await? {
            return Err(refused(Refusal::Held { collection: policy.name }));
        }
    }
    Ok(first)
}

async fn owns_document_in(
    app: &App,
    tenant: TenantId,
    owners: &Owners,
    collection: &RecordKey,
) -> Result<bool, Problem> {
    let mut query = Query {
        collection: Some(RecordKey::constant(Document::NAME)),
        index: Some(Document::in_collection(collection.clone())),
        after: None,
        limit: PAGE_LIMIT_MAX as u32,
        ascending: true,
    };
    loop {
        let page = app.fetch(reads::records(tenant, query.clone())).await?.value;
        for (id, record) in page.records {
            if owners.erases(&record.value().map_err(internal)?) {
                return Ok(true);
            }
            query.after = Some(id);
        }
        if !page.has_more {
            return Ok(false);
        }
    }
}

/// 429 if the tenant has too many running erasures.
async fn check_running(app: &App, tenant: TenantId) -> Result<(), Problem> {
    let running = app.all_records::<Erasure>(tenant, Some(Erasure::running())).await?;
    if running.len() >= RUNNING_MAX {
        return Err(Problem::share_used("erasures", RUNNING_MAX));
    }
    Ok(())
}
