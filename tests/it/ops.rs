//! What operators see of a healthy and of a damaged cluster: status, doctor, readiness and metrics. Invariant: no
//! output contains a secret.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use protocol::versions::ProtocolRange;
use serde_json::Value;
use tests::raw::Request;
use tests::{Cluster, Options, Probe, until};
use tokio::process::Command;

use crate::stage::{on_three_nodes, same, skipped};

const REPORTED_WITHIN: Duration = Duration::from_secs(30);
const LIBRARY: &str = "libfaketimeMT.so.1";
/// Number of parallel scrapers, and of scrapes by each.
const SCRAPERS: usize = 8;
const SCRAPES: usize = 60;
/// Renamed members of responses: the path, and pointers to the member and to its earlier name.
const RENAMED: [(&str, &str, &str); 14] = [
    ("/admin/v1/cluster", "/reported_by", "/told_by"),
    ("/admin/v1/cluster", "/reported_at", "/told_at"),
    ("/admin/v1/cluster", "/protocol_version", "/wire"),
    ("/admin/v1/cluster", "/nodes/1/protocol_versions", "/nodes/1/wire"),
    ("/admin/v1/cluster", "/nodes/1/documents_scored", "/nodes/1/scanned"),
    ("/admin/v1/cluster", "/nodes/1/last_seen_ms", "/nodes/1/heard_ms"),
    ("/admin/v1/cluster", "/nodes/1/clock_offset_ms", "/nodes/1/clock_ahead_ms"),
    ("/admin/v1/cluster", "/nodes/1/certificate_ttl_s", "/nodes/1/certificate_term_s"),
    ("/admin/v1/cluster", "/nodes/1/corruptions", "/nodes/1/damaged"),
    ("/admin/v1/cluster", "/shards/1/preferred_leader", "/shards/1/preferred"),
    ("/autoscale", "/desired_nodes", "/wanted"),
    ("/readyz?verbose", "/groups/0/owned", "/groups/0/open"),
    (
        "/readyz?verbose",
        "/settings/storage.checkpoint_interval_s",
        "/settings/storage.checkpoint_s",
    ),
    ("/version", "/protocol_versions", "/wire"),
];
/// Error of the wrong clock, in seconds.
const AHEAD_S: i64 = 300;

/// Runs `skep` with the operator key against node `i`.
async fn skep(cluster: &Cluster, i: usize, arguments: &[&str]) -> Result<Output> {
    let mut command = Command::new(tests::binary()?);
    command.args(arguments).args(["--node", &cluster.url(i)]);
    command.env("SKEP_KEY", cluster.admin_key()?).kill_on_drop(true);
    let output = command.output().await?;
    let text = [&*output.stdout, &*output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    for secret in ["sk_admin_", "sk_live_", "skep_join_", "PRIVATE"] {
        ensure!(!text.contains(secret), "{arguments:?} shows {secret}");
    }
    Ok(output)
}

async fn json(cluster: &Cluster, i: usize, arguments: &[&str]) -> Result<(i32, Value)> {
    let output = skep(cluster, i, &[arguments, &["-o", "json"]].concat()).await?;
    let text = String::from_utf8_lossy(&output.stdout);
    let value = serde_json::from_str(&text)
        .with_context(|| format!("{text} {}", String::from_utf8_lossy(&output.stderr)))?;
    Ok((output.status.code().context("a signal")?, value))
}

/// Repeats a command until its exit code and output meet a condition.
async fn wait_for_output(
    cluster: &Cluster,
    i: usize,
    arguments: &[&str],
    what: &str,
    right: impl Fn(i32, &Value) -> bool,
) -> Result<Value> {
    let seen = until(what, REPORTED_WITHIN, async || {
        Ok(match json(cluster, i, arguments).await {
            Ok((code, value)) if right(code, &value) => Probe::Done(value),
            Ok((code, value)) => Probe::NotYet(format!("{code}: {value}")),
            Err(error) => Probe::NotYet(format!("{error:#}")),
        })
    });
    Ok(seen.await?)
}

fn list<'a>(value: &'a Value, name: &str) -> &'a [Value] {
    value[name].as_array().map(Vec::as_slice).unwrap_or_default()
}

/// All findings of one check.
fn findings<'a>(report: &'a Value, check: &str) -> Vec<&'a Value> {
    list(report, "checks").iter().filter(|finding| finding["check"] == check).collect()
}

fn verdicts(report: &Value, check: &str) -> Vec<String> {
    let found = findings(report, check).into_iter();
    found.map(|finding| finding["verdict"].as_str().unwrap_or_default().to_owned()).collect()
}

#[tier::faults]
async fn every_node_reports_a_healthy_cluster_and_one_that_lost_a_node() {
    on_three_nodes(Options::default().set("cluster.shards=16"), async |cluster| {
        for i in 0..cluster.len() {
            let well = |_: i32, view: &Value| list(view, "problems").is_empty() && complete(view);
            wait_for_output(cluster, i, &["cluster", "status"], "a status without problems", well)
                .await?;
        }
        readiness(cluster).await?;
        resources(cluster).await?;
        renamed(cluster).await?;
        figures(cluster).await?;
        scrapes(cluster).await?;
        table(cluster).await?;
        healthy(cluster).await?;
        unhealthy(cluster).await
    })
    .await;
}

/// Whether the view is complete: it has data of all nodes and replicas, no replica lags, and every shard has its
/// preferred leader.
fn complete(view: &Value) -> bool {
    let nodes = list(view, "nodes").iter().all(|node| {
        node["pressure"].is_f64() && node["certificate_expires_at"].is_string() && node["lag"] == 0
    });
    let shards = list(view, "shards").iter().all(|shard| {
        let replicas = list(shard, "replicas").iter();
        let settled = shard["leader"] == shard["preferred"] || shard["id"] == "0";
        let led = shard["leader"].is_string() && settled;
        led && replicas.into_iter().all(|replica| replica["lag"] == 0)
    });
    nodes && shards && list(view, "nodes").len() == 3 && list(view, "shards").len() == 17
}

async fn readiness(cluster: &Cluster) -> Result<()> {
    let report = Request::get("/readyz?verbose").send(&cluster.url(1)).await?.ok(200)?;
    same("groups", list(&report, "groups").len(), 17)?;
    let led = |group: &Value| group["leader"].is_string() && group["epoch"].as_u64() > Some(0);
    ensure!(list(&report, "groups").iter().all(led), "{report}");
    until("one owner of each group", REPORTED_WITHIN, async || {
        let mut owned = 0;
        for i in 0..cluster.len() {
            let client = match cluster.admin(i) {
                Ok(client) => client,
                Err(error) => return Ok(Probe::NotYet(format!("{error:#}"))),
            };
            let report = client.readiness().await?.report;
            owned += list(&report, "groups").iter().filter(|group| group["open"] == true).count();
        }
        Ok(if owned == 17 { Probe::Done(()) } else { Probe::NotYet(format!("{owned} of 17")) })
    })
    .await?;
    same("peers", (&report["peers_up"], &report["peers"]), (&2.into(), &2.into()))?;
    ensure!(report["settings"]["inference.slots"].is_u64(), "{report}");
    ensure!(report["certificate_expires_at"].is_string(), "{report}");
    let text = report.to_string();
    for secret in ["sk_", "cookie", "pepper", "skep_join_"] {
        ensure!(!text.contains(secret), "{secret} in {text}");
    }
    let plain = Request::get("/readyz").send(&cluster.url(1)).await?.ok(200)?;
    same("without verbose", plain, serde_json::json!({"status": "ready"}))?;
    let load = Request::get("/autoscale").send(&cluster.url(1)).await?.ok(200)?;
    same("an idle cluster wants", load["wanted"].as_u64(), Some(3))
}

/// `/autoscale` and the metrics have the resources of the node, and the scarcest one decides.
async fn resources(cluster: &Cluster) -> Result<()> {
    let url = cluster.url(1);
    let load = until("a measured CPU", REPORTED_WITHIN, async || {
        let load = Request::get("/autoscale").send(&url).await;
        Ok(match load.and_then(|load| load.ok(200)) {
            Ok(load) if load["cpu"]["used_cores"].as_f64() > Some(0.0) => Probe::Done(load),
            other => Probe::NotYet(format!("{other:?}")),
        })
    });
    let load = load.await?;
    let metrics = Request::get("/metrics").send(&url).await?.text();
    let number = |value: &Value| value.as_f64().with_context(|| format!("a number in {load}"));
    let mut most = number(&load["desired_nodes"])?;
    for (name, unit, target) in
        [("cpu", "cores", 0.7), ("memory", "bytes", 0.8), ("disk", "bytes", 0.8)]
    {
        let resource = &load[name];
        let used = number(&resource[format!("used_{unit}")])?;
        let utilization = used / number(&resource[format!("total_{unit}")])?;
        ensure!((number(&resource["utilization"])? - utilization).abs() < 1e-9, "{load}");
        let desired = (3.0 * (utilization / target)).ceil().max(3.0);
        same(name, number(&resource["desired_nodes"])?, desired)?;
        most = most.max(desired);
        let gauge = figure(&metrics, &format!("skep_utilization_ratio{{resource=\"{name}\"}}"))?;
        ensure!(gauge > 0.0 && gauge <= 1.0, "{name} is used to {gauge}");
    }
    same("recommended", number(&load["recommended_nodes"])?, most)?;
    ensure!((3.0..=5.0).contains(&figure(&metrics, "skep_recommended_nodes")?), "{metrics}");
    let disk = number(&load["disk"]["total_bytes"])? / disk_bytes(&cluster.data(1)).await?;
    ensure!((0.9..1.1).contains(&disk), "{disk} times the size that df finds: {load}");
    Request::get("/autoscale?limti=1").send(&url).await?.ok(400)?;
    Ok(())
}

/// The used and the available bytes of a directory's file system together.
async fn disk_bytes(directory: &Path) -> Result<f64> {
    let df =
        Command::new("df").args(["-B1", "--output=used,avail"]).arg(directory).output().await?;
    let words = std::str::from_utf8(&df.stdout)?.split_whitespace();
    Ok(words.filter_map(|word| word.parse::<f64>().ok()).sum())
}

async fn renamed(cluster: &Cluster) -> Result<()> {
    for (path, pointer, earlier) in RENAMED {
        let request = Request::get(path).bearer(cluster.admin_key()?);
        let answer = request.send(&cluster.url(0)).await?.ok(200)?;
        let value = answer.pointer(pointer).filter(|value| !value.is_null());
        ensure!(value.is_some(), "{path} has no {pointer}: {answer}");
        same(earlier, answer.pointer(earlier), value)?;
    }
    let ready = Request::get("/readyz?verbose").send(&cluster.url(0)).await?.ok(200)?;
    let names = list(&ready, "checks").iter().filter_map(|check| check["name"].as_str());
    let names: Vec<_> = names.collect();
    ensure!(names.ends_with(&["not_stopping", "staying"]), "{names:?}");
    Ok(())
}

async fn figures(cluster: &Cluster) -> Result<()> {
    let text = Request::get("/metrics").send(&cluster.url(0)).await?.text();
    for (line, wanted) in [
        ("skep_nodes{state=\"up\"}", 3.0),
        ("skep_nodes{state=\"down\"}", 0.0),
        ("skep_groups_without_leader", 0.0),
        ("skep_raft_groups", 17.0),
        ("skep_raft_groups_under_replicated", 0.0),
        ("skep_replicas_moving", 0.0),
        ("skep_protocol_version", f64::from(ProtocolRange::SUPPORTED.max)),
    ] {
        same(line, figure(&text, line)?, wanted)?;
    }
    // The cluster grew from one node. The leaders at that time counted the new replicas.
    let mut added = 0.0;
    for i in 0..cluster.len() {
        let text = Request::get("/metrics").send(&cluster.url(i)).await?.text();
        added +=
            figure(&text, "skep_raft_membership_changes_total{kind=\"add\",stage=\"finished\"}")?;
    }
    ensure!(added >= 34.0, "{added} replicas were added, two of each of 17 groups are more");
    Ok(())
}

/// Parallel scrapes each get all metrics without duplicates, and every `_total` has the type counter.
async fn scrapes(cluster: &Cluster) -> Result<()> {
    let url = cluster.url(0);
    let moves = "skep_raft_membership_changes_total{kind=\"add\",stage=\"finished\"}";
    let text = Request::get("/metrics").send(&url).await?.text();
    let wanted = figure(&text, moves)?;
    let mut types = text.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let other = types.find(|kind| kind.contains("_total ") && !kind.ends_with(" counter"));
    same("a total that is no counter", other, None)?;
    let scrapers = (0..SCRAPERS).map(|_| scrape(&url, moves, wanted));
    futures::future::try_join_all(scrapers).await?;
    Ok(())
}

async fn scrape(url: &str, moves: &str, wanted: f64) -> Result<()> {
    for _ in 0..SCRAPES {
        let text = Request::get("/metrics").send(url).await?.text();
        let led = text.lines().filter(|line| line.starts_with("skep_raft_leader{"));
        same("groups", led.count(), 17)?;
        same(moves, figure(&text, moves)?, wanted)?;
    }
    Ok(())
}

fn figure(text: &str, line: &str) -> Result<f64> {
    let value = text.lines().find_map(|found| found.strip_prefix(line)?.strip_prefix(' '));
    value.with_context(|| format!("no figure {line}"))?.parse().context("a number")
}

async fn table(cluster: &Cluster) -> Result<()> {
    let output = skep(cluster, 2, &["cluster", "status", "-o", "table"]).await?;
    let text = String::from_utf8_lossy(&output.stdout);
    let wire = format!("protocol version {}", ProtocolRange::SUPPORTED.max);
    for word in ["PRESSURE", "LAST SEEN", "EPOCH", &wire, "n1", "n2", "n3", "itself"] {
        ensure!(text.contains(word), "no {word} in {text}");
    }
    ensure!(!text.contains("FAIL") && !text.contains("WARN"), "{text}");
    Ok(())
}

async fn healthy(cluster: &Cluster) -> Result<()> {
    let data = cluster.data(0).display().to_string();
    let address = |url: String| url.trim_start_matches("http://").to_owned();
    let view = cluster.admin(0)?.cluster().await?.body;
    let own = view.nodes.iter().find(|node| node.http == cluster.url(0)).context("node 0")?;
    let (http, peer) = (address(cluster.url(0)), own.peer.clone());
    let arguments = ["doctor", "--data", &data, "--http", &http, "--peer", &peer];
    let (code, report) = json(cluster, 0, &arguments).await?;
    let failed = list(&report, "checks").iter().filter(|finding| finding["verdict"] == "fail");
    let failed: Vec<_> = failed.collect();
    // Disk latency, disk space, memory and open files depend on the host.
    let of_the_machine = |finding: &&Value| {
        let check = finding["check"].as_str().unwrap_or_default();
        ["disk sync p50", "disk sync p99", "disk room", "memory", "open files"].contains(&check)
    };
    ensure!(failed.iter().all(of_the_machine), "{failed:?}");
    same("exit code", code, i32::from(!failed.is_empty()))?;
    for check in [
        "data identity",
        "data log",
        "data versions",
        "data access",
        "clock pace",
        "client port",
        "peer port",
        "nodes",
        "quorum",
        "leaders",
        "voters",
        "lag",
        "checkpoints",
        "certificates",
        "versions",
        "damage",
        "clocks",
    ] {
        same(check, verdicts(&report, check), vec!["ok".to_owned()])?;
    }
    same("nodes asked", verdicts(&report, "node"), vec!["ok".to_owned(); 3])?;
    for check in ["disk sync p50", "disk sync p99", "disk room", "open files", "memory"] {
        same(check, findings(&report, check).len(), 1)?;
    }
    let left = std::fs::read_dir(cluster.data(0))?
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let left: Vec<_> = left.filter(|name| name.contains("doctor")).collect();
    ensure!(left.is_empty(), "it leaves {left:?}");
    Ok(())
}

async fn unhealthy(cluster: &mut Cluster) -> Result<()> {
    let id = cluster.launcher().name(2);
    cluster.kill(2).await?;
    let down = format!("{id} is down");
    let tells = |value: &Value, list_of: &str, member: &str, words: &str| {
        list(value, list_of)
            .iter()
            .any(|found| found[member].as_str().is_some_and(|text| text.contains(words)))
    };
    let right = |code: i32, view: &Value| {
        let bare = tells(view, "problems", "detail", "the loss of one more node stops");
        code == 0 && tells(view, "problems", "detail", &down) && bare
    };
    let view =
        wait_for_output(cluster, 0, &["cluster", "status"], "a node that is down", right).await?;
    same("the worst first", view["problems"][0]["about"].as_str(), Some("nodes"))?;
    let table = skep(cluster, 0, &["cluster", "status", "-o", "table"]).await?;
    let table = String::from_utf8_lossy(&table.stdout).into_owned();
    let (problem, nodes) = (table.find("FAIL  nodes"), table.find("PRESSURE"));
    ensure!(problem.is_some() && problem < nodes, "problems do not come first: {table}");
    let right = |code: i32, report: &Value| {
        code == 1
            && tells(report, "checks", "found", &down)
            && verdicts(report, "nodes") == ["fail"]
            && verdicts(report, "leaders") == ["ok"]
    };
    wait_for_output(cluster, 0, &["doctor"], "a doctor that fails", right).await?;
    let unanswered = skep(cluster, 2, &["doctor"]).await?;
    same("exit code where nobody answers", unanswered.status.code(), Some(1))?;
    Ok(())
}

#[tier::programs]
async fn a_wrong_clock_is_reported_by_status_and_doctor() {
    let Some(library) = library() else {
        return skipped("a wrong clock", &format!("{LIBRARY} is not installed (Debian: faketime)"));
    };
    on_three_nodes(Options::default(), async |cluster| {
        cluster.stop(1).await?;
        let variables = [
            ("LD_PRELOAD", library.display().to_string()),
            ("FAKETIME", format!("{AHEAD_S:+}")),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
            ("NO_FAKE_STAT", "1".to_owned()),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value));
        cluster.launcher().set_variables(1, variables.into());
        cluster.restart(1).await?;
        let words = format!("the clock of {} is 5.0 min ahead", cluster.launcher().name(1));
        for i in 0..cluster.len() {
            // The node with the wrong clock reports itself as well.
            let right = |_: i32, view: &Value| {
                let clocks = list(view, "problems").iter().filter(|one| one["about"] == "clocks");
                let text: Vec<_> = clocks.filter_map(|one| one["detail"].as_str()).collect();
                matches!(&text[..], [only] if only.contains(&words))
            };
            wait_for_output(cluster, i, &["cluster", "status"], "the wrong clock", right).await?;
        }
        let right = |code: i32, report: &Value| code == 1 && verdicts(report, "clocks") == ["fail"];
        let report =
            wait_for_output(cluster, 0, &["doctor"], "a doctor that sees it", right).await?;
        let found = findings(&report, "clocks")[0]["found"].as_str().unwrap_or_default();
        ensure!(found.starts_with(&cluster.launcher().name(1)), "{found}");
        let ms: i64 = found.split(' ').nth(2).context("a figure")?.parse()?;
        ensure!((ms - AHEAD_S * 1_000).abs() < 2_000, "{found}");
        Ok(())
    })
    .await;
}

/// The library that moves the clock of a process, if it is installed.
fn library() -> Option<PathBuf> {
    let folders = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let by_architecture = folders.map(|folder| folder.path().join("faketime"));
    let all = by_architecture.chain([PathBuf::from("/usr/lib/faketime")]);
    all.map(|folder| folder.join(LIBRARY)).find(|library| Path::exists(library))
}

#[tier::faults]
async fn a_node_that_is_not_ready_tells_how_it_is() -> Result<()> {
    let cluster = Cluster::start(3, Options::default()).await?;
    cluster.kill(1).await?;
    cluster.kill(2).await?;
    let seen = until("a node without a quorum", REPORTED_WITHIN, async || {
        let answer = Request::get("/readyz?verbose").send(&cluster.url(0)).await;
        Ok(match answer {
            Ok(answer) if answer.status == 503 => Probe::Done(answer),
            Ok(answer) => Probe::NotYet(answer.text()),
            Err(error) => Probe::NotYet(format!("{error:#}")),
        })
    })
    .await?;
    let problem = seen.json()?;
    same("code", problem["code"].as_str(), Some("not_ready"))?;
    same("groups", list(&problem["report"], "groups").len(), cluster.shards() + 1)?;
    same("peers", problem["report"]["peers_up"].as_u64(), Some(0))?;
    let plain = Request::get("/readyz").send(&cluster.url(0)).await?.json()?;
    ensure!(plain["report"].is_null(), "{plain}");
    let (code, view) = json(&cluster, 0, &["cluster", "status"]).await?;
    same("status", code, 0)?;
    let text = list(&view, "problems").iter().any(|problem| problem["about"] == "quorum");
    ensure!(text, "{view}");
    for (name, earlier) in
        [("/protocol_version", "/wire"), ("/nodes/0/protocol_versions", "/nodes/0/wire")]
    {
        ensure!(view.pointer(name).is_some(), "no {name} in {view}");
        same(name, view.pointer(name), view.pointer(earlier))?;
    }
    Ok(())
}
