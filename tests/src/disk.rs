//! Reads the files of a node as an attacker would who has its directory and its keys. It decrypts whatever can be
//! decrypted, whether the node still uses it or not.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use base::node_keys::NodeKeys;
use base::root_key::RootKeys;
use encryption::Keyring;
use encryption::file::{EncryptedFile, key_of};

/// The beginning of every encrypted value. The id of its key and its salt follow.
pub const VALUE_MARK: &[u8] = b"\xF5sk\x01";
const LOG_HEAD_BYTES: usize = 40;
const BLOB_HEAD_BYTES: usize = 60;
const PAGE_BYTES: usize = 4096;

/// All files below a folder as they are, and after each dictionary of an index its terms. One that is deleted meanwhile is left out.
pub fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|file| file.path());
    let read = |path: PathBuf| match std::fs::read(&path) {
        Ok(bytes) if path.extension().is_some_and(|it| it == "term") => {
            let terms = terms(&bytes).unwrap_or_default();
            vec![(path, [bytes, terms].concat())]
        }
        Ok(bytes) => vec![(path, bytes)],
        Err(_) => files(&path),
    };
    // The reserve of disk space has only zeros.
    paths.filter(|path| !path.ends_with("ballast")).flat_map(read).collect()
}

/// The files of a node without a root key, each followed by its decrypted parts. Cached results stay encrypted.
pub fn readable(data: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let keys = keys(data);
    let mut all = files(data);
    for (path, bytes) in &mut all {
        let decrypted = match path.parent().and_then(Path::file_name).and_then(|it| it.to_str()) {
            Some("wal") => entries(&keys, bytes),
            Some("blobs") => {
                blobs(bytes).filter_map(|it| it.decrypt(&keys, bytes)).flatten().collect()
            }
            Some("checkpoint") => pages(&keys, bytes),
            Some("index") => {
                let content = whole_file(&keys, path).unwrap_or_default();
                [terms(&content).unwrap_or_default(), content].concat()
            }
            Some(_) | None => Vec::new(),
        };
        bytes.extend(decrypted);
    }
    all
}

/// The keys of a node without a root key.
#[expect(clippy::expect_used, reason = "without the keys, a test that finds nothing would pass")]
pub fn keys(data: &Path) -> Keyring {
    let open = || {
        let runtime = tokio::runtime::Builder::new_current_thread().build().ok()?;
        runtime.block_on(NodeKeys::open(data, &RootKeys::default())).ok()?
    };
    let opened = std::thread::scope(|scope| scope.spawn(open).join().ok().flatten());
    opened.expect("the keys of the node").keyring().clone()
}

/// An encrypted blob in a pack.
#[derive(Clone, Debug)]
pub struct StoredBlob {
    pub tenant: u128,
    pub head: std::ops::Range<usize>,
    pub content: std::ops::Range<usize>,
}

impl StoredBlob {
    pub fn decrypt(&self, keys: &Keyring, pack: &[u8]) -> Option<Vec<u8>> {
        let digest = &pack[self.head.end - 32..self.head.end];
        keys.decrypt(&self.tenant.to_be_bytes(), digest, pack.get(self.content.clone())?).ok()
    }
}

/// The blobs in a folder of packs that have a text: each with its pack and the offset of its last byte.
pub fn blobs_with(folder: &Path, text: &[u8]) -> Vec<(PathBuf, u64)> {
    let keys = keys(folder.parent().unwrap_or(folder));
    let mut found = Vec::new();
    for (path, pack) in files(folder) {
        let has_text = |blob: &StoredBlob| {
            blob.decrypt(&keys, &pack).is_some_and(|it| memchr::memmem::find(&it, text).is_some())
        };
        let ends = blobs(&pack).filter(has_text).map(|blob| blob.content.end as u64 - 1);
        found.extend(ends.map(|at| (path.clone(), at)));
    }
    found
}

/// The encrypted blobs of a pack.
pub fn blobs(pack: &[u8]) -> impl Iterator<Item = StoredBlob> {
    memchr::memmem::find_iter(pack, VALUE_MARK).filter_map(|at| {
        let start = at.checked_sub(BLOB_HEAD_BYTES)?;
        let length = u32::from_le_bytes(*pack[start + 4..].first_chunk()?) as usize;
        let tenant = u128::from_be_bytes(*pack[start + 12..].first_chunk()?);
        Some(StoredBlob { tenant, head: start..at, content: at..at + length })
    })
}

/// The decrypted entries in a part of the log.
pub fn entries(keys: &Keyring, segment: &[u8]) -> Vec<u8> {
    let entry = |at: usize| {
        let head = &segment[at.checked_sub(LOG_HEAD_BYTES)?..at];
        let length = u32::from_le_bytes(*head.first_chunk()?) as usize;
        let place = [&head[12..16], &[0; 4], &head[24..]].concat();
        keys.decrypt(b"log", &place, segment.get(at..at + length)?).ok()
    };
    memchr::memmem::find_iter(segment, VALUE_MARK).filter_map(entry).flatten().collect()
}

fn pages(keys: &Keyring, checkpoint: &[u8]) -> Vec<u8> {
    let stored = checkpoint.get(512 + PAGE_BYTES..).unwrap_or_default();
    let page = |(number, page): (u64, &[u8])| {
        keys.decrypt(b"checkpoint", &[&checkpoint[8..24], &number.to_le_bytes()].concat(), page)
            .ok()
    };
    (1..).zip(stored.chunks(PAGE_BYTES + Keyring::OVERHEAD)).filter_map(page).flatten().collect()
}

/// The terms of all dictionaries of a file. Each is an automaton, in which no word stands as it is written.
fn terms(file: &[u8]) -> Option<Vec<u8>> {
    let empty = tantivy_fst::MapBuilder::memory().into_inner().ok()?;
    file.starts_with(&empty[..16]).then_some(())?;
    // An automaton begins like the empty one, and ends with the address of its root, which lies before 16 bytes of footer.
    let dictionary = |end: usize| {
        let root = usize::from_le_bytes(*file[..end].last_chunk()?);
        let start = end.checked_sub(root.checked_add(17)?).filter(|_| root >= 16)?;
        file[start..].starts_with(&file[..16]).then_some(())?;
        tantivy_fst::Map::from_bytes(file[start..end].to_vec()).ok()
    };
    let all = (33..=file.len()).filter_map(dictionary).flat_map(|it| it.stream().into_byte_keys());
    Some(Vec::from_iter(all).join(&b' ')).filter(|terms| !terms.is_empty())
}

fn whole_file(keys: &Keyring, path: &Path) -> Option<Vec<u8>> {
    let file = File::open(path).ok()?;
    let key = keys.get(key_of(&file).ok()??)?;
    let mut content = Vec::new();
    EncryptedFile::open(file, &key).ok()?.read_to_end(&mut content).ok()?;
    Some(content)
}
