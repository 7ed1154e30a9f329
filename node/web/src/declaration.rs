//! A feature as one value: its operations, collections, timers, types of jobs and state. The platform runs them.

use std::path::Path;
use std::sync::Arc;

use actors::system::SupervisedTask;
use actors::work::workload::{Workload, Workloads};
use axum::http::Extensions;
use config::Config;
use futures::future::BoxFuture;
use protocol::jobs::JobType;
use protocol::records::Collection;

use crate::app::App;
use crate::collections::{Collections, Declared, Erase, Export};
use crate::handover::{Owned, OwnedKind, Transferred};
use crate::journal::{Journaled, Kinds};
use crate::operations::Operations;
use crate::sweep::Sweeper;
use crate::timers::{self, TimerQueue};
use crate::versions;

/// Makes the state of a feature, or says which setting is wrong.
type MakeState = fn(&mut Start<'_>) -> Result<(), String>;
/// A loop that runs on every node until it is dropped.
type Task = fn(App) -> BoxFuture<'static, ()>;

/// The parts that one feature, or several, add to a node.
#[derive(Debug, Default)]
pub struct Declaration {
    operations: Vec<fn() -> Operations>,
    collections: Collections,
    journaled: Kinds,
    timers: Vec<TimerQueue>,
    tasks: Vec<(&'static str, Task)>,
    workloads: Vec<(JobType, &'static dyn Workload)>,
    states: Vec<MakeState>,
}

impl Declaration {
    /// A feature with these operations.
    #[must_use]
    pub fn of(operations: fn() -> Operations) -> Self {
        Self { operations: vec![operations], ..Self::default() }
    }

    /// Adds a collection. Exports, imports and erasures take the collections in the order of these calls.
    #[must_use]
    pub fn collection<C: Collection>(mut self, export: Export, erase: Erase) -> Self {
        let declared = Declared { name: C::NAME, is_personal: C::IS_PERSONAL, export, erase };
        self.collections.declared.push(declared);
        self
    }

    /// Lets the records of a collection go to the successor of their owner.
    #[must_use]
    pub fn owned<C: Owned>(mut self) -> Self {
        self.collections.owned.push(OwnedKind::of::<C>());
        self.journaled::<Transferred<C>>()
    }

    /// Adds a sweep that deletes old records. It runs with each regular pass, unless retention has to wait.
    #[must_use]
    pub fn retention(mut self, sweep: Sweeper) -> Self {
        self.collections.retentions.push(sweep);
        self
    }

    /// Adds a kind of change that a restore repeats.
    #[must_use]
    pub fn journaled<J: Journaled>(mut self) -> Self {
        self.journaled.add::<J>();
        self
    }

    #[must_use]
    pub fn timer(mut self, queue: TimerQueue) -> Self {
        self.timers.push(queue);
        self
    }

    /// Adds a loop for work that no timer of a record starts. It is restarted after a panic.
    #[must_use]
    pub fn task(mut self, name: &'static str, run: Task) -> Self {
        self.tasks.push((name, run));
        self
    }

    #[must_use]
    pub fn workload(mut self, kind: JobType, workload: &'static dyn Workload) -> Self {
        self.workloads.push((kind, workload));
        self
    }

    /// Adds state, which [`App::feature`] finds by its type.
    #[must_use]
    pub fn state(mut self, make: MakeState) -> Self {
        self.states.push(make);
        self
    }

    #[must_use]
    pub fn merge(mut self, other: Self) -> Self {
        self.operations.extend(other.operations);
        self.collections.declared.extend(other.collections.declared);
        self.collections.retentions.extend(other.collections.retentions);
        self.journaled.0.extend(other.journaled.0);
        self.collections.owned.extend(other.collections.owned);
        self.timers.extend(other.timers);
        self.tasks.extend(other.tasks);
        self.workloads.extend(other.workloads);
        self.states.extend(other.states);
        self
    }

    #[must_use]
    pub fn operations(&self) -> Operations {
        self.operations.iter().fold(Operations::new(), |all, make| all.merge(make()))
    }

    #[must_use]
    pub fn collections(&self) -> &Collections {
        &self.collections
    }

    #[must_use]
    pub fn into_journaled(self) -> Kinds {
        self.journaled
    }

    #[must_use]
    pub fn workloads(&self) -> Workloads {
        Workloads::new(&self.workloads)
    }

    /// Makes the state of the features for [`Parts::features`](crate::app::Parts::features), or says which setting is
    /// wrong.
    pub fn into_state(self, config: &Config, data: &Path) -> Result<Extensions, String> {
        let mut start = Start { config, data, states: Extensions::new() };
        self.states.iter().try_for_each(|make| make(&mut start))?;
        start.keep(self.collections);
        Ok(start.states)
    }

    /// Runs the timers and the tasks, until the result is dropped.
    #[must_use]
    pub fn run(&self, app: &App) -> Vec<SupervisedTask> {
        let queues = self.timers.clone();
        let timers =
            supervise(app, "timers", move |app| Box::pin(timers::run(app, queues.clone())));
        let tasks = self.tasks.iter().map(|&(name, run)| supervise(app, name, run));
        tasks.chain([timers]).collect()
    }
}

/// Starts a loop as soon as all nodes can read what it writes.
fn supervise(
    app: &App,
    name: &'static str,
    run: impl Fn(App) -> BoxFuture<'static, ()> + Send + Sync + 'static,
) -> SupervisedTask {
    let for_task = app.clone();
    app.system.supervise(name, move || {
        let host = Arc::clone(&for_task.system.host);
        let work = run(for_task.clone());
        async move {
            versions::until_served(&host).await;
            work.await;
        }
    })
}

/// The settings and the directory from which a feature makes its state.
#[derive(Debug)]
pub struct Start<'a> {
    pub config: &'a Config,
    /// The data directory.
    pub data: &'a Path,
    states: Extensions,
}

impl Start<'_> {
    /// Keeps a value as long as the node runs.
    pub fn keep<T: Send + Sync + 'static>(&mut self, state: T) {
        self.states.insert(Arc::new(state));
    }
}
