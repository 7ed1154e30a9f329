//! Root keys in a file, in Vault and in KMS: start, rotation, change, restore and outage. Also secrets in Vault.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::{Cluster, Options};
use tokio::process::Command;

use crate::backup::{WITHIN, back_up, job_ends, results, submit};
use crate::paged::{is_cured, is_reported};
use crate::stage::{call, eventually, operator, same, text};

mod services;

use services::{Kms, Vault};

/// The exit code for a wrong or missing root key.
const REFUSED: Option<i32> = Some(5);
const ROOT_KEY: &str = "SKEP_ENCRYPTION_ROOT_KEY";
const PREVIOUS: &str = "SKEP_ENCRYPTION_PREVIOUS_ROOT_KEY";

/// Variables of a process. A later one replaces an earlier one with its name.
type Variables = Vec<(String, String)>;

/// A cluster with a finished job, whose results show that the data is readable.
struct Deployment {
    cluster: Cluster,
    backups: TempDir,
    job: String,
    results: Vec<Vec<u8>>,
}

#[tier::faults]
async fn a_root_key_in_a_file_is_set_then_changed_and_no_other_starts_the_node() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let old = key_file(dir.path(), 1)?;
    let new = key_file(dir.path(), 2)?;
    let mut deployment = Deployment::start(1, Vec::new()).await?;
    same("doctor without a root key", deployment.doctor(&[]).await?, json!("warn"))?;

    deployment.restart(&variables(&[(ROOT_KEY, &old)])).await?;
    deployment.rotate("file").await?;
    same("doctor", deployment.doctor(&[]).await?, json!("ok"))?;
    deployment.refuses(&[], "encryption.root_key is not set").await?;
    deployment.refuses(&variables(&[(ROOT_KEY, &new)]), "is not the root key").await?;

    deployment.restart(&variables(&[(ROOT_KEY, &new), (PREVIOUS, &old)])).await?;
    deployment.rotate("file").await?;
    deployment.refuses(&variables(&[(ROOT_KEY, &old)]), "is not the root key").await?;
    deployment.restart(&variables(&[(ROOT_KEY, &new)])).await
}

#[tier::faults]
async fn a_root_key_that_is_overwritten_is_reported_and_a_rotation_rescues_the_node() -> Result<()>
{
    let dir = tempfile::tempdir()?;
    let setting = variables(&[(ROOT_KEY, &key_file(dir.path(), 1)?)]);
    let mut deployment = Deployment::start(1, setting.clone()).await?;
    back_up(&deployment.cluster, 0).await?;
    let on_its_disk =
        with(&setting, "SKEP_DATA", &deployment.cluster.data(0).display().to_string());
    same("doctor", deployment.doctor(&on_its_disk).await?, json!("ok"))?;
    let file = dir.path().join("root-1.key");
    std::fs::remove_file(&file)?;
    same("doctor without the file", deployment.doctor(&on_its_disk).await?, json!("fail"))?;
    key_file(dir.path(), 2)?;
    std::fs::rename(dir.path().join("root-2.key"), &file)?;
    same("doctor with another key", deployment.doctor(&on_its_disk).await?, json!("fail"))?;
    is_reported(&deployment.cluster, 0, "root_key", "n1: it could not start now").await?;

    let cluster = &deployment.cluster;
    let rotate =
        operator(cluster, 0, "POST", "/admin/v1/encryption/rotate", Some(&json!({}))).await;
    rotate?.ok(202)?;
    is_cured(cluster, 0, "root_key").await?;
    is_reported(cluster, 0, "backup_keys", "the backups cannot be restored").await?;
    for folder in std::fs::read_dir(deployment.backups.path())? {
        std::fs::remove_dir_all(folder?.path())?;
    }
    back_up(cluster, 0).await?;
    is_cured(cluster, 0, "backup_keys").await?;
    deployment.restart(&setting).await
}

#[tier::programs]
async fn three_nodes_outlast_a_sealed_vault_and_the_rotation_of_its_key() -> Result<()> {
    let Some(vault) = Vault::start().await? else { return Ok(()) };
    let right = with(&vault.variables(), ROOT_KEY, &vault.setting("transit/skep"));
    let mut deployment = Deployment::start(3, right.clone()).await?;

    vault.seal().await?;
    deployment.waits(&right, "Vault is sealed").await?;
    let job = submit_to(&deployment.cluster, 1).await?;
    job_ends(&deployment.cluster, &job).await.context("while Vault is sealed")?;
    vault.unseal().await?;
    deployment.cluster.wait_whole().await?;

    vault.post("transit/keys/skep/rotate", json!({})).await?;
    deployment.rotate("vault").await?;
    vault.post("transit/keys/skep/config", json!({"min_decryption_version": 2})).await?;
    deployment.refuses(&with(&right, "VAULT_TOKEN", "wrong"), "permission denied").await?;
    deployment.restart(&right).await?;
    deployment.restore(&vault.variables(), right).await.map(drop)
}

#[tier::programs]
async fn a_token_that_vault_has_revoked_is_reported_while_the_node_serves() -> Result<()> {
    let Some(vault) = Vault::start().await? else { return Ok(()) };
    let setting = with(&vault.variables(), ROOT_KEY, &vault.setting("transit/skep"));
    let deployment = Deployment::start(1, setting).await?;
    vault.revoke_token().await?;
    is_reported(&deployment.cluster, 0, "root_key", "permission denied").await?;
    deployment.is_readable().await
}

#[tier::programs]
async fn a_key_in_kms_is_changed_and_restores_and_a_start_waits_for_the_service() -> Result<()> {
    let Some(mut kms) = Kms::start().await? else { return Ok(()) };
    let old = with(&kms.variables(), ROOT_KEY, &kms.root_keys[0]);
    let new = with(&kms.variables(), ROOT_KEY, &kms.root_keys[1]);
    let mut deployment = Deployment::start(1, old.clone()).await?;
    deployment.refuses(&with(&old, "KMS_SECRET", "wrong"), "answered 403").await?;
    deployment.refuses(&new, "encryption.root_key").await?;

    deployment.restart(&with(&new, PREVIOUS, &kms.root_keys[0])).await?;
    deployment.rotate("aws-kms").await?;
    deployment.restart(&new).await?;
    let mut restored = deployment.restore(&old, new.clone()).await?;

    kms.kill().await?;
    restored.is_readable().await.context("while KMS is down")?;
    same("doctor", restored.doctor(&new).await?, json!("warn"))?;
    restored.waits(&new, "is not reachable: connection refused").await
}

#[tier::programs]
async fn a_secret_is_read_from_both_versions_of_the_key_value_engine() -> Result<()> {
    let Some(vault) = Vault::start().await? else { return Ok(()) };
    let fields = json!({"mail": "smtps://me:hunter2@127.0.0.1", "other": "hunter2"});
    vault.post("sys/mounts/kv", json!({"type": "kv"})).await?;
    vault.post("kv/skep", fields.clone()).await?;
    let write = async || vault.post("secret/data/skep", json!({"data": fields})).await;
    eventually("the engine of version 2", WITHIN, write).await?;
    let sender = with(&vault.variables(), "SKEP_MAIL_FROM", "skep@example.com");
    for (path, code, words) in [
        ("kv/skep#mail", 0, "kv/skep#mail"),
        ("secret/data/skep#mail", 0, "secret/data/skep#mail"),
        ("kv/skep#other", 2, "mail.url"),
        ("kv/skep#absent", 2, "kv/skep has no field absent"),
        ("kv/forbidden#mail", 2, "permission denied"),
    ] {
        let variables = with(&sender, "SKEP_MAIL_URL", &vault.setting(path));
        let ended = skep(&["config", "dump"], &variables).await?;
        same(&ended.output, ended.code, Some(code))?;
        ensure!(ended.output.contains(words) && !ended.output.contains("hunter2"), "{ended:?}");
    }

    let variables = with(&sender, "SKEP_MAIL_URL", &vault.setting("kv/skep#mail"));
    let options = Options { variables, ..Options::default() };
    let mut cluster = Cluster::start(1, options).await?;
    vault.seal().await?;
    cluster.kill(0).await?;
    cluster.launcher().start(0)?;
    says(&cluster, "waiting for a secret: mail.url").await?;
    vault.unseal().await?;
    cluster.wait_ready(0).await
}

impl Deployment {
    async fn start(nodes: usize, variables: Variables) -> Result<Self> {
        let backups = tempfile::tempdir()?;
        let options = Options { variables, ..Options::default() };
        let options = options.set(&format!("backup.location={}", backups.path().display()));
        let cluster = Cluster::start(nodes, options).await?;
        let job = submit(&cluster, 5).await?;
        job_ends(&cluster, &job).await?;
        let results = results(&cluster, 0, &job).await?;
        Ok(Self { cluster, backups, job, results })
    }

    async fn is_readable(&self) -> Result<()> {
        same("results", &results(&self.cluster, 0, &self.job).await?, &self.results)
    }

    /// Kills all nodes and starts them with these variables.
    async fn restart(&mut self, variables: &[(String, String)]) -> Result<()> {
        self.cluster.kill_all().await?;
        for node in 0..self.cluster.len() {
            self.cluster.launcher().set_variables(node, variables.to_vec());
        }
        self.cluster.restart_all().await?;
        self.is_readable().await
    }

    async fn rotate(&self, kind: &str) -> Result<()> {
        let cluster = &self.cluster;
        let all = json!({});
        operator(cluster, 0, "POST", "/admin/v1/encryption/rotate", Some(&all)).await?.ok(202)?;
        eventually("the rotation", WITHIN, async || {
            let state = operator(cluster, 0, "GET", "/admin/v1/encryption", None).await?.ok(200)?;
            let rotations = state["rotations"].as_array().context("no rotations")?;
            let is_done = rotations.iter().all(|rotation| rotation["status"] == "completed");
            ensure!(is_done && !rotations.is_empty() && state["root_key"] == kind, "{state}");
            Ok(())
        })
        .await
    }

    /// Kills the first node, starts it with these variables, and waits until it says the words.
    async fn start_again(&mut self, variables: &[(String, String)], words: &str) -> Result<()> {
        self.cluster.kill(0).await?;
        for log in logs(&self.cluster) {
            std::fs::write(log, "")?;
        }
        self.cluster.launcher().set_variables(0, variables.to_vec());
        self.cluster.launcher().start(0)?;
        says(&self.cluster, words).await
    }

    async fn refuses(&mut self, variables: &[(String, String)], words: &str) -> Result<()> {
        self.start_again(variables, words).await?;
        let launcher = &*self.cluster.launcher();
        let ended = async || launcher.exit_status(0).context("it runs");
        same(words, eventually("the end of the node", WITHIN, ended).await?.code(), REFUSED)
    }

    async fn waits(&mut self, variables: &[(String, String)], words: &str) -> Result<()> {
        self.start_again(variables, words).await?;
        let ready = self.cluster.launcher().wait_ready(0, Duration::from_millis(500)).await;
        ensure!(ready.is_err() && self.cluster.is_alive(0), "the node does not wait: {ready:?}");
        Ok(())
    }

    /// Makes a backup, which only the right variables restore, and starts one node from it.
    async fn restore(self, wrong: &[(String, String)], right: Variables) -> Result<Self> {
        let Self { cluster, backups, job, results } = self;
        back_up(&cluster, 0).await?;
        let admin_key = cluster.admin_key()?.to_owned();
        let tenant = cluster.tenant()?.clone();
        drop(cluster);
        let home = tempfile::tempdir()?;
        let from = backups.path().display().to_string();
        let data = home.path().join("node-0/data").display().to_string();
        let arguments = ["cluster", "restore", "--from", &from, "--data", &data];
        let refused = skep(&arguments, wrong).await?;
        same(&refused.output, refused.code, REFUSED)?;
        let done = skep(&arguments, &right).await?;
        same(&done.output, done.code, Some(0))?;
        let options = Options { variables: right, ..Options::default() };
        let cluster = Cluster::revive(home, &admin_key, &tenant, options).await?;
        let restored = Self { cluster, backups, job, results };
        restored.is_readable().await?;
        Ok(restored)
    }

    /// The verdict of `skep doctor` on the root key.
    async fn doctor(&self, variables: &[(String, String)]) -> Result<Value> {
        let node = self.cluster.url(0);
        let any = "127.0.0.1:0";
        let arguments = ["doctor", "-o", "json", "--node", &node, "--http", any, "--peer", any];
        let ended =
            skep(&arguments, &with(variables, "SKEP_KEY", self.cluster.admin_key()?)).await?;
        let mut values = serde_json::Deserializer::from_str(&ended.output).into_iter::<Value>();
        let report = values.next().context("no output")??;
        let mut checks = report["checks"].as_array().into_iter().flatten();
        let found = checks.find(|finding| finding["check"] == "root key");
        Ok(found.with_context(|| ended.output.clone())?["verdict"].clone())
    }
}

/// Submits a job through a node other than the first.
async fn submit_to(cluster: &Cluster, node: usize) -> Result<String> {
    let body = json!({"type": "scan", "documents": [{"id": "a", "content": "It was on time."}]});
    let key = &cluster.tenant()?.api_key;
    eventually("a submission", WITHIN, async || {
        let response = call(cluster, node, key, "POST", "/v1/jobs", Some(&body));
        text(&response.await?.ok(202)?, "id")
    })
    .await
}

/// The files that the first node writes its messages to.
fn logs(cluster: &Cluster) -> [PathBuf; 2] {
    let data = cluster.data(0);
    [data.with_file_name("stderr.log"), data.join("log/skep.log")]
}

async fn says(cluster: &Cluster, words: &str) -> Result<()> {
    eventually(words, WITHIN, async || {
        let said = logs(cluster).map(|log| std::fs::read_to_string(log).unwrap_or_default());
        ensure!(said.iter().any(|text| text.contains(words)), "{}", said[0]);
        Ok(())
    })
    .await
}

/// The exit code of a command, and its stdout followed by its stderr.
#[derive(Debug)]
struct Ended {
    code: Option<i32>,
    output: String,
}

async fn skep(arguments: &[&str], variables: &[(String, String)]) -> Result<Ended> {
    let mut command = Command::new(tests::binary()?);
    command.args(arguments).envs(variables.iter().cloned()).stdin(Stdio::null());
    let ended = tokio::time::timeout(WITHIN, command.kill_on_drop(true).output()).await??;
    let output = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    Ok(Ended { code: ended.status.code(), output })
}

fn key_file(dir: &Path, byte: u8) -> Result<String> {
    let path = dir.join(format!("root-{byte}.key"));
    std::fs::write(&path, BASE64.encode([byte; 32]) + "\n")?;
    Ok(format!("file:{}", path.display()))
}

fn variables(pairs: &[(&str, &str)]) -> Variables {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn with(before: &[(String, String)], name: &str, value: &str) -> Variables {
    [before, &variables(&[(name, value)])].concat()
}
