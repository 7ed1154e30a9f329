//! A node joins a cluster that has a root key only with this key.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tempfile::TempDir;
use tests::{Cluster, Options, free_ports};

use super::{peer, run, spawn};
use crate::stage::{eventually, same};

#[tier::faults]
async fn a_node_without_the_root_key_of_the_cluster_does_not_join() -> Result<()> {
    let files = TempDir::new()?;
    let file = |name: &str, text: &str| {
        let path = files.path().join(name);
        std::fs::write(&path, text)?;
        Ok::<_, anyhow::Error>(path.display().to_string())
    };
    let right = format!("encryption.root_key=file:{}", file("right", &STANDARD.encode([1; 32]))?);
    let wrong = format!("encryption.root_key=file:{}", file("wrong", &STANDARD.encode([2; 32]))?);
    let only_previous = right.replace(".root_key", ".previous_root_key");
    let mut cluster = Cluster::start(1, Options::default().set(&right)).await?;
    let admin = cluster.admin(0)?;
    let token = file("token", &admin.create_join_token(60).await?.body.token)?;
    let address = peer(&mut cluster, 0);
    let join = ["--join", &address, "--token-file", &token];

    let data = TempDir::new()?;
    let refused: [(&[&str], &str); 3] = [
        (&["--set", &wrong], "the root key is not that of the cluster"),
        (&[], "the cluster has a root key"),
        (&["--set", &only_previous], "the cluster has a root key"),
    ];
    for (setting, words) in refused {
        let ended = run(data.path(), &[&join[..], setting].concat()).await?;
        ended.is_refusal(5, words).with_context(|| format!("{setting:?}"))?;
        ensure!(!data.path().join("node.json").exists(), "{setting:?}: it became a node");
        same("nodes", admin.cluster().await?.body.nodes.len(), 1)?;
    }

    // The refusals have used up neither the token nor the directory.
    let _node = spawn(data.path(), free_ports(1)?[0], &[&join[..], &["--set", &right]].concat())?;
    eventually("the join", Duration::from_secs(30), async || {
        same("nodes", admin.cluster().await?.body.nodes.len(), 2)?;
        same("node.json", data.path().join("node.json").exists(), true)
    })
    .await
}
