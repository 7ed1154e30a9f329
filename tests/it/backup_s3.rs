//! Backups in an S3 bucket are made during writes and restored over TLS. Errors of the service are reported clearly,
//! and no output contains a secret.

use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::backups::Backup;
use client::new_idempotency_key;
use launch::LaunchError;
use serde_json::{Value, json};
use tests::{Cluster, Options, Probe, until};
use tokio::process::Command;

use crate::backup::{
    WITHIN, all_is_known, back_up, digests_are_those_of_the_replicas, is_as_backed_up, job_ends,
    keep_writing, next_one, results, rubbish_goes, submit,
};
use crate::stage::{eventually, operator, same};

mod bucket;
mod server;
mod sign;
mod uploads;

use server::Server;
use sign::Keys;

const BUCKET: &str = "skep-backups";
const SECRET: &str = "wJalrXUtnFEMI-not-to-be-seen";
const WRONG: &str = "bPxRfiCYEXAMPLE-not-to-be-seen";
const TOKEN: &str = "FwoGZXIvYXdzEJr-not-to-be-seen";

fn keys() -> Keys {
    let (id, secret) = ("AKIAIOSFODNN7EXAMPLE".to_owned(), SECRET.to_owned());
    Keys { id, secret, token: Some(TOKEN.to_owned()) }
}

/// The S3 service of a test, and the files with which nodes and commands reach it.
struct Setting {
    server: Server,
    /// Contains the credentials file and the certificate of the service.
    dir: tempfile::TempDir,
}

impl Setting {
    async fn new() -> Result<Setting> {
        let setting =
            Setting { server: Server::start(BUCKET, keys()).await?, dir: tempfile::tempdir()? };
        setting.write_credentials(SECRET)?;
        std::fs::write(setting.certificate(), &setting.server.certificate)?;
        Ok(setting)
    }

    fn credentials(&self) -> PathBuf {
        self.dir.path().join("credentials")
    }

    fn certificate(&self) -> PathBuf {
        self.dir.path().join("certificate.pem")
    }

    fn write_credentials(&self, secret: &str) -> Result<()> {
        let text = format!(
            "[default]\naws_access_key_id = {}\naws_secret_access_key = {secret}\n\
             aws_session_token = {TOKEN}\n",
            keys().id
        );
        let mut options = std::fs::File::options();
        options.create(true).write(true).truncate(true).mode(0o600);
        let mut file = options.open(self.credentials())?;
        std::io::Write::write_all(&mut file, text.as_bytes())?;
        Ok(())
    }

    /// Settings of nodes that use plain HTTP and the credentials file.
    fn options(&self, prefix: &str) -> Options {
        Options::default()
            .set(&format!("backup.location=s3://{BUCKET}/{prefix}"))
            .set(&format!("s3.endpoint=http://{}", self.server.plain))
            .set("s3.plain_http=true")
            .set(&format!("s3.credentials_file={}", self.credentials().display()))
            .set("storage.checkpoint_interval_s=1")
    }

    /// Runs a restore over TLS, with credentials from environment variables.
    async fn restore(&self, wanted: &RestoreArgs<'_>, data: &Path) -> Result<Ended> {
        let RestoreArgs { place, backup, secret, trusts, timeout_s } = *wanted;
        let mut command = Command::new(tests::binary()?);
        command.args(["cluster", "restore", "--output", "json", "--from"]);
        command.arg(format!("s3://{place}")).arg("--data").arg(data).stdin(Stdio::null());
        command.arg("--set").arg(format!("s3.endpoint=https://{}", self.server.tls));
        command.arg("--set").arg(format!("s3.timeout_s={timeout_s}"));
        command.env("AWS_ACCESS_KEY_ID", keys().id).env("AWS_SECRET_ACCESS_KEY", secret);
        command.env("AWS_SESSION_TOKEN", TOKEN);
        if trusts {
            command.env("SSL_CERT_FILE", self.certificate()).env_remove("SSL_CERT_DIR");
        }
        if let Some(backup) = backup {
            command.args(["--backup", backup]);
        }
        let output = command.output().await.context("skep cluster restore")?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
        let reported = stdout.clone() + &stderr;
        ensure!(no_secret(reported.as_bytes()), "a secret is told: {reported}");
        Ok(Ended { code: output.status.code(), stdout, stderr })
    }

    /// Checks that a restore fails with this exit code and reason, and leaves no files.
    async fn refuses(&self, wanted: &RestoreArgs<'_>, code: i32, why: &str) -> Result<()> {
        let dir = tempfile::tempdir()?;
        let data = dir.path().join("data");
        let ended = self.restore(wanted, &data).await?;
        ensure!(ended.code == Some(code) && ended.stderr.contains(why), "{why}: {ended:?}");
        ensure!(ended.stderr.lines().count() == 1, "{ended:?}");
        ensure!(!data.exists(), "something is left behind: {why}");
        Ok(())
    }
}

/// Arguments of a restore from the bucket.
#[derive(Clone, Copy)]
struct RestoreArgs<'a> {
    place: &'a str,
    backup: Option<&'a str>,
    secret: &'a str,
    /// Whether the command trusts the certificate of the service.
    trusts: bool,
    timeout_s: u16,
}

impl<'a> RestoreArgs<'a> {
    /// A restore that succeeds, also on a busy machine.
    fn of(place: &'a str, backup: &'a Backup) -> Self {
        Self { place, backup: Some(&backup.id), secret: SECRET, trusts: true, timeout_s: 30 }
    }
}

/// Exit code and output of a command.
#[derive(Debug)]
struct Ended {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

fn no_secret(bytes: &[u8]) -> bool {
    let has = |secret: &str| memchr::memmem::find(bytes, secret.as_bytes()).is_some();
    ![SECRET, WRONG, TOKEN].into_iter().any(has)
}

#[tier::faults]
async fn a_backup_made_during_writes_is_restored_from_the_bucket() -> Result<()> {
    let setting = Setting::new().await?;
    let cluster = Cluster::start(3, setting.options("one").patient()).await?;
    let done = submit(&cluster, 60).await?;
    job_ends(&cluster, &done).await?;
    let results = results(&cluster, 1, &done).await?;
    let (writer, before) = keep_writing(&cluster).await?;
    let first = back_up(&cluster, 1).await.context("under writes")?;
    ensure!(writer.stop().await? > before.len(), "nothing was written meanwhile");
    ensure!(first.groups.len() == cluster.shards() + 1 && first.blobs > Some(0), "{first:?}");
    digests_are_those_of_the_replicas(&cluster).await?;
    let cluster = replace_by_restore(&setting, cluster, &first, setting.options("two")).await?;
    all_is_known(&cluster, 0, &before, &done, &results).await
}

/// Ends a cluster with the prefix `one`, and starts a node from its backup.
async fn replace_by_restore(
    setting: &Setting,
    cluster: Cluster,
    backup: &Backup,
    options: Options,
) -> Result<Cluster> {
    let admin = cluster.admin_key()?.to_owned();
    let tenant = cluster.tenant()?.clone();
    drop(cluster);
    let home = tempfile::tempdir()?;
    let place = format!("{BUCKET}/one/");
    let wanted = RestoreArgs::of(&place, backup);
    let ended = setting.restore(&wanted, &home.path().join("node-0/data")).await?;
    ensure!(ended.code == Some(0), "{ended:?}");
    let text: Value = serde_json::from_str(&ended.stdout)?;
    is_as_backed_up(&text, backup)?;
    Cluster::revive(home, &admin, &tenant, options).await
}

/// Starts nodes and runs a job, so that their backups have blobs.
async fn start_with_a_job(nodes: usize, options: Options) -> Result<Cluster> {
    let cluster = Cluster::start(nodes, options).await?;
    job_ends(&cluster, &submit(&cluster, 20).await?).await?;
    Ok(cluster)
}

/// Number of failed backups on all nodes.
async fn failures(cluster: &Cluster) -> Result<u64> {
    let mut failures = 0;
    for node in 0..cluster.len() {
        let metrics = cluster.client(node)?.metrics().await?.body;
        let mut lines = metrics.lines();
        let line = lines.find_map(|line| line.strip_prefix("skep_backup_failures_total "));
        failures += line.context("no metric")?.parse::<u64>()?;
    }
    Ok(failures)
}

async fn failures_rise(cluster: &Cluster, from: u64) -> Result<()> {
    let risen = until("a failure in the metrics", WITHIN, async || {
        Ok(match failures(cluster).await {
            Ok(failures) if failures > from => Probe::Done(()),
            found => Probe::NotYet(format!("{found:?}, {from} before")),
        })
    });
    Ok(risen.await?)
}

#[tier::faults]
async fn a_wrong_secret_fails_a_backup_and_is_not_shown() -> Result<()> {
    let setting = &Setting::new().await?;
    let cluster = &start_with_a_job(1, setting.options("one")).await?;
    let before = failures(cluster).await?;
    setting.write_credentials(WRONG)?;
    let begun = cluster.admin(0)?.begin_backup(&new_idempotency_key()).await?.body;
    failures_rise(cluster, before).await?;
    for path in ["/admin/v1/backups".to_owned(), format!("/admin/v1/backups/{}", begun.id)] {
        let text = operator(cluster, 0, "GET", &path, None).await?;
        let text = text.ok(503)?["detail"].to_string();
        ensure!(text.contains("refused with 403 SignatureDoesNotMatch"), "{text}");
        ensure!(no_secret(text.as_bytes()), "{text}");
    }
    setting.write_credentials(SECRET)?;
    has_come_to_nothing(cluster, &begun.id).await?;
    nothing_tells_a_secret(setting, cluster, "SignatureDoesNotMatch").await
}

/// Waits until a backup is reported as failed. The metric counts the failure before its reason is stored.
async fn has_come_to_nothing(cluster: &Cluster, id: &str) -> Result<()> {
    let path = format!("/admin/v1/backups/{id}");
    let over = until("the end of what failed", WITHIN, async || {
        let seen = operator(cluster, cluster.len() - 1, "GET", &path, None).await;
        let seen = seen.map_err(|error| LaunchError::Refused(format!("{error:#}")))?;
        let text = String::from_utf8_lossy(&seen.body).into_owned();
        // A backup that has stored nothing is unknown.
        let is_over = seen.status == 404
            || [r#""state":"failed""#, r#""state":"cut_off""#].iter().any(|end| text.contains(end));
        Ok(if is_over { Probe::Done(()) } else { Probe::NotYet(text) })
    });
    Ok(over.await?)
}

#[tier::faults]
async fn a_service_that_dies_fails_one_backup_and_no_secret_is_shown() -> Result<()> {
    let mut setting = Setting::new().await?;
    // With 16 shards, the service dies in the middle of the backup.
    let options = setting.options("one").set("cluster.shards=16").patient();
    let cluster = &start_with_a_job(3, options).await?;
    let server = &mut setting.server;
    let before = failures(cluster).await?;
    server.dies_after(12);
    let begun = cluster.admin(0)?.begin_backup(&new_idempotency_key()).await?.body;
    failures_rise(cluster, before).await?;
    ensure!(server.is_dead(), "it did not die");
    let unreachable = operator(cluster, 1, "GET", "/admin/v1/backups", None).await?;
    let text = unreachable.ok(503)?["detail"].to_string();
    ensure!(text.contains("cannot connect"), "{text}");
    server.revive().await?;
    has_come_to_nothing(cluster, &begun.id).await?;
    next_one(cluster).await?;
    rubbish_goes(cluster, &begun.id).await?;
    // The next backup may have taken over its packs.
    let left = server.names().into_iter().filter(|name| name.contains(&format!("{}/", begun.id)));
    same("what is left of it", left.collect::<Vec<_>>(), Vec::new())?;
    nothing_tells_a_secret(&setting, cluster, "cannot connect").await
}

/// Searches files, metrics, command lines and the bucket after a backup has failed for `reason`.
async fn nothing_tells_a_secret(setting: &Setting, cluster: &Cluster, reason: &str) -> Result<()> {
    // Without these lines in the logs, the search for secrets would prove nothing.
    eventually("the failure in a log", WITHIN, async || {
        let mut logs = String::new();
        for node in 0..cluster.len() {
            logs += &std::fs::read_to_string(cluster.data(node).join("log/skep.log"))?;
        }
        for text in ["backup not made", reason] {
            ensure!(logs.contains(text), "no log tells {text}");
        }
        Ok(())
    })
    .await?;
    let mut files = 0;
    for node in 0..cluster.len() {
        let home = cluster.data(node).parent().context("a home")?.to_owned();
        for path in files_below(&home)? {
            let content = match std::fs::read(&path) {
                // The running node has removed a temporary file since the listing.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                read => read?,
            };
            ensure!(no_secret(&content), "{} has a secret", path.display());
            files += 1;
        }
        let metrics = cluster.client(node)?.metrics().await?.body;
        ensure!(no_secret(metrics.as_bytes()), "metrics have a secret");
        let pid = cluster.pid(node).context("a process")?;
        ensure!(no_secret(&std::fs::read(format!("/proc/{pid}/cmdline"))?), "in the command");
    }
    ensure!(files > 3, "{files} files were looked at");
    let listed = operator(cluster, 0, "GET", "/admin/v1/backups", None).await?.ok(200)?;
    ensure!(no_secret(listed.to_string().as_bytes()), "the list has a secret");
    for name in setting.server.names() {
        let content = setting.server.content(&name).context("an object")?;
        ensure!(no_secret(&content), "{name} has a secret");
    }
    Ok(())
}

fn files_below(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            files.extend(files_below(&entry.path())?);
        } else if entry.file_type()?.is_file() {
            files.push(entry.path());
        }
    }
    Ok(files)
}

#[tier::faults]
async fn a_restore_that_cannot_read_its_backup_says_why_and_leaves_no_files() -> Result<()> {
    let setting = Setting::new().await?;
    let cluster = start_with_a_job(1, setting.options("one")).await?;
    let backup = back_up(&cluster, 0).await?;
    drop(cluster);
    let (one, elsewhere) = (format!("{BUCKET}/one"), format!("{BUCKET}/elsewhere"));
    let wanted = RestoreArgs::of(&one, &backup);
    let wrong = RestoreArgs { secret: WRONG, ..wanted };
    let bucket = RestoreArgs { place: "skep-nobody/one", ..wanted };
    let empty = RestoreArgs { place: &elsewhere, backup: None, ..wanted };
    let untrusting = RestoreArgs { trusts: false, ..wanted };
    tokio::try_join!(
        setting.refuses(&wrong, 1, "refused with 403 SignatureDoesNotMatch"),
        setting.refuses(&bucket, 1, "refused with 404 NoSuchBucket"),
        setting.refuses(&empty, 5, "has no complete backup"),
        setting.refuses(&untrusting, 1, "certificate"),
    )?;
    let server = &setting.server;
    let names = server.names();
    let file = names.iter().find(|name| name.contains("-3-rows-"));
    let file = file.context("the file of a group")?;
    let whole = server.swap(file, None).context("its content")?;
    setting.refuses(&wanted, 5, &format!("{} is missing", &file[4..])).await?;
    server.swap(file, Some(whole.slice(..whole.len() / 2)));
    setting.refuses(&wanted, 5, &format!("{}: it is damaged", &file[4..])).await?;
    server.swap(file, Some(whole));
    server.set_delay(Duration::from_secs(5));
    setting.refuses(&RestoreArgs { timeout_s: 1, ..wanted }, 1, "no answer within 1 s").await
}

#[tier::faults]
async fn a_schedule_deletes_older_backups_under_its_own_prefix_only() -> Result<()> {
    let setting = Setting::new().await?;
    let cluster = start_with_a_job(1, setting.options("one")).await?;
    let first = back_up(&cluster, 0).await?;
    cluster.kill_all().await?;
    let there = setting.server.names();
    let options =
        setting.options("two").set("backup.interval_s=1").set("backup.retained_backups=1");
    let cluster = replace_by_restore(&setting, cluster, &first, options).await?;
    let admin = cluster.admin(0)?;
    let mut seen = None;
    let kept = until("the second backup of the schedule", WITHIN, async || {
        let mut listed = admin.backups().await?.body.data;
        listed.retain(|backup| backup.state == "complete");
        let ids: Vec<String> = listed.into_iter().map(|backup| backup.id).collect();
        let first = seen.get_or_insert_with(|| ids.first().cloned());
        if first.is_none() {
            seen = None;
            return Ok(Probe::NotYet("none".to_owned()));
        }
        let goes = first.as_ref().is_some_and(|first| ids.contains(first));
        Ok(if goes { Probe::NotYet(format!("{ids:?}")) } else { Probe::Done(()) })
    });
    kept.await?;
    drop(cluster);
    let mut names = setting.server.names();
    ensure!(names.iter().any(|name| name.starts_with("two/")), "{names:?}");
    names.retain(|name| !name.starts_with("two/"));
    same("objects of the first cluster", names, there)
}

#[tier::faults]
async fn requests_follow_the_bytes_and_a_backup_without_changes_stores_no_text() -> Result<()> {
    let setting = Setting::new().await?;
    let server = &setting.server;
    let cluster = Cluster::start(1, setting.options("one").set("cluster.shards=16")).await?;
    let key = crate::stage::unlimited_account(&cluster, "many").await?.key;
    let document = |number| json!({"text": format!("Minutes {number}. ").repeat(80)});
    let batch = json!({"documents": Vec::from_iter((0..1_000).map(document))});
    crate::stage::call(&cluster, 0, &key, "POST", "/v1/documents/batch", Some(&batch)).await?;
    let at_most = |most: usize| same("requests", server.take_requests().max(most), most);
    same("blobs", back_up(&cluster, 0).await?.blobs, Some(1_000))?;
    at_most(200)?;
    let second = back_up(&cluster, 0).await?;
    at_most(100)?;
    same("packs", server.names().iter().filter(|name| name.contains("-blobs-")).count(), 1)?;
    replace_by_restore(&setting, cluster, &second, Options::default()).await?;
    at_most(200)
}
