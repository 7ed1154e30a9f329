//! Reads show every write that was acknowledged before. With `consistency=stale`, a node may answer from its own
//! replica, and reports the staleness.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::raw::{Request, Response};

use crate::openapi::operations;
use crate::stage::{account, call, eventually, on_shared_nodes, same};

/// Largest accepted staleness. A follower hears from its leader three times in this period.
const OLDEST_MS: u64 = 2_000;
const THERE_WITHIN: Duration = Duration::from_secs(10);

fn staleness_ms(answer: &Response) -> Result<u64> {
    let text = answer.header("skep-staleness-ms").context("no Skep-Staleness-Ms")?;
    Ok(text.parse()?)
}

#[tier::api]
async fn every_replica_answers_a_stale_read_and_says_how_old_it_may_be() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "reader", json!({})).await?;
        let body = json!({"name": "second"});
        let made = call(cluster, 0, &home.key, "POST", "/v1/keys", Some(&body)).await?.ok(201)?;
        let target = format!("/v1/keys/{}", made["key_id"]);
        let exact = call(cluster, 1, &home.key, "GET", &target, None).await?;
        ensure!(exact.header("skep-staleness-ms").is_none(), "an exact answer has no age");
        let wanted = exact.ok(200)?;
        for node in 0..cluster.len() {
            let stale = format!("{target}?consistency=stale");
            // The leader may change between two requests, so both are repeated.
            let answer = eventually("the key on each node", THERE_WITHIN, async || {
                let answer = call(cluster, node, &home.key, "GET", &stale, None).await?;
                let exact = call(cluster, node, &home.key, "GET", &target, None).await?;
                same("the status", answer.status, 200)?;
                same("the leader", answer.header("skep-owner"), exact.header("skep-owner"))?;
                Ok(answer)
            });
            let answer = answer.await?;
            let age = staleness_ms(&answer)?;
            ensure!(age <= OLDEST_MS, "node {node} is {age} ms old");
            same("the key", answer.ok(200)?, wanted.clone())?;
        }
        Ok(())
    })
    .await;
}

/// Sends every read route of a tenant with `consistency=stale`. Routes without this parameter in the API document must
/// refuse it.
#[tier::api]
async fn only_reads_that_say_so_may_be_old() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "reader", json!({})).await?;
        let document = Request::get("/openapi.json").send(&cluster.url(0)).await?.ok(200)?;
        let all = operations(&document)?;
        let reads = all.iter().filter(|one| {
            one.method == "GET" && one.path.starts_with("/v1/") && !one.path.contains('{')
        });
        let mut old = 0;
        for read in reads {
            let target = format!("{}?consistency=stale", read.path);
            let answer = call(cluster, 2, &home.key, "GET", &target, None).await?;
            if answer.status == 403 {
                // A route for operators.
                continue;
            }
            if read.path == "/v1/identity-provider" {
                // The tenant has none.
                answer.problem(404, "not_found")?;
            } else if read.path == "/v1/sso/callback" {
                // It ignores the parameters that providers add.
                answer.problem(400, "malformed")?;
            } else if read.parameters("query").contains(&"consistency") {
                answer.ok(200).with_context(|| target.clone())?;
                staleness_ms(&answer).with_context(|| target.clone())?;
                old += 1;
            } else {
                let refused = answer.problem(400, "malformed").with_context(|| target.clone())?;
                // The route may also miss a required parameter.
                let mut mistakes = refused["errors"].as_array().into_iter().flatten();
                ensure!(
                    mistakes.any(|mistake| mistake["pointer"] == "?consistency"),
                    "{target}: {refused}"
                );
            }
        }
        ensure!(old >= 8, "{old} reads may be old");
        let wrong = call(cluster, 0, &home.key, "GET", "/v1/me?consistency=eventual", None).await?;
        wrong.problem(400, "malformed").map(drop)
    })
    .await;
}
