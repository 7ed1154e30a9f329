//! Drives the erasures of the shards that this node owns. Their timers stay due until they are completed, so a new
//! owner continues them.
//!
//! Invariant: the nodes get their order only after the record says that the replicated state has no copy left.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use actors::admission::Grant;
use actors::clock;
use protocol::TenantId;
use protocol::jobs::Blob;
use protocol::records::timers::Queue;
use protocol::records::{RecordKey, Transaction};
use raft::Group;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::{info, warn};
use web::app::{App, unanswered};
use web::error::{Code, Problem};
use web::sweep::{Sweep, Sweeper};

use super::certificate::Draft;
use super::clear::Running;
use super::record::{Erasure, Stage};

/// Longest time until a new erasure is noticed.
const INTERVAL: Duration = Duration::from_millis(250);
/// Pause between two requests for the reports of the nodes, and after a failure.
const POLL_PAUSE: Duration = Duration::from_secs(1);
/// Pause of an erasure that a hold has stopped. Each attempt reads the documents of the tenant.
const HOLD_PAUSE: Duration = Duration::from_secs(30);
/// Steps that run on a node at a time, and those of one tenant.
const STEPS_MAX: usize = 16;
const TENANT_STEPS_MAX: usize = 4;
/// Most due timers that one search reads from a shard.
const DUE_MAX: usize = 4096;

/// Names an erasure in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Due {
    tenant: TenantId,
    id: RecordKey,
}

/// Runs steps of the due erasures, until the future is dropped.
pub(crate) async fn run(app: App, facades: Sweeper) {
    let mut steps = JoinSet::new();
    let mut running: HashMap<tokio::task::Id, Due> = HashMap::new();
    let mut next_steps: BTreeMap<Due, Instant> = BTreeMap::new();
    let mut ticks = raft::ticks::ticks(INTERVAL);
    loop {
        ticks.tick().await;
        while let Some(ended) = steps.try_join_next_with_id() {
            let (task, pause) = ended.unwrap_or_else(|panic| (panic.id(), HOLD_PAUSE));
            next_steps.extend(running.remove(&task).map(|due| (due, Instant::now() + pause)));
        }
        let mut found = due(&app);
        let known: BTreeSet<&Due> = found.iter().map(|(due, _)| due).collect();
        next_steps.retain(|due, _| known.contains(due));
        // New erasures come first, and then those that have waited longest.
        found.sort_by_key(|(due, _)| next_steps.get(due).copied());
        for (due, group) in found {
            let of_tenant = running.values().filter(|other| other.tenant == due.tenant);
            let may_start = running.len() < STEPS_MAX
                && of_tenant.count() < TENANT_STEPS_MAX
                && next_steps.get(&due).is_none_or(|&at| at <= Instant::now())
                && !running.values().any(|other| *other == due);
            if may_start {
                let sweep = Sweep { app: app.clone(), group, tenant: due.tenant, erased: None };
                running.insert(steps.spawn(wake(sweep, due.id.clone(), facades)).id(), due);
            }
        }
    }
}

fn due(app: &App) -> Vec<(Due, Group)> {
    let mut found = Vec::new();
    for group in app.system.host.groups().iter().filter(|group| group.is_owner()) {
        let view = group.view();
        // Without any timer, the disk is not read.
        if view.timers.next_due().is_some() {
            let woken = view.timers.woken(Queue::Erasures, clock::now()).take(DUE_MAX);
            found.extend(woken.map(|(tenant, id)| (Due { tenant, id: id.key }, group.clone())));
        }
    }
    found
}

/// Runs one step, and returns the pause before the next.
async fn wake(sweep: Sweep, id: RecordKey, facades: Sweeper) -> Duration {
    let tenant = sweep.tenant;
    actors::blobs::operation(Box::pin(step(sweep, &id, facades))).await.unwrap_or_else(|problem| {
        warn!(%tenant, erasure = %id, reason = problem.message(), "step of an erasure failed");
        POLL_PAUSE
    })
}

async fn step(mut sweep: Sweep, id: &RecordKey, facades: Sweeper) -> Result<Duration, Problem> {
    sweep.group.wait_read_index().await.map_err(|error| unanswered(&error.into()))?;
    let Some((erasure, version)) = sweep.find::<Erasure>(id.clone())? else {
        return Ok(POLL_PAUSE);
    };
    sweep.erased = Some(erasure.erased.clone());
    let mut running = Running { sweep, erasure, version };
    let before = running.erasure.stage.clone();
    let stage = match next_stage(&mut running, facades).await {
        // Only a hold refuses the transactions of an erasure with a conflict.
        Err(problem) if problem.code() == Code::Conflict => Stage::Held,
        stage => stage?,
    };
    let is_held = stage == Stage::Held;
    let mut pause = POLL_PAUSE;
    if stage != before {
        store_stage(running, stage).await?;
        pause = Duration::ZERO;
    }
    Ok(if is_held { HOLD_PAUSE } else { pause })
}

async fn store_stage(mut running: Running, stage: Stage) -> Result<(), Problem> {
    // The value in memory may name documents whose deletion was refused.
    let found = running.sweep.find::<Erasure>(running.erasure.id.clone())?;
    let (stored, _) = found.ok_or_else(Problem::not_found)?;
    let is_completed = matches!(stage, Stage::Completed { .. });
    running.erasure =
        Erasure { stage, address: stored.address.filter(|_| !is_completed), ..stored };
    running.store(Transaction::default()).await?;
    if is_completed {
        info!(tenant = %running.sweep.tenant, erasure = %running.erasure.id, "erasure completed");
    }
    Ok(())
}

async fn next_stage(running: &mut Running, facades: Sweeper) -> Result<Stage, Problem> {
    match running.erasure.stage {
        Stage::Clearing | Stage::Held => {
            running.clear(facades).await?;
            let Running { sweep, erasure, .. } = &*running;
            ordered(sweep, &Draft::of(&sweep.app, sweep.tenant, erasure).await?).await
        }
        Stage::Ordered { draft, .. } => collect(running, draft).await,
        Stage::Completed { .. } => Ok(running.erasure.stage.clone()),
    }
}

/// Asks the nodes for their reports, and completes the erasure with the last one.
async fn collect(running: &mut Running, draft: Blob) -> Result<Stage, Problem> {
    let app = running.sweep.app.clone();
    let tenant = running.sweep.tenant;
    let stored = app.system.blobs.of(tenant).json::<Draft>(draft).await;
    let map = app.map()?;
    // The signatures cover the set of nodes, so a node that joins or leaves needs a new statement.
    let draft = actors::indexes::unless_lost(stored)?.filter(|draft| draft.fits(&map));
    let Some(mut draft) = draft else { return Ok(Stage::Clearing) };
    let before = draft.reports.clone();
    if !app.system.erasure.collect(&draft.order(tenant), &mut draft.reports).await {
        if draft.reports == before {
            return Ok(running.erasure.stage.clone());
        }
        return ordered(&running.sweep, &draft).await;
    }
    let map = app.map()?;
    let certificate = draft.signed(tenant, &map).filter(|_| draft.fits(&map));
    let Some(certificate) = certificate else { return Ok(Stage::Clearing) };
    // A request that began before the user was deleted may have stored a document since. The stage changes with that
    // deletion, so that no later owner completes the erasure with these reports.
    running.erasure.stage = Stage::Clearing;
    if running.delete_owned().await? {
        return Ok(Stage::Clearing);
    }
    let certificate = app.system.blobs.put_json(Grant::of_erasure(tenant), &certificate).await?;
    Ok(Stage::Completed { certificate, at: clock::now() })
}

async fn ordered(sweep: &Sweep, draft: &Draft) -> Result<Stage, Problem> {
    let blob = sweep.app.system.blobs.put_json(Grant::of_erasure(sweep.tenant), draft).await?;
    Ok(Stage::Ordered { draft: blob, waiting_for: draft.waiting_for() })
}
