//! Packs: files with many blobs, one after another, each behind a head with its name. A pack that is full, or was
//! left by a process that ended, is sealed: its heads are repeated at its end, so that a start reads only these and
//! not the blobs.

use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom, Write};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use encryption::{KeyId, Keyring, Undecryptable};
use protocol::{Digest, TenantId};
use rustix::fs::Advice;
use tracing::{debug, warn};

use super::BLOB_BYTES_MAX;

/// Checksum of the head, length and checksum of the stored bytes, tenant, BLAKE3 of the content.
pub(super) const HEAD_BYTES: usize = 4 + 4 + 4 + 16 + 32;
/// Start of a seal, before the repeated heads.
const SEAL: &[u8; 8] = b"skepseal";
/// End of a seal: the number of heads, and a checksum of the whole seal.
const SEAL_END_BYTES: usize = 4 + 4;
const EXTENSION: &str = "pack";

/// The head of a blob, which stands before its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) tenant: TenantId,
    pub(super) digest: Digest,
    pub(super) bytes: u32,
    /// CRC-32C of the content, which detects damage faster than a digest.
    pub(super) sum: u32,
}

impl Head {
    /// Creates the head of a content with this digest.
    pub(super) fn of(tenant: TenantId, digest: Digest, content: &[u8]) -> Self {
        let (bytes, sum) = (content.len() as u32, crc32c::crc32c(content));
        Self { tenant, digest, bytes, sum }
    }

    pub(super) fn encode(&self) -> [u8; HEAD_BYTES] {
        let mut head = [0; HEAD_BYTES];
        head[4..8].copy_from_slice(&self.bytes.to_le_bytes());
        head[8..12].copy_from_slice(&self.sum.to_le_bytes());
        head[12..28].copy_from_slice(&self.tenant.0.to_be_bytes());
        head[28..].copy_from_slice(&self.digest.0);
        let sum = crc32c::crc32c(&head[4..]);
        head[..4].copy_from_slice(&sum.to_le_bytes());
        head
    }

    /// Decodes a head; `None` if it is invalid.
    fn decode(head: &[u8; HEAD_BYTES]) -> Option<Self> {
        let (of_head, said) = head.split_first_chunk::<4>()?;
        let (bytes, rest) = said.split_first_chunk::<4>()?;
        let (sum, names) = rest.split_first_chunk::<4>()?;
        let (tenant, digest) = names.split_first_chunk::<16>()?;
        let [of_head, bytes, sum] = [of_head, bytes, sum].map(|word| u32::from_le_bytes(*word));
        let sound =
            crc32c::crc32c(said) == of_head && bytes as usize <= BLOB_BYTES_MAX + Keyring::OVERHEAD;
        let tenant = TenantId(u128::from_be_bytes(*tenant));
        let digest = Digest(digest.try_into().ok()?);
        sound.then_some(Self { tenant, digest, bytes, sum })
    }
}

/// A blob in a pack, and the offset of its content.
pub(super) type Found = (Head, u32);

/// The path of a pack.
pub(super) fn path(dir: &Path, number: u32) -> PathBuf {
    dir.join(format!("{number:010}.{EXTENSION}"))
}

/// Numbers of the packs in a directory, oldest first.
pub(super) fn numbers(dir: &Path) -> io::Result<Vec<u32>> {
    numbered(dir, EXTENSION)
}

/// Length and time of change of a pack. They show whether an earlier release has given its number to another pack.
pub(super) fn stamp(dir: &Path, number: u32) -> io::Result<(u64, i64)> {
    std::fs::metadata(path(dir, number)).map(|file| (file.len(), file.mtime()))
}

/// Numbers of the files with an extension, in order.
pub(super) fn numbered(dir: &Path, wanted: &str) -> io::Result<Vec<u32>> {
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == wanted) {
            let stem = path.file_stem().and_then(|stem| stem.to_str());
            numbers.extend(stem.and_then(|stem| stem.parse::<u32>().ok()));
        }
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// Creates a pack; it must not exist yet.
pub(super) fn create(dir: &Path, number: u32) -> io::Result<File> {
    let made =
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(path(dir, number))?;
    File::open(dir)?.sync_all()?;
    Ok(made)
}

/// Encodes the seal of a pack with these heads.
pub(super) fn seal(heads: impl ExactSizeIterator<Item = Head>) -> Vec<u8> {
    let count = heads.len() as u32;
    let mut seal = SEAL.to_vec();
    heads.for_each(|head| seal.extend_from_slice(&head.encode()));
    seal.extend_from_slice(&count.to_le_bytes());
    let sum = crc32c::crc32c(&seal);
    seal.extend_from_slice(&sum.to_le_bytes());
    seal
}

/// Length of the seal of a pack with so many blobs.
pub(super) fn seal_bytes(blobs: u32) -> u64 {
    (SEAL.len() + blobs as usize * HEAD_BYTES + SEAL_END_BYTES) as u64
}

/// The bytes that are stored for a blob. Each tenant has a key of its own, which is derived from the node's.
pub(super) fn encrypt(keys: &Keyring, tenant: TenantId, digest: Digest, content: Bytes) -> Bytes {
    keys.encrypt(&tenant.0.to_be_bytes(), &digest.0, &content).map_or(content, Bytes::from)
}

/// The content of a blob. One that an earlier release has stored may look encrypted, so its hash decides.
pub(super) fn decrypt(
    keys: &Keyring,
    tenant: TenantId,
    digest: Digest,
    stored: Bytes,
) -> Result<Bytes, Undecryptable> {
    match keys.decrypt(&tenant.0.to_be_bytes(), &digest.0, &stored) {
        Err(_) if Digest::blake3(&stored) == digest => Ok(stored),
        decrypted => decrypted.map(Bytes::from),
    }
}

/// The key of the first blob of a pack, which is the oldest of its keys. `None` if that blob is not encrypted.
pub(super) fn oldest_key(path: &Path) -> io::Result<Option<KeyId>> {
    let mut start = [0; Keyring::HEAD_BYTES];
    match File::open(path).and_then(|file| file.read_exact_at(&mut start, HEAD_BYTES as u64)) {
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) =>
        {
            Ok(None)
        }
        read => read.map(|()| Keyring::key_of(&start)),
    }
}

/// Lists the blobs of a pack that no process writes to. A pack without a seal is read completely, and sealed if it is
/// undamaged. A damaged or torn pack is read at each start, and only its blobs with a valid checksum are used.
pub(super) fn open(path: &Path) -> io::Result<Vec<Found>> {
    open_noting(path, &mut Vec::new())
}

/// Like [`open`]; adds the heads of the blobs that are left out to `unsound`.
pub(super) fn open_noting(path: &Path, unsound: &mut Vec<Head>) -> io::Result<Vec<Found>> {
    found(&OpenOptions::new().read(true).write(true).open(path)?, path, unsound)
}

fn found(file: &File, path: &Path, unsound: &mut Vec<Head>) -> io::Result<Vec<Found>> {
    let bytes = file.metadata()?.len();
    // Seals are written only after all bytes before them are durable, here and in the writer thread.
    if let Some(found) = sealed(file, bytes)? {
        return Ok(found);
    }
    read_from_disk(file)?;
    let (found, end) = scan(file, bytes, unsound)?;
    if let Some(end) = end
        && let Err(error) = write_seal(file, end, &found)
    {
        warn!(%error, pack = %path.display(), "pack of blobs not sealed");
    }
    Ok(found)
}

/// Makes reads return what is on disk. The process that wrote the pack may have ended before its sync or after a
/// failed one, and then the kernel may still show bytes that were never written.
fn read_from_disk(file: &File) -> io::Result<()> {
    file.sync_all()?;
    if let Err(error) = rustix::fs::fadvise(file, 0, None, Advice::DontNeed) {
        // Some file systems do not support this, such as one in memory.
        debug!(%error, "a pack of blobs is read as the kernel remembers it");
    }
    Ok(())
}

fn write_seal(mut file: &File, end: u64, found: &[Found]) -> io::Result<()> {
    // Removes a partly written seal.
    file.set_len(end)?;
    file.seek(SeekFrom::Start(end))?;
    file.write_all(&seal(found.iter().map(|(head, _)| *head)))?;
    file.sync_all()
}

fn sealed(file: &File, bytes: u64) -> io::Result<Option<Vec<Found>>> {
    let Some(end) = bytes.checked_sub(SEAL_END_BYTES as u64) else { return Ok(None) };
    let mut last = [0; SEAL_END_BYTES];
    file.read_exact_at(&mut last, end)?;
    let count = u32::from_le_bytes([last[0], last[1], last[2], last[3]]);
    let heads_bytes = u64::from(count) * HEAD_BYTES as u64;
    let Some(start) = end.checked_sub(heads_bytes + SEAL.len() as u64) else { return Ok(None) };
    let mut seal = vec![0; (bytes - start) as usize];
    file.read_exact_at(&mut seal, start)?;
    let (said, sum) = seal.split_at(seal.len() - 4);
    if !said.starts_with(SEAL) || crc32c::crc32c(said).to_le_bytes() != *sum {
        return Ok(None);
    }
    let (mut found, mut at) = (Vec::with_capacity(count as usize), 0);
    for head in said[SEAL.len()..].as_chunks::<HEAD_BYTES>().0 {
        let Some(head) = Head::decode(head) else { return Ok(None) };
        at += HEAD_BYTES as u32;
        found.push((head, at));
        at += head.bytes;
    }
    Ok((u64::from(at) == start).then_some(found))
}

/// Lists the blobs whose content matches the checksum in their head. Also returns the end of the last one if the pack
/// is undamaged: no blob was left out, and at most the beginning of a seal follows.
fn scan(file: &File, bytes: u64, unsound: &mut Vec<Head>) -> io::Result<(Vec<Found>, Option<u64>)> {
    let mut file = BufReader::new(file);
    file.seek(SeekFrom::Start(0))?;
    let (mut found, mut at, mut sound) = (Vec::new(), 0_u64, true);
    let mut content = Vec::new();
    loop {
        let left = bytes - at;
        let mut start = [0; HEAD_BYTES];
        let start = &mut start[..left.min(HEAD_BYTES as u64) as usize];
        file.read_exact(start)?;
        let head = start.as_array().and_then(Head::decode);
        let Some(head) = head.filter(|head| HEAD_BYTES as u64 + u64::from(head.bytes) <= left)
        else {
            let sealing = SEAL.len().min(start.len());
            if start[..sealing] == SEAL[..sealing] {
                return Ok((found, sound.then_some(at)));
            }
            let mut rest = start.to_vec();
            file.read_to_end(&mut rest)?;
            found.extend(salvage(&rest, at));
            return Ok((found, None));
        };
        content.resize(head.bytes as usize, 0);
        file.read_exact(&mut content)?;
        let begins = at + HEAD_BYTES as u64;
        match u32::try_from(begins) {
            Ok(begins) if crc32c::crc32c(&content) == head.sum => found.push((head, begins)),
            Ok(_) | Err(_) => {
                sound = false;
                unsound.push(head);
            }
        }
        at = begins + u64::from(head.bytes);
    }
}

/// Finds the blobs behind a damaged head, in the bytes from the offset `start` on. Content may imitate a head, so
/// each blob must match its digest, or be encrypted: then reading it proves its name.
fn salvage(bytes: &[u8], start: u64) -> Vec<Found> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some((head, rest)) = bytes[at..].split_first_chunk::<HEAD_BYTES>() {
        let Some((head, content)) =
            Head::decode(head).and_then(|head| Some((head, rest.get(..head.bytes as usize)?)))
        else {
            at += 1;
            continue;
        };
        let is_named =
            || Keyring::key_of(content).is_some() || Digest::blake3(content) == head.digest;
        if crc32c::crc32c(content) != head.sum || !is_named() {
            at += 1;
            continue;
        }
        at += HEAD_BYTES;
        found.extend(u32::try_from(start + at as u64).map(|begins| (head, begins)));
        at += content.len();
    }
    found
}

/// Reads content from a pack and checks it; `None` if the pack no longer exists.
pub(super) fn read(path: &Path, at: u32, bytes: u32, sum: u32) -> io::Result<Option<Bytes>> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut content = vec![0; bytes as usize];
    file.read_exact_at(&mut content, u64::from(at))?;
    if crc32c::crc32c(&content) != sum {
        let what = format!("{} is corrupt at byte {at}", path.display());
        return Err(io::Error::new(io::ErrorKind::InvalidData, what));
    }
    Ok(Some(content.into()))
}

/// Like [`read`], if the kernel has the blob in memory and it is sound. It does not wait for the disk.
#[cfg(target_os = "linux")]
pub(super) fn read_cached(path: &Path, at: u32, bytes: u32, sum: u32) -> Option<Bytes> {
    use rustix::io::{ReadWriteFlags, preadv2};
    let mut content = vec![0; bytes as usize];
    let buffers = &mut [io::IoSliceMut::new(&mut content)];
    let read =
        preadv2(File::open(path).ok()?, buffers, u64::from(at), ReadWriteFlags::NOWAIT).ok()?;
    (read == content.len() && crc32c::crc32c(&content) == sum).then(|| content.into())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn read_cached(_: &Path, _: u32, _: u32, _: u32) -> Option<Bytes> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const TENANT: TenantId = TenantId(7);

    fn record(content: &[u8]) -> Vec<u8> {
        let head = Head::of(TENANT, Digest::blake3(content), content);
        [&head.encode(), content].concat()
    }

    /// Opens a pack with these bytes. Returns its blobs, and its length and content afterwards.
    fn opened(bytes: &[u8]) -> (Vec<Digest>, usize, Vec<u8>) {
        let dir = tempfile::tempdir().unwrap();
        let path = path(dir.path(), 3);
        std::fs::write(&path, bytes).unwrap();
        let found = open(&path).unwrap();
        for (head, at) in &found {
            let content = read(&path, *at, head.bytes, head.sum).unwrap().unwrap();
            assert_eq!((head.tenant, Digest::blake3(&content)), (TENANT, head.digest));
        }
        let after = std::fs::read(&path).unwrap();
        assert_eq!(open(&path).unwrap(), found, "the same at the next start");
        assert_eq!(numbers(dir.path()).unwrap(), [3]);
        (found.iter().map(|(head, _)| head.digest).collect(), after.len(), after)
    }

    #[test]
    fn a_pack_that_was_left_is_sealed_at_the_next_start() {
        let contents: [&[u8]; 3] = [b"one", b"", b"three"];
        let records = contents.map(record).concat();
        let digests = contents.map(Digest::blake3);
        let (found, length, sealed) = opened(&records);
        assert_eq!(found, digests);
        assert!(length > records.len() && sealed.starts_with(&records));
        // The process may end at any point of writing the seal.
        for cut in [records.len() + 1, records.len() + 20, length - 1] {
            assert_eq!(opened(&sealed[..cut]), (digests.to_vec(), length, sealed.clone()), "{cut}");
        }
        assert_eq!(opened(&[]).0, []);
    }

    #[test]
    fn of_a_torn_or_damaged_pack_the_sound_blobs_are_found_and_it_is_left_as_it_is() {
        let contents: [&[u8]; 3] = [b"first", b"second", b"third"];
        let records = contents.map(record).concat();
        let (first, second) = (record(contents[0]).len(), record(contents[1]).len());
        let digests = contents.map(Digest::blake3);
        let check = |bytes: &[u8], expected: &[Digest]| {
            let (found, length, _) = opened(bytes);
            assert_eq!((&found[..], length), (expected, bytes.len()));
        };
        // Torn in a content, in a head, and where the file grew but the blob was not written.
        check(&records[..records.len() - 1], &digests[..2]);
        check(&records[..first + second + 9], &digests[..2]);
        check(&[&records[..first + second], &[0; 200]].concat(), &digests[..2]);
        // First a content is damaged, then a head.
        let mut rotten = records;
        rotten[first + HEAD_BYTES] ^= 1;
        check(&rotten, &[digests[0], digests[2]]);
        rotten[first + 30] ^= 1;
        check(&rotten, &[digests[0], digests[2]]);
    }

    #[test]
    fn a_pack_that_cannot_be_sealed_is_read_all_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let path = path(dir.path(), 0);
        let pack = record(b"content");
        std::fs::write(&path, &pack).unwrap();
        // The file is opened for reading only, so that every write fails, as on a full disk.
        let found = found(&File::open(&path).unwrap(), &path, &mut Vec::new()).unwrap();
        assert_eq!(found.len(), 1);
        assert_eq!(std::fs::read(&path).unwrap(), pack);
    }

    #[test]
    fn a_seal_that_has_rotted_is_made_anew_from_the_blobs() {
        let (_, length, sealed) = opened(&record(b"content"));
        for location in [length - 1, length - 20, length - SEAL_END_BYTES - HEAD_BYTES - 1] {
            let mut rotten = sealed.clone();
            rotten[location] ^= 1;
            let (found, ..) = opened(&rotten);
            assert_eq!(found, [Digest::blake3(b"content")], "{location}");
        }
    }
}
