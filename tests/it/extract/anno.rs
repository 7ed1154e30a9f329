//! The facade `/anno`.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::Cluster;

use super::crawls::WITHIN;
use super::site::{PROSE, Site};
use super::{get, post};
use crate::stage::{account, call, eventually, same, text};

const FETCH: &str = "/anno/v1/content/fetch";

pub(super) async fn fetches(cluster: &Cluster, site: &Site) -> Result<()> {
    let lines = async |target: &str, body: Value| -> Result<Vec<Value>> {
        let body = post(cluster, target, body).await?.text();
        Ok(body.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
    };
    let (good, bad) = (site.url("/0/"), site.url("/secret"));
    let page = lines(FETCH, json!({"url": good, "options": {}})).await?;
    let types: Vec<_> = page.iter().filter_map(|line| line["type"].as_str()).collect();
    same("lines", &*types.join(" "), "metadata confidence node node provenance done")?;
    same("text", &page[3]["payload"]["text"], &json!(PROSE))?;
    same(
        "error",
        &lines(FETCH, json!({"url": bad})).await?[0]["payload"]["code"],
        &json!("robots"),
    )?;
    let batch = lines("/anno/v1/content/batch-fetch", json!({"urls": [bad, good]})).await?;
    let ends = batch.iter().filter_map(|line| line["payload"]["status"].as_str());
    same("ends", ends.collect(), vec!["error", "success"])?;
    let rendered = post(cluster, FETCH, json!({"url": good, "options": {"render": true}})).await?;
    let problem = rendered.problem(422, "validation")?;
    same("message", &problem["message"], &problem["detail"])
}

pub(super) async fn runs_jobs(cluster: &Cluster, site: &Site) -> Result<()> {
    let (key, other) = (&cluster.tenant()?.api_key, account(cluster, "anno", json!({})).await?);
    let submit = async |target: &str, body: Value| -> Result<String> {
        Ok(format!("{target}/{}", text(&post(cluster, target, body).await?.ok(202)?, "jobId")?))
    };
    let options = json!({"maxDepth": 1, "excludePatterns": ["2.*/$"]});
    let crawl =
        submit("/anno/v1/crawl", json!({"url": site.url("/0/"), "options": options})).await?;
    let results = format!("{crawl}/results");
    let pages = eventually("the crawl", WITHIN, async || get(cluster, &results).await).await?;
    let seen = json!([pages["pagesCrawled"], pages["results"][2]["url"]]);
    same("crawl", seen, json!([3, site.url("/3/")]))?;
    call(cluster, 1, key, "DELETE", &crawl, None).await?.problem(409, "conflict")?;
    call(cluster, 1, &other.key, "GET", &results, None).await?.problem(404, "not_found")?;

    let fetch = |path| json!({"type": "fetch", "payload": {"url": site.url(path)}});
    let job = submit("/anno/v1/jobs", fetch("/1/")).await?;
    let events = call(cluster, 2, key, "GET", &format!("{job}/stream"), None).await?.text();
    ensure!(events.contains("event: done"), "{events}");
    same("result", &get(cluster, &job).await?["result"]["pages"][0]["title"], &json!("Bees"))?;
    site.hold("/slow");
    let slow = submit("/anno/v1/jobs", fetch("/slow")).await?;
    call(cluster, 1, key, "DELETE", &slow, None).await?.ok(200)?;
    for (list, count) in [("crawl/jobs", 1), ("jobs?type=fetch", 2), ("jobs?status=cancelled", 1)] {
        let jobs =
            call(cluster, 1, key, "GET", &format!("/anno/v1/{list}"), None).await?.ok(200)?;
        same(list, &jobs["count"], &json!(count))?;
    }
    Ok(())
}
