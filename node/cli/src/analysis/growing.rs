//! Reads a file that another program appends to and may truncate.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt as _;
use std::rc::Rc;

/// The error of a read after the earlier content has gone. As on NFS, the remedy is to open the path again.
pub(super) const TRUNCATED: io::ErrorKind = io::ErrorKind::StaleNetworkFileHandle;
const COMPARED_BYTES: usize = 4096;

pub(super) struct GrowingFile {
    file: Rc<File>,
    position: u64,
    /// The bytes before `position`. The size alone would miss a file that has grown back since its truncation.
    tail: Vec<u8>,
}

impl GrowingFile {
    pub(super) fn new(file: Rc<File>) -> Self {
        Self { file, position: 0, tail: Vec::new() }
    }
}

impl Read for GrowingFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.position)?;
        // Comparing after the read also notices a truncation just before it.
        let mut tail = vec![0; self.tail.len()];
        let found = self.file.read_at(&mut tail, self.position - self.tail.len() as u64)?;
        tail.truncate(found);
        if tail != self.tail {
            return Err(io::Error::new(TRUNCATED, "was truncated while it was read"));
        }
        self.position += count as u64;
        self.tail.extend_from_slice(&buffer[..count]);
        self.tail.drain(..self.tail.len().saturating_sub(COMPARED_BYTES));
        Ok(count)
    }
}
