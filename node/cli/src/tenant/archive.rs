//! Checks the file of an export against its manifest, and finds its parts.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;

use api::portability::{FORMAT, MANIFEST, Manifest, PART_BYTES_MAX, part_of};
use bytes::Bytes;
use protocol::hash::Sha256;

const BLOCK_BYTES: u64 = 512;
const MANIFEST_BYTES_MAX: u64 = 1 << 20;
const BUFFER_BYTES: usize = 1 << 20;

/// A complete and unchanged export.
#[derive(Debug)]
pub(super) struct Archive {
    file: File,
    pub(super) manifest: Manifest,
    /// The bytes of each part in the file.
    pub(super) parts: Vec<Range<u64>>,
}

impl Archive {
    /// Reads the whole file.
    pub(super) fn check(mut file: File) -> io::Result<Self> {
        let (manifest, parts) = outline(&mut file)?;
        if manifest.format != FORMAT {
            return Err(unusable("it has a format that this release does not read"));
        }
        if sha256(&mut file, manifest.bytes)? != manifest.sha256 {
            return Err(unusable("it differs from the SHA-256 in its manifest"));
        }
        Ok(Self { file, manifest, parts })
    }

    /// The part with this number, from 1.
    pub(super) fn part(&mut self, number: usize) -> io::Result<Bytes> {
        let Range { start, end } = self.parts[number - 1];
        let mut part = vec![0; (end - start) as usize];
        self.file.seek(SeekFrom::Start(start))?;
        self.file.read_exact(&mut part)?;
        Ok(part.into())
    }
}

/// The manifest, and the places of the parts before it.
fn outline(file: &mut File) -> io::Result<(Manifest, Vec<Range<u64>>)> {
    let cut_off = || unusable("it is cut off or no export: its manifest is missing");
    file.rewind()?;
    let mut archive = tar::Archive::new(file);
    let mut parts: Vec<Range<u64>> = Vec::new();
    for entry in archive.entries_with_seek()?.raw(true) {
        let entry = entry.map_err(|_| cut_off())?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let start = entry.raw_header_position();
        if path.split_once('/').is_some_and(|(_, name)| name == MANIFEST) {
            let manifest = serde_json::from_reader::<_, Manifest>(entry.take(MANIFEST_BYTES_MAX));
            let manifest = manifest.ok().filter(|manifest| manifest.bytes == start);
            let damaged = || unusable("its manifest is damaged or describes another length");
            return Ok((manifest.ok_or_else(damaged)?, parts));
        }
        let Some((_, number)) = part_of(&path) else { continue };
        if number == parts.len() as u64 + 1 {
            parts.push(start..start);
        }
        let is_in_order = number == parts.len() as u64;
        let part = parts.last_mut().filter(|part| is_in_order && part.end == start);
        let part = part.ok_or_else(|| unusable("its parts are out of order"))?;
        part.end += BLOCK_BYTES + entry.size().min(PART_BYTES_MAX).next_multiple_of(BLOCK_BYTES);
        if part.end - part.start > PART_BYTES_MAX {
            return Err(unusable("one of its parts is too large"));
        }
    }
    Err(cut_off())
}

fn sha256(file: &mut File, bytes: u64) -> io::Result<String> {
    file.rewind()?;
    let mut covered = file.take(bytes);
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        match covered.read(&mut buffer)? {
            0 => return Ok(hasher.finish().to_string()),
            count => hasher.update(&buffer[..count]),
        }
    }
}

fn unusable(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
