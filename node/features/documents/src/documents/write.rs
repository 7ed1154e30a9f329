//! Requests that write one document and answer with it.

use actors::documents::Changed;
use api::documents::StoredDocument;
use axum::http::StatusCode;
use base::grant::Grant;
use jobs::uploads::Account;
use protocol::documents::{Change, Update};
use web::admission::storing;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::conditions::tagged;
use web::error::{Code, HttpResult, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::BodyDigests;
use web::replies::{IdempotentRequest, Step};

use super::fields::new_id;
use super::store::{change_documents, first_result};

/// A request that writes one document.
pub(super) struct Request<'a> {
    pub(super) app: &'a App,
    pub(super) caller: &'a Caller<DOCUMENTS_WRITE>,
    pub(super) body: BodyDigests,
    /// The status of a success, unless a new document turns out to exist.
    pub(super) status: StatusCode,
}

impl<'a> Request<'a> {
    /// A request that changes an existing document.
    pub(super) fn update(
        app: &'a App,
        caller: &'a Caller<DOCUMENTS_WRITE>,
        body: BodyDigests,
    ) -> Self {
        Self { app, caller, body, status: StatusCode::OK }
    }

    /// Commits a change, or fails with the problem that has prevented it.
    pub(super) async fn commit(
        &self,
        change: Result<(Change, Option<Account>), Problem>,
    ) -> HttpResult {
        let (written, changed) = self.propose(change).await?;
        let body = serde_json::to_vec(&changed.documents.first()).map_err(internal)?;
        self.respond(written, &changed, body)
    }

    /// Like [`Self::commit`], for a change that reads a file. The response is kept, so a repeated request reads nothing.
    pub(super) async fn commit_file<F>(&self, read: impl FnOnce(Grant) -> F) -> HttpResult
    where
        F: Future<Output = Result<(Change, Option<Account>), Problem>>,
    {
        let once = IdempotentRequest::new(self.app, self.caller, self.body).demand(storing(1));
        let mut slot = match once.admit().await? {
            Step::Compute(slot) => slot,
            Step::Repeat(first, body) => {
                let changed = first_result(self.app, self.caller.tenant, &first).await?;
                return self.respond(*first, &changed, body.into());
            }
        };
        let change = read(slot.grant).await;
        let (written, changed) = self.propose(change).await?;
        let body = serde_json::to_vec(&changed.documents.first()).map_err(internal)?;
        if written.replayed.is_none() {
            slot.quoted = written.quoted.clone();
            slot.keep(self.app, body.clone().into()).await;
        }
        self.respond(written, &changed, body)
    }

    async fn propose(
        &self,
        change: Result<(Change, Option<Account>), Problem>,
    ) -> Result<(CommittedWrite, Changed), Problem> {
        let write = self.caller.idempotent_write(self.body);
        let (change, account) = match change {
            Ok(found) => found,
            Err(problem) => (replay_only(problem, &write)?, None),
        };
        let proposal = change_documents(self.app, self.caller, change, &write, self.status);
        let (written, mut changed) = proposal.await?;
        if let (Some(Account { note, unread }), [document]) = (account, &mut changed.documents[..])
        {
            document.note = note;
            document.unread = Some(unread);
        }
        Ok((written, changed))
    }

    fn respond(&self, written: CommittedWrite, changed: &Changed, body: Vec<u8>) -> HttpResult {
        let StoredDocument { version, .. } =
            changed.documents.first().ok_or_else(|| internal(()))?;
        let status = if changed.has_created_nothing() { StatusCode::OK } else { self.status };
        Ok(tagged(written.respond_written(status, body), *version))
    }
}

/// The change for a request whose file or version is missing. It names no existing document, so a repeated request
/// gets its first response and every other one 404.
fn replay_only(problem: Problem, write: &IdempotentWrite) -> Result<Change, Problem> {
    if problem.code() != Code::NotFound || write.key.is_none() {
        return Err(problem);
    }
    Ok(Change::Update { id: new_id(), if_version: None, update: Update::default() })
}
