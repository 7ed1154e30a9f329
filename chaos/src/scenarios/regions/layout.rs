//! Seven nodes at three sites: a region, its standby, and one node for the majority of the meta group.

use std::ops::Range;
use std::time::Duration;

use anyhow::Result;
use client::Client;
use launch::regions::{arguments, create_tenant, served, settled};
use launch::{Probe, until};

use crate::live::Live;
use crate::scenarios::Run;
use crate::sites::{self, Sites};

/// The region at each site.
pub(super) const REGIONS: [&str; 3] = ["eu", "us", "ap"];
/// The node at the third site.
pub(super) const THIRD: usize = 6;
const SHARDS: u32 = 2;
const BALANCED_WITHIN: Duration = Duration::from_secs(240);

pub(super) struct Layout {
    pub(super) live: Live,
    pub(super) sites: Sites,
    /// A client of the node at the third site.
    pub(super) admin: Client,
}

/// The nodes at one of the first two sites.
pub(super) fn nodes_of(site: usize) -> Range<usize> {
    3 * site..3 * site + 3
}

/// Runs a scenario in namespaces, with the options of this run.
pub(super) async fn run_isolated(run: &Run, scenario: &str) -> Result<()> {
    let mut arguments: Vec<_> = scenario.split(' ').map(str::to_owned).collect();
    arguments.push(format!("--seed={}", run.seed));
    arguments.extend(run.keep.then(|| "--keep".to_owned()));
    arguments.extend(run.report.is_quiet().then(|| "--quiet".to_owned()));
    sites::run_isolated(&arguments).await
}

impl Layout {
    pub(super) async fn start() -> Result<Self> {
        let sites = Sites::start(REGIONS.len()).await?;
        let hosts = (0..=THIRD).map(|node| sites.host(node / 3)).collect();
        let live =
            Live::start_on(hosts, (0..=THIRD).map(|node| arguments(REGIONS[node / 3])).collect())
                .await?;
        Ok(Self { admin: live.cluster.admin_of(THIRD)?, live, sites })
    }

    /// Defines the first region with the second as its standby, and returns the key of a new tenant in it.
    pub(super) async fn define(&self) -> Result<String> {
        let [region, standby, _] = REGIONS;
        self.admin.put_region(region, SHARDS, Some(standby)).await?;
        settled(&self.admin, region, region).await?;
        Ok(create_tenant(&self.admin, "acme", region).await?.api_key)
    }

    /// The same for a region without a standby.
    pub(super) async fn define_alone(&self, region: &str) -> Result<String> {
        self.admin.put_region(region, SHARDS, None).await?;
        served(&self.admin, region, region).await?;
        Ok(create_tenant(&self.admin, region, region).await?.api_key)
    }

    /// Waits until no replica and no leader is left to move.
    pub(super) async fn balanced(&self) -> Result<()> {
        let probe = async || {
            let changes = self.admin.plan_of_placement().await?.body.changes;
            let view = self.admin.cluster().await?.body;
            let is_led = view.shards.iter().all(|it| it.leader.as_ref() == Some(&it.preferred));
            let is_done = changes.is_empty() && view.moves.is_empty() && is_led;
            Ok(if is_done {
                Probe::Done(())
            } else {
                Probe::NotYet(format!("{changes:?}, {:?}", view.moves))
            })
        };
        Ok(until("the end of all moves", BALANCED_WITHIN, probe).await?)
    }
}
