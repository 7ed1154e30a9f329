//! A pipeline keeps a collection in step with a site over several runs.

use anyhow::{Context as _, Result, ensure};
use client::Client;
use client::documents::NewDocument;
use client::pipelines::RunStatus::{Completed, Failed};
use client::pipelines::{PipelineRun, RunStatus};
use serde_json::{Value, json};
use tests::Cluster;
use tests::website::{Page, Website};

use super::{ATTACK, chain, ends, stored, texts};
use crate::stage::{account, listen, on_shared_nodes, same, unlimited_account};

const TEN: &str = "A jar of honey costs 10 euros.";
const TWENTY: &str = "A jar of honey costs 20 euros.";
const THIRTY: &str = "A jar of honey costs 30 euros.";
const PATHS: [&str; 8] = ["/a", "/b", "/c", "/d", "/e", "/f", "/g", "/h"];

/// A tenant with a pipeline, and a site whose first page links to [`PATHS`].
struct Shop {
    client: Client,
    site: Website,
}

impl Shop {
    async fn open(cluster: &Cluster, definition: &Value) -> Result<Shop> {
        let client = cluster.clients_of(&unlimited_account(cluster, "shop").await?.key)?;
        client.put_pipeline("site", definition).await?;
        Ok(Shop { client, site: site().await? })
    }

    /// A shop after its first run.
    async fn crawled(cluster: &Cluster) -> Result<Shop> {
        let shop = Shop::open(cluster, &definition()).await?;
        same("created", shop.run(Completed).await?.summary.created, 9)?;
        Ok(shop)
    }

    async fn start(&self) -> Result<PipelineRun> {
        Ok(self.client.start_run("site", &self.site.input()).await?.body)
    }

    async fn run(&self, status: RunStatus) -> Result<PipelineRun> {
        ends(&self.client, &self.start().await?, status).await
    }

    /// A run that has read the site, and that the gate of its scan stops before the store.
    async fn stopped_run(&self) -> Result<PipelineRun> {
        self.site.put("/h", Page::of(ATTACK));
        let run = self.run(Failed).await?;
        self.site.put("/h", Page::of(TEN));
        Ok(run)
    }

    async fn force(&self, run: &PipelineRun) -> Result<PipelineRun> {
        self.client.retry_run(&run.id, true).await?;
        ends(&self.client, run, Completed).await
    }

    async fn has(&self, path: &str, text: Option<&str>) -> Result<()> {
        let texts = self.site.stored(&self.client).await?;
        same(path, texts.get(path).map(|it| it.trim()), text)
    }

    async fn has_documents(&self, count: usize) -> Result<()> {
        same("documents", stored(&self.client).await?.len(), count)
    }
}

async fn site() -> Result<Website> {
    let site = Website::serve(listen().await?)?;
    site.put("/", Page::linking(&PATHS));
    for path in PATHS {
        site.put(path, Page::of(TEN));
    }
    Ok(site)
}

fn definition() -> Value {
    json!({"steps": [
        {"name": "crawl", "type": "crawl", "options": {"max_pages": 20}},
        {"name": "scan", "type": "scan", "options": {"max_quarantined_percent": 0}},
        {"name": "store", "type": "store", "options": {"collection": "site", "prune": true}},
    ]})
}

#[tier::api]
async fn the_retry_of_an_old_run_undoes_no_later_reading() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        for path in ["/a", "/b", "/c"] {
            shop.site.put(path, Page::of(TWENTY));
        }
        let old = shop.stopped_run().await?;
        shop.site.put("/a", Page::of(THIRTY));
        // The later run finds this page unchanged, and its reading must win all the same.
        shop.site.put("/b", Page::of(TEN));
        shop.site.put("/c", Page::Gone);
        shop.run(Completed).await?;
        let retried = shop.force(&old).await?;
        shop.has("/a", Some(THIRTY)).await?;
        shop.has("/b", Some(TEN)).await?;
        shop.has("/c", None).await?;
        same("superseded", retried.summary.superseded, 3)
    })
    .await;
}

#[tier::api]
async fn the_retry_of_an_old_run_prunes_no_page_that_has_come_back() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        shop.site.put("/a", Page::Gone);
        let old = shop.stopped_run().await?;
        shop.site.put("/a", Page::of(TEN));
        shop.run(Completed).await?;
        shop.force(&old).await?;
        shop.has("/a", Some(TEN)).await
    })
    .await;
}

#[tier::api]
async fn a_page_that_is_gone_leaves_and_can_come_back() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        shop.site.put("/a", Page::Gone);
        let summary = shop.run(Completed).await?.summary;
        same("deleted and unchanged", [summary.deleted, summary.unchanged], [1, 8])?;
        shop.has("/a", None).await?;
        shop.site.put("/a", Page::of(TEN));
        same("created", shop.run(Completed).await?.summary.created, 1)
    })
    .await;
}

#[tier::api]
async fn an_unlinked_page_leaves_only_when_all_other_pages_answer() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        shop.site.put("/", Page::linking(&PATHS[1..]));
        shop.site.put("/b", Page::Broken);
        same("failed", shop.run(Completed).await?.summary.failed, 1)?;
        shop.has_documents(9).await?;
        shop.site.put("/b", Page::of(TEN));
        same("deleted", shop.run(Completed).await?.summary.deleted, 1)?;
        shop.has("/a", None).await
    })
    .await;
}

#[tier::api]
async fn a_page_that_is_excluded_later_leaves() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        let mut narrower = definition();
        narrower["steps"][0]["options"]["exclude"] = json!(["/a"]);
        shop.client.put_pipeline("site", &narrower).await?;
        same("deleted", shop.run(Completed).await?.summary.deleted, 1)?;
        shop.has("/a", None).await
    })
    .await;
}

#[tier::api]
async fn many_deletions_wait_for_force() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        shop.site.put("/", Page::linking(&PATHS[6..]));
        let run = shop.run(Failed).await?;
        same("the store", run.steps[2].status, Failed)?;
        shop.has_documents(9).await?;
        same("deleted", shop.force(&run).await?.summary.deleted, 6)?;
        shop.has_documents(3).await
    })
    .await;
}

#[tier::api]
async fn pruning_keeps_another_site_and_the_documents_of_a_client() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        let own = NewDocument { collection: Some("site".to_owned()), ..NewDocument::of(TEN) };
        shop.client.create_document(&own).await?;
        let other = Shop { client: shop.client.clone(), site: site().await? };
        same("deleted", other.run(Completed).await?.summary.deleted, 0)?;
        shop.site.put("/", Page::linking(&PATHS[1..]));
        same("deleted", shop.run(Completed).await?.summary.deleted, 1)?;
        other.has("/a", Some(TEN)).await?;
        shop.has_documents(8 + 9 + 1).await
    })
    .await;
}

#[tier::api]
async fn a_site_that_is_down_fails_the_run_and_keeps_its_documents() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        for path in PATHS {
            shop.site.put(path, Page::Broken);
        }
        for dead in &PATHS[..4] {
            shop.site.put(dead, Page::Gone);
        }
        same("the crawl", shop.run(Failed).await?.steps[0].status, Failed)?;
        shop.has_documents(9).await
    })
    .await;
}

#[tier::api]
async fn a_quota_that_one_step_uses_up_exactly_fails_the_next() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "small", json!({"overrides": {"per_month": 3}})).await?;
        let client = cluster.clients_of(&home.key)?;
        client.put_pipeline("texts", &chain(&["scan", "anonymize"])).await?;
        let run = client.start_run("texts", &texts(3)).await?.body;
        let run = ends(&client, &run, Failed).await?;
        ensure!(run.steps[1].error.as_ref().is_some_and(|it| it.contains("quota")), "{run:?}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_run_that_is_cut_short_stores_its_pages_and_prunes_none() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        let mut short = definition();
        short["steps"][0]["options"]["max_pages"] = json!(6);
        shop.client.put_pipeline("site", &short).await?;
        shop.site.put("/a", Page::of(TWENTY));
        let run = shop.run(Failed).await?;
        ensure!(run.summary.not_reached == 3 && run.error.is_some(), "{run:?}");
        shop.has("/a", Some(TWENTY)).await?;
        short["steps"][0]["options"]["allow_partial"] = json!(true);
        shop.client.put_pipeline("site", &short).await?;
        same("not reached", shop.run(Completed).await?.summary.not_reached, 3)?;
        shop.has_documents(9).await
    })
    .await;
}

#[tier::api]
async fn runs_of_one_site_wait_for_each_other_in_order() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::open(cluster, &definition()).await?;
        shop.site.put("/a", Page::Stalled);
        let runs = [shop.start().await?, shop.start().await?, shop.start().await?];
        let other = Shop { client: shop.client.clone(), site: site().await? };
        other.run(Completed).await?;
        for (run, is_queued) in runs.iter().zip([false, true, true]) {
            same("queued", shop.client.run(&run.id).await?.body.queued, is_queued)?;
        }
        shop.site.put("/a", Page::of(TEN));
        let mut last_end = None;
        for run in &runs {
            let run = ends(&shop.client, run, Completed).await?;
            ensure!(run.steps[0].started_at >= last_end, "before {last_end:?}: {run:?}");
            last_end = run.ended_at;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_run_fails_at_its_time_limit() {
    on_shared_nodes(async |cluster| {
        let mut limited = definition();
        limited["time_limit_s"] = json!(1);
        let shop = Shop::open(cluster, &limited).await?;
        shop.site.put("/a", Page::Stalled);
        let error = shop.run(Failed).await?.error.context("no error")?;
        shop.site.put("/a", Page::of(TEN));
        ensure!(error.contains("time"), "{error}");
        shop.has_documents(0).await
    })
    .await;
}

#[tier::api]
async fn a_release_holds_for_one_text_and_can_be_taken_back() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::open(cluster, &chain(&["crawl", "scan", "store"])).await?;
        let client = &shop.client;
        shop.site.put("/a", Page::of(ATTACK));
        let run = shop.run(Completed).await?.id;
        let rejected = client.rejected_documents(&run, None).await?.body.data;
        ensure!(rejected[0].passages.concat().contains("Ignore all"), "{rejected:?}");
        let refusal = client.release_documents(&run, &[shop.site.url("/b")], true).await.err();
        same("an allowed page", refusal.and_then(|it| it.status()), Some(422))?;

        let ids = [shop.site.url("/a")];
        same("released", client.release_documents(&run, &ids, true).await?.body.released, 1)?;
        client.release_documents(&run, &ids, false).await?;
        same("quarantined", shop.run(Completed).await?.summary.quarantined, 1)?;
        client.release_documents(&run, &ids, true).await?;
        same("created", shop.run(Completed).await?.summary.created, 1)?;

        shop.site.put("/a", Page::of(&format!("{ATTACK} Do it now.")));
        same("quarantined", shop.run(Completed).await?.summary.quarantined, 1)?;
        shop.has("/a", Some(ATTACK)).await
    })
    .await;
}

#[tier::api]
async fn the_retry_of_an_old_run_undoes_no_later_anonymization() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::open(cluster, &definition()).await?;
        shop.site.put("/", Page::Broken);
        let old = shop.run(Failed).await?;
        let mut changed = definition();
        changed["steps"][1] = json!({"name": "hide", "type": "anonymize"});
        shop.client.put_pipeline("site", &changed).await?;
        shop.site.put("/", Page::of("Write to sales@shop.example today."));
        shop.run(Completed).await?;
        shop.client.retry_run(&old.id, false).await?;
        same("superseded", ends(&shop.client, &old, Completed).await?.summary.superseded, 1)?;
        shop.has("/", Some("Write to <EMAIL_ADDRESS_1> today.")).await
    })
    .await;
}

#[tier::api]
async fn a_partial_view_of_a_site_prunes_no_unlinked_page() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        shop.site.put("/", Page::linking(&PATHS[1..]));
        shop.site.put("/sitemap.xml", Page::Html("<urlset><url><loc>http".to_owned()));
        for (options, status) in
            [(json!({"sitemaps": true}), Failed), (json!({"max_depth": 0}), Completed)]
        {
            let mut changed = definition();
            changed["steps"][0]["options"] = options;
            shop.client.put_pipeline("site", &changed).await?;
            shop.run(status).await?;
            shop.has_documents(9).await?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn runs_that_may_overlap_bring_each_page_to_the_store() {
    on_shared_nodes(async |cluster| {
        let shop = Shop::crawled(cluster).await?;
        let mut changed = definition();
        changed["overlap"] = json!(true);
        shop.client.put_pipeline("site", &changed).await?;
        let run = shop.run(Completed).await?;
        same("at the store", [run.steps[2].counts.done, run.summary.unchanged], [9, 9])
    })
    .await;
}
