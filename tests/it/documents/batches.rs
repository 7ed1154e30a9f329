//! Tests of external ids and batches.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use super::kill_owner;
use crate::stage::{call, eventually, on_shared_nodes, on_three_nodes, same, unlimited_account};

const WAIT: Duration = Duration::from_secs(60);
const ONE: &str = "/v1/documents";
const BATCH: &str = "/v1/documents/batch";

/// A new tenant of a cluster.
pub(super) struct Tenant<'a> {
    cluster: &'a Cluster,
    pub(super) key: String,
}

impl<'a> Tenant<'a> {
    pub(super) async fn new(cluster: &'a Cluster) -> Result<Self> {
        Ok(Self { cluster, key: unlimited_account(cluster, "documents").await?.key })
    }

    pub(super) async fn post(&self, target: &str, body: Value) -> Result<Response> {
        call(self.cluster, 1, &self.key, "POST", target, Some(&body)).await
    }

    pub(super) async fn get(&self, target: &str) -> Result<Value> {
        call(self.cluster, 2, &self.key, "GET", target, None).await?.ok(200)
    }
}

fn hours(text: &str) -> Value {
    json!({"external_id": "shop/hours.txt", "collection": "shop", "text": text})
}

/// One field of each item of a list.
pub(super) fn each(list: &Value, field: &str) -> Value {
    list.as_array().into_iter().flatten().map(|item| item[field].clone()).collect()
}

#[tier::api]
async fn an_external_id_names_one_document_of_a_collection_until_it_is_deleted() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        let mut new = hours("five");
        new["metadata"] = json!({"floor": 1});
        let first = tenant.post(ONE, new).await?.ok(201)?;
        for (text, version) in [("five", 1), ("seven", 2)] {
            let again = tenant.post(ONE, hours(text)).await?.ok(200)?;
            let got = json!([again["id"], again["version"], again["metadata"]]);
            same(text, got, json!([first["id"], version, {"floor": 1}]))?;
        }
        let audit = tenant.get("/v1/audit?order=asc").await?;
        same("audited", each(&audit["data"], "status").to_string().contains("201,200,200"), true)?;

        let elsewhere = json!({"external_id": "shop/hours.txt", "text": "five"});
        tenant.post(ONE, elsewhere).await?.ok(201)?;
        Tenant::new(cluster).await?.post(ONE, hours("five")).await?.ok(201)?;
        let lookup = "/v1/documents?collection=shop&external_id=shop/hours.txt";
        same("found", each(&tenant.get(lookup).await?["data"], "id"), json!([first["id"]]))?;

        let target = format!("{ONE}/{}", first["id"].as_str().unwrap());
        call(cluster, 0, &tenant.key, "DELETE", &target, None).await?.ok(200)?;
        same("deleted", tenant.get(lookup).await?["data"].clone(), json!([]))?;
        let second = tenant.post(ONE, hours("five")).await?.ok(201)?;
        ensure!(second["id"] != first["id"], "the id is used again");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn concurrent_imports_of_one_external_id_make_one_document() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        let imports = (0..12).map(|number| tenant.post(ONE, hours(&number.to_string())));
        let mut statuses: Vec<_> =
            try_join_all(imports).await?.iter().map(|it| it.status).collect();
        statuses.sort_unstable();
        same("statuses", statuses, [vec![200; 11], vec![201]].concat())?;
        same("versions", each(&tenant.get(ONE).await?["data"], "version"), json!([12]))
    })
    .await;
}

#[tier::api]
async fn a_batch_with_a_mistake_stores_nothing() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        for (second, field) in [(hours("b"), "external_id"), (json!({"file_id": "f"}), "file_id")] {
            let refused = tenant.post(BATCH, json!({"documents": [hours("a"), second]})).await?;
            let problem = refused.problem(422, "validation")?.to_string();
            ensure!(problem.contains(&format!("/documents/1/{field}")), "{problem}");
        }
        let many = json!({"documents": vec![json!({"text": "a"}); 1_001]});
        let conditional = Request::post(BATCH).bearer(&tenant.key).header("If-Match", "\"7\"");
        let conditional = conditional.json(json!({"documents": [hours("a")]}).to_string());
        same("a condition", conditional.send(&cluster.url(0)).await?.status, 400)?;
        same("too many", tenant.post(BATCH, many).await?.status, 413)?;
        same("stored", tenant.get(ONE).await?["data"].clone(), json!([]))
    })
    .await;
}

#[tier::faults]
async fn a_full_batch_is_known_to_the_next_owner() {
    on_three_nodes(Options::default(), async |cluster| {
        let key = cluster.tenant()?.api_key.clone();
        let batch = |idempotency_key: &str, texts: &[String]| {
            let new = |(number, text)| json!({"external_id": format!("{number}"), "text": text});
            let documents: Vec<_> = texts.iter().enumerate().map(new).collect();
            let request = Request::new("POST", BATCH).bearer(&key);
            let request = request.header("Idempotency-Key", idempotency_key);
            request.json(json!({"documents": documents}).to_string())
        };
        let mut texts: Vec<_> = (0..999).map(|number| format!("Flat {number}")).collect();
        let first = batch("first", &texts);
        let url = cluster.url(0);
        let stored =
            eventually("the batch", WAIT, async || first.send(&url).await?.ok(200)).await?;
        same("first", each(&stored["documents"], "status"), json!(vec!["created"; 999]))?;

        let url = cluster.url((kill_owner(cluster).await? + 1) % 3);
        let repeated =
            eventually("a new owner", WAIT, async || first.send(&url).await?.ok(200)).await?;
        same("repeated", &repeated, &stored)?;
        texts[0].push('a');
        texts.push("Flat 999".to_owned());
        let second = batch("second", &texts);
        let second =
            eventually("the batch", WAIT, async || second.send(&url).await?.ok(200)).await?;
        let wanted = [vec!["changed"], vec!["unchanged"; 998], vec!["created"]].concat();
        same("second", each(&second["documents"], "status"), json!(wanted))?;
        same("its id", &second["documents"][0]["id"], &stored["documents"][0]["id"])
    })
    .await;
}
