//! Cuts the rows of a state into chunks. Each row decides by its own name whether it ends one, so a changed row changes
//! one chunk, and the others are those of the last backup.

use bytes::Bytes;
use protocol::{Digest, TenantId, codec};
use raft::backup::{BackupKeys, Row};
use serde::{Deserialize, Serialize};

use super::pack::ZSTD_LEVEL;

/// Each changed shard stores the digests of all its chunks, and each changed row a chunk.
const MEAN_BYTES: usize = 128 << 10;
const BYTES_MAX: usize = 1 << 20;
const PLACE: &[u8] = b"chunk";

/// Consecutive rows of one table, in runs of one owner.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    table: u8,
    runs: Vec<(TenantId, Vec<Row>)>,
    bytes: usize,
    has_ended: bool,
}

/// A run, compressed and encrypted with the key of its owner.
#[derive(Serialize, Deserialize)]
struct SealedRun {
    owner: TenantId,
    rows: u64,
    bytes: u64,
    /// Empty if the owner was erased before.
    encrypted: Bytes,
}

/// The content of a stored chunk.
#[derive(Debug, Default)]
pub(super) struct Opened {
    pub(super) table: u8,
    pub(super) rows: Vec<Row>,
    /// The number of further rows, whose owners are erased.
    pub(super) erased: u64,
}

impl Chunk {
    /// Adds a row. If it begins a new chunk, returns the one before.
    pub(super) fn push(&mut self, owner: TenantId, row: Row) -> Option<Self> {
        let table = row.0.first().copied().unwrap_or_default();
        let ended = if self.has_ended || table != self.table { self.end() } else { None };
        let [a, b, c, d, ..] = Digest::blake3(&row.0).0;
        let lot = u32::from_le_bytes([a, b, c, d]) as usize % MEAN_BYTES;
        self.table = table;
        self.bytes += bytes_of(&row);
        self.has_ended = lot < bytes_of(&row) || self.bytes >= BYTES_MAX;
        match self.runs.last_mut().filter(|(last, _)| *last == owner) {
            Some((_, rows)) => rows.push(row),
            None => self.runs.push((owner, vec![row])),
        }
        ended
    }

    pub(super) fn end(&mut self) -> Option<Self> {
        Some(std::mem::take(self)).filter(|chunk| !chunk.runs.is_empty())
    }

    /// It covers the keys too, so that a chunk is written again after a rotation.
    pub(super) fn digest(&self, keys: &BackupKeys) -> Digest {
        let mut text = Vec::with_capacity(2 * self.bytes);
        for (owner, rows) in &self.runs {
            text.extend(owner.0.to_le_bytes());
            text.extend(keys.provide(*owner).map(|key| key.0).unwrap_or_default());
            text.extend((rows.len() as u32).to_le_bytes());
            for part in rows.iter().flat_map(|(name, value)| [name, value]) {
                text.extend((part.len() as u32).to_le_bytes());
                text.extend_from_slice(part);
            }
        }
        Digest::blake3(text)
    }

    pub(super) fn seal(&self, keys: &BackupKeys) -> Option<Bytes> {
        let mut compressor = zstd::bulk::Compressor::new(ZSTD_LEVEL).ok()?;
        let mut runs = Vec::new();
        for (owner, rows) in &self.runs {
            let plain = codec::encode(rows).ok()?;
            let encrypted = keys.encrypt(*owner, PLACE, &compressor.compress(&plain).ok()?);
            runs.push(SealedRun {
                owner: *owner,
                rows: rows.len() as u64,
                bytes: plain.len() as u64,
                encrypted: encrypted.unwrap_or_default().into(),
            });
        }
        codec::encode(&(self.table, runs)).ok().map(Bytes::from)
    }
}

/// `None` if the chunk is damaged or a key is missing.
pub(super) fn open(keys: &BackupKeys, sealed: &[u8]) -> Option<Opened> {
    let (table, runs): (u8, Vec<SealedRun>) = codec::decode(sealed).ok()?;
    let mut decompressor = zstd::bulk::Decompressor::new().ok()?;
    let mut opened = Opened { table, ..Opened::default() };
    for SealedRun { owner, rows, bytes, encrypted } in runs {
        if keys.is_erased(owner) {
            opened.erased += rows;
            continue;
        }
        let compressed = keys.decrypt(owner, PLACE, &encrypted).ok()?;
        let plain = decompressor.decompress(&compressed, bytes as usize).ok()?;
        opened.rows.extend(codec::decode::<Vec<Row>>(&plain).ok()?);
    }
    Some(opened)
}

pub(super) fn bytes_of((name, value): &Row) -> usize {
    name.len() + value.len()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn row(number: u32) -> Row {
        ([&[20], &number.to_be_bytes()[..]].concat().into(), vec![1; 1_000].into())
    }

    /// Each thousand has an owner.
    fn chunks(numbers: impl Iterator<Item = u32>) -> Vec<Chunk> {
        let mut open = Chunk::default();
        let owner = |number| TenantId(u128::from(number / 1_000 + 1_u32));
        let mut all: Vec<_> = numbers.filter_map(|it| open.push(owner(it), row(it))).collect();
        all.extend(open.end());
        all
    }

    fn digests(keys: &BackupKeys, numbers: impl Iterator<Item = u32>) -> BTreeSet<Digest> {
        chunks(numbers).iter().map(|chunk| chunk.digest(keys)).collect()
    }

    #[test]
    fn a_deleted_row_changes_one_chunk_and_a_new_key_those_of_its_tenant() {
        let keys = BackupKeys::default();
        let before = digests(&keys, 0..5_000);
        assert!((25..60).contains(&before.len()), "{}", before.len());
        for deleted in [0, 77, 2_500] {
            let after = digests(&keys, (0..5_000).filter(|&it| it != deleted));
            assert_eq!(after.difference(&before).count(), 1);
        }
        keys.rotate(TenantId(1));
        assert_eq!(digests(&keys, 0..5_000).difference(&before).count(), chunks(0..1_000).len());
    }

    #[test]
    fn chunks_give_their_rows_back_and_count_those_of_an_erased_tenant() {
        let keys = BackupKeys::default();
        let sealed: Vec<_> = chunks(900..1_100).iter().map(|it| it.seal(&keys).unwrap()).collect();
        keys.erase(TenantId(1));
        let opened = || sealed.iter().map(|it| open(&keys, it).unwrap());
        assert_eq!(opened().map(|it| it.erased).sum::<u64>(), 100);
        assert!(opened().flat_map(|it| it.rows).eq((1_000..1_100).map(row)));
    }
}
