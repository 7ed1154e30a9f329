//! The steps that read pages: empty, unchanged and unreached pages, and steps of several jobs.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use anyhow::{Result, ensure};
use axum::http::{StatusCode, Uri};
use axum::response::Html;
use client::Client;
use client::pipelines::{PipelineRun, RunInput, RunStatus};
use serde_json::{Value, json};

use super::{ATTACK, chain, ends, stored};
use crate::stage::{account, listen, on_shared_nodes, same, unlimited_account};

/// A site whose page `n` links to `2n` and `2n + 1`.
struct Tree {
    root: String,
    pages: Arc<Mutex<BTreeMap<String, String>>>,
}

impl Tree {
    async fn serve(count: u32) -> Result<Self> {
        let listener = listen().await?;
        let root = format!("http://{}/1", listener.local_addr()?);
        let tree = Self { root, pages: Arc::default() };
        for n in 1..=count {
            let children = [2 * n, 2 * n + 1].into_iter().filter(|&child| child <= count);
            let links: String = children.map(|it| format!("<a href=/{it}>more</a>")).collect();
            tree.set(n, &format!("<nav>{links}</nav><article><p>Hive {n} is healthy.</article>"));
        }
        let pages = Arc::clone(&tree.pages);
        let answer = async move |uri: Uri| {
            let page = pages.lock().expect("no panic").get(uri.path()).cloned();
            page.map(Html).ok_or(StatusCode::NOT_FOUND)
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
        Ok(tree)
    }

    fn set(&self, n: u32, body: &str) {
        let page = format!("<title>Notes of queen@example.com</title>{body}");
        self.pages.lock().expect("no panic").insert(format!("/{n}"), page);
    }

    async fn crawl(&self, client: &Client, options: &Value) -> Result<PipelineRun> {
        let mut steps = chain(&["crawl", "scan", "anonymize", "store"]);
        steps["steps"][0]["options"] = options.clone();
        client.put_pipeline("tree", &steps).await?;
        let input = RunInput { urls: vec![self.root.clone()], ..RunInput::default() };
        let run = client.start_run("tree", &input).await?.body;
        ends(client, &run, RunStatus::Completed).await
    }
}

fn done(run: &PipelineRun) -> Vec<u32> {
    run.steps.iter().map(|step| step.counts.done).collect()
}

#[tier::api]
async fn the_links_of_an_unchanged_page_are_followed_and_an_empty_page_fails() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients_of(&unlimited_account(cluster, "reads again").await?.key)?;
        let tree = Tree::serve(3).await?;
        let options = json!({});
        tree.crawl(&client, &options).await?;
        let billed = client.usage().await?.body.documents_scanned;
        same("unchanged", tree.crawl(&client, &options).await?.steps[0].counts.unchanged, 3)?;
        same("billed", client.usage().await?.body.documents_scanned, billed)?;

        tree.set(2, "<p>The hive has swarmed.");
        tree.set(3, "");
        let run = tree.crawl(&client, &options).await?;
        same("done", done(&run), vec![1; 4])?;
        let rejected = client.rejected_documents(&run.id, None).await?.body.data;
        ensure!(rejected.len() == 1 && rejected[0].reason.starts_with("empty: "), "{rejected:?}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_crawl_names_the_pages_beyond_its_limits() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients_of(&unlimited_account(cluster, "cut short").await?.key)?;
        let tree = Tree::serve(4).await?;
        for (limit, value, count) in [("max_depth", 0, 0), ("max_depth", 1, 1), ("max_pages", 2, 2)]
        {
            let run = tree.crawl(&client, &json!({limit: value, "allow_partial": true})).await?;
            same(limit, run.steps[0].counts.not_reached, count)?;
            let rejected = client.rejected_documents(&run.id, None).await?.body.data;
            ensure!(rejected.iter().all(|it| it.reason.starts_with(limit)), "{rejected:?}");
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_site_that_is_larger_than_a_job_is_stored_whole() {
    on_shared_nodes(async |cluster| {
        let home =
            account(cluster, "small jobs", json!({"overrides": {"max_documents": 3}})).await?;
        let client = cluster.clients_of(&home.key)?;
        let tree = Tree::serve(10).await?;
        tree.set(6, &format!("<p>{ATTACK}"));
        let options = json!({"max_pages": 50_000, "max_depth": 100});
        same("done", done(&tree.crawl(&client, &options).await?), vec![10, 10, 9, 9])?;
        same("unchanged", tree.crawl(&client, &options).await?.steps[0].counts.unchanged, 9)?;
        same("stored", stored(&client).await?.len(), 9)
    })
    .await;
}
