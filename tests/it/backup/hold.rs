//! A restored cluster sends nothing and runs no schedules or watches until an operator resumes it.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use tests::Cluster;

use super::site::Site;
use super::skep::against;
use super::{WITHIN, back_up, job_ends, options, revived, send, submit};
use crate::paged::metrics;
use crate::stage::{eventually, same, text};

/// Several rounds of the outbox and of the timers, and more than the age of a dead letter.
const QUIET: Duration = Duration::from_secs(4);

#[tier::faults]
async fn a_restored_cluster_sends_and_schedules_nothing_until_it_is_resumed() -> Result<()> {
    let to = tempfile::tempdir()?;
    let site = Site::start().await?;
    let options = options(to.path()).set(&site.allowed());
    let old = Cluster::start(1, options.clone()).await?;
    site.fail(true);
    let job = json!({"type": "scan", "documents": [{"id": "a", "content": "hello"}]});
    let schedule = send(&old, "POST /v1/schedules", json!({"every_s": 1, "job": job})).await?;
    let schedule = format!("GET /v1/schedules/{}", text(&schedule, "id")?);
    let webhook = json!({"url": site.url("/webhook"), "events": ["analysis.finding"]});
    send(&old, "POST /v1/webhooks", webhook).await?;
    let threat = json!({"type": "threat", "source": "a", "data": {"payload": "exploit"}});
    send(&old, "POST /v1/analyses", threat).await?;
    back_up(&old, 0).await?;

    let mut cluster = revived(old, to.path(), &[], options.set("outbox.dead_after_s=3")).await?;
    let requests = site.requests("/");
    let submitted = send(&cluster, &schedule, json!(null)).await?["submitted"].take();
    send(&cluster, "POST /v1/watches", json!({"url": site.url("/page"), "every_s": 600})).await?;
    let mut job = job;
    job["callback_url"] = json!(site.url("/callback"));
    send(&cluster, "POST /v1/jobs", job).await?;
    cluster.kill(0).await?;
    cluster.restart(0).await?;
    job_ends(&cluster, &submit(&cluster, 1).await?).await?;
    tokio::time::sleep(QUIET).await;
    same("requests during the hold", site.requests("/"), requests)?;
    same("ticks", &send(&cluster, &schedule, json!(null)).await?["submitted"], &submitted)?;
    let status = against(&cluster, &["cluster", "status"]).await?;
    ensure!(status.stdout.contains("skep cluster resume"), "{status:?}");
    ensure!(metrics(&cluster, 0).await?.contains("skep_cluster_held 1"), "no metric of the hold");

    same("exit code", against(&cluster, &["cluster", "resume"]).await?.code, Some(0))?;
    same("the hold", cluster.admin(0)?.cluster().await?.body.held_since, None)?;
    // The first attempt fails. If the wait counted, the message would be dead after it.
    let attempts = async |least: usize| {
        let enough = async || same("attempts", site.requests("/callback").min(least), least);
        eventually("the callback", WITHIN, enough).await
    };
    attempts(2).await?;
    site.fail(false);
    eventually("the rest", WITHIN, async || {
        // A check begins with this file, and ends there while the site fails.
        ensure!(site.requests("/robots.txt") > 0, "the watch rests");
        let now = send(&cluster, &schedule, json!(null)).await?["submitted"].take();
        ensure!(now != submitted, "the schedule rests");
        Ok(())
    })
    .await
}
