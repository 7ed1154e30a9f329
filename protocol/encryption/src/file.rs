//! Files that are written once and read at any offset: a header, then blocks that are encrypted one by one.
//!
//! The header has a mark, the id of the key, and a random id from which the key of the file is derived. The place of a
//! block is its number and whether it is the last, so a moved block and a shortened file are noticed.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt as _;

use crate::{Key, KeyId, Undecryptable};

/// Content of each block but the last.
pub const BLOCK_BYTES: usize = 16 << 10;
const STORED_BLOCK_BYTES: u64 = (BLOCK_BYTES + Key::OVERHEAD) as u64;
const MARK: &[u8; 8] = b"\xF5skfile1";
const FILE_ID_BYTES: usize = 16;
const HEADER_BYTES: usize = MARK.len() + size_of::<KeyId>() + FILE_ID_BYTES;

/// Writes an encrypted file. It is complete only after [`Self::finish`].
#[derive(Debug)]
pub struct EncryptedWriter<W> {
    to: W,
    key: Key,
    /// Content of the block that is not written yet, because it may be the last.
    block: Vec<u8>,
    number: u64,
    /// Encrypted bytes that are not written yet.
    pending: Vec<u8>,
}

impl<W: Write> EncryptedWriter<W> {
    pub fn new(to: W, key: &Key) -> Self {
        let id: [u8; FILE_ID_BYTES] = rand::random();
        let pending = [&MARK[..], &key.id().0, &id].concat();
        Self { to, key: key.derive(&id), block: Vec::new(), number: 0, pending }
    }

    /// The destination, which has all blocks but the current one.
    pub fn get_mut(&mut self) -> &mut W {
        &mut self.to
    }

    /// Writes the last block.
    pub fn finish(mut self) -> io::Result<W> {
        self.write_block(true)?;
        Ok(self.to)
    }

    fn write_block(&mut self, is_last: bool) -> io::Result<()> {
        self.key.encrypt_into(&mut self.pending, &place(self.number, is_last), &self.block);
        self.block.clear();
        self.number += 1;
        let written = self.to.write_all(&self.pending);
        self.pending.clear();
        written
    }
}

impl<W: Write> Write for EncryptedWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.block.len() == BLOCK_BYTES && !bytes.is_empty() {
            self.write_block(false)?;
        }
        let taken = bytes.len().min(BLOCK_BYTES - self.block.len());
        self.block.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// An encrypted file. Several threads may read it through [`Self::block`] and [`Self::read_exact_at`].
#[derive(Debug)]
pub struct EncryptedFile {
    file: File,
    key: Key,
    blocks: u64,
    length: u64,
    /// Of [`Read`] and [`Seek`], which keep the block that they have read last.
    position: u64,
    current: Option<(u64, Vec<u8>)>,
}

/// The key that a file names; `None` if it is not encrypted.
pub fn key_of(file: &File) -> io::Result<Option<KeyId>> {
    let mut header = [0; HEADER_BYTES];
    match file.read_exact_at(&mut header, 0) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
        Ok(()) => Ok(header.strip_prefix(MARK).and_then(<[u8]>::first_chunk).copied().map(KeyId)),
    }
}

impl EncryptedFile {
    /// Opens a file and checks its last block, which proves its length.
    pub fn open(file: File, key: &Key) -> io::Result<Self> {
        let mut header = [0; HEADER_BYTES];
        file.read_exact_at(&mut header, 0)?;
        let stored = file.metadata()?.len() - HEADER_BYTES as u64;
        let blocks = stored.div_ceil(STORED_BLOCK_BYTES).max(1);
        let length = stored.checked_sub(blocks * Key::OVERHEAD as u64).ok_or(Undecryptable)?;
        let key = key.derive(&header[HEADER_BYTES - FILE_ID_BYTES..]);
        let opened = Self { file, key, blocks, length, position: 0, current: None };
        opened.block(blocks - 1)?;
        Ok(opened)
    }

    /// Bytes of the content.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.length
    }

    /// The content from `number` times [`BLOCK_BYTES`] on.
    pub fn block(&self, number: u64) -> io::Result<Vec<u8>> {
        let left = self.length.checked_sub(number * BLOCK_BYTES as u64);
        let bytes = left.ok_or(io::ErrorKind::UnexpectedEof)?.min(BLOCK_BYTES as u64);
        let mut stored = vec![0; bytes as usize + Key::OVERHEAD];
        self.file.read_exact_at(&mut stored, HEADER_BYTES as u64 + number * STORED_BLOCK_BYTES)?;
        let place = place(number, number + 1 == self.blocks);
        Ok(self.key.decrypt(&place, &stored).ok_or(Undecryptable)?)
    }

    pub fn read_exact_at(&self, mut to: &mut [u8], mut offset: u64) -> io::Result<()> {
        if offset.saturating_add(to.len() as u64) > self.length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        while !to.is_empty() {
            let block = self.block(offset / BLOCK_BYTES as u64)?;
            offset += to.write(&block[(offset % BLOCK_BYTES as u64) as usize..])? as u64;
        }
        Ok(())
    }
}

impl Read for EncryptedFile {
    fn read(&mut self, mut to: &mut [u8]) -> io::Result<usize> {
        if self.position >= self.length {
            return Ok(0);
        }
        let number = self.position / BLOCK_BYTES as u64;
        let block = match self.current.take() {
            Some((current, block)) if current == number => block,
            Some(_) | None => self.block(number)?,
        };
        let read = to.write(&block[(self.position % BLOCK_BYTES as u64) as usize..])?;
        self.position += read as u64;
        self.current = Some((number, block));
        Ok(read)
    }
}

impl Seek for EncryptedFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::End(by) => self.length.checked_add_signed(by),
            SeekFrom::Current(by) => self.position.checked_add_signed(by),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}

fn place(number: u64, is_last: bool) -> [u8; 8] {
    (number << 1 | u64::from(is_last)).to_le_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(key: &Key, content: &[u8]) -> Vec<u8> {
        let mut writer = EncryptedWriter::new(Vec::new(), key);
        writer.write_all(content).unwrap();
        writer.finish().unwrap()
    }

    fn open(key: &Key, stored: &[u8]) -> io::Result<EncryptedFile> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(stored).unwrap();
        EncryptedFile::open(file, key)
    }

    #[test]
    fn a_file_of_any_length_is_read_whole_and_at_any_offset() {
        let key = Key::random();
        for length in [0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, 3 * BLOCK_BYTES] {
            let content: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let mut file = open(&key, &written(&key, &content)).unwrap();
            let mut half = vec![0; length / 2];
            file.read_exact_at(&mut half, (length / 3) as u64).unwrap();
            assert_eq!(half, content[length / 3..][..length / 2]);
            let mut all = Vec::new();
            file.read_to_end(&mut all).unwrap();
            assert_eq!(all, content);
        }
    }

    #[test]
    fn a_shortened_file_and_exchanged_blocks_are_noticed() {
        let key = Key::random();
        let content = vec![7; 3 * BLOCK_BYTES];
        let stored = written(&key, &content);
        let second = HEADER_BYTES + STORED_BLOCK_BYTES as usize;
        assert!(open(&key, &stored[..second]).is_err());
        let of_another_file = [&written(&key, &content)[..second], &stored[second..]].concat();
        assert!(open(&key, &of_another_file).is_err());
        let mut moved = stored;
        moved.copy_within(HEADER_BYTES..second, second);
        assert!(open(&key, &moved).unwrap().block(1).is_err());
    }
}
