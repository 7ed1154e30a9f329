//! `skep demo regions`: a tenant stays in its region, survives the loss of that region, and returns to it.

use std::ops::Range;
use std::time::Instant;

use cli::failure::Failure;
use client::documents::NewDocument;
use client::{Client, Credential, all_pages, new_idempotency_key};
use launch::Cluster;
use launch::regions::{create_tenant, settled};

use super::progress::{StepPrinter, StepResult, expect, seconds};
use super::steps::Stage;
use crate::commands::launched::not_launched;

/// The region of each node.
pub(super) const LAYOUT: [&str; 7] = ["eu", "eu", "eu", "us", "us", "us", "ap"];
const IN_EU: Range<usize> = 0..3;
/// The node in the third region, through which all requests enter.
const ENTRY: usize = 6;
const SHARDS: u32 = 2;
const DOCUMENTS: usize = 100;

struct Story<'a> {
    cluster: &'a mut Cluster,
    admin: Client,
    key: String,
    /// The stored documents, and when each was acknowledged.
    stored: Vec<(String, Instant)>,
}

pub(super) async fn run(steps: &mut StepPrinter, stage: &mut Stage) -> Result<(), Failure> {
    steps.step("form a cluster", stage.form()).await?;
    let admin = stage.cluster.admin_of(ENTRY)?;
    let mut story =
        Story { cluster: &mut stage.cluster, admin, key: String::new(), stored: Vec::new() };
    steps.step("define a region", story.define()).await?;
    steps.step("store documents", story.store("eu")).await?;
    steps.step("kill -9 the region, and promote its standby", story.lose_region()).await?;
    steps.step("store documents", story.store("us")).await?;
    steps.step("the region returns", story.restart_region()).await?;
    steps.step("promote the region", story.move_back()).await?;
    steps.step("store documents", story.store("eu")).await
}

impl Story<'_> {
    async fn define(&mut self) -> Result<StepResult, Failure> {
        self.admin.put_region("eu", SHARDS, Some("us")).await?;
        let region = settled(&self.admin, "eu", "eu").await.map_err(not_launched)?;
        self.key = create_tenant(&self.admin, "acme", "eu").await.map_err(not_launched)?.api_key;
        let figure = format!(
            "{SHARDS} shards on {}, lag {} ms",
            region.nodes.join(" "),
            region.lag_ms.unwrap_or(0)
        );
        Ok(StepResult::new("define eu with the standby us, and a tenant in it", figure))
    }

    async fn store(&mut self, serving: &str) -> Result<StepResult, Failure> {
        let client = self.tenant()?;
        for number in 0..DOCUMENTS {
            let stored = client
                .create_document(&NewDocument::of(format!("Clause {number} of {serving}.")))
                .await?;
            let node = stored.meta.node.as_deref().and_then(|id| self.cluster.index_of(id));
            let region = node.map(|node| LAYOUT[node]);
            expect(region == Some(serving), || {
                format!("an answer from {serving}, got {region:?}")
            })?;
            self.stored.push((stored.body.id, Instant::now()));
        }
        Ok(StepResult::new(
            format!("store {DOCUMENTS} documents through ap"),
            format!("all answered in {serving}"),
        ))
    }

    async fn lose_region(&mut self) -> Result<StepResult, Failure> {
        let began = Instant::now();
        for node in IN_EU {
            self.cluster.kill(node).await.map_err(not_launched)?;
        }
        let complete_until =
            launch::regions::lost(&self.admin, "us").await.map_err(not_launched)?;
        self.admin.promote("us", None, true, &new_idempotency_key()).await?;
        launch::regions::served(&self.admin, "eu", "us").await.map_err(not_launched)?;
        let kept = self.documents().await?;
        let took = seconds(began.elapsed());
        let missing: Vec<_> = self.stored.extract_if(.., |(id, _)| !kept.contains(id)).collect();
        expect(missing.iter().all(|(_, at)| *at >= complete_until), || {
            "only writes within the lag to be lost".to_owned()
        })?;
        let figure = format!("served again after {took}, {} writes lost", missing.len());
        Ok(StepResult::new("kill -9 all nodes of eu, and promote us", figure))
    }

    async fn restart_region(&mut self) -> Result<StepResult, Failure> {
        for node in IN_EU {
            self.cluster.start(node).map_err(not_launched)?;
        }
        let region = settled(&self.admin, "eu", "us").await.map_err(not_launched)?;
        let figure = format!("eu has the copies, lag {} ms", region.lag_ms.unwrap_or(0));
        Ok(StepResult::new("start the nodes of eu again", figure))
    }

    async fn move_back(&mut self) -> Result<StepResult, Failure> {
        self.admin.promote("eu", None, false, &new_idempotency_key()).await?;
        settled(&self.admin, "eu", "eu").await.map_err(not_launched)?;
        let kept = self.documents().await?;
        expect(self.stored.iter().all(|(id, _)| kept.contains(id)), || {
            "no write to be lost".to_owned()
        })?;
        Ok(StepResult::new("promote eu", format!("{0} of {0} documents kept", self.stored.len())))
    }

    async fn documents(&self) -> Result<Vec<String>, Failure> {
        let client = self.tenant()?;
        let all = all_pages(async |cursor| client.documents(None, cursor).await).await?;
        Ok(all.into_iter().map(|document| document.id).collect())
    }

    fn tenant(&self) -> Result<Client, Failure> {
        Ok(self.cluster.client(vec![self.cluster.url(ENTRY)], Credential::key(&self.key))?)
    }
}
