//! Cuts off or kills the region that serves a tenant, promotes its standby, and lets the region return. The two regions
//! change their roles in each round.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::ValueEnum as _;
use client::{Call, Client, Credential, all_pages, new_idempotency_key};
use launch::regions::{lost, served, settled};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Run;
use crate::live::READY_WITHIN;
use crate::report::Times;
use crate::sites;

mod layout;
mod load;
pub(crate) mod standby;

use layout::{Layout, REGIONS, THIRD, nodes_of};
use load::{Ack, Load};

const SERVED_WITHIN: Duration = Duration::from_secs(60);
/// Longest pause for a tenant of another region: one failover, with a request that went to the lost node.
const FAILOVER_MAX: Duration = Duration::from_secs(13);
/// Newest documents whose content is read after a promotion.
const READ_MAX: usize = 40;
/// Documents in one request while the tenant is filled.
const BATCH: u32 = 500;

/// How a region is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Fault {
    /// Its nodes go on, and clients still reach them
    Cut,
    Kill,
}

/// The cluster and the keys of its tenants.
struct Stage {
    layout: Layout,
    key: String,
    /// A tenant of the third region, and one without a region.
    bystanders: [String; 2],
}

#[derive(Default)]
struct RunSummary {
    rounds: u32,
    acked: usize,
    lost: usize,
    served: Times,
    /// From the first write until all replicas vote.
    replicated: Times,
    last_ack: Times,
    pauses: [Times; 2],
}

pub(crate) async fn run(run: &Run, fault: Fault, rounds: u32, documents: u32) -> Result<()> {
    let name = fault.to_possible_value().context("a fault without a name")?.get_name().to_owned();
    if !sites::is_isolated() {
        let scenario = format!("regions --fault {name} --rounds {rounds} --documents {documents}");
        return layout::run_isolated(run, &scenario).await;
    }
    let began = Instant::now();
    let mut stage = Stage::start().await?;
    stage.fill(documents).await?;
    let mut summary = RunSummary::default();
    let done = Box::pin(stage.play(run, fault, rounds, &mut summary)).await;
    let RunSummary {
        rounds: held,
        acked,
        lost,
        served,
        replicated,
        last_ack,
        pauses: [third, plain],
    } = &summary;
    run.report.summary(&format!(
        "regions, {name}: {held} of {rounds} rounds held in {} s; {acked} acked, {lost} lost, all within the lag; served \
         again after {}; three voters after another {}; last write of the lost region after {}; longest pause in the third \
         region {}, without a region {}",
        began.elapsed().as_secs(),
        served.summary(),
        replicated.summary(),
        last_ack.summary(),
        third.summary(),
        plain.summary(),
    ));
    stage.layout.live.end(done, run.keep, run.report).await
}

impl Stage {
    async fn start() -> Result<Self> {
        let layout = Layout::start().await?;
        let key = layout.define().await?;
        let third = layout.define_alone(REGIONS[2]).await?;
        let plain = layout.live.cluster.state().tenant.clone().context("no tenant")?.api_key;
        layout.balanced().await?;
        Ok(Self { layout, key, bystanders: [third, plain] })
    }

    async fn fill(&self, documents: u32) -> Result<()> {
        let client = self.client(&self.key)?;
        for first in (0..documents).step_by(BATCH as usize) {
            let texts = (first..documents.min(first + BATCH))
                .map(|_| json!({"text": new_idempotency_key()}));
            let body = json!({"documents": Vec::from_iter(texts)});
            let call = Call::post("/v1/documents/batch").idempotency_key(new_idempotency_key());
            client.json::<Value>(call.json(&body)?).await?;
        }
        settled(&self.layout.admin, REGIONS[0], REGIONS[0]).await?;
        Ok(())
    }

    async fn play(
        &mut self,
        run: &Run,
        fault: Fault,
        rounds: u32,
        summary: &mut RunSummary,
    ) -> Result<()> {
        for number in 0..rounds {
            let seed = run.seed.wrapping_add(number.into());
            let from = number as usize % 2;
            let round = self.round(StdRng::seed_from_u64(seed), fault, from, summary);
            let line = round
                .await
                .with_context(|| format!("round {} with the seed {seed}", number + 1))?;
            summary.rounds += 1;
            run.report.line(&format!("round {:>2}: {line}", number + 1));
        }
        Ok(())
    }

    async fn round(
        &mut self,
        mut dice: StdRng,
        fault: Fault,
        from: usize,
        summary: &mut RunSummary,
    ) -> Result<String> {
        let to = 1 - from;
        let cluster = &self.layout.live.cluster;
        let pace = Duration::from_millis(dice.random_range(30..120));
        let urls = nodes_of(from).chain([nodes_of(to).start, THIRD]).map(|node| cluster.url(node));
        let load = Load::begin(urls, &self.key, pace)?;
        let others = self.bystanders.iter().map(|key| Load::begin([cluster.url(THIRD)], key, pace));
        let others = others.collect::<Result<Vec<_>>>()?;
        sleep(Duration::from_millis(dice.random_range(1_000..4_000))).await;

        let failed_at = Instant::now();
        self.inject(fault, from).await?;
        let admin = self.layout.admin.clone();
        let complete_until = lost(&admin, REGIONS[to]).await?;
        admin.promote(REGIONS[to], Some(REGIONS[0]), true, &new_idempotency_key()).await?;
        let cluster = &self.layout.live.cluster;
        let ids = |site| BTreeSet::from_iter(nodes_of(site).map(|node| cluster.name(node)));
        let old = ids(from);
        let new = ids(to);
        let served_at = load.first(|ack| new.contains(&ack.owner), SERVED_WITHIN).await?;
        ensure!(served_at - failed_at <= SERVED_WITHIN, "served after {:?}", served_at - failed_at);
        // The region may return while the new replicas are still joining.
        sleep(Duration::from_millis(dice.random_range(0..4_000))).await;
        self.layout.sites.cut(None).await?;
        self.layout.live.restart_all().await?;
        served(&admin, REGIONS[0], REGIONS[to]).await?;
        summary.replicated.push(served_at.elapsed());
        settled(&admin, REGIONS[0], REGIONS[to]).await?;

        let acks = load.end().await;
        let last_ack = acks.iter().filter(|ack| old.contains(&ack.owner)).map(|ack| ack.at).max();
        let last_ack = last_ack.context("the first region has acknowledged nothing")?;
        ensure!(
            last_ack < served_at,
            "the lost region has acknowledged a write after the promotion"
        );
        let lost = self.missing(&acks, complete_until, &old).await?;
        for (load, pauses) in others.into_iter().zip(&mut summary.pauses) {
            pauses.push(self.check_bystander(load).await?);
        }
        self.check_copies(&old).await?;
        summary.acked += acks.len();
        summary.lost += lost;
        summary.served.push(served_at - failed_at);
        summary.last_ack.push(last_ack.saturating_duration_since(failed_at));
        Ok(format!(
            "{} served after {:.1?}, {lost} of {} writes lost",
            REGIONS[to],
            served_at - failed_at,
            acks.len()
        ))
    }

    async fn inject(&mut self, fault: Fault, site: usize) -> Result<()> {
        if fault == Fault::Cut {
            return self.layout.sites.cut(Some(site)).await;
        }
        let kills = nodes_of(site).map(|node| self.layout.live.cluster.kill(node));
        Ok(futures::future::try_join_all(kills).await.map(drop)?)
    }

    /// The number of acknowledged writes that are lost. Fails if one of them is not within the lag.
    async fn missing(
        &self,
        acks: &[Ack],
        complete_until: Instant,
        old: &BTreeSet<String>,
    ) -> Result<usize> {
        let client = self.client(&self.key)?;
        let stored = stored(&client).await?;
        let may_be_lost = |ack: &Ack| old.contains(&ack.owner) && ack.at >= complete_until;
        let (kept, lost): (Vec<_>, Vec<_>) = acks.iter().partition(|ack| stored.contains(&ack.id));
        if let Some(ack) = lost.iter().find(|ack| !may_be_lost(ack)) {
            anyhow::bail!("{ack:?} is lost, and the lag begins at {complete_until:?}");
        }
        let promised =
            kept.iter().rev().filter(|ack| old.contains(&ack.owner) && !may_be_lost(ack));
        for ack in promised.take(READ_MAX) {
            client
                .document(&ack.id, None)
                .await
                .with_context(|| format!("the content of {ack:?}"))?;
        }
        Ok(lost.len())
    }

    /// Checks that a tenant of another region has lost nothing, and returns its longest pause.
    async fn check_bystander(&self, load: Load) -> Result<Duration> {
        let client = self.client(&load.key)?;
        let acks = load.end().await;
        let stored = stored(&client).await?;
        ensure!(
            acks.iter().all(|ack| stored.contains(&ack.id)),
            "a tenant of another region has lost a write"
        );
        let times: Vec<_> = acks.iter().map(|ack| ack.at).collect();
        let pause = times.windows(2).map(|pair| pair[1] - pair[0]).max().context("no writes")?;
        super::hold(pause, FAILOVER_MAX).map(|()| pause)
    }

    /// Checks that the region that has returned has a copy of each shard, equal to the voters.
    async fn check_copies(&self, old: &BTreeSet<String>) -> Result<()> {
        let live = &self.layout.live;
        live.cluster.wait_formed(READY_WITHIN).await?;
        self.layout.balanced().await?;
        let regions = self.layout.admin.regions().await?.body.data;
        let region = regions.iter().find(|it| it.name == REGIONS[0]).context("no region")?;
        let view = live.cluster.view().await?;
        for shard in
            view.shards.iter().filter(|it| region.shards.iter().any(|id| id.to_string() == it.id))
        {
            let there: Vec<_> = shard.replicas.iter().filter(|it| old.contains(&it.node)).collect();
            ensure!(
                matches!(there[..], [copy] if copy.role == "learner"),
                "shard {}: {there:?}",
                shard.id
            );
        }
        live.ensure_alive()?;
        live.ensure_equal().await
    }

    fn client(&self, key: &str) -> Result<Client> {
        Ok(Client::new(vec![self.layout.live.cluster.url(THIRD)], Credential::key(key))?)
    }
}

async fn stored(client: &Client) -> Result<BTreeSet<String>> {
    let page = async |cursor: Option<&str>| {
        let call = Call::get("/v1/documents").query("limit", Some(1_000)).query("cursor", cursor);
        client.json::<client::List<client::documents::StoredDocument>>(call).await
    };
    Ok(all_pages(page).await?.into_iter().map(|document| document.id).collect())
}
