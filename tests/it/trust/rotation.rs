//! The keys of the nodes and their authority are replaced while the cluster serves, also if a node dies at each step.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use client::keys::NewKey;
use client::{Client, Retry, new_idempotency_key};
use protocol::nodes::{JoinToken, NodeStart, StartId};
use protocol::trust::{Authority, Progress, Step};
use protocol::versions::ProtocolRange;
use protocol::{ClusterId, NodeId, Time};
use raft::network::trust::{CertificateAuthority, Credentials, NodeKey};
use raft::network::{Class, Identity, Peers, Reason, Stream, Trust};
use serde_json::Value;
use tempfile::TempDir;
use tests::raw::Request;
use tests::{Cluster, Options, free_ports};
use tokio::io::AsyncReadExt as _;

use super::outsider::{stolen_authority, wall};
use super::peer;
use super::tokens::joined;
use crate::stage::{eventually, on_three_nodes, operator, same};

const WITHIN: Duration = Duration::from_secs(30);
const ROTATE: &str = "/admin/v1/trust/rotate";

#[tier::faults]
async fn a_rotation_fails_no_request_survives_kills_and_ends_the_old_keys() {
    on_three_nodes(Options::default(), async |cluster| {
        let old = credentials(&cluster.data(1))?;
        let token = cluster.admin(0)?.create_join_token(600).await?.body.token;
        let mut open = dial(cluster, old.clone()).await?.context("a copy before the rotation")?;
        without_failures(cluster).await.context("the first rotation")?;
        old_keys_are_refused(cluster, &old).await.context("old keys")?;
        old_token_is_refused(cluster, &token).await.context("an old token")?;

        let second = credentials(&cluster.data(2))?;
        let closed = tokio::time::timeout(WITHIN, open.read_u8());
        ensure!(closed.await.context("a connection with an old key stays open")?.is_err());
        with_kills(cluster).await.context("the second rotation")?;
        for i in 0..cluster.len() {
            keys_are_gone(&cluster.data(i), &old)?;
            keys_are_gone(&cluster.data(i), &second)?;
        }

        cluster.kill_all().await?;
        // As in a container, the arguments of a restart still have the token of the first start.
        let file = cluster.data(0).join("first-token");
        std::fs::write(&file, &token)?;
        let variables = [("SKEP_JOIN", peer(cluster, 1)), ("SKEP_TOKEN_FILE", text(&file)?)];
        let variables = variables.map(|(name, value)| (name.to_owned(), value));
        cluster.launcher().set_variables(0, variables.into());
        cluster.restart_all().await.context("a restart of all nodes")?;
        cluster.launcher().add(free_ports(1)?[0]).await.context("a join afterwards")?;
        write(&cluster.clients()?).await
    })
    .await;
}

/// Rotates with the command line while each node gets writes that are not retried.
async fn without_failures(cluster: &Cluster) -> Result<()> {
    let mut command = tokio::process::Command::new(tests::binary()?);
    command.args(["cluster", "rotate-certificates", "--wait", "--wait-timeout", "30"]);
    command.args(["--node", &cluster.url(1)]).env("SKEP_KEY", cluster.admin_key()?);
    let rotation = tokio::spawn(command.kill_on_drop(true).output());
    let mut rounds_left = 5;
    while rounds_left > 0 {
        rounds_left -= i32::from(rotation.is_finished());
        for i in 0..cluster.len() {
            write(&cluster.client(i)?.with_retry(Retry::NO_RETRY)).await?;
        }
    }
    let ended = rotation.await??;
    ensure!(ended.status.success(), "{ended:?}");
    same("status", &*cluster.admin(2)?.certificate_rotation().await?.body.status, "completed")?;
    let audit = operator(cluster, 0, "GET", "/admin/v1/audit", None).await?.text();
    ensure!(audit.contains(ROTATE), "not in the audit: {audit}");
    Ok(())
}

/// One node is down at the beginning, and dies after it has saved each step. Another joins halfway.
async fn with_kills(cluster: &mut Cluster) -> Result<()> {
    cluster.kill(2).await?;
    let admin = cluster.admins()?;
    let client = cluster.clients()?;
    let name = cluster.launcher().name(2);
    admin.rotate_certificates(&new_idempotency_key()).await?;
    operator(cluster, 0, "POST", ROTATE, None).await?.problem(409, "conflict")?;
    let mut written = Vec::new();
    for step in Step::ALL.map(Step::name) {
        let failpoint = ("SKEP_FAILPOINTS".to_owned(), format!("certificates-{step}=abort"));
        cluster.launcher().set_variables(2, vec![failpoint]);
        cluster.launcher().start(2)?;
        eventually(step, WITHIN, async || {
            let rotation = admin.certificate_rotation().await?.body;
            same("step", rotation.step.as_deref(), Some(step))?;
            same("waiting for", rotation.waiting_for, vec![name.clone()])?;
            same("alive", cluster.is_alive(2), false)
        })
        .await?;
        let new = NewKey { name: step.to_owned(), ..NewKey::default() };
        written.push(client.create_key(&new, &new_idempotency_key()).await?.body.api_key);
        if step == Step::Switch.name() {
            cluster.launcher().add(free_ports(1)?[0]).await.context("a join halfway")?;
        }
    }
    cluster.launcher().set_variables(2, Vec::new());
    cluster.restart(2).await?;
    eventually("the end", WITHIN, async || {
        same("status", &*admin.certificate_rotation().await?.body.status, "completed")
    })
    .await?;
    for key in written {
        cluster
            .clients_of(&key.context("no key")?)?
            .usage()
            .await
            .context("a key from during the rotation")?;
    }
    Ok(())
}

async fn old_keys_are_refused(cluster: &mut Cluster, old: &Credentials) -> Result<()> {
    let new = credentials(&cluster.data(1))?;
    dial(cluster, new.clone()).await?.context("the new keys")?;
    let with_old_key = Credentials::new(new.authority.clone(), old.key.clone());
    let error = dial(cluster, with_old_key).await?.err().context("the old key is accepted")?;
    same("reason", Reason::of(&error), Some(Reason::Pin))?;

    // It trusts the new authority and shows the old one, so that only the cluster can refuse.
    let CertificateAuthority { certificate, key } = new.authority;
    let progress = Progress {
        started_at: Time(0),
        authority: Authority { certificate, key },
        step: Step::Prepare,
        pins: BTreeMap::new(),
        done: [].into(),
    };
    let with_old_authority = Credentials::new(old.authority.clone(), new.key);
    let dialled = dial(cluster, with_old_authority.after(NodeId(0), &progress)?).await?;
    ensure!(dialled.is_err(), "the old authority is accepted");
    eventually("the counter", WITHIN, async || {
        let metrics = Request::get("/metrics").send(&cluster.url(0)).await?.text();
        let name = "skep_peer_connections_refused_total{cause=\"authority\",";
        let line = metrics.lines().find(|line| line.starts_with(name)).context("no counter")?;
        same(line, line.ends_with(" 1"), true)
    })
    .await
}

async fn old_token_is_refused(cluster: &mut Cluster, token: &str) -> Result<()> {
    let authority = stolen_authority(&cluster.data(0))?.digest();
    let for_new_authority = JoinToken { authority, ..JoinToken::parse(token)? };
    for token in [token, &for_new_authority.to_string()] {
        let data = TempDir::new()?;
        joined(data.path(), &peer(cluster, 0), token).await?.is_refusal(3, "token is not valid")?;
    }
    Ok(())
}

fn keys_are_gone(data: &Path, old: &Credentials) -> Result<()> {
    for entry in std::fs::read_dir(data.join("tls"))? {
        let path = entry?.path();
        for word in std::fs::read_to_string(&path)?.split_whitespace().skip(1) {
            let bytes = STANDARD.decode(word)?;
            for key in [&old.authority.key, &old.key.to_bytes()] {
                let is_there = bytes.windows(key.len()).any(|part| part == key);
                ensure!(!is_there, "{} has an old key", path.display());
            }
        }
    }
    Ok(())
}

/// Connects to the first node as the running start of the second, with these keys.
async fn dial(cluster: &mut Cluster, keys: Credentials) -> Result<std::io::Result<Stream>> {
    let file: Value = serde_json::from_slice(&std::fs::read(cluster.data(1).join("node.json"))?)?;
    let field = |name| crate::stage::text(&file, name);
    let start_id = StartId::parse(&field("life")?)?;
    let identity = Identity {
        cluster: ClusterId::parse(&field("cluster")?)?,
        node: NodeId::parse(&field("node")?)?,
        start: NodeStart { incarnation: 1, start_id, before: Vec::new() },
        protocol: ProtocolRange::SUPPORTED,
    };
    let trust: Arc<Trust> = Trust::with_credentials(identity, keys, WITHIN, wall)?;
    let peers = Peers::new(trust, [(NodeId(1), peer(cluster, 0))].into());
    Ok(peers.dial(NodeId(1), Class::Control).await)
}

/// A copy of the keys in a data directory.
fn credentials(data: &Path) -> Result<Credentials> {
    let text = std::fs::read_to_string(data.join("tls/node.key"))?;
    let key = STANDARD.decode(text.split_whitespace().nth(1).context("the file is short")?)?;
    Ok(Credentials::new(stolen_authority(data)?, NodeKey::from_bytes(&key)?))
}

async fn write(client: &Client) -> Result<()> {
    let new = NewKey { name: "written".to_owned(), ..NewKey::default() };
    client.create_key(&new, &new_idempotency_key()).await?;
    Ok(())
}

fn text(path: &Path) -> Result<String> {
    Ok(path.to_str().context("a path")?.to_owned())
}
