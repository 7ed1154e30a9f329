//! Backups when content is missing or damaged, in the cluster or in the location.

use std::fs;

use anyhow::{Context, Result, ensure};
use client::backups::Backup;
use client::new_idempotency_key;
use serde_json::json;
use tests::Cluster;
use tests::damage::flip_bit_in_blobs;

use super::packs::{packs, store};
use super::skep::{against, check, restore_with};
use super::{WITHIN, back_up, options, restart_with, revived, send};
use crate::models::bundle;
use crate::search::serve;
use crate::stage::{call, eventually, operator, same, text};

const TEXT: &str = "The rent of flat 2 is due monthly.";

async fn has_state(cluster: &Cluster, id: &str, state: &str) -> Result<Backup> {
    eventually("the state of the backup", WITHIN, async || {
        let backup = cluster.admin(0)?.backup(id).await?.body;
        same("state", backup.state.as_str(), state).map(|()| backup.clone())
    })
    .await
}

/// Begins a backup, and waits until a failpoint has suspended the node.
async fn begin_and_freeze(cluster: &mut Cluster) -> Result<String> {
    let id = cluster.admin(0)?.begin_backup(&new_idempotency_key()).await?.body.id;
    let launcher = &*cluster.launcher();
    eventually("the failpoint", WITHIN, async || same("frozen", launcher.is_frozen(0), true))
        .await?;
    Ok(id)
}

#[tier::faults]
async fn a_backup_that_loses_a_blob_after_pruning_fails_and_the_next_one_heals() -> Result<()> {
    let to = tempfile::tempdir()?;
    let mut cluster = Cluster::start(1, options(to.path())).await?;
    store(&cluster, TEXT).await?;
    restart_with(&mut cluster, "backup-check=stop").await?;
    let id = begin_and_freeze(&mut cluster).await?;
    // It keeps its length.
    let copy = packs(to.path(), "-blobs-")?.pop_first().context("no pack")?;
    let damaged = fs::read(&copy)?.into_iter().rev().collect::<Vec<_>>();
    fs::write(&copy, &damaged)?;
    cluster.launcher().thaw(0);
    let reason = has_state(&cluster, &id, "failed").await?.reason.unwrap_or_default();
    ensure!(reason.contains("after pruning") && reason.contains("it was changed"), "{reason}");

    back_up(&cluster, 0).await?;
    same("the check", check(to.path(), None).await?.code, Some(0))?;
    back_up(&cluster, 0).await?;
    same("the pack of the failed backup", copy.exists(), false)
}

#[tier::faults]
async fn a_kill_after_pruning_leaves_the_only_backup_until_the_new_one_is_complete() -> Result<()> {
    let to = tempfile::tempdir()?;
    let mut cluster =
        Cluster::start(1, options(to.path()).set("backup.retained_backups=1")).await?;
    store(&cluster, TEXT).await?;
    let good = back_up(&cluster, 0).await?;
    restart_with(&mut cluster, "backup-check=stop").await?;
    let id = begin_and_freeze(&mut cluster).await?;
    cluster.kill(0).await?;
    let newest = check(to.path(), None).await?;
    ensure!(newest.code == Some(0) && newest.stdout.contains(&good.id), "{newest:?}");

    restart_with(&mut cluster, "").await?;
    let next = has_state(&cluster, &id, "complete").await?;
    let listed = cluster.admin(0)?.backups().await?.body.data;
    same("backups", listed.into_iter().map(|backup| backup.id).collect(), vec![next.id])
}

#[tier::faults]
async fn a_backup_without_files_of_models_restores_with_a_flag() -> Result<()> {
    let to = tempfile::tempdir()?;
    let old = Cluster::start(1, options(to.path())).await?;
    serve(&old, "encoder", bundle("vector.tar")?).await?;
    let id = store(&old, TEXT).await?;
    back_up(&old, 0).await?;
    packs(to.path(), "-0-blobs-")?.iter().try_for_each(fs::remove_file)?;
    let refused = check(to.path(), None).await?;
    same("exit code", refused.code, Some(5))?;
    for part in ["model encoder@1", "--without-models"] {
        ensure!(refused.stderr.contains(part), "{refused:?}");
    }
    let home = tempfile::tempdir()?;
    let restored =
        restore_with(to.path(), &home.path().join("data"), &["--without-models"]).await?;
    same("lost", &restored["lost"], &json!([{"tenant_id": null, "owner": "model encoder@1"}]))?;

    let cluster = revived(old, to.path(), &["--without-models"], options(to.path())).await?;
    eventually("a search", WITHIN, async || {
        let found = send(&cluster, "POST /v1/search", json!({"query": "rent"})).await?;
        same("the hit", &found["data"][0]["document_id"], &json!(id))
    })
    .await?;
    same("lost blobs", back_up(&cluster, 0).await?.lost_blobs, 0)?;
    same(
        "the same file again",
        crate::models::upload(&cluster, 0, "encoder", "vector.tar").await?,
        2,
    )
}

#[tier::faults]
async fn a_text_that_is_lost_everywhere_is_named_and_the_rest_is_restored() -> Result<()> {
    let to = tempfile::tempdir()?;
    let mut old = Cluster::start(1, options(to.path())).await?;
    let lost = store(&old, TEXT).await?;
    let kept = store(&old, "The rent of flat 3 is due weekly.").await?;
    old.wait_checkpoints().await?;
    old.stop(0).await?;
    same("damaged blobs", flip_bit_in_blobs(&old.data(0), "flat 2")?, 1)?;
    old.restart(0).await?;
    let named = format!("document {lost} of {}", old.tenant()?.id);
    // The backup begins while the log has the only copy of this text.
    let last = store(&old, "The rent of flat 4 is paid.").await?;
    let ended = against(&old, &["cluster", "backup", "--wait"]).await?;
    ensure!(ended.code == Some(0) && ended.stdout.contains(&format!("lost: {named}")), "{ended:?}");
    let backup = old.admin(0)?.backups().await?.body.data.pop().context("no backup")?;
    same("lost", backup.lost.iter().map(ToString::to_string).collect(), vec![named])?;

    let cluster = revived(old, to.path(), &[], options(to.path())).await?;
    send(&cluster, &format!("GET /v1/documents/{kept}?text=true"), json!(null)).await?;
    let last = send(&cluster, &format!("GET /v1/documents/{last}?text=true"), json!(null)).await?;
    same("the last text", text(&last, "text")?.as_str(), "The rent of flat 4 is paid.")?;
    same("lost blobs of the next backup", back_up(&cluster, 0).await?.lost_blobs, 1)?;
    let key = &cluster.tenant()?.api_key;
    let target = format!("/v1/documents/{lost}?text=true");
    call(&cluster, 0, key, "GET", &target, None).await?.problem(410, "content_lost").map(drop)
}

#[tier::faults]
async fn a_missing_directory_is_named_and_a_backup_works_once_it_exists() -> Result<()> {
    let parent = tempfile::tempdir()?;
    let to = parent.path().join("share");
    let cluster = Cluster::start(1, options(&to)).await?;
    let cause = format!("the directory {} does not exist on this node", to.display());
    for command in ["backup", "backups"] {
        let ended = against(&cluster, &["cluster", command]).await?;
        ensure!(ended.code != Some(0) && ended.stderr.contains(&cause), "{command}: {ended:?}");
    }
    let answer = operator(&cluster, 0, "POST", "/admin/v1/backups", Some(&json!({}))).await?;
    answer.problem(409, "conflict")?;
    fs::create_dir(&to)?;
    back_up(&cluster, 0).await.map(drop)
}
