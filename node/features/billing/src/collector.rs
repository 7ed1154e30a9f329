//! Works for each customer whose books have changed or whose next date has come, on the owner of its shard. A step does
//! one thing and commits it; the timer stays due until a step finds nothing to do.

use std::time::Duration;

use protocol::TenantId;
use protocol::audit::RequestInfo;
use protocol::billing::books::{Change, Condition, Statement};
use protocol::records::timers::Queue;
use tracing::warn;
use web::app::App;
use web::error::{Code, Problem, internal};
use web::timers::{AfterRestore, Due, TimerQueue};

use crate::booking::{self, Changes};

mod announcements;
mod charges;
pub(crate) mod journal;
mod mails;

/// All timers of customers belong to one part of the directory, so this is the limit of a node.
pub(crate) const TIMERS: TimerQueue = TimerQueue {
    queue: Queue::Customers,
    running_max: 16,
    after_restore: AfterRestore::Waits,
    step: |due| Box::pin(step(due)),
};
/// The least pause after a failure of Stripe or of the backup location.
const RETRY_MS: u64 = 5_000;
/// The cluster itself is busy or elects an owner.
const CLUSTER_FAILURES: [Code; 4] =
    [Code::NoLeader, Code::NoQuorum, Code::Overloaded, Code::Deadline];

async fn step(due: Due) -> Result<Duration, Problem> {
    let app = &due.app;
    let tenant = TenantId::parse(due.id.key.as_str()).map_err(internal)?;
    let mut statement = booking::statement(app, tenant).await?;
    // An invoice reaches the journal before its mail and its charge. Collecting goes on while the location is down.
    let has_changes = !statement.customer.unsaved.is_empty();
    let is_saved = has_changes && journal::save(&due, &statement).await.is_ok();
    if is_saved || statement.customer.announced < statement.customer.entries {
        file(app, &statement, is_saved).await?;
        statement = booking::statement(app, tenant).await?;
        let customer = &statement.customer;
        if customer.announced < customer.entries || is_saved && !customer.unsaved.is_empty() {
            return Ok(Duration::ZERO);
        }
    }
    let call = RequestInfo::of_system("/v1/payments".to_owned());
    let wakes_at = match charges::advance(app, &statement, &call).await {
        Ok(true) => return Ok(Duration::ZERO),
        Ok(false) => charges::next_date(app, &statement),
        // The timer repeats the step in a second. The pause below, of up to an hour, is meant for Stripe.
        Err(problem) if CLUSTER_FAILURES.contains(&problem.code()) => return Err(problem),
        Err(problem) => {
            warn!(%tenant, reason = problem.message(), "invoices not collected yet");
            Some(charges::retry_date(&statement))
        }
    };
    let saves_at =
        (!statement.customer.unsaved.is_empty()).then(|| statement.now.plus_ms(RETRY_MS));
    let until = wakes_at.into_iter().chain(saves_at).min();
    Changes::from(Change::Rest { until }).commit(app, &statement, None).await?;
    Ok(Duration::ZERO)
}

/// Sends the mails and events of the next entries, and notes what the journal has.
async fn file(app: &App, statement: &Statement, is_saved: bool) -> Result<(), Problem> {
    let customer = &statement.customer;
    let entries = announcements::next(app, statement).await?;
    announcements::forward(app, statement, &entries).await?;
    let announced = entries.last().map_or(customer.entries, |entry| entry.number);
    let filed = |of_tenant| {
        let of_books =
            vec![Change::Filed { announced, saved: is_saved.then_some(customer.revision) }];
        Changes { of_books, of_tenant }.under(Condition::Announced(customer.announced), statement)
    };
    let mails = announcements::mails(app, statement, &entries).await?;
    let outcome = app.propose_transaction(statement.id, filed(mails)).await?.outcome();
    if matches!(outcome, Err(protocol::Refusal::TooMany { .. })) {
        warn!(tenant = %statement.id, "mails about billing dropped: the outbox is full");
        app.propose_transaction(statement.id, filed(Vec::new())).await?;
    }
    Ok(())
}
