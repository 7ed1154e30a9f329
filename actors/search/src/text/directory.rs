//! The files of the index, encrypted in blocks. The lists of files and segments stay readable; they have no terms.
//!
//! A file of an earlier release is mapped into memory as before, until a merge replaces it.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use encryption::file::{BLOCK_BYTES, EncryptedFile, EncryptedWriter, key_of};
use encryption::{Keyring, Undecryptable};
use quick_cache::sync::Cache;
use tantivy::HasLen;
use tantivy::directory::error::{DeleteError, LockError, OpenReadError, OpenWriteError};
use tantivy::directory::{
    AntiCallToken, Directory, DirectoryLock, FileHandle, Lock, MmapDirectory, OwnedBytes,
    TerminatingWrite, WatchCallback, WatchHandle, WritePtr,
};

/// Decrypted blocks in memory: 64 MiB.
const CACHED_BLOCKS: usize = 4096;
/// A longer range, such as a dictionary, is read once and kept by its reader, so it passes the cache by.
const CACHED_RANGE_BYTES_MAX: usize = 1 << 20;

/// Decrypted blocks, by the number of their open file and their own.
type Blocks = Arc<Cache<(u64, usize), OwnedBytes>>;

#[derive(Clone, Debug)]
pub(super) struct EncryptedDirectory {
    plain: MmapDirectory,
    pub(super) path: PathBuf,
    keys: Keyring,
    blocks: Blocks,
    opened: Arc<AtomicU64>,
}

impl EncryptedDirectory {
    pub(super) fn open(path: &Path, keys: Keyring) -> tantivy::Result<Self> {
        let plain = MmapDirectory::open(path)?;
        let blocks = Arc::new(Cache::new(CACHED_BLOCKS));
        Ok(Self { plain, path: path.to_owned(), keys, blocks, opened: Arc::default() })
    }

    /// Whether a file exists and is encrypted with the newest key.
    pub(super) fn has_newest_key(&self, name: &Path) -> io::Result<bool> {
        match File::open(self.path.join(name)) {
            Ok(file) => Ok(key_of(&file)? == self.keys.newest()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// `None` for a file that is not encrypted.
    fn decrypting(&self, name: &Path) -> io::Result<Option<Decrypting>> {
        let file = File::open(self.path.join(name))?;
        let Some(id) = key_of(&file)? else { return Ok(None) };
        let file = EncryptedFile::open(file, &self.keys.get(id).ok_or(Undecryptable)?)?;
        let number = self.opened.fetch_add(1, Ordering::Relaxed);
        Ok(Some(Decrypting { file, number, blocks: Arc::clone(&self.blocks) }))
    }
}

impl Directory for EncryptedDirectory {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        match self.decrypting(path) {
            Ok(Some(file)) => Ok(Arc::new(file)),
            Ok(None) => self.plain.get_file_handle(path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(OpenReadError::FileDoesNotExist(path.to_owned()))
            }
            Err(error) => Err(OpenReadError::wrap_io_error(error, path.to_owned())),
        }
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        let file = self.plain.open_write(path)?;
        let Some(key) = self.keys.newest().and_then(|id| self.keys.get(id)) else {
            return Ok(file);
        };
        Ok(BufWriter::new(Box::new(Encrypting(Some(EncryptedWriter::new(file, &key))))))
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        self.plain.delete(path)
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        self.plain.exists(path)
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        self.plain.atomic_read(path)
    }

    fn atomic_write(&self, path: &Path, data: &[u8]) -> io::Result<()> {
        self.plain.atomic_write(path, data)
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.plain.sync_directory()
    }

    fn acquire_lock(&self, lock: &Lock) -> Result<DirectoryLock, LockError> {
        self.plain.acquire_lock(lock)
    }

    fn watch(&self, callback: WatchCallback) -> tantivy::Result<WatchHandle> {
        self.plain.watch(callback)
    }
}

/// An open file.
#[derive(Debug)]
struct Decrypting {
    file: EncryptedFile,
    number: u64,
    blocks: Blocks,
}

impl Decrypting {
    /// The part of a range that is in one block.
    fn part(&self, block: usize, range: &Range<usize>) -> io::Result<OwnedBytes> {
        let read = || self.file.block(block as u64).map(OwnedBytes::new);
        let bytes = self.blocks.get_or_insert_with(&(self.number, block), read)?;
        let start = block * BLOCK_BYTES;
        Ok(bytes.slice(range.start.saturating_sub(start)..(range.end - start).min(bytes.len())))
    }
}

impl HasLen for Decrypting {
    fn len(&self) -> usize {
        self.file.length() as usize
    }
}

impl FileHandle for Decrypting {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        if range.is_empty() || range.end > self.len() || range.len() > CACHED_RANGE_BYTES_MAX {
            let mut bytes = vec![0; range.len()];
            self.file.read_exact_at(&mut bytes, range.start as u64)?;
            return Ok(OwnedBytes::new(bytes));
        }
        let blocks = range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES);
        if blocks.len() == 1 {
            return self.part(blocks.start, &range);
        }
        let mut bytes = Vec::with_capacity(range.len());
        for block in blocks {
            bytes.extend_from_slice(&self.part(block, &range)?);
        }
        Ok(OwnedBytes::new(bytes))
    }
}

/// A file that is being written; `None` once it is complete.
struct Encrypting(Option<EncryptedWriter<WritePtr>>);

impl Write for Encrypting {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.as_mut().ok_or(io::ErrorKind::BrokenPipe)?.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.as_mut().map_or(Ok(()), Write::flush)
    }
}

impl TerminatingWrite for Encrypting {
    fn terminate_ref(&mut self, _: AntiCallToken) -> io::Result<()> {
        self.0.take().map_or(Ok(()), |writer| writer.finish()?.terminate())
    }
}
