//! Pipelines and their runs. A run is a record, and the owner of its shard moves it on whenever its timer is due: the
//! steps that compute are ordinary jobs, whose ends make it due again.

use actors::system::SupervisedTask;
use futures::FutureExt as _;
use jobs::recurring::Waker;
use protocol::records::timers::Queue;
use web::app::App;
use web::operations::Operations;

mod definitions;
mod driver;
mod flow;
mod graph;
mod options;
mod progress;
mod runs;

/// Runs of one tenant that a node moves on at a time. A run that waits for a job is not among them.
const RUNNING_MAX: usize = 4;

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new().merge(definitions::operations()).merge(runs::operations())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    vec![definitions::portable()]
}

/// Carries out the runs of the shards that this node owns, until the result is dropped.
pub fn start(app: &App) -> SupervisedTask {
    let step = |app, tenant, id| driver::advance(app, tenant, id).boxed();
    Waker { queue: Queue::Runs, running_max: RUNNING_MAX, step }.supervise(app, "pipelines")
}
