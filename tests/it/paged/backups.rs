//! A cluster without a backup, a location that is not shared, and a backup that a wrong clock has dated ahead.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use tests::{Cluster, Options};

use super::{WITHIN, is_cured, is_reported};
use crate::backup::skep::against;
use crate::backup::{back_up, options, revived};
use crate::stage::{NODES, call, eventually, same, text};

#[tier::faults]
async fn a_missing_backup_and_a_location_that_is_not_shared_are_reported() -> Result<()> {
    let homes = [tempfile::tempdir()?, tempfile::tempdir()?, tempfile::tempdir()?];
    let own = |home: &tempfile::TempDir| {
        vec!["--set".to_owned(), format!("backup.location={}", home.path().display())]
    };
    let options =
        Options { arguments: homes.iter().map(own).collect(), ..Options::default().patient() };
    let cluster = Cluster::start(NODES, options).await?;
    is_reported(&cluster, 0, "no_backup", "the cluster has no complete backup yet").await?;

    let leader = cluster.admin(0)?.cluster().await?.body.leader;
    let leader = leader.and_then(|id| cluster.index_of(&id)).context("no leader")?;
    let other = (leader + 1) % NODES;
    let id = cluster.admin(other)?.begin_backup(&client::new_idempotency_key()).await?.body.id;
    is_cured(&cluster, leader, "no_backup").await?;
    is_reported(&cluster, other, "backup_location", "backup.location is not shared").await?;
    let admin = cluster.admin(other)?;
    for refusal in [admin.backup(&id).await.err(), admin.backups().await.err()] {
        let refusal = refusal.context("the other node has the backup")?.to_string();
        ensure!(refusal.contains("is not shared"), "{refusal}");
    }
    Ok(())
}

#[tier::faults]
async fn a_backup_from_the_future_is_older_than_later_ones_and_delays_none() -> Result<()> {
    let to = tempfile::tempdir()?;
    let two = options(to.path()).set("backup.retained_backups=2");
    let mut cluster = Cluster::start(1, two.clone().with_test_clock()).await?;
    cluster.advance_clock(Duration::from_hours(365 * 24))?;
    // The cluster's time follows the clock within a moment.
    let next_year = (jiff::Timestamp::now() + Duration::from_hours(300 * 24)).to_string();
    let ahead = eventually("a backup of next year", WITHIN, async || {
        let backup = back_up(&cluster, 0).await?;
        ensure!(backup.started_at > next_year, "{backup:?}");
        Ok(backup.id)
    })
    .await?;
    store(&cluster).await?;

    cluster.kill(0).await?;
    let hourly = ("SKEP_BACKUP_INTERVAL_S".to_owned(), "3600".to_owned());
    cluster.launcher().set_variables(0, vec![hourly]);
    cluster.restart(0).await?;
    is_reported(&cluster, 0, "time_ahead", "is ahead").await?;
    let complete = async |cluster: &Cluster| {
        let all = cluster.admin(0)?.backups().await?.body.data.into_iter();
        anyhow::Ok(Vec::from_iter(all.filter(|it| it.state == "complete").map(|it| it.id)))
    };
    let scheduled = eventually("a scheduled backup", WITHIN, async || {
        let ids = complete(&cluster).await?;
        same("the older backup", ids.get(1), Some(&ahead))?;
        Ok(ids[0].clone())
    })
    .await?;

    let document = store(&cluster).await?;
    let last = back_up(&cluster, 0).await?.id;
    same("the retained backups", complete(&cluster).await?, vec![last, scheduled])?;
    same("resume", against(&cluster, &["cluster", "resume"]).await?.code, Some(0))?;
    let cluster = revived(cluster, to.path(), &[], two).await?;
    call(&cluster, 0, &cluster.tenant()?.api_key, "GET", &document, None).await?.ok(200).map(drop)
}

/// Returns the path of a new document.
async fn store(cluster: &Cluster) -> Result<String> {
    let key = &cluster.tenant()?.api_key;
    let body = json!({"text": "Minutes."});
    let stored = call(cluster, 0, key, "POST", "/v1/documents", Some(&body)).await?.ok(201)?;
    Ok(format!("/v1/documents/{}", text(&stored, "id")?))
}
