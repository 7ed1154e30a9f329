//! Counts searches by `GET`, which have no log entry unless the plan has a price for them.

use protocol::admission::Demand;
use protocol::billing::{Command, Tally};
use protocol::prices::Meter;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::boxed;
use web::error::Problem;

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

/// Counts a search that has succeeded. If a limit refuses it, its hits must not be sent.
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
