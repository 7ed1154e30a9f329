//! `skep analysis` and `skep incident` on files that grow, rotate and have flaws.

use std::fs::{self, File};
use std::io::Write as _;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::Cluster;
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

use crate::stage::{eventually, on_shared_nodes, same};

const WITHIN: Duration = Duration::from_secs(30);

/// A folder of logs, in which the commands run.
struct Host<'a> {
    cluster: &'a Cluster,
    folder: TempDir,
}

impl<'a> Host<'a> {
    fn new(cluster: &'a Cluster) -> Result<Self> {
        Ok(Self { cluster, folder: tempfile::tempdir()? })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn append(&self, name: &str, text: &str) -> Result<()> {
        let mut file = File::options().create(true).append(true).open(self.path(name))?;
        Ok(file.write_all(text.as_bytes())?)
    }

    fn command(&self, line: &str) -> Result<Command> {
        let mut command = Command::new(tests::binary()?);
        command.args(line.split(' ')).current_dir(&self.folder).env_clear().kill_on_drop(true);
        command.env("SKEP_NODE", self.cluster.url(0));
        command.env("SKEP_KEY", &self.cluster.tenant()?.api_key);
        Ok(command)
    }

    async fn json(&self, line: &str) -> Result<Value> {
        let output = self.command(line)?.output().await?;
        ensure!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    async fn check_send(&self, files: &str, analyzed: u64, repeated: u64) -> Result<()> {
        let report = self.json(&format!("analysis send web {files}")).await?;
        same(files, json!([report["analyzed"], report["repeated"]]), json!([analyzed, repeated]))
    }

    fn follow(&self, file: &str) -> Result<Child> {
        let mut command = self.command(&format!("analysis send web {file} --follow -q"))?;
        Ok(command.stdin(Stdio::piped()).stdout(File::create(self.path("printed"))?).spawn()?)
    }

    async fn wait_for_lines(&self, count: u64) -> Result<()> {
        let client = self.cluster.clients()?;
        let check = async || same("lines", client.source("web").await?.body.measurements, count);
        eventually("the lines of the log", WITHIN, check).await
    }
}

/// One failed login in each of these seconds.
fn failures(seconds: Range<u32>) -> String {
    let mut text = String::new();
    for second in seconds {
        text += &format!("2025-03-03T09:{:02}:{:02}Z web sshd[7]: ", second / 60, second % 60);
        text += "Failed password for root from 203.0.113.9 port 4000 ssh2\n";
    }
    text
}

#[tier::api]
async fn a_log_that_has_grown_and_was_compressed_sends_only_its_new_lines() {
    on_shared_nodes(async |cluster| {
        let host = Host::new(cluster)?;
        host.append("auth.log", &failures(0..1100))?;
        host.check_send("auth.log", 1100, 0).await?;
        let mut gzip =
            GzEncoder::new(File::create(host.path("auth.log.1.gz"))?, Compression::fast());
        gzip.write_all(failures(0..1105).as_bytes())?;
        gzip.finish()?;
        fs::write(host.path("auth.log"), failures(1105..1107).trim_end())?;
        host.check_send("auth.log auth.log.1.gz", 7, 1100).await
    })
    .await;
}

#[tier::api]
async fn files_with_the_same_first_line_are_both_sent() {
    on_shared_nodes(async |cluster| {
        let host = Host::new(cluster)?;
        host.append("a", "{\"cpu\":1}\n{\"cpu\":2}\n")?;
        host.append("b", "{\"cpu\":1}\n{\"cpu\":3}\n")?;
        host.append("c", "cpu,disk\n1,2\n")?;
        host.append("d", "cpu,disk\n1,3\n")?;
        host.check_send("a b c d --type anomaly", 6, 0).await?;
        host.check_send("a b c d --type anomaly", 0, 6).await
    })
    .await;
}

#[tier::api]
async fn following_sends_each_line_once_through_half_lines_a_rename_and_a_restart() {
    on_shared_nodes(async |cluster| {
        let host = Host::new(cluster)?;
        let mut follower = host.follow("auth.log")?;
        host.append("auth.log", "starting\n")?;
        host.wait_for_lines(1).await?;
        let text = failures(0..12);
        let (start, rest) = text.split_at(text.len() - 30);
        host.append("auth.log", start)?;
        host.wait_for_lines(12).await?;
        fs::rename(host.path("auth.log"), host.path("auth.log.1"))?;
        host.append("auth.log", &failures(12..15))?;
        host.wait_for_lines(15).await?;
        host.append("auth.log.1", rest)?;
        host.wait_for_lines(16).await?;
        follower.kill().await?;
        let printed = fs::read_to_string(host.path("printed"))?;
        same("announcements", printed.matches("\"open\"").count(), 1)?;
        host.check_send("auth.log auth.log.1", 0, 16).await
    })
    .await;
}

#[tier::api]
async fn following_reads_the_copy_of_a_truncated_file_that_has_grown_back() {
    on_shared_nodes(async |cluster| {
        let host = Host::new(cluster)?;
        host.append("auth.log", &failures(0..3))?;
        let _follower = host.follow("auth.log")?;
        host.wait_for_lines(3).await?;
        host.append("auth.log.1", &failures(0..5))?;
        fs::write(host.path("auth.log"), failures(5..12))?;
        host.wait_for_lines(12).await?;

        cluster.clients()?.delete_source("web").await?;
        host.append("auth.log", &failures(12..13))?;
        host.wait_for_lines(8).await
    })
    .await;
}

#[tier::api]
async fn the_lines_of_an_open_pipe_are_sent() {
    on_shared_nodes(async |cluster| {
        let host = Host::new(cluster)?;
        let mut follower = host.follow("-")?;
        follower.stdin.as_mut().context("stdin")?.write_all(failures(0..3).as_bytes()).await?;
        host.wait_for_lines(3).await
    })
    .await;
}

#[tier::api]
async fn a_binary_file_and_a_refused_line_are_named() {
    on_shared_nodes(async |cluster| {
        let host = Host::new(cluster)?;
        host.append("wtmp", "\u{7}\0\0\0pts/0\0\0\0")?;
        let refused = host.command("analysis send web wtmp")?.output().await?;
        same("exit code", refused.status.code(), Some(8))?;
        ensure!(String::from_utf8(refused.stderr)?.contains("wtmp: is binary"));

        host.append("cpu", "{\"cpu\":1}\n{\"cpu\"\n{\"cpu\":2,\"disk\":null}\n")?;
        let partly = host.command("analysis run anomaly web cpu")?.output().await?;
        same("exit code", partly.status.code(), Some(1))?;
        ensure!(String::from_utf8(partly.stderr)?.contains("first line 2"));
        same("analyses", String::from_utf8(partly.stdout)?.lines().count(), 2)
    })
    .await;
}

#[tier::api]
async fn a_setting_stays_when_another_is_set() {
    on_shared_nodes(async |cluster| {
        let host = Host::new(cluster)?;
        host.json("analysis set web --silence-after 1d").await?;
        let settings = host.json("analysis set web --every-finding true").await?;
        same("settings", settings, json!({"silence_after_s": 86_400, "every_finding": true}))
    })
    .await;
}
