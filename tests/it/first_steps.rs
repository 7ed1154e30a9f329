//! The mistakes of an operator who starts a first cluster by hand: none loses a key or creates a second cluster.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Result, ensure};
use tests::{Ports, Probe, READY_WITHIN, free_ports, until};
use tokio::process::{Child, Command};

use crate::cli::Shell;
use crate::stage::same;

#[tier::faults]
async fn a_token_without_an_address_creates_no_cluster() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let shell = Shell { node: "http://127.0.0.1:1", key: "", directory: directory.path() };
    shell.says(&[("serve --data new --token-file token", 2, "needs --join")]).await?;
    ensure!(!directory.path().join("new").exists(), "the data directory was made");
    Ok(())
}

#[tier::faults]
async fn the_steps_of_the_manual_survive_mistakes() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let ports = free_ports(2)?;
    let node = format!("http://127.0.0.1:{}", ports[0].http);
    let shell = Shell { node: &node, key: "", directory: directory.path() };
    let _first = start(directory.path(), ports[0], &node).await?;
    init_keeps_the_only_key(&shell).await?;
    a_wrong_address_ends_a_join(&shell, ports[0], ports[1]).await
}

async fn start(directory: &Path, ports: Ports, node: &str) -> Result<Child> {
    let mut command = Command::new(tests::binary()?);
    command.args(serve("first", ports).split(' ')).current_dir(directory);
    let child = command.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    let client = client::Client::new(vec![node.to_owned()], client::Credential::none())?;
    let probe = async || match client.readiness().await {
        Ok(found) if found.ready => Ok(Probe::Done(())),
        Ok(_) | Err(_) => Ok(Probe::NotYet("it is not ready".to_owned())),
    };
    until("the start of the first node", READY_WITHIN, probe).await?;
    Ok(child)
}

fn serve(data: &str, Ports { http, peer }: Ports) -> String {
    format!("serve --data {data} --http 127.0.0.1:{http} --peer 127.0.0.1:{peer}")
}

async fn init_keeps_the_only_key(shell: &Shell<'_>) -> Result<()> {
    let rows = [
        ("init --out absent/admin.key", 1, "absent/admin.key: no such file or directory\n"),
        ("init --out admin.key", 0, "is in admin.key"),
        ("init --out admin.key", 5, "is not overwritten"),
        ("init --out second.key", 5, "has its first operator key already"),
        ("--key-file admin.key whoami", 0, "\"operator\""),
    ];
    shell.says(&rows).await?;
    ensure!(!shell.directory.join("second.key").exists(), "a refused init left a file");
    let mode = shell.directory.join("admin.key").metadata()?.permissions().mode();
    same("mode", mode & 0o777, 0o600)
}

async fn a_wrong_address_ends_a_join(shell: &Shell<'_>, first: Ports, new: Ports) -> Result<()> {
    let join = |address: &str| format!("{} --token-file token --join {address}", serve("new", new));
    let for_clients = join(&format!("127.0.0.1:{}", first.http));
    let rows = [
        ("--key-file admin.key cluster token --out token", 0, ""),
        (&*for_clients, 2, "this is a port for clients; --join takes the peer address"),
        (&*join(shell.node), 2, "this is a URL for clients"),
        (&*join("127.0.0.1"), 2, "this address has no port"),
    ];
    shell.says(&rows).await
}
