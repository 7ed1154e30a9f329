//! Sorted runs: immutable files that list the blobs of some packs in the order of their names. A lookup reads one
//! block. Names are hashes, so a B-tree would write a page for each new blob; a run is written once, front to back.
//!
//! Layout: entries of a fixed size with a checksum each, the first 8 bytes of each block, the packs as a frame of the
//! codec, and the length of that frame. A run can always be made again from the packs.

use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::PathBuf;

use bytes::{Buf as _, BufMut as _};
use protocol::{Digest, TenantId, codec};
use serde::{Deserialize, Serialize};

const NAME_BYTES: usize = 32 + 16;
const ENTRY_BYTES: usize = NAME_BYTES + 6 * 4;
/// Entries in a block of about 4 KiB.
const BLOCK_ENTRIES: usize = 56;
/// Blocks between two syncs, because the syncs of the log wait for the same disk.
const UNSYNCED_BLOCKS_MAX: usize = 256;

/// The name of a blob.
pub(super) type Name = (Digest, TenantId);
pub(super) type Entry = (Name, BlobLocation);

/// Location of a blob. Of two copies, the newer one is the greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BlobLocation {
    pub(super) pack: u32,
    /// Number of the blob in its pack.
    pub(super) slot: u32,
    pub(super) at: u32,
    pub(super) bytes: u32,
    /// Checksum of the content, as in its head.
    pub(super) sum: u32,
}

/// A pack whose blobs a run lists.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct ListedPack {
    pub(super) number: u32,
    pub(super) blobs: u32,
    /// Bytes of the blobs with their heads.
    pub(super) bytes: u64,
    /// See [`super::pack::stamp`].
    pub(super) stamp: (u64, i64),
}

/// The end of a run's file. `fences_sum` is the checksum over the first 8 bytes of all blocks.
#[derive(Debug, Serialize, Deserialize)]
struct Footer {
    entries: usize,
    fences_sum: u32,
    packs: Vec<ListedPack>,
}

/// An open file of a sorted run.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) path: PathBuf,
    pub(super) entries: usize,
    pub(super) packs: Vec<ListedPack>,
    file: File,
    /// The first bytes of each block.
    fences: Vec<[u8; 8]>,
}

impl Run {
    /// Writes entries that are in order. The file gets its name when it is durable.
    pub(super) fn write(
        path: PathBuf,
        packs: Vec<ListedPack>,
        sorted: impl Iterator<Item = io::Result<Entry>>,
    ) -> io::Result<Self> {
        let new = path.with_file_name("run.new");
        let file =
            OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        let written = fill(&file, packs, sorted).and_then(|()| std::fs::rename(&new, &path));
        // The rest of a failed attempt would take space that a full disk lacks.
        written.inspect_err(|_| drop(std::fs::remove_file(&new)))?;
        Self::open(path)
    }

    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        let file = File::open(&path)?;
        let mut end = file.metadata()?.len();
        let mut read_back = |bytes: usize| {
            end = end.checked_sub(bytes as u64).ok_or_else(damaged)?;
            let mut part = vec![0; bytes];
            file.read_exact_at(&mut part, end).map(|()| part)
        };
        let length = (read_back(4)?.as_slice().get_u32() as usize).min(codec::FRAME_BYTES_MAX);
        let Footer { entries, fences_sum, packs } =
            codec::decode(&read_back(length)?).map_err(|_| damaged())?;
        let fences = read_back(entries.div_ceil(BLOCK_ENTRIES) * 8)?;
        if crc32c::crc32c(&fences) != fences_sum {
            return Err(damaged());
        }
        Ok(Self { path, entries, packs, file, fences: fences.as_chunks().0.to_vec() })
    }

    /// Adds all locations of a blob to `found`.
    pub(super) fn find(&self, name: Name, found: &mut Vec<BlobLocation>) -> io::Result<()> {
        let fence = &name.0.0[..8];
        let first = self.fences.partition_point(|start| start.as_slice() < fence).saturating_sub(1);
        for block in first..self.fences.partition_point(|start| start.as_slice() <= fence) {
            let block = self.block(block)?;
            let entries = block.as_chunks::<ENTRY_BYTES>().0;
            let at = entries.partition_point(|entry| entry[..32] < name.0.0[..]);
            // The checksums of both neighbours prove that the search was not misled by damage.
            for entry in &entries[at.saturating_sub(1)..] {
                let (other, location) = decode(entry)?;
                if other > name {
                    return Ok(());
                }
                found.extend((other == name).then_some(location));
            }
        }
        Ok(())
    }

    /// All entries in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = io::Result<Entry>> {
        (0..self.fences.len()).flat_map(|block| match self.block(block) {
            Ok(block) => block.as_chunks().0.iter().map(decode).collect(),
            Err(error) => vec![Err(error)],
        })
    }

    fn block(&self, number: usize) -> io::Result<Vec<u8>> {
        let first = number * BLOCK_ENTRIES;
        let mut block = vec![0; BLOCK_ENTRIES.min(self.entries - first) * ENTRY_BYTES];
        self.file.read_exact_at(&mut block, (first * ENTRY_BYTES) as u64)?;
        Ok(block)
    }
}

/// The entries of two runs in order.
pub(super) fn merge(a: &Run, b: &Run) -> impl Iterator<Item = io::Result<Entry>> {
    let (mut a, mut b) = (a.iter().peekable(), b.iter().peekable());
    std::iter::from_fn(move || match (a.peek(), b.peek()) {
        (Some(Ok(of_a)), Some(Ok(of_b))) if of_b < of_a => b.next(),
        _ => a.next().or_else(|| b.next()),
    })
}

fn fill(
    file: &File,
    packs: Vec<ListedPack>,
    sorted: impl Iterator<Item = io::Result<Entry>>,
) -> io::Result<()> {
    let (mut out, mut fences, mut entries) = (BufWriter::new(file), Vec::new(), 0_usize);
    for entry in sorted {
        let entry = encode(entry?);
        if entries.is_multiple_of(BLOCK_ENTRIES) {
            fences.extend_from_slice(&entry[..8]);
        }
        out.write_all(&entry)?;
        entries += 1;
        if entries.is_multiple_of(BLOCK_ENTRIES * UNSYNCED_BLOCKS_MAX) {
            file.sync_data()?;
        }
    }
    let footer = Footer { entries, fences_sum: crc32c::crc32c(&fences), packs };
    let footer = codec::encode(&footer).map_err(io::Error::other)?;
    out.write_all(&fences)?;
    out.write_all(&footer)?;
    out.write_all(&(footer.len() as u32).to_be_bytes())?;
    out.flush()?;
    file.sync_data()
}

fn encode(
    ((digest, tenant), BlobLocation { pack, slot, at, bytes, sum }): Entry,
) -> [u8; ENTRY_BYTES] {
    let mut entry = [0; ENTRY_BYTES];
    let (body, mut checksum) = entry.split_at_mut(ENTRY_BYTES - 4);
    let mut rest = &mut *body;
    rest.put_slice(&digest.0);
    rest.put_u128(tenant.0);
    [pack, slot, at, bytes, sum].into_iter().for_each(|number| rest.put_u32(number));
    checksum.put_u32(crc32c::crc32c(body));
    entry
}

fn decode(entry: &[u8; ENTRY_BYTES]) -> io::Result<Entry> {
    let (mut rest, mut digest) = (entry.as_slice(), Digest([0; 32]));
    rest.copy_to_slice(&mut digest.0);
    let tenant = TenantId(rest.get_u128());
    let [pack, slot, at, bytes, sum, checksum] = std::array::from_fn(|_| rest.get_u32());
    if crc32c::crc32c(&entry[..ENTRY_BYTES - 4]) != checksum {
        return Err(damaged());
    }
    Ok(((digest, tenant), BlobLocation { pack, slot, at, bytes, sum }))
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the index of blobs is damaged")
}
