//! The pages at `/docs/` in a browser: a reader enters a key, tries an operation and gets a response. Reports a skipped
//! test if chromium, node or the package index is missing.

use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tempfile::TempDir;
use tests::Cluster;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use crate::stage::{account, same, skipped};

/// This package uses an installed browser and downloads none.
const PACKAGE: &str = "playwright-core@1";
const SCRIPT: &str = include_str!("../../fixtures/pages.js");
/// On two slow cores the browser needs more than a minute for each of its two pages.
const WITHIN: Duration = Duration::from_secs(300);
/// Expected responses for each of the two ways to send a key.
const ANSWERED: [&str; 3] = ["keys-me_get 200", "limits-limits_check 200", "jobs-jobs_list 200"];

pub(super) async fn call_the_api(cluster: &Cluster) -> Result<()> {
    let (directory, browser) = match install().await {
        Ok(installed) => installed,
        Err(reason) => {
            skipped("the pages in a browser", &format!("{reason:#}"));
            return Ok(());
        }
    };
    let home = account(cluster, "reader", json!({})).await?;
    let mut script = Command::new("node")
        .arg(directory.path().join("pages.js"))
        .arg(browser)
        .arg(cluster.url(1))
        .current_dir(directory.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut input = script.stdin.take().context("no standard input")?;
    input.write_all(home.key.as_bytes()).await?;
    drop(input);
    let said = tokio::time::timeout(WITHIN, script.wait_with_output()).await;
    let said = succeeded("the script", &said.context("the script takes too long")??)?;
    let wanted = ["operations-operations_livez 200"].into_iter().chain(ANSWERED).chain(ANSWERED);
    same("answers", said.lines().collect::<Vec<_>>(), wanted.collect())
}

/// Returns a directory with the script and its packages, and the path of the browser.
async fn install() -> Result<(TempDir, PathBuf)> {
    let path = std::env::var_os("PATH").context("no PATH")?;
    let mut browsers = std::env::split_paths(&path).map(|folder| folder.join("chromium"));
    let browser = browsers.find(|file| file.exists()).context("no chromium")?;
    let directory = tempfile::tempdir()?;
    tokio::fs::write(directory.path().join("pages.js"), SCRIPT).await?;
    let npm = Command::new("npm")
        .args(["install", "--no-save", "--no-audit", "--no-fund", "--ignore-scripts", PACKAGE])
        .current_dir(directory.path())
        .kill_on_drop(true)
        .output();
    let installed = tokio::time::timeout(WITHIN, npm).await.context("npm takes too long")?;
    succeeded("npm install", &installed.context("npm")?)?;
    Ok((directory, browser))
}

fn succeeded(what: &str, output: &Output) -> Result<String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    ensure!(output.status.success(), "{what} ended with {}: {err} {out}", output.status);
    Ok(out)
}
