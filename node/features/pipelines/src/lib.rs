//! Pipelines and their runs. A run is a record, and the owner of its shard moves it on whenever its timer is due: the
//! steps that compute are ordinary jobs, whose ends make it due again.

use std::time::Duration;

use futures::TryFutureExt as _;
use jobs::copies::Copies;
use jobs::runs::{Pipeline, Run};
use protocol::records::timers::Queue;
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;
use web::timers::{AfterRestore, TimerQueue};

mod definitions;
mod driver;
mod flow;
mod graph;
mod options;
mod progress;
mod releases;
mod runs;

/// Runs of one tenant that a node moves on at a time. A run that waits for a job is not among them.
const RUNNING_MAX: usize = 4;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .collection::<Pipeline>(Export::With(definitions::portable()), Erase::NoPersonalData)
        .collection::<Run>(Export::Never, Erase::Kept)
        .collection::<Copies>(Export::Never, Erase::With(|it| Box::pin(driver::erasure::sweep(it))))
        .retention(|it| Box::pin(driver::erasure::expire(it)))
        .timer(TimerQueue {
            queue: Queue::Runs,
            running_max: RUNNING_MAX,
            after_restore: AfterRestore::Waits,
            step: |due| {
                Box::pin(driver::advance(due.app, due.tenant, due.id).map_ok(|()| Duration::ZERO))
            },
        })
}

fn operations() -> Operations {
    Operations::new()
        .merge(definitions::operations())
        .merge(runs::operations())
        .merge(releases::operations())
}
