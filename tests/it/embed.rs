//! Jobs of the type `embed` have their own input and price, and all else in common with scans.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::jobs::{Job, NewJob};
use client::models::Alias;
use client::{Call, Client, new_idempotency_key as once};
use serde_json::{Value, json};
use tests::{Options, corpus};

use crate::models::bundle;
use crate::stage::{eventually, on_three_nodes, same};

#[tier::faults]
async fn an_embed_job_survives_its_owner_and_is_billed_and_cached_as_its_type_says() {
    on_three_nodes(Options::default(), async |cluster| {
        let (admin, client, (tar, digest)) =
            (cluster.admins()?, cluster.clients()?, bundle("vector.tar")?);
        admin.create_model("vector", &once()).await?;
        let version = admin.upload_model("vector", tar, &digest, &once()).await?.body.version;
        admin.set_model_alias("vector", Alias { version, canary: None }, &once()).await?;
        let documents = corpus::documents(&corpus::samples(5, 100, 10));
        let job = NewJob { kind: "embed".to_owned(), ..NewJob::scan(documents) };
        let refused = client.submit_job(&job, &once()).await;
        ensure!(format!("{refused:?}").contains("must name an encoder"), "{refused:?}");

        let job = NewJob { model: Some("vector".to_owned()), ..job };
        let submitted = client.submit_job(&job, &once()).await?;
        let owner = submitted.meta.owner.as_ref().and_then(|id| cluster.index_of(id));
        cluster.kill(owner.context("no owner")?).await?;
        let first = ended(&client, &submitted.id).await?;
        same("the job", (first.kind.as_str(), first.counts.done), ("embed", 100))?;
        let results = Call::get("/v1/jobs").segment(&first.id).segment("results");
        let result = &client.json::<Value>(results).await?.body["data"][0];
        ensure!(result["embedding"][0].is_number() && result["risk"].is_null(), "{result}");

        let second = ended(&client, &client.submit_job(&job, &once()).await?.id).await?;
        ensure!(second.counts.cached > 0, "nothing came from the cache");
        // Half of the prices of the plan, 2,000 and 200 millionths of a dollar.
        let cached = first.counts.cached + second.counts.cached;
        let cents = ((200 - cached) * 1_000 + cached * 100).div_ceil(10_000);
        same("the cost", &json!(client.usage().await?.body.cost)["amount_minor"], &json!(cents))?;
        for (kind, jobs) in [("embed", 2), ("scan", 0)] {
            let listed =
                client.json::<Value>(Call::get("/v1/jobs").query("type", Some(kind))).await?;
            same(kind, listed.body["data"].as_array().map(Vec::len), Some(jobs))?;
        }
        Ok(())
    })
    .await;
}

async fn ended(client: &Client, id: &str) -> Result<Job> {
    eventually("the job", Duration::from_secs(90), async || {
        let job = client.job(id).await?.body;
        ensure!(job.is_over(), "{job:?}");
        Ok(job)
    })
    .await
}
