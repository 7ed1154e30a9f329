//! Tests of the blob store on disk: packs, restarts, damage, full disks and garbage collection.

use std::path::Path;

use bytes::Bytes;
use futures::future::join_all;
use protocol::{Digest, NodeId, TenantId};

use super::disk::Disk;
use super::error::is_full;
use super::{BlobError, pack};

const TENANT: TenantId = TenantId(9);

fn content(number: usize) -> Bytes {
    Bytes::from(format!("content {number}").repeat(number % 40))
}

async fn put(disk: &Disk, content: Bytes) -> Digest {
    let digest = Digest::blake3(&content);
    disk.write(TENANT, digest, content).await.unwrap();
    digest
}

async fn has_all(disk: &Disk, contents: impl IntoIterator<Item = Bytes>) -> bool {
    let read = contents.into_iter().map(|content| async move {
        let digest = Digest::blake3(&content);
        disk.has(TENANT, digest) && disk.read(TENANT, digest).await.unwrap() == Some(content)
    });
    join_all(read).await.into_iter().all(|has| has)
}

fn packs(dir: &Path) -> Vec<u32> {
    pack::numbers(dir).unwrap()
}

/// Changes a byte of this content in the first pack that has it.
fn rot(dir: &Path, content: &[u8]) {
    for number in packs(dir) {
        let path = pack::path(dir, number);
        let mut bytes = std::fs::read(&path).unwrap();
        let at = bytes.windows(content.len()).position(|window| window == content);
        if let Some(at) = at {
            bytes[at] ^= 1;
            return std::fs::write(&path, bytes).unwrap();
        }
    }
    panic!("no pack has it");
}

#[tokio::test]
async fn blobs_that_come_at_a_time_share_a_pack_and_are_there_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let all = || (0..500).map(content);
    for _ in 0..3 {
        let disk = Disk::open(dir.path()).unwrap();
        join_all(all().map(|content| put(&disk, content))).await;
        assert!(has_all(&disk, all()).await);
        assert!(!disk.has(TenantId(8), Digest::blake3(content(1))), "of another tenant");
        drop(disk);
        assert_eq!(packs(dir.path()), [0], "what is here is not written again");
    }
}

#[tokio::test]
async fn a_blob_that_has_rotted_is_an_error_once_and_can_be_written_again() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Disk::open(dir.path()).unwrap();
    let (good, bad) = (content(3), content(5));
    put(&disk, good.clone()).await;
    let digest = put(&disk, bad.clone()).await;
    rot(dir.path(), &bad);
    let error = disk.read(TENANT, digest).await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
    assert_eq!(disk.read(TENANT, digest).await.unwrap(), None);
    assert!(!disk.has(TENANT, digest));
    put(&disk, bad.clone()).await;
    assert!(has_all(&disk, [good.clone(), bad.clone()]).await);
    drop(disk);
    assert!(has_all(&Disk::open(dir.path()).unwrap(), [good, bad]).await, "the newer one counts");
}

#[tokio::test]
async fn storing_a_blob_again_heals_damage_that_no_read_has_found() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Disk::open(dir.path()).unwrap();
    put(&disk, content(5)).await;
    rot(dir.path(), &content(5));
    put(&disk, content(5)).await;
    assert!(has_all(&disk, [content(5)]).await);
    assert_eq!(disk.corruptions(), 1);
}

/// Ends a round in which no further blob was marked as used.
async fn sweep(disk: &Disk) -> std::io::Result<usize> {
    disk.sweep(1, |tenant| (tenant == TENANT).then_some(1)).await
}

#[tokio::test]
async fn a_sweep_keeps_referenced_and_young_blobs_and_frees_the_rest() {
    let dir = tempfile::tempdir().unwrap();
    drop(stored(dir.path(), 0..30).await);
    // The second start closed the pack, so that it can be emptied.
    let disk = stored(dir.path(), 30..32).await;
    assert_eq!(sweep(&disk).await.unwrap(), 0, "all were found or written in this round");
    assert_eq!(disk.sweep(1, |_| None).await.unwrap(), 0, "blobs of tenants without a list stay");
    assert_eq!(disk.sweep(1, |_| Some(3)).await.unwrap(), 0, "two rounds are not three");
    for number in [7, 8] {
        assert!(disk.mark_used(TENANT, Digest::blake3(content(number))));
    }
    put(&disk, content(32)).await;
    assert_eq!(sweep(&disk).await.unwrap(), 30);
    assert!(has_all(&disk, [7, 8, 32].map(content)).await);
    assert!(!disk.has(TENANT, Digest::blake3(content(9))));
    assert_eq!((disk.held().0, packs(dir.path())), (3, vec![1]));
    let kept: usize = [7, 8, 32].map(|number| content(number).len()).iter().sum();
    assert_eq!(disk.held_by(TENANT), kept as u64);
    drop(disk);
    let disk = Disk::open(dir.path()).unwrap();
    assert!(has_all(&disk, [7, 8, 32].map(content)).await);
    sweep(&disk).await.unwrap();
    // A start finds blobs again that were removed only from the index.
    assert_eq!(sweep(&disk).await.unwrap(), 5);
    assert_eq!((disk.held(), packs(dir.path())), ((0, 0), vec![]));
}

async fn stored(dir: &Path, numbers: std::ops::Range<usize>) -> Disk {
    let disk = Disk::open(dir).unwrap();
    for number in numbers {
        put(&disk, content(number)).await;
    }
    disk
}

#[tokio::test]
async fn a_write_that_fails_says_so_and_the_next_one_is_in_another_pack() {
    let dir = tempfile::tempdir().unwrap();
    let blobs = dir.path().join("blobs");
    let disk = Disk::open(&blobs).unwrap();
    let away = dir.path().join("away");
    std::fs::rename(&blobs, &away).unwrap();
    let (one, digest) = (content(1), Digest::blake3(content(1)));
    disk.write(TENANT, digest, one.clone()).await.unwrap_err();
    assert!(!disk.has(TENANT, digest), "what failed is not believed");
    std::fs::rename(&away, &blobs).unwrap();
    put(&disk, one.clone()).await;
    assert!(has_all(&disk, [one]).await);
    assert_eq!(packs(&blobs), [1]);
}

#[tokio::test]
async fn a_pack_that_cannot_be_read_is_left_out_and_stays() {
    let dir = tempfile::tempdir().unwrap();
    let one = put(&Disk::open(dir.path()).unwrap(), content(1)).await;
    // Opening a directory as a file fails, as with a sector that cannot be read.
    let bad = pack::path(dir.path(), 1);
    std::fs::create_dir(&bad).unwrap();
    let disk = Disk::open(dir.path()).unwrap();
    assert!(disk.has(TENANT, one));
    put(&disk, content(2)).await;
    assert!(has_all(&disk, [1, 2].map(content)).await);
    sweep(&disk).await.unwrap();
    assert_eq!(packs(dir.path()), [0, 1, 2]);
}

#[tokio::test]
async fn a_later_sweep_deletes_the_rest_of_a_pack() {
    let dir = tempfile::tempdir().unwrap();
    // A pack that was torn in its first blob.
    std::fs::write(pack::path(dir.path(), 0), [0; 200]).unwrap();
    put(&Disk::open(dir.path()).unwrap(), content(1)).await;
    let disk = Disk::open(dir.path()).unwrap();
    // A directory stands for a file that cannot be deleted.
    let (path, away) = (pack::path(dir.path(), 1), dir.path().join("away"));
    std::fs::rename(&path, &away).unwrap();
    std::fs::create_dir(&path).unwrap();
    sweep(&disk).await.unwrap();
    sweep(&disk).await.unwrap_err();
    std::fs::remove_dir(&path).unwrap();
    std::fs::rename(&away, &path).unwrap();
    assert_eq!(sweep(&disk).await.unwrap(), 0);
    assert_eq!(packs(dir.path()), [0; 0]);
}

#[test]
fn full_disks_are_the_reason_only_if_room_there_would_have_been_enough() {
    let message = |synced, full: &[u64]| {
        let full = full.iter().map(|&node| NodeId(node)).collect();
        BlobError::not_synced(synced, 2, full).to_string()
    };
    assert_eq!(message(1, &[]), "1 of 2 replicas have synced the blob");
    assert_eq!(message(0, &[2]), "0 of 2 replicas have synced the blob");
    assert_eq!(message(1, &[2]), "no room on the disk of n2: 1 of 2 replicas have synced the blob");
    let two = "no room on the disk of n1, n2: 0 of 2 replicas have synced the blob";
    assert_eq!(message(0, &[1, 2]), two);
}

#[test]
fn a_full_disk_and_a_used_up_quota_are_known_by_their_texts() {
    use rustix::io::Errno;
    let text = |errno: Errno| std::io::Error::from(errno).to_string();
    assert!(is_full(&text(Errno::NOSPC)) && is_full(&text(Errno::DQUOT)));
    assert!(!is_full(&text(Errno::IO)) && !is_full(&text(Errno::ACCESS)));
}

/// Eight packs of 40 blobs; runs list all but the last one.
async fn with_runs(dir: &Path) -> (Disk, Vec<Bytes>) {
    let all: Vec<Bytes> = (0..320).map(|number| format!("blob {number}").into()).collect();
    for pack in all.chunks(40) {
        let disk = Disk::open(dir).unwrap();
        join_all(pack.iter().map(|content| put(&disk, content.clone()))).await;
    }
    let disk = Disk::open(dir).unwrap();
    assert_eq!(pack::numbered(dir, "run").unwrap().len(), 3, "of 4, 2 and 1 packs");
    (disk, all)
}

#[tokio::test]
async fn blobs_in_runs_are_found_swept_and_moved() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, all) = with_runs(dir.path()).await;
    assert!(has_all(&disk, all.clone()).await);
    assert!(!disk.has(TenantId(8), Digest::blake3(&all[0])), "of another tenant");
    sweep(&disk).await.unwrap();
    let kept = || all.iter().step_by(10).cloned();
    assert!(kept().all(|content| disk.mark_used(TENANT, Digest::blake3(content))));
    assert_eq!(sweep(&disk).await.unwrap(), 288);
    drop(disk);
    let disk = Disk::open(dir.path()).unwrap();
    assert_eq!((disk.held().0, packs(dir.path())), (32, vec![8]));
    assert!(has_all(&disk, kept()).await && !disk.has(TENANT, Digest::blake3(&all[1])));
}

#[tokio::test]
async fn a_damaged_run_loses_no_blob_and_is_made_again() {
    for is_in_footer in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (_, all) = with_runs(dir.path()).await;
        let run =
            dir.path().join(format!("{:010}.run", pack::numbered(dir.path(), "run").unwrap()[0]));
        let mut bytes = std::fs::read(&run).unwrap();
        let at = if is_in_footer { bytes.len() - 9 } else { 720 };
        bytes[at] ^= 0x80;
        std::fs::write(&run, bytes).unwrap();
        let disk = Disk::open(dir.path()).unwrap();
        assert_eq!(has_all(&disk, all.clone()).await, is_in_footer);
        assert_eq!(sweep(&disk).await.is_ok(), is_in_footer);
        drop(disk);
        assert!(has_all(&Disk::open(dir.path()).unwrap(), all).await);
    }
}
