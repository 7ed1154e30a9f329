//! Encrypts the pages of a checkpoint below redb, so that keys of rows and freed pages are covered too.
//!
//! The file has a prefix with a mark and a random id, then redb's first page, then the other pages, each encrypted for
//! that id and its number. The first page stays readable: it has only positions and checksums, and redb relies on a
//! torn write of it being partly valid.

use std::io;
use std::ops::Bound;

use encryption::{Key, Keyring};
use redb::{BackendError, StorageBackend};

const MARK: &[u8; 8] = b"\xF5skpage1";
const ID_BYTES: usize = 16;
/// One sector, so that redb's header begins with the next.
const PREFIX_BYTES: u64 = 512;
const PAGE_BYTES: usize = 4096;
const STORED_PAGE_BYTES: usize = PAGE_BYTES + Keyring::OVERHEAD;
const PAGE: u64 = PAGE_BYTES as u64;
const PURPOSE: &[u8] = b"checkpoint";

/// A storage backend for redb. It passes a file of an earlier release through unchanged.
#[derive(Debug)]
pub(super) struct EncryptedPages<B> {
    file: B,
    keys: Keyring,
    /// `None` if the file is not encrypted.
    id: Option<[u8; ID_BYTES]>,
}

impl<B: StorageBackend> EncryptedPages<B> {
    /// An empty file is encrypted if there is a key.
    pub(super) fn open(file: B, keys: Keyring) -> io::Result<Self> {
        let mut prefix = [0; PREFIX_BYTES as usize];
        match file.len()? {
            0 if keys.newest().is_some() => {
                prefix[..MARK.len()].copy_from_slice(MARK);
                let random = Key::random().to_bytes();
                prefix[MARK.len()..][..ID_BYTES].copy_from_slice(&random[..ID_BYTES]);
                file.write(0, &prefix)?;
            }
            ..PREFIX_BYTES => {}
            _ => file.read(0, &mut prefix)?,
        }
        let id = prefix.strip_prefix(MARK).and_then(<[u8]>::first_chunk).copied();
        Ok(Self { file, keys, id })
    }

    /// The content of the pages from `first` on, which is not the first of the file.
    fn read_pages(&self, id: [u8; ID_BYTES], first: u64, count: usize) -> io::Result<Vec<u8>> {
        let mut stored = vec![0; count * STORED_PAGE_BYTES];
        self.file.read(position(first), &mut stored)?;
        let mut pages = Vec::with_capacity(count * PAGE_BYTES);
        for (number, page) in (first..).zip(stored.chunks(STORED_PAGE_BYTES)) {
            if page.iter().all(|&byte| byte == 0) {
                // The file has grown, and the page was never written.
                pages.resize(pages.len() + PAGE_BYTES, 0);
            } else {
                pages.extend(self.keys.decrypt(PURPOSE, &place(id, number), page)?);
            }
        }
        Ok(pages)
    }
}

/// Where a page begins in an encrypted file.
fn position(page: u64) -> u64 {
    PREFIX_BYTES + page.checked_sub(1).map_or(0, |before| PAGE + before * STORED_PAGE_BYTES as u64)
}

fn place(id: [u8; ID_BYTES], page: u64) -> Vec<u8> {
    [&id[..], &page.to_le_bytes()].concat()
}

/// The bytes of a range that are in the first page.
fn in_first_page(offset: u64, bytes: usize) -> usize {
    (PAGE.saturating_sub(offset) as usize).min(bytes)
}

fn not_whole_pages() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, "an encrypted file is written in whole pages")
}

impl<B: StorageBackend> StorageBackend for EncryptedPages<B> {
    fn len(&self) -> io::Result<u64> {
        let stored = self.file.len()?;
        if self.id.is_none() {
            return Ok(stored);
        }
        let pages = stored.saturating_sub(position(1)) / STORED_PAGE_BYTES as u64;
        Ok(stored.saturating_sub(PREFIX_BYTES).min(PAGE) + pages * PAGE)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        match self.id {
            None => self.file.set_len(len),
            Some(_) if len.is_multiple_of(PAGE) => self.file.set_len(position(len / PAGE)),
            Some(_) => Err(not_whole_pages()),
        }
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let Some(id) = self.id else { return self.file.read(offset, out) };
        let (head, rest) = out.split_at_mut(in_first_page(offset, out.len()));
        if !head.is_empty() {
            self.file.read(PREFIX_BYTES + offset, head)?;
        }
        if !rest.is_empty() {
            let offset = offset + head.len() as u64;
            let skipped = (offset % PAGE) as usize;
            let count = (skipped + rest.len()).div_ceil(PAGE_BYTES);
            let pages = self.read_pages(id, offset / PAGE, count)?;
            rest.copy_from_slice(&pages[skipped..][..rest.len()]);
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let Some(id) = self.id else { return self.file.write(offset, data) };
        let (head, rest) = data.split_at(in_first_page(offset, data.len()));
        if !head.is_empty() {
            self.file.write(PREFIX_BYTES + offset, head)?;
        }
        if rest.is_empty() {
            return Ok(());
        }
        let offset = offset + head.len() as u64;
        if !offset.is_multiple_of(PAGE) || !rest.len().is_multiple_of(PAGE_BYTES) {
            return Err(not_whole_pages());
        }
        let mut stored = Vec::with_capacity(rest.len() / PAGE_BYTES * STORED_PAGE_BYTES);
        for (number, page) in (offset / PAGE..).zip(rest.chunks(PAGE_BYTES)) {
            let encrypted = self.keys.encrypt(PURPOSE, &place(id, number), page);
            stored.extend(encrypted.ok_or(encryption::Undecryptable)?);
        }
        self.file.write(position(offset / PAGE), &stored)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn close(&self) -> io::Result<()> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(
        &self,
        start: Bound<u64>,
        end: Bound<u64>,
    ) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;

    use super::*;

    #[test]
    fn pages_are_read_back_and_a_moved_one_is_damage() {
        let file = InMemoryBackend::new();
        file.set_len(PREFIX_BYTES).unwrap();
        let pages = EncryptedPages { file, keys: Keyring::random(), id: Some([1; ID_BYTES]) };
        pages.set_len(4 * PAGE).unwrap();
        assert_eq!(pages.len().unwrap(), 4 * PAGE);
        let content: Vec<u8> = (0..3 * PAGE_BYTES).map(|at| (at % 251) as u8).collect();
        pages.write(0, &content).unwrap();
        let mut read = vec![1; 4 * PAGE_BYTES - 7];
        pages.read(7, &mut read).unwrap();
        assert_eq!(read, [&content[7..], &[0; PAGE_BYTES]].concat());

        let mut stored = vec![0; STORED_PAGE_BYTES];
        pages.file.read(position(1), &mut stored).unwrap();
        assert!(!stored.windows(16).any(|part| part == &content[..16]));
        pages.file.write(position(2), &stored).unwrap();
        let error = pages.read(2 * PAGE, &mut read[..PAGE_BYTES]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
