//! Admits and charges a search on this node, without a call to the owner and without a log entry.

use std::sync::Arc;

use actors::OwnerError;
use actors::key_cache::{CachedKey, SearchAdmission, SpendOutcome, TightestLimit};
use axum::response::Response;
use base::grant::Grant;
use protocol::NodeId;
use protocol::billing::Tally;
use protocol::prices::Meter;
use raft::boxed;

use crate::app::{App, refused, unanswered};
use crate::auth::{Caller, DOCUMENTS_READ};
use crate::error::{Code, Problem};
use crate::limit_headers::Tightest;
use crate::served::{NotInLog, Served, Unmerged};

impl Caller<DOCUMENTS_READ> {
    /// Admits a search and spends nothing. `None`: the search needs the owner and a log entry.
    #[boxed]
    pub async fn admit_search_here(&self, app: &App) -> Result<Option<Grant>, Problem> {
        let Some(key) = self.key() else { return Ok(None) };
        let needs_entry = self.idempotency_key.get().is_some()
            || self.pays_for(Meter::Searches)
            || self.pays_for(Meter::Requests)
            || key.tenant.limits().concurrency.is_some()
            || app.http_state.auditor.as_ref().is_none_or(|it| !it.has_room(self.tenant));
        if needs_entry {
            return Ok(None);
        }
        match app.system.key_cache.admit_search(key).await {
            SearchAdmission::Granted(grant) => Ok(Some(grant)),
            SearchAdmission::AtOwner => Ok(None),
            SearchAdmission::Refused(refusal) => Err(refused(*refusal)),
            SearchAdmission::Unanswered(error) => without_batch(&error),
        }
    }

    /// Counts a request and a search, after the work that [`Self::admit_search_here`] has admitted. `None`: nothing
    /// is counted, and a log entry has to do it.
    #[boxed]
    pub async fn charge_search_here(&self, app: &App) -> Result<Option<ChargedHere>, Problem> {
        let Some(key) = self.key() else { return Ok(None) };
        let key_cache = &app.system.key_cache;
        let admitted = match key_cache.spend(key, 1).await {
            SpendOutcome::Here(admitted) => admitted,
            SpendOutcome::KeyInvalidated => return Ok(None),
            SpendOutcome::Refused(refusal) => return Err(refused(*refusal)),
            SpendOutcome::Unanswered(error) => return without_batch(&error),
            // A key that spends single requests at the owner is not admitted here.
            SpendOutcome::Owner(..) => return Err(Code::Internal.into()),
        };
        // The key cache tallies the request.
        base::tallies::add((self.tenant, Some(key.key)), Tally { searches: 1, ..Tally::default() });
        let limits = admitted.tightest.into_iter().chain(key_cache.tightest_of_month(key));
        let tightest = limits.min_by_key(|limit| limit.remaining);
        Ok(Some(ChargedHere { key: Arc::clone(key), tightest, owner: admitted.owner }))
    }
}

/// A quota batch that is late, or was lost with its owner, leaves the search to a log entry.
fn without_batch<T>(error: &OwnerError) -> Result<Option<T>, Problem> {
    if matches!(error, OwnerError::Overloaded { .. } | OwnerError::Unknown { .. }) {
        return Ok(None);
    }
    Err(unanswered(error))
}

/// A search that this node has counted.
#[derive(Debug)]
pub struct ChargedHere {
    key: Arc<CachedKey>,
    tightest: Option<TightestLimit>,
    owner: Option<NodeId>,
}

impl ChargedHere {
    /// Adds the headers of the limits and the owner to a response, and marks it for an audit record.
    pub fn complete(self, mut response: Response) -> Response {
        if let Some(tightest) = self.tightest {
            Tightest::from(tightest).insert(response.headers_mut(), self.key.policies());
        }
        let extensions = response.extensions_mut();
        extensions.insert(Served::by(self.owner));
        extensions.insert(NotInLog);
        extensions.insert(Unmerged);
        response
    }
}
