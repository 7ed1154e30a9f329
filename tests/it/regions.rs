//! Regions on loopback: tenants stay in theirs, also in backups, and survive its loss. `chaos regions` and `chaos standby`
//! add the distance.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::extract::Path as Segment;
use client::documents::NewDocument;
use client::regions::RegionState;
use client::search::Question;
use futures::StreamExt as _;
use launch::regions::{arguments, create_tenant, lost, served, settled};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::residency::Outsider;
use tests::{Cluster, Options, TenantKey};
use tokio::process::Command;

use crate::stage::{call, eventually, on_nodes, operator, same, text};

mod locations;

const WITHIN: Duration = Duration::from_secs(90);
const PASSWORD: &str = "a hive of forty frames";

fn layout(regions: &[&str]) -> Options {
    Options {
        arguments: regions.iter().map(|region| arguments(region)).collect(),
        ..Options::default().set("cluster.shards=16")
    }
}

/// Runs a command, and returns its exit code and all its output.
async fn skep(cluster: &Cluster, node: usize, command: &str) -> Result<(i32, String)> {
    let mut skep = Command::new(tests::binary()?);
    skep.args(command.split(' ')).args(["--output", "table", "--node", &cluster.url(node)]);
    let ended = skep.env("SKEP_KEY", cluster.admin_key()?).stdin(Stdio::null()).output().await?;
    let said = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    Ok((ended.status.code().context("a signal")?, said))
}

async fn says(cluster: &Cluster, node: usize, command: &str, code: i32, words: &str) -> Result<()> {
    let ended = skep(cluster, node, command).await?;
    ensure!(ended.0 == code && ended.1.contains(words), "{command}: {ended:?}");
    Ok(())
}

/// Runs a command that restores a backup, and starts the new cluster.
async fn restore_in_eu(cluster: &Cluster, command: &str) -> Result<Cluster> {
    let home = tempfile::tempdir()?;
    let data = home.path().join("node-0/data");
    says(cluster, 2, &format!("{command} --data {}", data.display()), 0, "new cluster").await?;
    Cluster::revive(home, cluster.admin_key()?, cluster.tenant()?, layout(&["eu"])).await
}

#[tier::faults]
async fn a_tenant_stays_in_its_region_also_in_a_backup() {
    let places = tempfile::tempdir().unwrap();
    let [shared, of_eu] = ["shared", "eu"].map(|name| places.path().join(name));
    [&shared, &of_eu].into_iter().try_for_each(std::fs::create_dir).unwrap();
    let mut options =
        layout(&["eu", "us", "ap"]).set(&format!("backup.location={}", shared.display()));
    options.arguments[0]
        .extend(["--set".to_owned(), format!("backup.region_location={}", of_eu.display())]);
    // Clients reach this node through a proxy with TLS, and the others without.
    options.arguments[0].extend(["--advertise-http".to_owned(), "https://eu.invalid".to_owned()]);
    on_nodes(3, options, async |cluster| {
        let tenant = definitions_are_checked(cluster).await?;
        let serving = [cluster.launcher().name(0)];
        let outsider = Outsider {
            url: &cluster.url(2),
            data: &cluster.data(2),
            key: &tenant.api_key,
            serving: &serving,
        };
        ensure!(outsider.check().await? > 200);
        every_credential_is_relayed(cluster, &tenant, &serving[0]).await?;
        Box::pin(backups_stay_there(cluster, &tenant, &shared, &of_eu)).await
    })
    .await;
}

async fn definitions_are_checked(cluster: &Cluster) -> Result<TenantKey> {
    let send = async |method, target: &str, body: Value| {
        operator(cluster, 2, method, target, Some(&body)).await
    };
    let earlier =
        send("POST", "/v1/tenants", json!({"name": "earlier", "region": "mars"})).await?.ok(201)?;
    for (name, body, status, code) in [
        ("mars", json!({"shards": 1}), 409, "conflict"),
        ("eu", json!({"shards": 1, "standby": "mars"}), 409, "conflict"),
        ("eu", json!({"shards": 16}), 409, "conflict"),
        ("eu", json!({"shards": 1, "standby": "eu"}), 422, "validation"),
    ] {
        send("PUT", &format!("/admin/v1/regions/{name}"), body).await?.problem(status, code)?;
    }
    says(cluster, 2, "cluster region eu --shards 2 --standby us", 0, "ready").await?;
    // The command keeps the standby, and a promotion leaves a healthy region alone.
    says(cluster, 2, "cluster region eu --shards 2", 0, " us ").await?;
    says(cluster, 2, "cluster promote us", 0, "Nothing moves").await?;
    says(cluster, 2, "cluster promote us --region eu --dry-run", 0, "Nothing is lost").await?;
    send("PUT", "/admin/v1/regions/eu", json!({"shards": 1})).await?.problem(409, "conflict")?;
    send("POST", "/v1/tenants", json!({"name": "lost", "region": "mars"}))
        .await?
        .problem(422, "validation")?;
    let region = settled(&cluster.admin(2)?, "eu", "eu").await?;
    let tenant = create_tenant(&cluster.admin(2)?, "acme", "eu").await?;
    for (id, region) in [(tenant.id.clone(), Value::Null), (text(&earlier, "id")?, json!("eu"))] {
        send("PATCH", &format!("/v1/tenants/{id}"), json!({"region": region}))
            .await?
            .problem(409, "conflict")?;
    }
    for _ in 0..20 {
        let plain = send("POST", "/v1/tenants", json!({"name": "plain"})).await?.ok(201)?;
        ensure!(!region.shards.iter().any(|&shard| plain["shard"] == shard), "{plain}");
    }
    let metrics = cluster.admin(2)?.metrics().await?.body;
    ensure!(metrics.contains("skep_standby_lag_seconds{region=\"eu\"} "), "{metrics}");
    Ok(tenant)
}

async fn every_credential_is_relayed(
    cluster: &Cluster,
    tenant: &TenantKey,
    serving: &str,
) -> Result<()> {
    let url = cluster.url(2);
    let key = &tenant.api_key;
    let user =
        json!({"name": "ada", "role": "admin", "email": "ada@example.com", "password": PASSWORD});
    call(cluster, 2, key, "POST", "/v1/users", Some(&user)).await?.ok(201)?;
    let issued =
        call(cluster, 2, key, "POST", "/v1/users/ada/tokens", Some(&json!({}))).await?.json()?;
    let sign_in = json!({"email": user["email"], "password": user["password"]});
    let session =
        Request::post("/v1/sessions").json(sign_in.to_string()).send(&url).await?.json()?;
    let imported = "a-key-of-another-system";
    crate::moving_in::import(cluster, &tenant.id, json!({"api_key": imported})).await?.ok(200)?;
    let listing = || Request::get("/v1/documents");
    for request in [
        listing().bearer(imported),
        listing().header("X-API-Key", key),
        listing().bearer(&text(&issued, "access_token")?),
        listing().bearer(&text(&session, "access_token")?),
        listing().bearer(cluster.admin_key()?).header("X-Tenant-Id", &tenant.id),
        Request::new("HEAD", "/v1/documents").bearer(key),
    ] {
        let response = request.send(&url).await?;
        same(
            "status and node",
            (response.status, response.header("skep-node")),
            (200, Some(serving)),
        )?;
    }
    let of_node = Request::get("/admin/v1/regions")
        .bearer(cluster.admin_key()?)
        .header("X-Tenant-Id", &tenant.id);
    for request in [of_node, Request::get("/livez").bearer(key)] {
        ensure!(request.send(&url).await?.header("skep-node").is_some_and(|node| node != serving));
    }
    let upload =
        call(cluster, 2, key, "POST", "/v1/uploads", Some(&json!({"file_count": 1}))).await?.text();
    ensure!(upload.contains("\"http://"), "{upload}");
    let mut socket = crate::feed::socket(&url, "/v1/events?types=document.created", key).await?;
    ensure!(socket.next().await.context("no event")??.to_text()?.contains("document"));

    // The region sees the address of the client, and no header of the client can replace it.
    let allow = async |range: &str| {
        let target = format!("/v1/tenants/{}", tenant.id);
        operator(cluster, 2, "PATCH", &target, Some(&json!({"ip_allow": [range]}))).await?.ok(200)
    };
    allow("192.0.2.7").await?;
    let refused = listing().bearer(key).header("skep-relayed-for", "192.0.2.7").send(&url).await?;
    ensure!(refused.status == 403 && refused.text().contains("127.0.0.1"), "{}", refused.text());
    allow("127.0.0.1").await?;
    listing().bearer(key).send(&url).await?.ok(200).map(drop)
}

async fn backups_stay_there(
    cluster: &mut Cluster,
    tenant: &TenantKey,
    shared: &Path,
    of_eu: &Path,
) -> Result<()> {
    let admin = cluster.admin(2)?;
    let deleted = create_tenant(&admin, "deleted", "eu").await?;
    let document = cluster
        .client_of(2, &tenant.api_key)?
        .create_document(&NewDocument::of("Kept."))
        .await?
        .body
        .id;
    says(cluster, 2, "cluster backup --wait", 0, "complete").await?;
    let listed = operator(cluster, 2, "GET", "/admin/v1/backups", None).await?.ok(200)?;
    let first = &listed["data"][0];
    same("part", text(&first["regions"][0], "region")?.as_str(), "eu")?;
    let packs =
        |place: &Path, part: &str| crate::backup::packs::packs(place, part).map(|it| it.len());
    ensure!(packs(&of_eu.join("regions/eu"), "-blobs-")? > 0);
    for shard in first["regions"][0]["shards"].as_array().context("no shards")? {
        same("packs outside the region", packs(shared, &format!("-{shard}-"))?, 0)?;
    }
    let hold = json!({"legal_hold": true});
    call(cluster, 2, &tenant.api_key, "PUT", "/v1/collections/cases", Some(&hold))
        .await?
        .ok(200)?;
    let journal = format!("{}/journal", admin.cluster().await?.cluster_id);
    let is_written =
        async || same("written", of_eu.join("regions/eu").join(&journal).is_dir(), true);
    eventually("the journal", crate::backup::WITHIN, is_written).await?;
    ensure!(!shared.join(&journal).exists() && !shared.join("regions").exists());
    operator(cluster, 2, "DELETE", &format!("/v1/tenants/{}", deleted.id), None).await?.ok(200)?;
    says(cluster, 2, "cluster backup --wait", 0, "complete").await?;
    cluster.kill_all().await?;

    let restore =
        format!("cluster restore --from {} --backup {}", shared.display(), text(first, "id")?);
    says(cluster, 2, &format!("{restore} --check"), 5, "--without-region eu").await?;
    says(cluster, 2, &format!("{restore} --check --region eu"), 5, "lacks the part of region eu")
        .await?;
    for (choice, status) in
        [(format!("--region eu={}", of_eu.display()), 200), ("--without-region eu".to_owned(), 401)]
    {
        let restored = restore_in_eu(cluster, &format!("{restore} {choice}")).await?;
        let target = format!("/v1/documents/{document}?text=true");
        same(
            "the tenant",
            call(&restored, 0, &tenant.api_key, "GET", &target, None).await?.status,
            status,
        )?;
        same(
            "the deleted one",
            call(&restored, 0, &deleted.api_key, "GET", "/v1/usage", None).await?.status,
            401,
        )?;
        let new = create_tenant(&restored.admin(0)?, "new", "eu").await?;
        restored.client_of(0, &new.api_key)?.create_document(&NewDocument::of("New.")).await?;
    }
    Ok(())
}

/// The URL of a server with a model under the name of each region. Its answer names that region.
async fn language_models() -> Result<String> {
    let complete = async |Segment(region): Segment<String>| {
        crate::language_model::says(&format!("The hives are in {region}."))
    };
    let routes =
        axum::Router::new().route("/{region}/chat/completions", axum::routing::post(complete));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, routes).into_future());
    Ok(url)
}

/// A tenant without a region gets a domain and a user who signs in, and is deleted.
async fn the_directory_serves(cluster: &Cluster, node: usize) -> Result<()> {
    let admin = cluster.admin(node)?;
    eventually("a leader for each shard without a region", WITHIN, async || {
        let lost = admin.regions().await?.body.data.remove(0);
        let view = admin.cluster().await?.body;
        let mut shards = view
            .shards
            .iter()
            .filter(|it| lost.shards.iter().all(|shard| shard.to_string() != it.id));
        // The view names a dead leader until it has a successor.
        ensure!(
            shards.all(|it| it.leader.as_ref().is_some_and(|id| !lost.nodes.contains(id))),
            "{view:?}"
        );
        Ok(())
    })
    .await?;
    let new = json!({"name": "plain", "domain": "plain.example.com"});
    let tenant = operator(cluster, node, "POST", "/v1/tenants", Some(&new)).await?.ok(201)?;
    let mut user = json!({"email": "ada@example.com", "password": PASSWORD});
    let sign_in = Request::post("/v1/sessions").json(user.to_string());
    user["role"] = json!("admin");
    call(cluster, node, &text(&tenant, "api_key")?, "POST", "/v1/users", Some(&user))
        .await?
        .ok(201)?;
    text(&sign_in.send(&cluster.url(node)).await?.json()?, "access_token")?;
    let target = format!("/v1/tenants/{}", text(&tenant, "id")?);
    operator(cluster, node, "DELETE", &target, None).await?.ok(200).map(drop)
}

#[tier::faults]
async fn a_standby_takes_over_from_a_lost_region_which_returns_and_serves_again() {
    const ENTRY: usize = 4;
    const REGIONS: [&str; 5] = ["eu", "eu", "eu", "us", "ap"];
    let models = language_models().await.unwrap();
    let mut options = layout(&REGIONS);
    for (arguments, region) in options.arguments.iter_mut().zip(REGIONS) {
        arguments.extend(["--set".to_owned(), format!("answers.endpoint={models}/{region}")]);
    }
    on_nodes(5, options, async |cluster| {
        let admin = cluster.admin(ENTRY)?;
        admin.put_region("eu", 1, Some("us")).await?;
        settled(&admin, "eu", "eu").await?;
        let key = create_tenant(&admin, "acme", "eu").await?.api_key;
        let client = cluster.client_of(ENTRY, &key)?;
        eventually("the end of all moves", WITHIN, async || {
            same("plan", admin.plan_of_placement().await?.changes.len(), 0)
        })
        .await?;
        // The standby fetches this text, and gets the short ones with the log.
        let long = tests::inline::too_long("Long");
        let id = client.create_document(&NewDocument::of(long.as_str())).await?.body.id;
        let mut stored = vec![(id, long.as_str())];
        let mut store = async |text: &'static str| {
            stored.push((client.create_document(&NewDocument::of(text)).await?.body.id, text));
            anyhow::Ok(std::time::Instant::now())
        };
        let written = store("The hives are in eu, in us and in ap.").await?;
        let answer = async || {
            let question =
                Question { question: "Where are the hives?".to_owned(), ..Question::default() };
            anyhow::Ok(client.ask(&question).await?.body.answer)
        };
        same("answer", answer().await?.as_str(), "The hives are in eu.")?;
        eventually("a copy with the write", WITHIN, async || {
            let passed = written.elapsed().as_millis() as u64;
            ensure!(admin.regions().await?.data[0].lag_ms.is_some_and(|lag| lag < passed));
            Ok(())
        })
        .await?;

        let user = json!({"email": "both@example.com", "password": PASSWORD, "role": "admin"});
        for key in [&key, &cluster.tenant()?.api_key] {
            call(cluster, ENTRY, key, "POST", "/v1/users", Some(&user)).await?.ok(201)?;
        }

        for node in 0..3 {
            cluster.kill(node).await?;
        }
        lost(&admin, "us").await?;
        same("state", admin.regions().await?.data[0].state, RegionState::Unreachable)?;
        cluster.wait_ready(ENTRY).await?;
        the_directory_serves(cluster, ENTRY).await?;
        let unnamed = json!({"email": user["email"], "password": PASSWORD}).to_string();
        let refused = Request::post("/v1/sessions").json(unnamed).send(&cluster.url(ENTRY)).await?;
        ensure!(
            refused.status == 503 && refused.text().contains("name yours"),
            "{}",
            refused.text()
        );
        operator(cluster, ENTRY, "POST", "/admin/v1/regions/us/promotion", Some(&json!({})))
            .await?
            .problem(409, "conflict")?;
        says(cluster, ENTRY, "cluster status", 0, "skep cluster promote us --dry-run").await?;
        says(cluster, ENTRY, "cluster promote us", 2, "may be lost").await?;
        says(cluster, ENTRY, "cluster promote us --yes", 0, "ready").await?;
        says(cluster, ENTRY, "cluster events --kind copy_promoted", 0, "copy_promoted").await?;
        store("After the promotion.").await?;
        same("answer", answer().await?.as_str(), "The hives are in us.")?;
        cluster.kill(3).await?;
        cluster.launcher().start(3)?;
        cluster.restart_all().await?;
        served(&admin, "eu", "us").await?;
        store("After the restart of the successor.").await?;

        settled(&admin, "eu", "us").await?;
        says(cluster, ENTRY, "cluster promote eu", 0, "Nothing is lost").await?;
        settled(&admin, "eu", "eu").await?;
        for (id, text) in stored {
            same("text", client.document(&id, None).await?.body.text.as_deref(), Some(text))?;
        }
        eventually("the end of all moves", WITHIN, async || {
            same("plan", admin.plan_of_placement().await?.changes.len(), 0)
        })
        .await?;
        cluster.digests().await.map(drop)
    })
    .await;
}
