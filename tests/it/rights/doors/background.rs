//! The doors without a request: schedules and the steps of pipelines. Each guard is put in place while their work has
//! begun, because afterwards the routes that start it would refuse.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::response::Html;
use axum::routing::get;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::Cluster;
use tokio::sync::{Notify, watch};

use super::{COLLECTION, Guard, SECRET, Situation};
use crate::stage::{call, eventually, listen, on_shared_nodes, operator, same, text};

const WITHIN: Duration = Duration::from_secs(90);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Door {
    Run,
    ScheduledRun,
    ScheduledJob,
}

/// Serves a page that waits until it is released, and returns its URL.
async fn page(asked: Arc<Notify>, released: watch::Receiver<bool>) -> Result<String> {
    let listener = listen().await?;
    let url = format!("http://{}/page", listener.local_addr()?);
    let page = move || {
        let mut released = released.clone();
        asked.notify_one();
        async move {
            drop(released.wait_for(|is_released| *is_released).await);
            Html(format!("<p>The new rent is due to {SECRET} on the first day of each month.</p>"))
        }
    };
    tokio::spawn(
        axum::serve(listener, axum::Router::new().route("/page", get(page))).into_future(),
    );
    Ok(url)
}

/// Starts the work with the tenant's key, and returns the path of its run or schedule.
async fn start(situation: &Situation<'_>, door: Door, url: &str) -> Result<String> {
    let store = json!({"name": "store", "type": "store", "options": {"collection": COLLECTION}});
    let steps = json!({"steps": [{"name": "extract", "type": "extract"}, store]});
    situation.ask("PUT", "/v1/pipelines/p", steps).await?;
    let job = json!({"type": "extract", "documents": [{"id": "a", "content": url}]});
    let (target, body) = match door {
        Door::Run => ("/v1/pipelines/p/runs", json!({"urls": [url]})),
        Door::ScheduledRun => {
            ("/v1/schedules", json!({"every_s": 2, "pipeline": {"name": "p", "urls": [url]}}))
        }
        Door::ScheduledJob => ("/v1/schedules", json!({"every_s": 2, "job": job})),
    };
    let made = call(situation.cluster, 0, &situation.home.key, "POST", target, Some(&body)).await?;
    let list = if door == Door::Run { "/v1/runs" } else { target };
    Ok(format!("{list}/{}", text(&made.json()?, "id")?))
}

async fn check(cluster: &Cluster, guard: Guard, door: Door) -> Result<()> {
    let asked = Arc::new(Notify::new());
    let (release, released) = watch::channel(false);
    let url = page(Arc::clone(&asked), released).await?;
    let situation = Situation::new(cluster, guard, &url).await?;
    let started = start(&situation, door, &url).await?;
    tokio::time::timeout(WITHIN, asked.notified()).await.context("no fetch")?;
    let credential = situation.enter().await?;
    release.send_replace(true);
    let read = async |target: &str| situation.ask("GET", target, Value::Null).await;
    let refuses_work = matches!(guard, Guard::Closed | Guard::Suspension | Guard::Quota);
    eventually("the outcome", WITHIN, async || {
        if refuses_work && door != Door::Run {
            let newest = read(&format!("{started}/runs?order=desc&limit=1")).await?;
            ensure!(newest["data"][0]["error"].is_string(), "{newest}");
        }
        if door != Door::ScheduledJob {
            let first = read("/v1/runs?order=asc").await?["data"][0].take();
            let is_refused = first["steps"][1]["error"].is_string();
            ensure!(
                if refuses_work { is_refused } else { first["status"] == "completed" },
                "{first}"
            );
        }
        Ok(())
    })
    .await?;
    let is_stored = !refuses_work && door != Door::ScheduledJob;
    same(
        "the version",
        &read(&situation.document).await?["version"],
        &json!(1 + u8::from(is_stored)),
    )?;
    if guard == Guard::Hold {
        situation.check_kept().await?;
    }
    let job = text(&read("/v1/jobs?order=asc").await?["data"][0], "id")?;
    let send = async |method, target: String| {
        anyhow::Ok(call(cluster, 1, &credential, method, &target, None).await?.status)
    };
    let is_shut_out =
        matches!(guard, Guard::Right | Guard::Suspension) || (guard == Guard::Grant && is_stored);
    let results = send("GET", format!("/v1/jobs/{job}/results")).await?;
    same("the results", results, if is_shut_out { 403 } else { 200 })?;
    same("a refused deletion", send("DELETE", started).await? == 403, is_shut_out)?;
    operator(cluster, 0, "POST", &format!("/v1/tenants/{}/suspend", situation.home.id), None)
        .await
        .map(drop)
}

#[tier::api]
async fn each_guard_holds_for_schedules_and_pipelines() {
    on_shared_nodes(async |cluster| {
        for door in [Door::Run, Door::ScheduledRun, Door::ScheduledJob] {
            let all = Guard::ALL.map(async |guard| {
                check(cluster, guard, door).await.with_context(|| format!("{guard:?} at {door:?}"))
            });
            try_join_all(all).await?;
        }
        Ok(())
    })
    .await;
}
