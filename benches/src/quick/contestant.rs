//! A cluster of one build. Invariant: its nodes are quiet before and after a measurement, so the CPU time of a step
//! includes the background work that it causes, and none of another step.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::jobs::JobFilter;

use super::comparison::Cost;
use super::script::{Script, Step, Work};
use crate::load::{Connection, Cycle, FixedLoad, request};
use crate::skep::{Limits, Skep, Tenant};
use crate::{cpu, idle};

const NODES: usize = 3;
/// The node that gets the requests. It owns the shards of all tenants, so both builds take the same path.
const ASKED: usize = 0;
/// Time from the start of a cluster until its memory is read.
const IDLE_AFTER: Duration = Duration::from_secs(1);
/// Unmeasured limit checks before a step, as a fraction of it, because a new quota batch is small at first.
const LEAD_IN_DIVISOR: usize = 4;
const STORE: &str = "POST /v1/documents/batch";

#[derive(Debug)]
pub(super) struct Contestant {
    name: &'static str,
    skep: Skep,
    /// Memory of the nodes before the first tenant.
    pub(super) idle_mib: f64,
    /// The tenant of the limit checks.
    limited: Tenant,
    /// The tenant of the answers, which has only English documents.
    office: Tenant,
    /// The tenant of all other work.
    unlimited: Tenant,
}

impl Contestant {
    pub(super) async fn start(name: &'static str, binary: &Path) -> Result<Contestant> {
        let skep = Skep::start_binary(binary.to_owned(), NODES, &[]).await.context(name)?;
        let pids = skep.pids();
        tokio::time::sleep(IDLE_AFTER).await;
        cpu::wait_quiet(|| cpu::used_ms(&pids)).await?;
        let idle_mib = idle::pss_mib(&pids)?;
        let is_asked = |leader: usize| leader == ASKED;
        let limited = skep.tenant_led(Limits::Vast, is_asked).await.context(name)?;
        let office = skep.tenant_led(Limits::None, is_asked).await.context(name)?;
        let unlimited = skep.tenant_led(Limits::None, is_asked).await.context(name)?;
        Ok(Contestant { name, skep, idle_mib, limited, office, unlimited })
    }

    /// Stores the documents, and does each work once, because its first requests load rules and open connections.
    pub(super) async fn prepare(&self, script: &Script) -> Result<()> {
        self.store(script).await.with_context(|| format!("{}: storing documents", self.name))?;
        for step in &script.warm_up {
            self.measure(step).await?;
        }
        Ok(())
    }

    pub(super) async fn measure(&self, step: &Step) -> Result<Cost> {
        self.cost(step).await.with_context(|| format!("{}: {}", self.name, step.work.name()))
    }

    /// Ends the nodes. Fails if a job has failed, which its submission does not show.
    pub(super) async fn stop(self) -> Result<()> {
        let filter = JobFilter { statuses: vec!["failed".to_owned()], ..JobFilter::default() };
        let client = self.skep.client(&self.unlimited)?;
        let failed = client.find_jobs(&filter, Some(1), None).await?.body.data;
        ensure!(failed.is_empty(), "{}: a job has failed: {failed:?}", self.name);
        for tenant in [&self.limited, &self.office, &self.unlimited] {
            self.skep.warn_if_moved(tenant).await?;
        }
        self.skep.stop().await
    }

    async fn store(&self, script: &Script) -> Result<()> {
        let mut connection = Connection::open(&self.skep.address(ASKED)).await?;
        for body in &script.searched {
            connection.succeed(&self.request(STORE, &self.unlimited, body)).await?;
        }
        connection.succeed(&self.request(STORE, &self.office, &script.cited)).await?;
        // An answer without a citation is a valid response, so one question must show that the documents are read.
        let question = r#"{"question":"What is the annual rent for Harrowgate House?"}"#;
        connection.succeed(&self.request(Work::Answer.route(), &self.office, question)).await?;
        let citations = connection.strings("citations", "text")?;
        ensure!(!citations.is_empty(), "an answer cites nothing: {}", connection.text());
        Ok(())
    }

    async fn cost(&self, step: &Step) -> Result<Cost> {
        let work = step.work;
        let tenant = self.tenant(work);
        let cycle: Cycle =
            step.bodies.iter().map(|body| self.request(work.route(), tenant, body)).collect();
        let address = &self.skep.address(ASKED);
        let load = FixedLoad { address, connections: work.connections(), cycle };
        let is_done = move |body: &str| work.is_done(body);
        if work == Work::LimitCheck {
            load.send(step.requests / LEAD_IN_DIVISOR, is_done).await?;
        }
        let pids = self.skep.pids();
        ensure!(pids.len() == NODES, "only {} of {NODES} nodes run", pids.len());
        let before_ms = cpu::used_ms(&pids)?;
        let took = load.send(step.requests, is_done).await?;
        match work {
            Work::Submission => self.skep.wait_for_jobs(tenant).await?,
            Work::Document => tokio::time::sleep(cpu::INDEX_COMMIT).await,
            Work::LimitCheck | Work::Search | Work::Answer | Work::Scan => {}
        }
        cpu::wait_quiet(|| cpu::used_ms(&pids)).await?;
        let cpu_ms = cpu::used_ms(&pids)? - before_ms;
        let operations = step.operations() as f64;
        Ok(Cost {
            cpu_us: cpu_ms * 1000.0 / operations,
            per_second: operations / took.as_secs_f64(),
        })
    }

    fn tenant(&self, work: Work) -> &Tenant {
        match work {
            Work::LimitCheck => &self.limited,
            Work::Answer => &self.office,
            Work::Submission | Work::Document | Work::Search | Work::Scan => &self.unlimited,
        }
    }

    fn request(&self, route: &str, tenant: &Tenant, body: &str) -> Vec<u8> {
        request(route, &self.skep.address(ASKED), Some(&tenant.key), Some(body))
    }
}
