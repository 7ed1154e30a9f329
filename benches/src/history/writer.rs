//! A whole node without its HTTP server, which proposes history in full log entries and prints its memory.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Args;
use futures::future::try_join_all;
use node::boot::{self, Node, StartOptions};
use protocol::audit::{self, Call, RequestInfo};
use protocol::jobs::{self, Blob, JobSpec, NodeInstance, TaskResult, TaskSpec};
use protocol::limits::BillingContext;
use protocol::{Command, CommandTime, Digest, JobId, KeyId, Proposal, TenantId};
use raft::Group;
use tokio::time::Instant;

use crate::replicas::process::wall;
use crate::scale::memory::resident_kib;
use crate::table::line;

/// Rows of a tenant that are proposed together. The jobs among them share one new blob.
const BATCH: u64 = 64;
const REPORTS: u64 = 5;

/// Arguments of the process.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    data: PathBuf,
    /// Rows of each tenant before and after.
    from: u64,
    to: u64,
    #[arg(long)]
    audit: bool,
}

pub(crate) async fn run(Arguments { data, from, to, audit }: Arguments) -> Result<()> {
    let mut config = config::load(&config::Sources::default())?;
    [config.node.http, config.node.peer] = ["127.0.0.1:0"; 2].map(str::to_owned);
    let options = StartOptions {
        config,
        data,
        join: None,
        cluster: None,
        candidates: Vec::new(),
        dial: BTreeMap::new(),
    };
    let node = Box::pin(boot::start(options)).await?;
    let mut tenants = Vec::new();
    for group in node.host.groups() {
        group.leadership().wait_for(|leadership| leadership.owned.is_some()).await?;
        let view = group.view();
        let ours =
            view.tenants.after(None).filter(|tenant| tenant.name.as_str().starts_with("bench"));
        tenants.extend(ours.map(|tenant| (group.clone(), tenant.id)));
    }
    let began = Instant::now();
    for part in 0..REPORTS {
        let [start, end] = [part, part + 1].map(|part| from + (to - from) * part / REPORTS);
        let mut peak_kib = 0;
        for first in (start..end).step_by(BATCH as usize) {
            let rows = first..end.min(first + BATCH);
            try_join_all(
                tenants
                    .iter()
                    .map(|(group, tenant)| write(&node, group, *tenant, rows.clone(), audit)),
            )
            .await?;
            peak_kib = peak_kib.max(resident_kib(std::process::id())?);
        }
        let (rows, peak) = (end * tenants.len() as u64, peak_kib >> 10);
        line(&format!("{rows} rows after {:.0?}, at most {peak} MiB", began.elapsed()));
    }
    Ok(())
}

async fn write(
    node: &Node,
    group: &Group,
    tenant: TenantId,
    rows: Range<u64>,
    audit: bool,
) -> Result<()> {
    let epoch = group.leadership().borrow().owned.context("the shard has no owner")?.epoch;
    let propose = async |command| {
        let proposal = Proposal::new(CommandTime::at(wall()), command).encode()?;
        anyhow::Ok(group.propose(epoch, proposal).await?.outcome.map(drop)?)
    };
    if audit {
        return propose(Command::Audit(tenant, audit::Command::Append(rows.map(call).collect())))
            .await;
    }
    let grant = actors::admission::may_work(&group.view(), tenant)?;
    let blob = node.system.blobs.put(grant, rows.start.to_string()).await?;
    // The coordinator would take a task from a worker that does not run.
    let identity = node.host.peers().identity();
    let worker = NodeInstance { node: identity.node, incarnation: identity.start.incarnation };
    let commands = rows.flat_map(|row| finished_job(JobId(row.into()), blob, worker));
    // Proposals keep the order in which they are first polled.
    let proposals = try_join_all(commands.map(|command| propose(Command::Job(tenant, command))));
    tokio::task::unconstrained(proposals).await.map(drop)
}

fn finished_job(job: JobId, blob: Blob, worker: NodeInstance) -> [jobs::Command; 3] {
    // The late start keeps the node's own worker away.
    let spec = JobSpec { run_at: Some(wall().plus_ms(3_600_000)), ..JobSpec::default() };
    let tasks = vec![TaskSpec { input: blob, documents: 1 }];
    let result = TaskResult { done: 1, ..TaskResult::none(blob) };
    [
        jobs::Command::Enqueue { id: job, spec, tasks, billing: BillingContext::default() },
        jobs::Command::Lease { job, task: 0, worker },
        jobs::Command::Complete { job, task: 0, attempt: 1, result },
    ]
}

fn call(row: u64) -> Call {
    let request_info = RequestInfo {
        request: format!("req_{row:022}"),
        actor: "sk_live_…0000".to_owned(),
        key: Some(KeyId(1)),
        method: "POST".to_owned(),
        path: "/v1/scan".to_owned(),
        address: "127.0.0.1".to_owned(),
        body: Digest(rand::random()),
        status: 200,
        ms: 1,
        idempotent: false,
        user_agent: String::new(),
        details: Vec::new(),
    };
    Call { request_info, code: "ok".to_owned(), replayed: false, count: 1 }
}
