//! Tests of the rules of targets, of dry runs and remarks, and of the boolean syntax of searches.

use anyhow::Result;
use serde_json::{Value, json};

use super::batches::{Tenant, each};
use crate::stage::{on_shared_nodes, same, text};

const TERMS: &str = "Pay in 130 days or 30\u{A0}days. The termi-\nnation takes 30 days.";

impl Tenant<'_> {
    async fn store(&self, content: &str) -> Result<String> {
        text(&self.post("/v1/documents", json!({"text": content})).await?.ok(201)?, "id")
    }

    /// The result of replacing each target by `X`. `call` has the other fields of the request.
    async fn redline(&self, id: &str, targets: &[Value], mut call: Value) -> Result<Value> {
        let changes = targets.iter().map(|target| json!({"target": target, "replacement": "X"}));
        call["documents"] = json!([{"id": id, "changes": changes.collect::<Value>()}]);
        Ok(self.post("/v1/documents/redline", call).await?.ok(200)?["documents"][0].take())
    }
}

#[tier::api]
async fn a_dry_run_shows_what_the_rules_of_a_target_choose_and_stores_nothing() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        let id = tenant.store(TERMS).await?;
        for (target, starts) in [
            (json!({"text": "30 days"}), json!([8])),
            (json!({"text": "30 days", "all": true}), json!([8, 52])),
            (json!({"text": "30 days", "whole_words": true, "unique": true}), json!([52])),
            (json!({"text": "30 days", "whole_words": true, "loose": true}), json!([19])),
            (json!({"text": "termination", "loose": true}), json!([32])),
        ] {
            let result = tenant
                .redline(&id, std::slice::from_ref(&target), json!({"dry_run": true}))
                .await?;
            same(&target.to_string(), each(&each(&result["diff"], "range"), "start"), starts)?;
            same(
                "the result",
                json!([result["status"], result["version"]]),
                json!(["changed", 1]),
            )?;
        }
        let stored = tenant.get(&format!("/v1/documents/{id}?text=true")).await?;
        same("stored", json!([stored["version"], stored["text"]]), json!([1, TERMS]))
    })
    .await;
}

#[tier::api]
async fn a_refused_redline_names_its_change() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        let id = tenant.store(TERMS).await?;
        for (third, reason) in [
            (json!({"text": "termination"}), "target_missing"),
            (json!({"text": "days", "unique": true}), "target_ambiguous"),
        ] {
            let targets =
                [json!({"text": "Pay"}), json!({"text": "The"}), third, json!({"text": "z"})];
            let result = tenant.redline(&id, &targets, json!({})).await?;
            same(reason, json!([result["reason"], result["change"]]), json!([reason, 2]))?;
        }
        let target = json!({"text": "days", "all": true, "occurrence": 1});
        let changes = json!([{"target": target, "replacement": ""}]);
        let both = json!({"documents": [{"id": id, "changes": changes}]});
        tenant.post("/v1/documents/redline", both).await?.problem(422, "validation").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_version_has_its_comment_its_author_and_its_old_words() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        let id = tenant.store(TERMS).await?;
        let remark = json!({"comment": "As agreed.", "author": "Buyer's counsel"});
        tenant.redline(&id, &[json!({"text": "days", "all": true})], remark).await?;
        let versions = tenant.get(&format!("/v1/documents/{id}/versions?order=asc")).await?;
        same("comments", each(&versions["data"], "comment"), json!([null, "As agreed."]))?;
        same("names", each(&versions["data"], "author_name"), json!([null, "Buyer's counsel"]))?;
        same("the key", &versions["data"][1]["author"], &versions["data"][0]["author"])?;
        let diff = tenant.get(&format!("/v1/documents/{id}/diff")).await?;
        same("old words", each(&diff["changes"], "old"), json!(["days", "days", "days"]))
    })
    .await;
}

#[tier::api]
async fn or_and_a_dash_are_operators_only_in_the_boolean_syntax() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        for content in ["rent", "fee", "draft fee or rent"] {
            tenant.store(content).await?;
        }
        for (syntax, wanted) in
            [("", vec!["draft fee or rent"]), ("&syntax=boolean", vec!["fee", "rent"])]
        {
            let found =
                tenant.get(&format!("/v1/documents/search?q=rent+OR+fee+-draft{syntax}")).await?;
            let mut texts: Vec<String> = serde_json::from_value(each(&found["data"], "context"))?;
            texts.sort();
            texts.dedup();
            same(syntax, texts.join(", "), wanted.join(", "))?;
        }
        Ok(())
    })
    .await;
}
