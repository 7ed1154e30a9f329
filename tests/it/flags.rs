//! Tests the configuration and the flags of tenants. The modules test closed features, domains and the rate of users.

use anyhow::{Context, Result, ensure};
use client::Client;
use client::flags::FlagFields;
use futures::future::join_all;
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options};

use crate::stage::{
    Account, NODES, account, call, on_shared_nodes, on_three_nodes, operator, same, text,
};

mod closed;
mod domains;
mod user_rate;

const ON: FlagFields = FlagFields { enabled: true, per_mille: None };
const OFF: FlagFields = FlagFields { enabled: false, per_mille: None };
const HALF: FlagFields = FlagFields { enabled: true, per_mille: Some(500) };

/// An operator's request for a path below a tenant.
fn below(cluster: &Cluster, method: &str, home: &Account, path: &str) -> Result<Request> {
    let target = format!("/v1/tenants/{}{path}", home.id);
    Ok(Request::new(method, &target).bearer(cluster.admin_key()?))
}

/// Replaces the configuration with values as they are written.
async fn put_config(cluster: &Cluster, home: &Account, values: &str) -> Result<Response> {
    let request = below(cluster, "PUT", home, "/config")?;
    request.json(format!(r#"{{"values":{values}}}"#)).send(&cluster.url(0)).await
}

/// Creates a user, and gives the body with which it signs in.
async fn user(cluster: &Cluster, home: &Account, name: &str) -> Result<Value> {
    let email = format!("{name}@{}.example", home.id.to_lowercase().replace('_', "-"));
    let password = "a long enough password";
    let new = json!({"name": name, "email": email, "role": "editor", "password": password});
    call(cluster, 0, &home.key, "POST", "/v1/users", Some(&new)).await?.ok(201)?;
    Ok(json!({"email": email, "password": password}))
}

/// The access token of a new session.
async fn sign_in(cluster: &Cluster, user: &Value) -> Result<String> {
    let request = Request::post("/v1/sessions").json(user.to_string());
    text(&request.send(&cluster.url(0)).await?.ok(201)?, "access_token")
}

/// Those of 24 subjects for which a flag is on.
async fn subjects(client: &Client, flag: &str) -> Result<Vec<u32>> {
    let mut subjects = Vec::new();
    for subject in 0..24 {
        let features = client.features(Some(&subject.to_string())).await?.body.features;
        subjects.extend(features[flag].then_some(subject));
    }
    Ok(subjects)
}

#[tier::faults]
async fn configuration_and_flags_hold_on_every_node_across_the_loss_of_the_owner() {
    on_three_nodes(Options::default(), async |cluster| {
        let home = account(cluster, "home", json!({})).await?;
        let admin = cluster.admins()?;
        admin.put_tenant_flag(&home.id, "half", HALF, None).await?;
        let chosen = subjects(&cluster.client_of(0, &home.key)?, "half").await?;
        ensure!((1..24).contains(&chosen.len()), "{chosen:?}");
        let holds = async |cluster: &Cluster, version: u64, status: u16| -> Result<()> {
            for node in (0..NODES).filter(|&node| cluster.is_alive(node)) {
                let client = cluster.client_of(node, &home.key)?;
                let config = client.config().await?.body;
                same("values", config.values.get(), &format!(r#"{{"step":{version}}}"#))?;
                same("version", config.version, version)?;
                same("subjects", &subjects(&client, "half").await?, &chosen)?;
                let body = json!({"text": "The rent is due."});
                let stored = call(cluster, node, &home.key, "POST", "/v1/documents", Some(&body));
                same("a new document", stored.await?.status, status)?;
            }
            Ok(())
        };
        admin.put_tenant_config(&home.id, &json!({"step": 1}), None).await?;
        holds(cluster, 1, 201).await?;
        admin.put_tenant_config(&home.id, &json!({"step": 2}), Some(1)).await?;
        let owner = admin.put_tenant_flag(&home.id, "documents", OFF, None).await?.meta.owner;
        cluster.kill(owner.and_then(|id| cluster.index_of(&id)).context("no owner")?).await?;
        holds(cluster, 2, 402).await?;
        admin.put_tenant_config(&home.id, &json!({"step": 3}), Some(2)).await?;
        admin.delete_tenant_flag(&home.id, "documents").await?;
        holds(cluster, 3, 201).await
    })
    .await;
}

#[tier::api]
async fn a_tenant_reads_an_empty_configuration_whatever_another_has() {
    on_shared_nodes(async |cluster| {
        let other = account(cluster, "has settings", json!({})).await?;
        put_config(cluster, &other, r#"{"a":1}"#).await?.ok(200)?;
        let home = account(cluster, "has no settings", json!({})).await?;
        let read = call(cluster, 1, &home.key, "GET", "/v1/config", None).await?;
        same("tag", read.header("etag"), Some("\"0\""))?;
        same("body", read.ok(200)?, json!({"values": {}, "version": 0}))
    })
    .await;
}

#[tier::api]
async fn values_keep_their_digits_and_their_texts() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "exact values", json!({})).await?;
        let sent = r#"{ "z": [123456789012345678901234567890, 1.10, 1e2],
            "a": ["x \" y\\", " \u00e4 "] }"#;
        put_config(cluster, &home, sent).await?.ok(200)?;
        let kept = r#"{"z":[123456789012345678901234567890,1.10,1e2],"a":["x \" y\\"," \u00e4 "]}"#;
        same("values", cluster.client_of(2, &home.key)?.config().await?.body.values.get(), kept)
    })
    .await;
}

#[tier::api]
async fn values_of_64_kib_fit_and_one_more_byte_does_not() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "large values", json!({})).await?;
        let values = |bytes: usize| format!(r#"{{"a":"{}"}}"#, "x".repeat(bytes - 8));
        put_config(cluster, &home, &values(65_536)).await?.ok(200)?;
        cluster.admins()?.restore_tenant_config(&home.id, 1, None).await?;
        let problem =
            put_config(cluster, &home, &values(65_537)).await?.problem(413, "too_large")?;
        same("sizes", json!([problem["limit"], problem["got"]]), json!([65_536, 65_537]))
    })
    .await;
}

#[tier::api]
async fn one_of_many_changes_of_a_version_wins() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "racing settings", json!({})).await?;
        let change = below(cluster, "PUT", &home, "/config")?.header("If-Match", "\"0\"");
        let change = change.json(r#"{"values":{}}"#);
        let urls = [0, 1, 2, 0, 1, 2].map(|node| cluster.url(node));
        let responses = join_all(urls.iter().map(|url| change.send(url))).await;
        let mut statuses: Vec<u16> = responses.iter().flatten().map(|one| one.status).collect();
        statuses.sort_unstable();
        same("statuses", &statuses[..], &[200, 412, 412, 412, 412, 412])
    })
    .await;
}

#[tier::api]
async fn a_restore_adds_a_version_to_a_history_of_twenty() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "restores settings", json!({})).await?;
        let admin = cluster.admins()?;
        for step in 1..=20 {
            admin.put_tenant_config(&home.id, &json!({"step": step}), None).await?;
        }
        let restore = below(cluster, "POST", &home, "/config/restore")?.json(r#"{"version":1}"#);
        let once = restore.clone().header("Idempotency-Key", &home.id);
        for node in 0..2 {
            let restored = once.send(&cluster.url(node)).await?.ok(200)?;
            same("restored", restored, json!({"values": {"step": 1}, "version": 21}))?;
        }
        restore.send(&cluster.url(2)).await?.problem(404, "not_found")?;
        same(
            "kept",
            admin.tenant_config(&home.id, Some(2)).await?.body.values.get(),
            r#"{"step":2}"#,
        )?;
        let history = admin.tenant_config_versions(&home.id, None).await?.body.data;
        let versions: Vec<u64> = history.iter().map(|entry| entry.version).collect();
        same("versions", versions, (2..=21).collect())?;
        same("last", json!([history[19].author, history[19].restored_from]), json!(["operator", 1]))
    })
    .await;
}

#[tier::api]
async fn the_history_of_a_flag_has_its_changes_and_its_deletion() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "changes flags", json!({})).await?;
        let admin = cluster.admins()?;
        admin.put_tenant_flag(&home.id, "other", ON, Some(0)).await?;
        admin.put_tenant_flag(&home.id, "new", HALF, Some(0)).await?;
        let outdated = below(cluster, "PUT", &home, "/features/new")?.header("If-Match", "\"1\"");
        let outdated = outdated.json(r#"{"enabled":true}"#).send(&cluster.url(1)).await?;
        outdated.problem(412, "precondition_failed")?;
        admin.put_tenant_flag(&home.id, "new", OFF, Some(2)).await?;
        admin.delete_tenant_flag(&home.id, "new").await?;
        let history = admin.tenant_flag_versions(&home.id, "new", None).await?.body.data;
        let changes = history.iter().map(|one| json!([one.version, one.enabled, one.per_mille]));
        same(
            "changes",
            changes.collect(),
            json!([[2, true, 500], [3, false, null], [4, null, null]]),
        )
    })
    .await;
}

#[tier::api]
async fn the_subject_of_a_session_is_its_user() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "flags of users", json!({})).await?;
        let admin = cluster.admins()?;
        for flag in 0..16 {
            admin.put_tenant_flag(&home.id, &format!("f{flag}"), HALF, None).await?;
        }
        let token = sign_in(cluster, &user(cluster, &home, "analyst").await?).await?;
        let own = cluster.client_of(1, &token)?.features(None).await?.body;
        same("flags", own, cluster.client_of(2, &home.key)?.features(Some("analyst")).await?.body)
    })
    .await;
}

#[tier::api]
async fn configuration_and_flags_are_exported_and_go_with_the_tenant() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "leaves with settings", json!({})).await?;
        put_config(cluster, &home, r#"{"a":1}"#).await?.ok(200)?;
        cluster.admins()?.put_tenant_flag(&home.id, "new", ON, None).await?;
        let read = async |path| below(cluster, "GET", &home, path)?.send(&cluster.url(1)).await;
        let export = read("/records").await?.ok(200)?;
        let records = export["data"].as_array().context("no records")?;
        same(
            "collections",
            records.iter().map(|record| record["collection"].clone()).collect(),
            json!(["config", "config_values", "config_versions", "flag_versions", "flags"]),
        )?;
        operator(cluster, 2, "DELETE", &format!("/v1/tenants/{}", home.id), None).await?.ok(200)?;
        for path in ["/config", "/config/versions", "/features", "/features/new/versions"] {
            read(path).await?.problem(404, "not_found")?;
        }
        put_config(cluster, &home, "{}").await?.problem(404, "not_found").map(drop)
    })
    .await;
}

#[tier::api]
async fn a_list_of_addresses_stays_until_it_is_replaced_or_cleared() {
    on_shared_nodes(async |cluster| {
        let home = account(cluster, "has addresses", json!({"ip_allow": ["192.0.2.7/24"]})).await?;
        for (change, wanted) in [
            (json!({"name": "renamed"}), json!(["192.0.2.0/24"])),
            (json!({"ip_allow": null}), json!([])),
            (json!({"ip_allow": ["2001:db8::1"]}), json!(["2001:db8::1"])),
            (json!({"ip_allow": []}), json!([])),
        ] {
            let request = below(cluster, "PATCH", &home, "")?.json(change.to_string());
            same("list", &request.send(&cluster.url(1)).await?.ok(200)?["ip_allow"], &wanted)?;
        }
        Ok(())
    })
    .await;
}
