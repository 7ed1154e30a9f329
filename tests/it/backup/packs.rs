//! Backups share their packs: the next one replaces those that are damaged, and pruning deletes exactly the unused ones.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use protocol::Digest;
use serde_json::{Value, json};
use tests::Cluster;

use super::skep::check;
use super::{back_up, folder, options, restart_with, revived, send};
use crate::stage::{same, text};

/// Damages a file that has this content.
type Fault = fn(&Path, Vec<u8>) -> std::io::Result<()>;

/// The packs whose names have a text, such as `-blobs-`.
pub(crate) fn packs(to: &Path, part: &str) -> Result<BTreeSet<PathBuf>> {
    let all = fs::read_dir(folder(to, "packs")?)?.flatten();
    let is_wanted = |name: &str| name.contains(part) && !name.contains('#');
    Ok(all.filter(|it| is_wanted(&it.file_name().to_string_lossy())).map(|it| it.path()).collect())
}

pub(super) async fn store(cluster: &Cluster, content: &str) -> Result<String> {
    text(&send(cluster, "POST /v1/documents", json!({"text": content})).await?, "id")
}

pub(super) async fn has_text(cluster: &Cluster, id: &str, content: &str) -> Result<()> {
    let read = send(cluster, &format!("GET /v1/documents/{id}?text=true"), Value::Null).await?;
    same(id, text(&read, "text")?.as_str(), content)
}

async fn all_are_sound(cluster: &Cluster, to: &Path) -> Result<()> {
    for backup in cluster.admin(0)?.backups().await?.body.data {
        let ended = check(to, Some(&backup.id)).await?;
        ensure!(ended.code == Some(0), "{ended:?}");
    }
    Ok(())
}

#[tier::faults]
async fn the_next_backup_replaces_a_pack_that_is_deleted_cut_off_or_changed() -> Result<()> {
    let to = tempfile::tempdir()?;
    let cluster = Cluster::start(1, options(to.path()).set("backup.retained_backups=2")).await?;
    store(&cluster, "The rent is due monthly.").await?;
    back_up(&cluster, 0).await?;
    let faults: [Fault; 3] = [
        |pack, _| fs::remove_file(pack),
        |pack, bytes| fs::write(pack, &bytes[..bytes.len() - 1]),
        |pack, bytes| {
            fs::write(pack, [&bytes[..bytes.len() - 1], &[!bytes[bytes.len() - 1]]].concat())
        },
    ];
    let mut damaged = BTreeSet::new();
    for fault in faults {
        for pack in &packs(to.path(), "")? - &damaged {
            fault(&pack, fs::read(&pack)?)?;
            damaged.insert(pack);
        }
        same("the damaged backup", check(to.path(), None).await?.code, Some(5))?;
        back_up(&cluster, 0).await?;
        same("the next one", check(to.path(), None).await?.code, Some(0))?;
    }
    back_up(&cluster, 0).await?;
    same("damaged packs", &packs(to.path(), "")? & &damaged, BTreeSet::new())
}

#[tier::faults]
async fn erased_content_leaves_with_its_last_backup_and_deleted_content_half_a_day_later()
-> Result<()> {
    const NOISE_BYTES: u64 = 500 * 32;
    let to = tempfile::tempdir()?;
    let options = options(to.path()).set("backup.retained_backups=2").with_test_clock();
    let cluster = Cluster::start(1, options).await?;
    let mut ids = Vec::new();
    for name in ["erased", "deleted", "kept"] {
        let noise = (0..500).map(|it| Digest::of(format!("{name}{it}")).to_string());
        ids.push(store(&cluster, &noise.collect::<Vec<_>>().join(" ")).await?);
    }
    // The number of texts in the location, once the earlier backups are pruned.
    let texts = async || {
        for _ in 0..2 {
            back_up(&cluster, 0).await?;
        }
        all_are_sound(&cluster, to.path()).await?;
        let sizes = packs(to.path(), "-blobs-")?.into_iter().filter_map(|it| it.metadata().ok());
        anyhow::Ok(sizes.map(|it| it.len()).sum::<u64>() / NOISE_BYTES)
    };
    same("at first", texts().await?, 3)?;
    let erasure = send(&cluster, "POST /v1/erasures", json!({"documents": [ids[0]]})).await?;
    crate::erasures::completed(&cluster.clients()?, &text(&erasure, "id")?).await?;
    let entries = || anyhow::Ok(fs::read_dir(folder(to.path(), "journal")?)?.count());
    same("entries of the journal", entries()?, 1)?;
    same("after the erasure", (texts().await?, entries()?), (2, 0))?;
    send(&cluster, &format!("DELETE /v1/documents/{}", ids[1]), Value::Null).await?;
    same("after the deletion", texts().await?, 2)?;
    cluster.advance_clock(Duration::from_hours(13))?;
    crate::stage::eventually("the compaction", super::WITHIN, async || {
        same("texts", texts().await?, 1)
    })
    .await
}

#[tier::faults]
async fn small_packs_are_merged_and_a_backup_outlives_those_before_it() -> Result<()> {
    let to = tempfile::tempdir()?;
    let old = Cluster::start(1, options(to.path()).set("backup.retained_backups=3")).await?;
    let mut ids = Vec::new();
    for number in 0..21 {
        ids.push(store(&old, &format!("Minutes {number}.")).await?);
        let backup = back_up(&old, 0).await?;
        if number == 19 {
            // An operator deletes the backup between two others.
            back_up(&old, 0).await?;
            fs::remove_dir_all(folder(to.path(), &backup.id)?)?;
        }
    }
    let left = packs(to.path(), "-blobs-")?;
    ensure!(left.len() <= 8, "{left:?}");
    all_are_sound(&old, to.path()).await?;
    let cluster = revived(old, to.path(), &[], options(to.path())).await?;
    for (number, id) in ids.iter().enumerate() {
        has_text(&cluster, id, &format!("Minutes {number}.")).await?;
    }
    Ok(())
}

#[tier::faults]
async fn backups_without_packs_stay_sound_beside_later_ones_and_give_them_a_lost_text() -> Result<()>
{
    const TEXT: &str = "The rent of flat 2 is due monthly.";
    let to = tempfile::tempdir()?;
    let mut old = Cluster::start(1, options(to.path()).set("backup.retained_backups=2")).await?;
    restart_with(&mut old, "packs=off").await?;
    let id = store(&old, TEXT).await?;
    back_up(&old, 0).await?;
    back_up(&old, 0).await?;
    old.wait_checkpoints().await?;
    old.stop(0).await?;
    same("damaged blobs", tests::damage::flip_bit_in_blobs(&old.data(0), "flat 2")?, 1)?;
    restart_with(&mut old, "").await?;
    same("lost blobs", back_up(&old, 0).await?.lost_blobs, 0)?;
    all_are_sound(&old, to.path()).await?;
    back_up(&old, 0).await?;
    folder(to.path(), "blobs").err().context("the blobs of pruned backups are still there")?;
    has_text(&revived(old, to.path(), &[], options(to.path())).await?, &id, TEXT).await
}
