//! Each fault names itself in the status, the doctor and the metrics, and its cure ends the report.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use tests::inline::too_long;
use tests::raw::Request;
use tests::tree::root;
use tests::{Cluster, Options, free_ports};

use crate::backup::skep::against;
use crate::stage::{call, eventually, on_nodes, on_shared_nodes, same, unlimited_account};

mod backups;

const WITHIN: Duration = Duration::from_secs(90);

/// Waits until a node counts a fault, and the status and the doctor of the first node have its words.
pub(crate) async fn is_reported(
    cluster: &Cluster,
    node: usize,
    kind: &str,
    words: &str,
) -> Result<()> {
    eventually(kind, WITHIN, async || {
        has_metric(cluster, node, kind, 1).await?;
        let status = against(cluster, &["cluster", "status"]).await?;
        ensure!(status.stdout.contains(words), "{status:?}");
        let any = "127.0.0.1:0";
        let doctor = against(cluster, &["doctor", "--http", any, "--peer", any]).await?;
        ensure!(doctor.stdout.contains(words), "{doctor:?}");
        Ok(())
    })
    .await
}

pub(crate) async fn is_cured(cluster: &Cluster, node: usize, kind: &str) -> Result<()> {
    let what = format!("the end of {kind}");
    eventually(&what, WITHIN, async || has_metric(cluster, node, kind, 0).await).await
}

async fn has_metric(cluster: &Cluster, node: usize, kind: &str, value: u8) -> Result<()> {
    let line = format!("skep_fault{{kind=\"{kind}\"}} {value}");
    ensure!(metrics(cluster, node).await?.contains(&line), "no {line}");
    Ok(())
}

pub(crate) async fn metrics(cluster: &Cluster, node: usize) -> Result<String> {
    Ok(Request::get("/metrics").send(&cluster.url(node)).await?.text())
}

async fn probe(cluster: &Cluster, node: usize, path: &str) -> Result<u16> {
    Ok(Request::get(path).send(&cluster.url(node)).await?.status)
}

#[tier::api]
async fn each_kind_of_fault_has_an_alert_and_each_alert_a_place_in_the_guide() {
    on_shared_nodes(async |cluster| {
        let rules = std::fs::read_to_string(root().join("deploy/prometheus/skep.rules.yaml"))?;
        let guide = std::fs::read_to_string(root().join("node/docs/operate/paged.md"))?;
        let metrics = metrics(cluster, 0).await?;
        let series = metrics.lines().filter_map(|line| line.split_once(' ')).map(|(it, _)| it);
        let faults: Vec<&str> = series.filter(|it| it.starts_with("skep_fault{")).collect();
        ensure!(!faults.is_empty(), "{metrics}");
        let silent: Vec<&str> = faults.into_iter().filter(|it| !rules.contains(it)).collect();
        // Its alert has a metric of its own.
        same("faults without an alert", silent, vec![r#"skep_fault{kind="http_certificate"}"#])?;
        let alerts = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
        let missing = alerts.filter(|alert| !guide.contains(&format!("`{alert}`")));
        same("alerts that the guide lacks", missing.collect(), Vec::<&str>::new())
    })
    .await;
}

#[tier::api]
async fn each_command_of_the_guide_exists_with_its_flags() {
    on_shared_nodes(async |cluster| {
        let guide = std::fs::read_to_string(root().join("node/docs/operate/paged.md"))?;
        let code = guide.split('`').skip(1).step_by(2);
        let commands = BTreeSet::from_iter(code.filter_map(|it| it.strip_prefix("skep ")));
        ensure!(commands.contains("cluster resume"), "{commands:?}");
        for command in commands {
            let words: Vec<&str> = command.split(' ').chain(["--help"]).collect();
            same(command, against(cluster, &words).await?.code, Some(0))?;
        }
        Ok(())
    })
    .await;
}

#[tier::faults]
async fn three_of_five_nodes_take_traffic_for_the_shards_that_they_still_serve() {
    on_nodes(5, Options::default().set("cluster.shards=16"), async |cluster| {
        let mut accounts = Vec::new();
        for _ in 0..40 {
            accounts.push(unlimited_account(cluster, "spread").await?);
        }
        let down = [3, 4].map(|node| cluster.launcher().name(node));
        let view = cluster.admin(0)?.cluster().await?.body;
        let shared = view.shards.iter().filter(|shard| {
            shard.id != "0" && down.iter().all(|id| shard.replicas.iter().any(|it| it.node == *id))
        });
        let shared = shared.count();
        ensure!((1..=6).contains(&shared), "two nodes share {shared} of 16 shards");
        cluster.kill(3).await?;
        cluster.kill(4).await?;

        for node in 0..3 {
            eventually("the probes", WITHIN, async || {
                same("/readyz", probe(cluster, node, "/readyz").await?, 503)?;
                same("/trafficz", probe(cluster, node, "/trafficz").await?, 200)
            })
            .await?;
        }
        let document = json!({"text": "Still here."});
        eventually("the tenants of the other shards", WITHIN, async || {
            let writes = accounts.iter().map(|account| {
                call(cluster, 0, &account.key, "POST", "/v1/documents", Some(&document))
            });
            let answers = futures::future::try_join_all(writes).await?;
            let served = answers.iter().filter(|answer| answer.status == 201).count();
            ensure!(served >= 10, "{served} of 40 tenants are served");
            Ok(())
        })
        .await?;

        cluster.kill(1).await?;
        cluster.kill(2).await?;
        let alone = async || same("/trafficz", probe(cluster, 0, "/trafficz").await?, 503);
        eventually("a node that serves nothing", WITHIN, alone).await
    })
    .await;
}

#[tier::faults]
async fn a_restart_is_no_fault_and_a_wrong_peer_address_is_one() {
    on_nodes(3, Options::default(), async |cluster| {
        cluster.stop(2).await?;
        cluster.restart(2).await?;
        cluster.wait_whole().await?;
        for node in 0..3 {
            let log = std::fs::read_to_string(cluster.data(node).join("log/skep.log"))?;
            ensure!(!log.contains("fault found"), "node {node} has found a fault");
        }
        // Nodes get their numbers in the order in which they join.
        let name = cluster.launcher().name(2);
        cluster.stop(2).await?;
        let nowhere = format!("127.0.0.1:{}", free_ports(1)?[0].peer);
        cluster
            .launcher()
            .set_variables(2, vec![("SKEP_ADVERTISE_PEER".to_owned(), nowhere.clone())]);
        cluster.launcher().start(2)?;
        eventually("the new address", WITHIN, async || {
            let nodes = cluster.admin(0)?.cluster().await?.body.nodes;
            let moved = nodes.iter().find(|node| node.id == name);
            same("the address", moved.map(|node| &node.peer), Some(&nowhere))
        })
        .await?;
        let has_started = async || same("/version", probe(cluster, 2, "/version").await?, 200);
        eventually("the start", WITHIN, has_started).await?;
        // The others may have connected before they learned the address. Large blobs need a new connection.
        let job = json!({"type": "scan", "documents": [{"id": "a", "content": too_long("a")}]});
        let key = &cluster.tenant()?.api_key;
        let submit = async || call(cluster, 0, key, "POST", "/v1/jobs", Some(&job)).await?.ok(202);
        eventually("a job", WITHIN, submit).await?;
        let words = format!("it cannot reach these running nodes: {name}");
        is_reported(cluster, 0, "unreachable", &words).await
    })
    .await;
}

#[tier::faults]
async fn a_mail_server_that_refuses_is_reported() -> Result<()> {
    let options = Options::default()
        .set(&format!("mail.url=smtp://127.0.0.1:{}", free_ports(1)?[0].http))
        .set("mail.from=skep@skep.example")
        .set("http.public_url=https://skep.example/");
    let cluster = Cluster::start(1, options).await?;
    let user = json!({"email": "new@example.com", "role": "viewer"});
    call(&cluster, 0, &cluster.tenant()?.api_key, "POST", "/v1/users", Some(&user))
        .await?
        .ok(201)?;
    is_reported(&cluster, 0, "mail", "n1: mail waits").await
}

#[tier::faults]
async fn files_that_cannot_be_erased_are_reported() -> Result<()> {
    let cluster = Cluster::start(1, Options::default().set("storage.erase_within_s=60")).await?;
    // An erasure removes the folder of this name, and fails on a file.
    let obstacle = cluster.data(0).join("damaged");
    std::fs::write(&obstacle, "")?;
    let key = &cluster.tenant()?.api_key;
    let post = async |target, body| call(&cluster, 0, key, "POST", target, Some(&body)).await;
    let stored = post("/v1/documents", json!({"text": "Erase me."})).await?.ok(201)?;
    post("/v1/erasures", json!({"documents": [stored["id"]]})).await?.ok(202)?;
    let after_two_minutes = async || has_metric(&cluster, 0, "erasure", 1).await;
    eventually("the fault", 3 * WITHIN, after_two_minutes).await?;
    is_reported(&cluster, 0, "erasure", "n1: its files are not erased").await?;
    std::fs::remove_file(obstacle)?;
    is_cured(&cluster, 0, "erasure").await
}
