//! The comparison for searches: Meilisearch with its default settings, and one index.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use launch::free_ports;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::Instant;

use crate::load::{Connection, request};

const START_WITHIN: Duration = Duration::from_secs(30);
const TASK_WITHIN: Duration = Duration::from_secs(600);
/// Each look at a task costs the server CPU time, and a longer pause would add to the latency of an edit.
const POLL: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct Meilisearch {
    process: Child,
    address: String,
    connection: Connection,
    /// Tasks that were accepted and not yet seen to succeed.
    tasks: Vec<u64>,
    directory: TempDir,
}

impl Meilisearch {
    pub(super) async fn start(program: &Path) -> Result<Meilisearch> {
        let directory = tempfile::Builder::new().prefix("skep-bench-meilisearch-").tempdir()?;
        let address = format!("127.0.0.1:{}", free_ports(1)?[0].http);
        let mut command = Command::new(std::path::absolute(program)?);
        command.args(["--no-analytics", "--log-level", "ERROR", "--http-addr", &address]);
        command.current_dir(directory.path()).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut process = command.spawn().context("Meilisearch does not start")?;
        let deadline = Instant::now() + START_WITHIN;
        loop {
            if let Ok(connection) = Connection::open(&address).await {
                let tasks = Vec::new();
                return Ok(Meilisearch { process, address, connection, tasks, directory });
            }
            let ended = process.try_wait()?;
            ensure!(ended.is_none(), "Meilisearch has ended: {ended:?}");
            ensure!(Instant::now() < deadline, "Meilisearch does not listen in {START_WITHIN:?}");
            tokio::time::sleep(POLL).await;
        }
    }

    pub(super) fn pid(&self) -> Result<u32> {
        self.process.id().context("Meilisearch has ended")
    }

    pub(super) async fn connect(&mut self) -> Result<()> {
        self.connection = Connection::open(&self.address).await?;
        Ok(())
    }

    /// Queues a task that adds or replaces documents. Meilisearch indexes queued tasks together.
    pub(super) async fn add(&mut self, first: usize, texts: &[String]) -> Result<()> {
        let document = |(id, text): (usize, &String)| format!(r#"{{"id":{id},"text":"{text}"}}"#);
        let documents: Vec<String> = (first..).zip(texts).map(document).collect();
        let body = format!("[{}]", documents.join(","));
        self.ask("POST /indexes/d/documents", Some(&body)).await?;
        let task: Value = serde_json::from_slice(self.connection.body())?;
        self.tasks.push(task["taskUid"].as_u64().context("no task")?);
        Ok(())
    }

    pub(super) async fn wait_for_tasks(&mut self) -> Result<()> {
        let deadline = Instant::now() + TASK_WITHIN;
        for task in std::mem::take(&mut self.tasks) {
            while !self.has_succeeded(task).await? {
                ensure!(Instant::now() < deadline, "task {task} is not done in {TASK_WITHIN:?}");
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(())
    }

    pub(super) async fn search(&mut self, query: &str) -> Result<()> {
        self.ask("POST /indexes/d/search", Some(&format!(r#"{{"q":"{query}","limit":10}}"#))).await
    }

    pub(super) fn hits(&self) -> Result<Vec<String>> {
        self.connection.strings("hits", "text")
    }

    pub(super) async fn stop(mut self) -> Result<()> {
        self.process.kill().await?;
        Ok(self.directory.close()?)
    }

    async fn has_succeeded(&mut self, task: u64) -> Result<bool> {
        self.ask(&format!("GET /tasks/{task}"), None).await?;
        let task: Value = serde_json::from_slice(self.connection.body())?;
        match task["status"].as_str() {
            Some("succeeded") => Ok(true),
            Some("enqueued" | "processing") => Ok(false),
            _ => bail!("a task has failed: {task}"),
        }
    }

    async fn ask(&mut self, route: &str, body: Option<&str>) -> Result<()> {
        self.connection.succeed(&request(route, &self.address, None, body)).await
    }
}
