//! Runs the commands of backups and restores.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tokio::process::Command;

/// Result of a command.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

pub(super) async fn restore(from: &Path, backup: Option<&str>, data: &Path) -> Result<Ended> {
    run(from, backup, &["--data".as_ref(), data.as_os_str()]).await
}

/// Runs a restore with `--check`, which writes nothing.
pub(super) async fn check(from: &Path, backup: Option<&str>) -> Result<Ended> {
    run(from, backup, &["--check".as_ref()]).await
}

async fn run(from: &Path, backup: Option<&str>, how: &[&OsStr]) -> Result<Ended> {
    let mut command = Command::new(tests::binary()?);
    command.args(["cluster", "restore", "--output", "json", "--from"]).arg(from);
    command.args(how).stdin(Stdio::null());
    // As in a container with a read-only root, the temporary directory cannot be written.
    command.env("TMPDIR", "/dev/null");
    if let Some(backup) = backup {
        command.args(["--backup", backup]);
    }
    end_of(command).await
}

/// Runs a command against the first node, with the operator key.
pub(crate) async fn against(cluster: &tests::Cluster, arguments: &[&str]) -> Result<Ended> {
    let mut command = Command::new(tests::binary()?);
    command.args(arguments).args(["--output", "table", "--node", &cluster.url(0)]);
    command.env("SKEP_KEY", cluster.admin_key()?).stdin(Stdio::null());
    end_of(command).await
}

/// Runs a restore whose process must end at a failpoint.
pub(super) async fn killed_at(step: &str, from: &Path, data: &Path) -> Result<()> {
    let mut command = Command::new(tests::binary()?);
    command.args(["cluster", "restore", "--from"]).arg(from).arg("--data").arg(data);
    command.env("SKEP_FAILPOINTS", format!("{step}=abort"));
    let ended = end_of(command).await?;
    ensure!(ended.code.is_none(), "{step}: {ended:?}");
    Ok(())
}

/// Runs a node that must end by itself.
pub(super) async fn serve(data: &Path) -> Result<Ended> {
    let mut command = Command::new(tests::binary()?);
    command.args(["serve", "--http", "127.0.0.1:0", "--peer", "127.0.0.1:0", "--data"]);
    command.arg(data).kill_on_drop(true);
    tokio::time::timeout(super::WITHIN, end_of(command)).await?
}

async fn end_of(mut command: Command) -> Result<Ended> {
    let output = command.output().await.context("skep")?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
    Ok(Ended { code: output.status.code(), stdout, stderr })
}

/// Runs a restore that must succeed, and returns its output.
pub(crate) async fn restored(from: &Path, backup: Option<&str>, data: &Path) -> Result<Value> {
    let ended = restore(from, backup, data).await?;
    ensure!(ended.code == Some(0), "{ended:?}");
    Ok(serde_json::from_str(&ended.stdout)?)
}

/// Restores the newest backup with these flags, and returns the output.
pub(super) async fn restore_with(from: &Path, data: &Path, flags: &[&str]) -> Result<Value> {
    let mut how = vec!["--data".as_ref(), data.as_os_str()];
    how.extend(flags.iter().map(OsStr::new));
    let ended = run(from, None, &how).await?;
    ensure!(ended.code == Some(0) && ended.stderr.contains("skep cluster resume"), "{ended:?}");
    Ok(serde_json::from_str(&ended.stdout)?)
}
