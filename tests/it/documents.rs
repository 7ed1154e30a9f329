//! Tests of stored documents on three nodes: redlines (text replacements), versions, `/redline` and the command line.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::documents::{Change, NewDocument, Place, Redline, TextRange, Unit};
use client::{Client, Retry, all_pages};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::stage::{account, call, eventually, on_shared_nodes, on_three_nodes, same, text};

mod batches;
mod clauses;
mod commands;
pub(crate) mod export;
pub(crate) mod files;
mod names;
mod rules;

const MIXED: &str = "\u{FEFF}😀 cafe\u{301}\r\nשלום aaaa end";

/// Sends `METHOD target` to node 1 with the key of the cluster's tenant. `null` is no body.
pub(crate) async fn send(cluster: &Cluster, line: &str, body: Value) -> Result<Response> {
    let (method, target) = line.split_once(' ').context("no request line")?;
    call(
        cluster,
        1,
        &cluster.tenant()?.api_key,
        method,
        target,
        Some(&body).filter(|body| !body.is_null()),
    )
    .await
}

/// Like [`send`], with an Idempotency-Key.
async fn send_once(cluster: &Cluster, key: &str, line: &str, body: Value) -> Result<Response> {
    let (method, target) = line.split_once(' ').context("no request line")?;
    let request = Request::new(method, target).bearer(&cluster.tenant()?.api_key);
    let request = request.header("Idempotency-Key", key).json(body.to_string());
    let response = request.send(&cluster.url(1)).await?;
    Ok(response)
}

pub(crate) async fn create(client: &Client, text: &str) -> Result<String> {
    Ok(client.create_document(&NewDocument::of(text)).await?.body.id)
}

/// Kills the owner of the tenant's shard, and returns its number.
pub(crate) async fn kill_owner(cluster: &Cluster) -> Result<usize> {
    let owner = cluster.clients()?.documents(None, None).await?.meta.owner;
    let owner = owner.and_then(|id| cluster.index_of(&id)).context("no owner")?;
    cluster.kill(owner).await.map(|()| owner)
}

async fn text_of(client: &Client, id: &str, version: Option<u64>) -> Result<String> {
    client.document(id, version).await?.body.text.context("no text")
}

#[tier::faults(default)]
async fn concurrent_redlines_are_neither_lost_nor_doubled_while_owners_are_killed() {
    on_three_nodes(Options::default(), async |cluster| {
        let patient = Retry { tries_max: 500, deadline: Duration::from_secs(90), ..Retry::DEFAULT };
        let client = cluster.clients()?.with_retry(patient);
        let ids = try_join_all((0..100).map(|_| create(&client, "😀§"))).await?;
        let done = AtomicUsize::new(0);
        // Every fortieth client changes all documents in one call, the others the first document.
        let writers = try_join_all((0..200).map(async |writer| {
            let mut acknowledged = Vec::new();
            for round in 0..2 {
                let (own, mark) =
                    (&ids[..if writer % 40 == 0 { 100 } else { 1 }], format!("{writer}.{round} §"));
                let redlines: Vec<_> =
                    own.iter().map(|id| Redline::replace(id, "§", 1, &mark)).collect();
                acknowledged.extend(
                    client
                        .redline(&redlines)
                        .await?
                        .body
                        .documents
                        .into_iter()
                        .map(|result| (result, mark.clone())),
                );
                done.fetch_add(1, Ordering::Relaxed);
            }
            anyhow::Ok(acknowledged)
        }));
        let kills = async {
            for calls in [20, 150] {
                let has_progressed =
                    async || same("progress", done.load(Ordering::Relaxed) >= calls, true);
                eventually("redlines", Duration::from_secs(60), has_progressed).await?;
                cluster.restart(kill_owner(cluster).await?).await?;
            }
            Ok(())
        };
        let mut results = tokio::try_join!(writers, Box::pin(kills))?.0.concat();
        results.sort_by_key(|(result, _)| result.version);
        let mut model: BTreeMap<_, _> = ids.iter().map(|id| (id, vec!["😀§".to_owned()])).collect();
        for (result, mark) in &results {
            let texts = model.get_mut(&result.id).context("another id")?;
            let before = &texts[texts.len() - 1];
            same(
                "version and place",
                (result.version, result.changes[0].start),
                (Some(texts.len() as u64 + 1), before.chars().count() - 1),
            )?;
            texts.push(before.replace('§', mark));
        }
        cluster.digests().await?;
        for node in 0..3 {
            for (id, texts) in &model {
                let target = format!("/v1/documents/{id}?text=true&consistency=stale");
                let local = call(cluster, node, &cluster.tenant()?.api_key, "GET", &target, None)
                    .await?
                    .ok(200)?;
                same("the text of a replica", &text(&local, "text")?, &texts[texts.len() - 1])?;
            }
        }
        for version in [1, 31, 32, 33, 64, 385, 400] {
            same(
                "an old text",
                &text_of(&client, &ids[0], Some(version)).await?,
                &model[&ids[0]][version as usize - 1],
            )?;
        }
        same(
            "versions",
            all_pages(async |cursor| client.document_versions(&ids[0], cursor).await).await?.len(),
            401,
        )
    })
    .await;
}

fn range(start: usize, end: usize, text: &str) -> Value {
    json!({"range": {"start": start, "end": end}, "replacement": text})
}

#[tier::api]
async fn redlines_have_exact_places() {
    on_shared_nodes(async |cluster| {
    let client = cluster.clients()?;
    let id = create(&client, MIXED).await?;
    let target = |occurrence| json!({"target": {"text": "aa", "occurrence": occurrence}, "replacement": "🐝"});
    let redline = async |unit: &str, changes: Value| {
        let body = json!({"unit": unit, "documents": [{"id": id, "changes": changes}, {"id": "x", "changes": []}]});
        let mut results = send(cluster, "POST /v1/documents/redline", body).await?.ok(200)?;
        same("an unknown id", &results["documents"][1]["reason"], &json!("not_found"))?;
        anyhow::Ok(results["documents"][0].take())
    };
    for (unit, changes, reason) in [
        ("utf16", json!([range(1, 2, "")]), "out_of_range"),
        ("char", json!([range(0, 24, "")]), "out_of_range"),
        ("char", json!([range(0, 1, ""), target(3)]), "target_missing"),
        ("char", json!([range(0, 4, ""), range(2, 2, "x")]), "overlap"),
    ] {
        same("the reason", &redline(unit, changes).await?["reason"], &json!(reason))?;
    }
    same(
        "no change",
        &redline("char", json!([range(1, 2, "😀")])).await?["status"],
        &json!("unchanged"),
    )?;
    let result = redline(
        "utf16",
        json!([target(2), range(11, 15, "é"), range(11, 11, "1"), range(11, 11, "2")]),
    )
    .await?;
    let places = [(17, 19), (13, 14), (11, 12), (12, 13)]
        .map(|(start, end)| json!({"start": start, "end": end}));
    same(
        "the result",
        result,
        json!({"id": id, "status": "changed", "version": 2, "changes": places}),
    )?;
    same(
        "the text",
        text_of(&client, &id, None).await?.as_str(),
        "\u{FEFF}😀 cafe\u{301}\r\n12é aa🐝 end",
    )?;
    redline("char", json!(client.document_diff(&id, Some(2), Some(1)).await?.body.changes)).await?;
    same("after the diff", text_of(&client, &id, Some(3)).await?.as_str(), MIXED)?;
    for (unit, start) in [("char", 3), ("utf16", 4)] {
        let line = format!("GET /v1/documents/{id}/search?q=CAF%C3%89&buffer=2&unit={unit}");
        let hit = &send(cluster, &line, Value::Null).await?.ok(200)?["data"][0];
        same(
            "a hit",
            json!([hit["start"], hit["end"], hit["context"]]),
            json!([start, start + 5, "😀 cafe\u{301}\r\n"]),
        )?;
    }
    client.delete_document(&id, Some(3)).await?;
    Ok(())
}).await;
}

#[tier::api]
async fn versions_are_conditional_private_and_deleted() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        let other = account(cluster, "other", json!({})).await?;
        let id = create(&client, "").await?;
        client.put_document_text(&id, "second", Some(1)).await?;
        let stale = client.put_document_text(&id, "lost", Some(1)).await;
        ensure!(
            stale.as_ref().is_err_and(|error| error.to_string().contains("tag \"2\"")),
            "{stale:?}"
        );
        client
            .update_document(&id, Some("Große Straße"), Some(&json!({"year": 2026})), Some(2))
            .await?;
        let restored = client.restore_document(&id, 1).await?.body;
        same(
            "restored",
            (restored.version, restored.characters, &restored.metadata["year"]),
            (4, 0, &json!(2026)),
        )?;
        for (title, expected) in [("strasse", json!([restored])), ("weg", json!([]))] {
            same(
                title,
                &send(cluster, &format!("GET /v1/documents?title={title}"), Value::Null)
                    .await?
                    .ok(200)?["data"],
                &expected,
            )?;
        }
        send(cluster, &format!("GET /v1/documents/{id}?version=5"), Value::Null)
            .await?
            .problem(404, "not_found")?;
        for (method, rest) in [
            ("GET", ""),
            ("GET", "/versions"),
            ("GET", "/diff"),
            ("GET", "/search?q=a"),
            ("DELETE", ""),
        ] {
            call(cluster, 2, &other.key, method, &format!("/v1/documents/{id}{rest}"), None)
                .await?
                .problem(404, "not_found")?;
        }
        let audit =
            send(cluster, "GET /v1/audit?q=PUT+docments~1+412", Value::Null).await?.ok(200)?;
        same("audit records of the stale change", audit["data"].as_array().map(Vec::len), Some(1))?;
        client.delete_document(&id, None).await?;
        let export = format!("/v1/tenants/{}/records", cluster.tenant()?.id);
        same(
            "records",
            &crate::stage::operator(cluster, 0, "GET", &export, None).await?.ok(200)?["data"],
            &json!([]),
        )
    })
    .await;
}

#[tier::api]
async fn large_requests_are_repeatable() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        let longest = "-".repeat(5_000_000);
        send(cluster, "POST /v1/documents", json!({"text": longest.clone() + "-"}))
            .await?
            .problem(413, "too_large")?;
        let id = create(&client, &longest).await?;
        let changes: Vec<_> = (0..1000).map(|at| range(at * 9, at * 9 + 1, "ä")).collect();
        let request = Request::post("/v1/documents/redline")
            .bearer(&cluster.tenant()?.api_key)
            .header("Idempotency-Key", "large");
        let request =
            request.json(json!({"documents": [{"id": id, "changes": changes}]}).to_string());
        let first = request.send(&cluster.url(0)).await?.ok(200)?;
        let grown = client
            .redline(&[Redline::replace(&id, "ä", 1000, "ää")])
            .await?
            .body
            .documents
            .remove(0);
        same("beyond the limit", grown.reason.as_deref(), Some("too_large"))?;
        client.delete_document(&id, Some(2)).await?;
        same("repeated", request.send(&cluster.url(2)).await?.ok(200)?, first)
    })
    .await;
}

#[tier::api]
async fn the_facade_reports_what_it_skips() {
    on_shared_nodes(async |cluster| {
    let made = send(cluster, "POST /redline/documents", json!({"title": "t", "text": "one two"}))
        .await?
        .ok(201)?;
    let id = text(&made, "id")?;
    let at = async |method: &str, rest: &str, body| {
        send(cluster, &format!("{method} /redline/documents/{rest}"), body).await
    };
    let swap = |from, to| json!({"document_id": id, "target_text": from, "replacement": to});
    let done = at(
        "PATCH",
        "redline/target",
        json!({"documents": [swap("one", "six"), swap("six", "ten")]}),
    )
    .await?;
    same(
        "in turn",
        done.ok(200)?,
        json!({"documents": [{"id": id, "version": 2}], "skipped": []}),
    )?;
    let far = json!({"documents": [{"document_id": id, "range": {"start": 0, "end": 99}, "replacement": ""}]});
    same(
        "skipped",
        &at("PATCH", "redline/range", far).await?.ok(200)?["skipped"][0]["reason"],
        &json!("processing_error"),
    )?;
    let negative = json!({"document_id": id, "range": {"start": -1, "end": 2}, "replacement": ""});
    let batch = at("PATCH", "redline/range", json!({"documents": [negative]})).await?.ok(200)?;
    same("negative", &batch["skipped"][0]["detail"], &json!("out_of_range"))?;
    at(
        "PATCH",
        &id,
        json!({"changes": [{"operation": "replace", "target": {"text": "one"}, "text": ""}]}),
    )
    .await?
    .problem(400, "malformed")?;
    same(
        "appended",
        &at("PATCH", &format!("{id}/append"), json!({"text": " ten"})).await?.ok(200)?["version"],
        &json!(3),
    )?;
    let hits = at("GET", "search?q=ten&offset=1", Value::Null).await?.ok(200)?;
    same(
        "hits",
        hits,
        json!({"results": [{"document_id": id, "context": "ten two ten", "position": 8}]}),
    )?;
    same("ids", send(cluster, "GET /redline/documents", Value::Null).await?.ok(200)?, json!([id]))?;
    at("DELETE", &id, Value::Null).await?.ok(200)?;
    at("GET", &id, Value::Null).await?.problem(404, "not_found").map(drop)
}).await;
}

#[tier::api]
async fn metadata_is_kept_or_refused() {
    on_shared_nodes(async |cluster| {
        let nested = |levels: usize| (0..levels).fold(json!(1), |inner, _| json!({"a": inner}));
        let post = async |metadata: Value| {
            send(cluster, "POST /v1/documents", json!({"text": "", "metadata": metadata})).await
        };
        for metadata in [nested(125), json!({"a": [{"$serde_json::private::RawValue": "x"}]})] {
            post(metadata).await?.problem(422, "validation")?;
        }
        let stored = post(json!({"price": 912_778.641_907_905_5})).await?.text();
        ensure!(stored.contains("912778.6419079055"), "{stored}");
        same("deep metadata", &post(nested(100)).await?.ok(201)?["metadata"], &nested(100))
    })
    .await;
}

#[tier::api]
async fn a_restore_is_replayed_until_its_document_is_deleted() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        let id = create(&client, "first").await?;
        let line = format!("POST /v1/documents/{id}/restore");
        let restore = async |key: &str, version: u64| {
            send_once(cluster, key, &line, json!({"version": version})).await
        };
        let first = restore("restore", 1).await?.ok(200)?;
        restore("restore", 9).await?.problem(422, "idempotency_mismatch")?;
        same("repeated", restore("restore", 1).await?.ok(200)?, first)?;
        client.delete_document(&id, None).await?;
        restore("too late", 1).await?.problem(404, "not_found")?;
        restore("restore", 1).await?.problem(410, "gone").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_refused_change_of_the_facade_is_no_success() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients()?;
        let id = create(&client, "one").await?;
        let line = format!("PATCH /redline/documents/{id}");
        let change = async |key: &str, target: &str| {
            let body = json!({"changes": [{"target": {"text": target}, "replacement": "two"}]});
            send_once(cluster, key, &line, body).await
        };
        change("corrected", "six").await?.problem(400, "malformed")?;
        let first = change("corrected", "one").await?.ok(200)?;
        same("repeated", change("corrected", "one").await?.ok(200)?, first)?;
        client.delete_document(&id, None).await?;
        change("deleted", "two").await?.problem(404, "not_found")?;
        let audit = format!("GET /v1/audit?path=/redline/documents/{id}&status=200");
        let audit = send(cluster, &audit, Value::Null).await?.ok(200)?;
        same("successes in the audit", audit["data"].as_array().map(Vec::len), Some(2))
    })
    .await;
}

#[tier::api]
async fn the_client_finds_and_counts_in_utf16() {
    on_shared_nodes(async |cluster| {
        let client = cluster.clients_of(&account(cluster, "client", json!({})).await?.key)?;
        create(&client, "two").await?;
        let new =
            NewDocument { title: Some("The Lease".to_owned()), ..NewDocument::of("😀 one") };
        let id = client.create_document(&new).await?.body.id;
        let titled = client.find_documents(None, Some("lease"), None).await?.body.data;
        same("by title", titled.iter().map(|document| &document.id).collect(), vec![&id])?;
        let place = Place::Range(TextRange { start: 3, end: 6 });
        let changes = vec![Change { place, replacement: "two".to_owned() }];
        let redline = Redline { id: id.clone(), if_version: None, changes };
        client.redline_in(Unit::Utf16, &[redline]).await?;
        let hits = client.find_words_in(&id, "two", None).await?.body.data;
        same("hits", hits.iter().map(|hit| hit.context.as_str()).collect(), vec!["😀 two"])
    })
    .await;
}

#[tier::api]
async fn commands_import_and_find() {
    on_shared_nodes(async |cluster| {
        let folder = tempfile::tempdir()?;
        std::fs::write(
            folder.path().join("rows.csv"),
            b"id;text\r\n1;The caf\xE9 opens at nine.\r\n2;Dogs stay outside.\r\n",
        )?;
        let client = cluster.clients()?;
        let stale = client.put_document_text(&create(&client, "").await?, "lost", Some(7)).await;
        ensure!(stale.is_err(), "the audit needs a refused change");
        for (arguments, expected) in [
            (&["documents", "import", "--recursive", ".", "--collection", "rules"][..], "rules"),
            (&["documents", "search", "dog*"], "Dogs stay outside."),
            (&["search", "a dog", "--collection", "rules"], "Dogs stay outside."),
            (&["ask", "When does the café open?"], "The café opens at nine."),
            (&["index", "status"], "active"),
            (&["audit", "list", "--query", "PUT docments~1 412", "--limit", "1"], "412"),
        ] {
            let mut command = tokio::process::Command::new(tests::binary()?);
            command
                .args(["--node", &cluster.url(0), "-o", "table"])
                .args(arguments)
                .current_dir(folder.path());
            let output = command.env("SKEP_KEY", &cluster.tenant()?.api_key).output().await?;
            ensure!(
                String::from_utf8_lossy(&output.stdout).contains(expected),
                "{arguments:?}: {output:?}"
            );
        }
        Ok(())
    })
    .await;
}
