//! All nodes of a cluster get new addresses while it is stopped.

use std::process::{Child, Command, Stdio};

use anyhow::Result;
use client::{Client, Credential};
use tests::{Cluster, Options, binary, free_ports};

use crate::cluster::{wait, whole};

/// A node process that is killed at the end of the test.
struct Node(Child);

impl Drop for Node {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[tier::faults]
async fn nodes_that_all_moved_find_each_other_by_join() -> Result<()> {
    let cluster = Cluster::start(3, Options::default()).await?;
    cluster.stop_all().await?;
    let ports = free_ports(3)?;
    let peers: Vec<String> =
        ports.iter().map(|ports| format!("127.0.0.1:{}", ports.peer)).collect();
    let mut nodes = Vec::new();
    for (i, ports) in ports.iter().enumerate() {
        let mut command = Command::new(binary()?);
        command.args(["serve", "--data"]).arg(cluster.data(i));
        command.args(["--http", &format!("127.0.0.1:{}", ports.http), "--peer", &peers[i]]);
        command.args(["--join", &peers.join(",")]);
        nodes.push(Node(command.stdin(Stdio::null()).spawn()?));
    }
    let urls = ports.iter().map(|ports| format!("http://127.0.0.1:{}", ports.http)).collect();
    let admin = Client::new(urls, Credential::key(cluster.admin_key()?))?;
    let moved = wait("all nodes at their new addresses", &admin, |view| {
        let at = |ports: &tests::Ports| {
            let http = format!("http://127.0.0.1:{}", ports.http);
            view.nodes.iter().any(|node| node.http == http)
        };
        whole(view, 3) && ports.iter().all(at)
    });
    moved.await.map(drop)
}
