//! The backup locations of a region and of its standby, of which one is always unused.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use client::documents::NewDocument;
use launch::regions::{create_tenant, settled};
use tests::Cluster;

use super::{layout, restore_in_eu, says};
use crate::stage::{call, on_nodes, operator, same, text};

#[tier::faults]
async fn rotation_deletion_and_pruning_reach_the_location_that_a_promotion_has_left() {
    let places = tempfile::tempdir().unwrap();
    let [shared, of_eu] = ["shared", "eu"].map(|name| places.path().join(name));
    [&shared, &of_eu].into_iter().try_for_each(std::fs::create_dir).unwrap();
    let mut options = layout(&["eu", "us", "ap"])
        .patient()
        .set(&format!("backup.location={}", shared.display()))
        .set("backup.retained_backups=2");
    options.arguments[0]
        .extend(["--set".to_owned(), format!("backup.region_location={}", of_eu.display())]);
    on_nodes(3, options, async |cluster| {
        let admin = cluster.admin(2)?;
        let part = format!("regions/eu/{}", admin.cluster().await?.cluster_id);
        let [unused, used] = [&of_eu, &shared].map(|place| place.join(&part));
        admin.put_region("eu", 1, Some("us")).await?;
        settled(&admin, "eu", "eu").await?;
        let kept = create_tenant(&admin, "kept", "eu").await?;
        let deleted = create_tenant(&admin, "deleted", "eu").await?;
        for tenant in [&kept, &deleted] {
            cluster
                .client_of(2, &tenant.api_key)?
                .create_document(&NewDocument::of("Combs."))
                .await?;
        }
        let first = back_up(cluster).await?;
        says(cluster, 2, "cluster promote us --region eu", 0, "Nothing is lost").await?;
        settled(&admin, "eu", "us").await?;

        let before = files(&unused.join("keys"));
        says(cluster, 2, "cluster rotate-keys --wait", 0, "were rotated").await?;
        let after = files(&unused.join("keys"));
        ensure!(!after.is_empty() && after.iter().all(|file| !before.contains(file)), "{after:?}");

        operator(cluster, 2, "DELETE", &format!("/v1/tenants/{}", deleted.id), None)
            .await?
            .ok(200)?;
        back_up(cluster).await?;
        let command = format!(
            "cluster restore --from {} --backup {first} --region eu={}",
            shared.display(),
            of_eu.display()
        );
        let restored = restore_in_eu(cluster, &command).await?;
        for (tenant, status) in [(&kept, 200), (&deleted, 401)] {
            same(
                "status",
                call(&restored, 0, &tenant.api_key, "GET", "/v1/documents", None).await?.status,
                status,
            )?;
        }
        drop(restored);

        let retained = [back_up(cluster).await?, back_up(cluster).await?];
        same("the unused location", files(&unused), Vec::new())?;
        let mut left = files(&used);
        let stays = retained.iter().map(String::as_str).chain(["packs", "keys"]);
        stays.for_each(|folder| left.retain(|file| !file.starts_with(used.join(folder))));
        same("files of pruned backups", left, Vec::new())?;
        says(
            cluster,
            2,
            &format!("cluster restore --check --from {} --region eu", shared.display()),
            0,
            "sound",
        )
        .await
    })
    .await;
}

/// Makes a backup, and returns its id.
async fn back_up(cluster: &Cluster) -> Result<String> {
    says(cluster, 2, "cluster backup --wait", 0, "complete").await?;
    let listed = operator(cluster, 2, "GET", "/admin/v1/backups", None).await?.ok(200)?;
    text(&listed["data"][0], "id")
}

/// All files below a folder.
fn files(path: &Path) -> Vec<PathBuf> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().flat_map(|entry| files(&entry.path())).collect(),
        Err(_) => Vec::from_iter(path.is_file().then(|| path.to_owned())),
    }
}
