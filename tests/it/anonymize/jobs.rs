//! Jobs of the type `anonymize` have the results of the route, and all else in common with scans.

use anyhow::{Context, Result, ensure};
use client::anonymize::{AnonymizeOptions, Mode};
use client::{Call, Client, new_idempotency_key};
use serde_json::{Value, json};
use tests::Options;

use super::{CARD, MAIL, new_key, without_names};
use crate::shares::{WAIT, rows};
use crate::stage::{call, eventually, on_shared_nodes, on_three_nodes, same, text};

pub(super) async fn submit(client: &Client, job: &Value) -> Result<client::Answer<Value>> {
    let call = Call::post("/v1/jobs").json(job)?.idempotency_key(new_idempotency_key());
    Ok(client.json(call).await?)
}

/// Waits for the end of a job, and returns its first 100 results.
pub(super) async fn results(client: &Client, submitted: &Value) -> Result<Vec<Value>> {
    let id = text(submitted, "id")?;
    eventually("the job", WAIT, async || {
        let job = client.job(&id).await?.body;
        ensure!(job.is_over(), "{job:?}");
        Ok(())
    })
    .await?;
    let page = Call::get("/v1/jobs").segment(&id).segment("results").query("limit", Some(100));
    Ok(rows(&client.json::<Value>(page).await?.body).to_vec())
}

#[tier::faults]
async fn a_job_survives_its_owner_and_has_the_hashes_of_the_route() {
    on_three_nodes(Options::default(), async |cluster| {
        let client = cluster.clients()?;
        let texts: Vec<_> = (0..100).map(|n| format!("user{n}@quay.net pays {CARD}")).collect();
        let document = |(n, text): (usize, &String)| json!({"id": n.to_string(), "content": text});
        let documents: Vec<_> = texts.iter().enumerate().map(document).collect();
        let options = json!({"mode": "hash", "entities": ["EMAIL_ADDRESS"]});
        // The job starts after the kill, however fast its tasks are.
        let run_at = (jiff::Timestamp::now() + std::time::Duration::from_secs(3)).to_string();
        let job = json!({"type": "anonymize", "documents": documents, "options": options, "run_at": run_at});
        let submitted = submit(&client, &job).await?;
        let owner = submitted.meta.owner.as_ref().and_then(|id| cluster.index_of(id));
        cluster.kill(owner.context("no owner")?).await?;
        let results = results(&client, &submitted.body).await?;
        same("billed", client.usage().await?.body.documents_scanned, 100)?;

        let entities = ["EMAIL_ADDRESS".to_owned()].into();
        let options = AnonymizeOptions { entities, mode: Mode::Hash };
        let texts: Vec<_> = texts.iter().map(String::as_str).collect();
        let wanted = client.anonymize(&texts, &options).await?.body.results;
        ensure!(wanted.iter().all(|result| result.entities.len() == 1), "{wanted:?}");
        let got: Value = results.iter().map(|result| result["anonymized"].clone()).collect();
        same("the results", got, json!(wanted))
    })
    .await;
}

#[tier::api]
async fn a_job_numbers_the_labels_of_each_document_and_names_the_checked_types() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients_of(&new_key(cluster).await?)?;
        let documents = json!([{"id": "a", "content": MAIL}, {"id": "b", "content": "b@quay.net"}]);
        let job = submit(&client, &json!({"type": "anonymize", "documents": documents})).await?;
        let shown = |result: &Value| json!([result["anonymized"]["text"], result["checked_types"]]);
        let got: Vec<_> = results(&client, &job.body).await?.iter().map(shown).collect();
        same("the results", got, vec![json!(["<EMAIL_ADDRESS_1>", without_names()]); 2])
    })
    .await;
}

#[tier::api]
async fn options_that_do_not_fit_the_type_are_refused() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        for (kind, options, pointer) in [
            ("scan", json!({"mode": "mask"}), "/options"),
            ("anonymize", json!({"depth": "fast"}), "/type"),
            ("anonymize", json!({"entities": ["NAME"]}), "/options/entities/0"),
        ] {
            let documents = json!([{"id": "a", "content": MAIL}]);
            let job = json!({"type": kind, "documents": documents, "options": options});
            let refused = call(cluster, 1, &key, "POST", "/v1/jobs", Some(&job)).await?;
            let problem = refused.problem(422, "validation")?;
            same(&job.to_string(), &problem["errors"][0]["pointer"], &json!(pointer))?;
        }
        Ok(())
    })
    .await;
}
