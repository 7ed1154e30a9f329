//! Names of persons are found by the model `names`, and never claimed without it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::Cluster;

use super::jobs::{results, submit};
use super::{MAIL, each, new_key, post};
use crate::documents::kill_owner;
use crate::models::hub;
use crate::stage::{NODES, call, on_shared_nodes, same, text};

#[tier::models]
async fn asking_for_persons_without_the_model_is_a_conflict_and_not_billed() {
    on_shared_nodes(async |cluster| {
        let key = new_key(cluster).await?;
        let options = json!({"entities": ["SSN", "PERSON"]});
        let documents = json!([{"id": "a", "content": "Ada King"}]);
        for (path, body) in [
            (super::PATH, json!({"texts": ["Ada King"], "entities": options["entities"]})),
            ("/v1/jobs", json!({"type": "anonymize", "documents": documents, "options": options})),
        ] {
            let refused = call(cluster, 1, &key, "POST", path, Some(&body)).await?;
            let detail = text(&refused.problem(409, "conflict")?, "detail")?;
            ensure!(detail.contains("skep model install names"), "{path}: {detail}");
        }
        same("documents", cluster.clients_of(&key)?.usage().await?.body.documents_scanned, 0)
    })
    .await;
}

/// One test for all that needs the model, because installing it takes long.
#[tier::models]
async fn the_model_finds_names_for_requests_and_jobs() -> Result<()> {
    let Some(cluster) = hub::nodes_with(NODES, "names").await? else { return Ok(()) };
    requests_and_jobs_replace_names(&cluster).await.context("replace")?;
    a_job_replaces_names_after_a_kill_of_its_owner(&cluster).await.context("kill")
}

async fn requests_and_jobs_replace_names(cluster: &Cluster) -> Result<()> {
    let key = &cluster.tenant()?.api_key;
    // The last name lies in the second piece of its text, after characters of several bytes.
    let filler = "The café on the quay opens at nine and closes at five. ".repeat(25);
    let texts = [
        format!("Margaret Hamilton wrote to Peter Novak from {MAIL} in London."),
        format!("{filler}Then Peter Novak signed the lease."),
        " ".to_owned(),
    ];
    let second = format!("{filler}Then <PERSON_2> signed the lease.");
    let first = "<PERSON_1> wrote to <PERSON_2> from <EMAIL_ADDRESS_1> in London.";
    let answer = post(cluster, key, &json!({"texts": texts})).await?.ok(200)?;
    same("the texts", each(&answer, "text"), json!([first, second, " "]))?;
    same("the first checked type", &answer["checked_types"][0], &json!("PERSON"))?;

    let texts = [r"Regards,\nColin Watson", "Colin Watson and COLIN WATSON", "Theodore Y. Ts'o"];
    let answer = post(cluster, key, &json!({"texts": texts})).await?.ok(200)?;
    let whole = json!([r"Regards,\n<PERSON_1>", "<PERSON_1> and <PERSON_1>", "<PERSON_2>"]);
    same("spellings", each(&answer, "text"), whole)?;

    let body = json!({"texts": ["Dear Mr. O'Brien, Zoë Müller-Schmidt and J. R. Smith met."]});
    let whole = json!(["Dear Mr. <PERSON_1>, <PERSON_2> and <PERSON_3> met."]);
    same("punctuation", each(&post(cluster, key, &body).await?.ok(200)?, "text"), whole)?;

    let body = json!({"texts": [texts[1]], "entities": ["SSN"]});
    let result = json!({"text": texts[1], "classification": "sensitive", "entities": []});
    same("a kept name", &post(cluster, key, &body).await?.ok(200)?["results"][0], &result)?;

    let refused = post(cluster, key, &json!({"texts": ["x".repeat(50_001)]})).await?;
    same("the limit", &refused.problem(413, "too_large")?["limit"], &json!(50_000))?;

    let client = cluster.clients()?;
    let job = json!({"type": "anonymize", "documents": [{"id": "a", "content": texts[0]}]});
    let results = results(&client, &submit(&client, &job).await?.body).await?;
    same("the result of a job", &results[0]["anonymized"], &answer["results"][0])
}

async fn a_job_replaces_names_after_a_kill_of_its_owner(cluster: &Cluster) -> Result<()> {
    let client = cluster.clients()?;
    let document = |day: u32| json!({"id": day.to_string(), "content": format!("Peter Novak came on day {day}.")});
    let documents: Vec<_> = (1..=8).map(document).collect();
    // The job starts after the kill, however fast its tasks are.
    let run_at = (jiff::Timestamp::now() + Duration::from_secs(3)).to_string();
    let job = json!({"type": "anonymize", "documents": documents, "run_at": run_at});
    let submitted = submit(&client, &job).await?.body;
    kill_owner(cluster).await?;
    let results = results(&client, &submitted).await?;
    let got = results.iter().map(|result| result["anonymized"]["text"].clone());
    let wanted = (1..=8).map(|day| json!(format!("<PERSON_1> came on day {day}.")));
    same("the texts", Vec::from_iter(got), Vec::from_iter(wanted))
}
