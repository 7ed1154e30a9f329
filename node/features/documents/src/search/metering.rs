//! Admits and counts searches: on this node where that is enough, otherwise in a log entry.

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use base::grant::Grant;
use protocol::admission::Demand;
use protocol::billing::{Command, Tally};
use protocol::prices::Meter;
use serde::Serialize;
use web::admission::{ChargedHere, Counted};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_READ};
use web::boxed;
use web::error::{HttpResult, Problem};
use web::json::BodyDigests;
use web::replies::IdempotentRequest;

/// A search for passages that the limits have admitted, and the place of that decision.
#[derive(Clone, Copy, Debug)]
pub enum Admitted {
    Here(Grant),
    AtOwner(Grant),
}

impl Admitted {
    /// Admits a search by `GET`.
    #[boxed]
    pub async fn of_get(app: &App, caller: &Caller<DOCUMENTS_READ>) -> Result<Self, Problem> {
        if let Some(grant) = caller.admit_search_here(app).await? {
            return Ok(Self::Here(grant));
        }
        let demand = Demand { payer: caller.payer(), ..demand() };
        app.grant(caller.tenant, demand).await.map(Self::AtOwner)
    }

    #[must_use]
    pub fn grant(self) -> Grant {
        let (Self::Here(grant) | Self::AtOwner(grant)) = self;
        grant
    }

    /// Counts the request and the search of a `GET` that has succeeded.
    #[boxed]
    pub async fn charge_get(
        self,
        app: &App,
        caller: &Caller<DOCUMENTS_READ>,
    ) -> Result<Charged, Problem> {
        if let Some(here) = self.charge_here(app, caller).await? {
            return Ok(Charged::Here(here));
        }
        let counted = caller.count_request(app).await?;
        count(app, caller, Request::Counted).await?;
        Ok(Charged::Counted(counted))
    }

    /// `None` if a log entry has to count the search.
    pub(super) async fn charge_here(
        self,
        app: &App,
        caller: &Caller<DOCUMENTS_READ>,
    ) -> Result<Option<ChargedHere>, Problem> {
        match self {
            Self::Here(_) => caller.charge_search_here(app).await,
            Self::AtOwner(_) => Ok(None),
        }
    }
}

/// A search for passages that is counted.
#[derive(Debug)]
pub enum Charged {
    Here(ChargedHere),
    /// The owner has counted a `GET`.
    Counted(Counted),
    /// A log entry has counted and audited a `POST`.
    Committed(Box<CommittedWrite>),
}

impl Charged {
    /// The response with the headers of the limits. The request gets an audit record if it has none yet.
    pub fn respond<T: Serialize>(self, status: StatusCode, body: &T) -> Response {
        let response = (status, axum::Json(body)).into_response();
        match self {
            Self::Here(here) => here.complete(response),
            Self::Counted(counted) => counted.respond(response),
            Self::Committed(written) => written.complete(response),
        }
    }
}

/// Admits a search by `POST` and runs `compute`, which charges it. A repeated request gets its first response.
pub async fn respond<F: Future<Output = HttpResult>>(
    app: &App,
    caller: &Caller<DOCUMENTS_READ>,
    body: BodyDigests,
    compute: impl FnOnce(Admitted) -> F,
) -> HttpResult {
    if let Some(grant) = caller.admit_search_here(app).await? {
        return Box::pin(compute(Admitted::Here(grant))).await;
    }
    let once = IdempotentRequest::new(app, caller, body).demand(demand());
    Box::pin(once.respond(move |grant: Grant| compute(Admitted::AtOwner(grant)))).await
}

/// The state of the request that a search belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Counted,
    Uncounted,
}

/// The demand of a search.
#[must_use]
pub fn demand() -> Demand {
    Demand { meter: Some(Meter::Searches), ..Demand::default() }
}

/// Counts a search by `GET` that has succeeded. If a limit refuses it, its hits must not be sent.
#[boxed]
pub async fn count(
    app: &App,
    caller: &Caller<DOCUMENTS_READ>,
    request: Request,
) -> Result<(), Problem> {
    let Some(key) = caller.key() else { return Ok(()) };
    let is_request = request == Request::Uncounted;
    if !(caller.pays_for(Meter::Searches) || is_request && caller.pays_for(Meter::Requests)) {
        let tally = Tally { requests: is_request.into(), searches: 1, ..Tally::default() };
        base::tallies::add((caller.tenant, Some(key.key)), tally);
        return Ok(());
    }
    let command =
        protocol::Command::Billing(caller.tenant, Command::Search { key: key.key, is_request });
    let proposed = app.propose_without_key(app.map()?.shard_of(caller.tenant), command, None);
    proposed.await?.written().map(drop)
}
