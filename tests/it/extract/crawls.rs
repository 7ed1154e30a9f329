//! Jobs of the types `crawl` and `extract`.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::extract::NewCrawl;
use client::{Client, new_idempotency_key};
use serde_json::{Value, json};
use tests::{Cluster, Options};

use super::site::{self, PROSE, Site};
use super::{beside_a_site, get, post};
use crate::stage::{account, eventually, on_three_nodes, same, text};

pub(super) const WITHIN: Duration = Duration::from_secs(90);

/// Runs a test on three nodes of its own that wait long for a site, and compares their replicas afterwards.
async fn beside_a_slow_site(
    options: Options,
    script: impl AsyncFnOnce(&mut Cluster, &Site) -> Result<()>,
) {
    let site = Site::start().await.expect("a site");
    let options = site.settings(options).set("fetch.timeout_s=120");
    on_three_nodes(options, async |cluster| {
        script(cluster, &site).await?;
        cluster.digests().await.map(drop)
    })
    .await;
}

/// Waits for the status of a job. Returns the ids of its results, those of failed ones with their reason.
async fn ended(client: &Client, site: &Site, job: &str, status: &str) -> Result<Vec<String>> {
    eventually("the end", WITHIN, async || {
        same("status", &*client.job(job).await?.body.status, status)
    })
    .await?;
    let results = client.job_results(job).await?.body.into_iter().map(|result| {
        let path = result.doc_id.replace(&site.url(""), "");
        let reason = result.error.as_ref().and_then(|error| error.as_str()?.split(':').next());
        reason.map(|reason| format!("{path} {reason}")).unwrap_or(path)
    });
    Ok(results.collect())
}

fn endless(site: &Site) -> NewCrawl {
    NewCrawl {
        url: site.url("/0/"),
        max_depth: Some(10),
        max_pages: Some(40),
        ..NewCrawl::default()
    }
}

#[tier::faults]
async fn each_page_has_one_result_after_two_kills() {
    beside_a_slow_site(Options::default(), async |cluster, site| {
        let client = cluster.clients()?;
        site.hold("/9/");
        let job = client.crawl(&endless(site)).await?.body.id;
        for (held, next) in [("/9/", "/30/"), ("/30/", "")] {
            eventually(held, WITHIN, async || same("asked", site.requests(held) > 0, true)).await?;
            let victim = match held {
                "/9/" => {
                    text(&get(cluster, &format!("/v1/jobs/{job}/tasks")).await?["data"][2], "node")?
                }
                _ => client.job(&job).await?.meta.owner.context("no owner")?,
            };
            let victim = cluster.index_of(&victim).context("no such node")?;
            cluster.kill(victim).await?;
            site.hold(next);
            cluster.restart(victim).await?;
        }
        let pages = ended(&client, site, &job, "completed").await?;
        same("pages", pages, (0..40).map(|n| format!("/{n}/")).collect())?;
        ensure!(site.requests("/9/") > 1, "the lost task was not repeated");
        same("requests for a page before the kills", site.requests("/1/"), 1)?;
        same("billed", &get(cluster, "/v1/usage").await?["documents_scanned"], &json!(40))
    })
    .await;
}

#[tier::api]
async fn rules_select_the_pages() {
    beside_a_site(async |cluster, site| {
        let client = &cluster.clients()?;
        let foreign = Site::start().await?.url("/1/");
        let crawl = NewCrawl {
            url: site.url(&format!("/links?/1/,/2/,/tagged,/secret/,/missing/,{foreign}")),
            include: vec!["*/$".to_owned()],
            exclude: vec!["/2".to_owned(), "/5".to_owned()],
            ..NewCrawl::default()
        };
        let job = client.crawl(&crawl).await?.body.id;
        let (pages, failed) =
            (ended(client, site, &job, "completed").await?, "/secret/ robots, /missing/ status");
        same("pages", pages[1..].join(", "), format!("/1/, {failed}, /0/, /4/, /6/"))?;
        let retry = client.retry_job(&job, &new_idempotency_key()).await?.body.id;
        same("retried", &*ended(client, site, &retry, "completed").await?.join(", "), failed)
    })
    .await;
}

#[tier::api]
async fn a_page_with_several_urls_is_returned_once() {
    beside_a_site(async |cluster, site| {
        let client = &cluster.clients()?;
        let url = site.url("/links?/to?/1/,/1/,/2/,/to?/2/,/to?/3/");
        let crawl = NewCrawl { url, max_depth: Some(1), ..NewCrawl::default() };
        let job = client.crawl(&crawl).await?.body.id;
        let pages = ended(client, site, &job, "completed").await?[1..].join(", ");
        same("pages", &*pages, "/to?/1/ duplicate, /1/, /2/, /to?/2/ duplicate, /to?/3/")
    })
    .await;
}

#[tier::api]
async fn a_header_forbids_the_links_of_a_page() {
    beside_a_site(async |cluster, site| {
        let client = &cluster.clients()?;
        let crawl = NewCrawl { url: site.url("/nofollow"), ..NewCrawl::default() };
        let job = client.crawl(&crawl).await?.body.id;
        same("pages", &*ended(client, site, &job, "completed").await?.join(", "), "/nofollow")
    })
    .await;
}

#[tier::api]
async fn a_redirect_to_an_excluded_path_fails() {
    beside_a_site(async |cluster, site| {
        let client = &cluster.clients()?;
        let url = site.url("/links?/to?/1/,/to?/2/");
        let exclude = vec!["/2".to_owned()];
        let crawl = NewCrawl { url, exclude, max_depth: Some(1), ..NewCrawl::default() };
        let job = client.crawl(&crawl).await?.body.id;
        let pages = ended(client, site, &job, "completed").await?[1..].join(", ");
        same("pages", &*pages, "/to?/1/, /to?/2/ excluded")
    })
    .await;
}

#[tier::api]
async fn a_quota_ends_a_crawl() {
    beside_a_site(async |cluster, site| {
        let small = account(cluster, "small", json!({"overrides": {"per_month": 6}})).await?;
        let client = cluster.clients_of(&small.key)?;
        let job = client.crawl(&endless(site)).await?.body.id;
        same("pages within the quota", ended(&client, site, &job, "failed").await?.len(), 4)
    })
    .await;
}

#[tier::faults]
async fn a_slow_site_holds_up_no_scan() {
    beside_a_slow_site(Options::default().patient(), async |cluster, site| {
        let submit = async |kind: &str, contents: Vec<String>| {
            let document =
                |(id, content): (u32, _)| json!({"id": id.to_string(), "content": content});
            let documents: Value = (0..).zip(contents).map(document).collect();
            let job =
                post(cluster, "/v1/jobs", json!({"type": kind, "documents": documents})).await?;
            text(&job.ok(202)?, "id")
        };
        let client = cluster.clients()?;
        site.hold("/dated");
        let mut contents = vec![site.url("/dated"); 48];
        contents[0] = site::page("Menu");
        let slow = submit("extract", contents).await?;
        ended(&client, site, &submit("scan", vec![PROSE.to_owned()]).await?, "completed").await?;
        same("running tasks", &get(cluster, "/v1/queue").await?["tasks_running"], &json!(4))?;
        site.hold("");
        ended(&client, site, &slow, "completed").await?;
        let results = get(cluster, &format!("/v1/jobs/{slow}/results")).await?;
        let wanted = json!(format!("## Winter\n\n{PROSE}"));
        (0..48).try_for_each(|n| {
            same("content", &results["data"][n]["extraction"]["content"], &wanted)
        })
    })
    .await;
}
