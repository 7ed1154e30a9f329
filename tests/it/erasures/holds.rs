//! Tests legal holds and the retention of collections.

use std::time::Duration;

use anyhow::ensure;
use serde_json::{Value, json};
use tests::Options;

use super::{Desk, WITHIN};
use crate::cli::Shell;
use crate::stage::{eventually, on_nodes, on_shared_nodes, operator, same, unlimited_account};

#[tier::api]
async fn a_hold_refuses_every_deletion_until_it_is_lifted() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "has a hold").await?;
        let desk = Desk::of(cluster, &home);
        let directory = tempfile::tempdir()?;
        let shell = Shell { node: &cluster.url(0), key: &home.key, directory: directory.path() };
        let author = desk.user("author", "editor").await?;
        let held = author.store(json!({"text": "Evidence.", "collection": "cases"})).await?;
        let free = desk.store(json!({"text": "A note.", "collection": "notes"})).await?;
        shell.json("collection set cases --legal-hold true").await?;
        let rules = shell.json("collection set cases --retention-days 30").await?;
        same(
            "rules",
            json!([rules[0]["legal_hold"], rules[0]["retention_days"]]),
            json!([true, 30]),
        )?;
        let mut sized = rules[0].clone();
        sized["documents"] = json!(1);
        sized["bytes"] = json!(9);
        let list = shell.json("collection list").await?;
        same("list", (list.len(), &list[0], &list[1]["legal_hold"]), (2, &sized, &json!(false)))?;

        for (line, body) in [
            (format!("DELETE /v1/documents/{held}"), Value::Null),
            (format!("DELETE /redline/documents/{held}"), Value::Null),
            ("POST /v1/erasures".to_owned(), json!({"documents": [free, held]})),
            ("POST /v1/erasures".to_owned(), json!({"user": "author"})),
        ] {
            let refused = desk.send(&line, body).await?;
            ensure!(refused.status == 409, "{line}: {}", refused.text());
            ensure!(refused.text().contains("cases is under a legal hold"), "{}", refused.text());
        }
        let tenant = format!("/v1/tenants/{}", home.id);
        operator(cluster, 1, "DELETE", &tenant, None).await?.problem(409, "conflict")?;
        let lift = author.send("PUT /v1/collections/cases", json!({"legal_hold": false})).await?;
        lift.problem(403, "scope_missing")?;
        let edit = json!({"text": "More evidence."});
        author.send(&format!("PUT /v1/documents/{held}/text"), edit).await?.ok(200)?;
        desk.send(&format!("DELETE /v1/documents/{free}"), Value::Null).await?.ok(200)?;

        let other = Desk::of(cluster, &unlimited_account(cluster, "has no hold").await?);
        other.get("/v1/collections/cases").await?.problem(404, "not_found")?;
        let own = other.store(json!({"text": "Other evidence.", "collection": "cases"})).await?;
        other.send(&format!("DELETE /v1/documents/{own}"), Value::Null).await?.ok(200)?;

        shell.json("collection set cases --legal-hold false --no-retention").await?;
        same(
            "retention",
            &shell.json("collection get cases").await?[0]["retention_days"],
            &Value::Null,
        )?;
        desk.send(&format!("DELETE /v1/documents/{held}"), Value::Null).await?.ok(200)?;
        operator(cluster, 1, "DELETE", &tenant, None).await?.ok(200).map(drop)
    })
    .await;
}

#[tier::faults]
async fn retention_deletes_old_documents_and_waits_for_a_hold() {
    on_nodes(
        1,
        Options::default().set("storage.erase_within_s=12").with_test_clock(),
        async |cluster| {
            let home = unlimited_account(cluster, "home").await?;
            let desk = Desk::of(cluster, &home);
            let mut targets = Vec::new();
            for (name, days) in [("cases", 1), ("kept", 3), ("notes", 1)] {
                let rules = json!({"retention_days": days, "legal_hold": name == "cases"});
                desk.send(&format!("PUT /v1/collections/{name}"), rules).await?.ok(200)?;
                let id = desk.store(json!({"text": "A text.", "collection": name})).await?;
                targets.push(format!("/v1/documents/{id}"));
            }
            let [held, young, old] = &targets[..] else { unreachable!() };
            cluster.stop(0).await?;
            cluster.advance_clock(Duration::from_hours(48))?;
            cluster.restart(0).await?;

            let desk = Desk::of(cluster, &home);
            let is_deleted = async |target| desk.get(target).await?.problem(404, "not_found");
            // A pass takes the collections in the order of their names, so it has seen the other two by then.
            eventually("the retention", WITHIN, async || is_deleted(old).await).await?;
            desk.get(held).await?.ok(200)?;
            desk.send("PUT /v1/collections/cases", json!({"legal_hold": false})).await?.ok(200)?;
            eventually("the retention after the hold", WITHIN, async || is_deleted(held).await)
                .await?;
            desk.get(young).await?.ok(200)?;
            let audit = desk.get("/v1/audit?limit=500").await?.ok(200)?;
            let is_of_retention =
                |record: &Value| record["actor"] == "system" && record["path"] == *old;
            ensure!(
                audit["data"].as_array().is_some_and(|all| all.iter().any(is_of_retention)),
                "{audit}"
            );
            Ok(())
        },
    )
    .await;
}
