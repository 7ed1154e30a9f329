//! Checks that a node outside the region of a tenant relays all its requests, and keeps and computes nothing.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use client::documents::NewDocument;
use client::feed::FeedFilter;
use client::jobs::NewJob;
use client::uploads::NewUpload;
use client::{Client, Credential, new_idempotency_key};
use serde_json::json;

use crate::raw::Request;
use crate::{Probe, corpus, inline, until};

const JOB_WITHIN: Duration = Duration::from_secs(120);
const TEXT: &str = "The queen lays the eggs.";
const UPLOAD_BYTES: usize = 8 << 20;
/// The stores that hold nothing but the content of tenants, and of models.
const STORES: [&str; 4] = ["blobs", "index", "cache", "uploads"];
/// Routes about the node itself.
const PROBES: [&str; 6] = ["/livez", "/readyz", "/trafficz", "/health", "/version", "/metrics"];
/// Metrics that grow when a node works for a tenant.
const WORK: [&str; 3] = [
    "skep_inference_duration_seconds_count",
    "skep_worker_task_duration_seconds_count",
    "skep_cache_size_bytes",
];

/// A node outside the region of a tenant.
#[derive(Debug)]
pub struct Outsider<'a> {
    pub url: &'a str,
    pub data: &'a Path,
    /// The API key of the tenant.
    pub key: &'a str,
    /// The nodes of its region.
    pub serving: &'a [String],
}

impl Outsider<'_> {
    /// Sends requests of every kind to the node. Returns the number of routes that it has relayed.
    pub async fn check(&self) -> Result<usize> {
        let client = Client::new(vec![self.url.to_owned()], Credential::key(self.key))?;
        let stores = STORES.map(|store| size(&self.data.join(store)));
        let all = size(self.data);
        let work = self.work().await?;
        self.use_features(&client).await?;
        let routes = self.call_every_route().await?;
        let now = STORES.map(|store| size(&self.data.join(store)));
        ensure!(now == stores, "{STORES:?} grew from {stores:?} to {now:?} bytes");
        ensure!(!inline::is_in_log(self.data, TEXT), "the log has a text of the tenant");
        let grown = size(self.data).saturating_sub(all);
        ensure!(grown < UPLOAD_BYTES as u64 * 3 / 4, "the directory grew by {grown} bytes");
        let now = self.work().await?;
        ensure!(now == work, "the node has worked: {work:?}, then {now:?}");
        Ok(routes)
    }

    async fn use_features(&self, client: &Client) -> Result<()> {
        let samples = corpus::documents(&corpus::samples(53, 300, 10));
        let mut feed = client.follow_feed(FeedFilter::default(), 0);
        let stored = client.create_document(&NewDocument::of(TEXT)).await?;
        feed.next().await?;
        for query in ["/v1/search", "/v1/answers"] {
            let body = if query == "/v1/search" {
                json!({"query": "queen"})
            } else {
                json!({"question": "Who lays the eggs?"})
            };
            let found =
                Request::post(query).bearer(self.key).json(body.to_string()).send(self.url).await?;
            ensure!(found.text().contains(&stored.id), "{query}: {}", found.text());
        }
        client.scan(&samples[..50], Some(&new_idempotency_key())).await?;
        let job = client.submit_job(&NewJob::scan(samples), &new_idempotency_key()).await?.body.id;
        let ended = async || {
            Ok(if client.job(&job).await?.is_over() {
                Probe::Done(())
            } else {
                Probe::NotYet(job.clone())
            })
        };
        until("the end of the job", JOB_WITHIN, ended).await?;
        ensure!(client.job_results(&job).await?.len() == 300, "results are missing");
        let upload =
            client.create_upload(&NewUpload { file_count: 1, ..NewUpload::default() }).await?.body;
        let file = upload.upload_urls.first().context("no URL")?;
        let mut content = String::new();
        while content.len() < UPLOAD_BYTES {
            content += &new_idempotency_key();
        }
        Ok(client.put_file(file, content.into()).await?)
    }

    /// Every route is answered in the region, whether it accepts the request or not.
    async fn call_every_route(&self) -> Result<usize> {
        let document = Request::get("/openapi.json").send(self.url).await?.ok(200)?;
        let mut routes = 0;
        let paths = document["paths"].as_object().context("no paths")?;
        for (path, item) in paths.iter().filter(|(path, _)| !PROBES.contains(&path.as_str())) {
            let parts = path.split('/').map(|part| if part.contains('{') { "x" } else { part });
            let target = format!("{}?unknown=1", Vec::from_iter(parts).join("/"));
            for method in item.as_object().context("no methods")?.keys() {
                let request =
                    Request::new(&method.to_uppercase(), &target).bearer(self.key).json("[");
                let response =
                    request.send(self.url).await.with_context(|| format!("{method} {path}"))?;
                let node = response.header("skep-node").unwrap_or_default().to_owned();
                ensure!(
                    self.serving.contains(&node),
                    "{method} {path} was answered by {node:?}: {}",
                    response.text()
                );
                routes += 1;
            }
        }
        Ok(routes)
    }

    async fn work(&self) -> Result<Vec<String>> {
        let metrics = Request::get("/metrics").send(self.url).await?.text();
        let lines = metrics.lines().filter(|line| WORK.iter().any(|name| line.starts_with(name)));
        let lines: Vec<_> = lines.map(str::to_owned).collect();
        ensure!(lines.len() >= WORK.len(), "metrics of work are missing: {lines:?}");
        Ok(lines)
    }
}

/// The bytes that a file or folder takes on its disk. A new checkpoint is long, but sparse.
fn size(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(files) => files.flatten().map(|file| size(&file.path())).sum(),
        Err(_) => std::fs::metadata(path).map_or(0, |file| file.blocks() * 512),
    }
}
