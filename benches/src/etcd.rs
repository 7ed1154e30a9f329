//! The comparison for replicated writes: etcd with three members, through the HTTP gateway of its leader.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use launch::{Ports, free_ports};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::Instant;

use crate::load::{Connection, closed_loop, request};
use crate::programs;
use crate::sample::Sample;

const START_WITHIN: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);
const VALUE_BYTES: usize = 256;

/// Three members on loopback.
#[derive(Debug)]
pub(crate) struct Etcd {
    members: Vec<Child>,
    /// Address at which the leader accepts requests.
    leader: String,
    directory: TempDir,
}

/// Path of the etcd program, if it is installed.
pub(crate) fn find() -> Option<PathBuf> {
    programs::find("etcd")
}

impl Etcd {
    /// Starts three members and waits until a put succeeds.
    pub(crate) async fn start(program: &Path) -> Result<Etcd> {
        let directory = tempfile::Builder::new().prefix("skep-bench-etcd-").tempdir()?;
        let ports = free_ports(3)?;
        let peer = |(i, at): (usize, &Ports)| format!("n{i}=http://127.0.0.1:{}", at.peer);
        let cluster = ports.iter().enumerate().map(peer).collect::<Vec<_>>().join(",");
        let mut members = Vec::new();
        for (i, ports) in ports.iter().enumerate() {
            members.push(spawn(program, directory.path(), i, *ports, &cluster)?);
        }
        let deadline = Instant::now() + START_WITHIN;
        loop {
            for member in &mut members {
                let ended = member.try_wait()?;
                ensure!(ended.is_none(), "etcd has ended: {ended:?}");
            }
            for at in &ports {
                let address = format!("127.0.0.1:{}", at.http);
                if leads(&address).await.unwrap_or(false) {
                    return Ok(Etcd { members, leader: address, directory });
                }
            }
            ensure!(Instant::now() < deadline, "etcd has no leader within {START_WITHIN:?}");
            tokio::time::sleep(POLL).await;
        }
    }

    pub(crate) fn pids(&self) -> Vec<u32> {
        self.members.iter().filter_map(Child::id).collect()
    }

    /// Address at which the leader accepts requests.
    pub(crate) fn leader(&self) -> &str {
        &self.leader
    }

    /// Puts values of 256 bytes for `time`; each connection uses its own key.
    pub(crate) async fn measure(&self, connections: usize, time: Duration) -> Result<Sample> {
        let one = |i: usize| put(&self.leader, &format!("{i:08}"), VALUE_BYTES);
        let requests = (0..connections).map(one).collect();
        closed_loop(&self.leader, requests, time, &self.pids()).await.context("etcd")
    }

    /// Whether the same member is still the leader.
    pub(crate) async fn still_leads(&self) -> bool {
        leads(&self.leader).await.unwrap_or(false)
    }

    pub(crate) async fn stop(mut self) -> Result<()> {
        for member in &mut self.members {
            member.kill().await?;
        }
        Ok(self.directory.close()?)
    }
}

fn spawn(program: &Path, directory: &Path, i: usize, ports: Ports, cluster: &str) -> Result<Child> {
    let clients = format!("http://127.0.0.1:{}", ports.http);
    let peers = format!("http://127.0.0.1:{}", ports.peer);
    let data = directory.join(format!("n{i}"));
    let log = std::fs::File::create(directory.join(format!("n{i}.log")))?;
    let mut command = Command::new(program);
    command.args(["--name", &format!("n{i}"), "--log-level", "error"]);
    command.arg("--data-dir").arg(data);
    command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
    command.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
    command.args(["--initial-cluster", cluster]);
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).kill_on_drop(true);
    command.spawn().context("etcd does not start")
}

/// Whether the member leads and accepts a put.
async fn leads(address: &str) -> Result<bool> {
    let mut connection = Connection::open(address).await?;
    let status = request("POST /v3/maintenance/status", address, None, Some("{}"));
    if connection.ask(&status).await? != 200 {
        return Ok(false);
    }
    let body: Value = serde_json::from_slice(connection.body())?;
    let leads = body["leader"].is_string() && body["leader"] == body["header"]["member_id"];
    Ok(leads && connection.ask(&put(address, "00000000", VALUE_BYTES)).await? == 200)
}

/// A put of `bytes` zeros. The key is in base64, as any eight letters or digits are.
pub(crate) fn put(address: &str, key: &str, bytes: usize) -> Vec<u8> {
    let digits = "A".repeat((bytes * 4).div_ceil(3));
    let padding = "=".repeat(digits.len().next_multiple_of(4) - digits.len());
    let body = format!(r#"{{"key":"{key}","value":"{digits}{padding}"}}"#);
    request("POST /v3/kv/put", address, None, Some(&body))
}
