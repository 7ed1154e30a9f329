//! The backup file of a group: a magic number and the format; the header; parts with rows in order of their
//! keys; an empty part; the SHA-256 of everything before it. Header and parts are `length u32` (little-endian)
//! and a frame of the codec, which has a checksum. From format 3 on, the frames are encrypted: see `parts.rs`.

use std::path::{Path, PathBuf};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use protocol::Digest;
use protocol::codec::{self, CodecError, FRAME_BYTES_MAX};
use protocol::hash::Sha256;
use serde::{Deserialize, Serialize};

use super::parts::{Frames, Part};
use super::{BackupFileId, BackupKeys, Head, Row, State, StateBuilder};
use crate::boxed;
use crate::checkpoint::CheckpointError;
use crate::node::group_snapshot::{GroupSnapshot, GroupSnapshotError};
use crate::state_machine::Scalars;
use crate::types::LogId;

const MAGIC: &[u8; 8] = b"skepback";
/// The formats with and without encryption. Both are written only while the cluster may have earlier releases.
pub const FORMAT: u32 = 3;
pub const PLAIN_FORMAT: u32 = 2;
/// The oldest format that this release reads. In format 1 each audit record is a row.
const FORMAT_MIN: u32 = 1;
const SUM_BYTES: usize = 32;

/// Reason why a file is not the expected backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FileError {
    #[error("it is not a backup of a group")]
    Unknown,
    #[error("it has format {got}, this release reads {FORMAT_MIN} to {FORMAT}")]
    UnsupportedFormat { got: u32 },
    #[error("it belongs to group {} of {} of {}", .0.group, .0.backup, .0.cluster)]
    WrongFile(BackupFileId),
    #[error("it is damaged: {0}")]
    Damaged(String),
    /// A fault of this machine, not of the backup.
    #[error("its rows cannot be stored for the check: {0}")]
    Staging(String),
}

impl From<CheckpointError> for FileError {
    fn from(error: CheckpointError) -> Self {
        match error {
            CheckpointError::Io { .. } => Self::Staging(error.to_string()),
            CheckpointError::Damaged { detail, .. } => Self::Damaged(detail),
            CheckpointError::Version { format, .. } => Self::UnsupportedFormat { got: format },
        }
    }
}

/// Reason why a file cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    #[error(transparent)]
    Snapshot(#[from] GroupSnapshotError),
    #[error("cannot encode the state: {0}")]
    Codec(#[from] CodecError),
}

/// Size and checksum of a written file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileSummary {
    pub bytes: u64,
    /// Checksum of the whole file.
    pub sha256: Digest,
}

/// The first frame of the file: its identity, the last applied log entry, and the state outside the tables.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) label: BackupFileId,
    pub(super) applied: LogId,
    pub(super) scalars: Scalars,
}

/// Writes a backup file in parts.
#[derive(Debug)]
pub struct StateWriter {
    label: BackupFileId,
    snapshot: GroupSnapshot,
    pen: FrameEncoder,
    /// Key of the last written row; `None` before the header.
    after: Option<Bytes>,
    written: Option<FileSummary>,
}

impl StateWriter {
    /// Writes the file of a snapshot, encrypted if there are keys.
    #[must_use]
    pub fn new(label: BackupFileId, snapshot: GroupSnapshot, keys: Option<BackupKeys>) -> Self {
        Self { label, snapshot, pen: FrameEncoder::new(label, keys), after: None, written: None }
    }

    /// The next bytes; `None` at the end of the file.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Bytes>, WriteError> {
        if self.written.is_some() {
            return Ok(None);
        }
        let Some(after) = self.after.take() else {
            let Head { applied, scalars } = self.snapshot.head();
            self.after = Some(Bytes::new());
            return Ok(Some(self.pen.begin(&Header { label: self.label, applied, scalars })?));
        };
        let rows = self.snapshot.rows(after).await?;
        if let Some((last, _)) = rows.last() {
            self.after = Some(last.clone());
            return Ok(Some(self.pen.part(&rows)?));
        }
        let (end, written) = self.pen.end();
        self.written = Some(written);
        Ok(Some(end))
    }

    /// Size and checksum of the file after it is complete.
    #[must_use]
    pub fn written(&self) -> Option<FileSummary> {
        self.written
    }
}

/// Encodes the frames of a file, and keeps its running hash and length.
#[derive(Debug)]
pub(super) struct FrameEncoder {
    /// `None` if the file is not encrypted.
    frames: Option<Frames>,
    hasher: Sha256,
    bytes: u64,
}

impl FrameEncoder {
    pub(super) fn new(label: BackupFileId, keys: Option<BackupKeys>) -> Self {
        Self { frames: keys.map(|keys| Frames::new(keys, label)), hasher: Sha256::new(), bytes: 0 }
    }

    pub(super) fn begin(&mut self, header: &Header) -> Result<Bytes, CodecError> {
        let mut text = BytesMut::from(&MAGIC[..]);
        text.put_u32_le(if self.frames.is_some() { FORMAT } else { PLAIN_FORMAT });
        self.frame(&mut text, codec::encode(header)?);
        Ok(self.note(text))
    }

    pub(super) fn part(&mut self, rows: &Vec<Row>) -> Result<Bytes, CodecError> {
        let mut text = BytesMut::new();
        let frame = self.frames.as_ref().map_or_else(|| codec::encode(rows), |it| it.join(rows))?;
        self.frame(&mut text, frame);
        Ok(self.note(text))
    }

    pub(super) fn end(&mut self) -> (Bytes, FileSummary) {
        let mut text = BytesMut::new();
        text.put_u32_le(0);
        self.hasher.update(&text);
        text.put_slice(&self.hasher.clone().finish().0);
        self.hasher.update(&text[4..]);
        let bytes = self.bytes + text.len() as u64;
        let sha256 = self.hasher.clone().finish();
        (text.freeze(), FileSummary { bytes, sha256 })
    }

    fn note(&mut self, text: BytesMut) -> Bytes {
        self.hasher.update(&text);
        self.bytes += text.len() as u64;
        text.freeze()
    }

    fn frame(&mut self, text: &mut BytesMut, plain: Vec<u8>) {
        let frame = self.frames.as_mut().map(|frames| frames.encrypt(&plain)).unwrap_or(plain);
        text.put_u32_le(frame.len() as u32);
        text.put_slice(&frame);
    }
}

/// Reads a backup file in parts.
#[derive(Debug)]
pub struct StateReader {
    expected: BackupFileId,
    frames: Frames,
    is_encrypted: bool,
    buffer: BytesMut,
    hasher: Sha256,
    bytes: u64,
    stage: Stage,
    dir: PathBuf,
    /// `None` before the header.
    builder: Option<StateBuilder>,
    last: Bytes,
}

/// The part of the file that comes next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Magic,
    Frames,
    Sum,
    Over,
}

impl StateReader {
    /// Reads a file that must have this id. The temporary file is in `dir`, which only this user may write.
    #[must_use]
    pub fn new(expected: BackupFileId, dir: &Path, keys: BackupKeys) -> Self {
        Self {
            expected,
            frames: Frames::new(keys, expected),
            is_encrypted: false,
            buffer: BytesMut::new(),
            hasher: Sha256::new(),
            bytes: 0,
            stage: Stage::Magic,
            dir: dir.to_owned(),
            builder: None,
            last: Bytes::new(),
        }
    }

    /// Reads the next bytes. CPU-bound: call it in a blocking context.
    pub fn take(&mut self, bytes: &[u8]) -> Result<(), FileError> {
        self.buffer.extend_from_slice(bytes);
        self.bytes += bytes.len() as u64;
        loop {
            let went_on = match self.stage {
                Stage::Magic => self.magic()?,
                Stage::Frames => self.frame()?,
                Stage::Sum => self.sum()?,
                Stage::Over if self.buffer.is_empty() => return Ok(()),
                Stage::Over => return Err(damaged("it has bytes after its end")),
            };
            if !went_on {
                return Ok(());
            }
        }
    }

    fn magic(&mut self) -> Result<bool, FileError> {
        let known = self.buffer.len().min(MAGIC.len());
        if self.buffer[..known] != MAGIC[..known] {
            return Err(FileError::Unknown);
        }
        if self.buffer.len() < MAGIC.len() + 4 {
            return Ok(false);
        }
        let mut text = self.split(MAGIC.len() + 4);
        text.advance(MAGIC.len());
        let got = text.get_u32_le();
        if !(FORMAT_MIN..=FORMAT).contains(&got) {
            return Err(FileError::UnsupportedFormat { got });
        }
        self.is_encrypted = got > PLAIN_FORMAT;
        self.stage = Stage::Frames;
        Ok(true)
    }

    fn frame(&mut self) -> Result<bool, FileError> {
        let Some(length) = self.buffer.get(..4) else { return Ok(false) };
        let length = (&mut &length[..]).get_u32_le() as usize;
        if length > FRAME_BYTES_MAX {
            return Err(damaged("a part is too long"));
        }
        if self.buffer.len() < 4 + length {
            return Ok(false);
        }
        let text = self.split(4 + length);
        if length == 0 {
            self.stage = Stage::Sum;
            return Ok(true);
        }
        let undecryptable = || damaged(&encryption::Undecryptable.to_string());
        let decrypted = self.is_encrypted.then(|| self.frames.decrypt(&text[4..]));
        let decrypted = decrypted.transpose().map_err(|_| undecryptable())?;
        let frame = decrypted.as_deref().unwrap_or_else(|| &text[4..]);
        let Some(builder) = &mut self.builder else {
            return self.open(read(frame)?).map(|()| true);
        };
        let Part { rows, erased } = match self.is_encrypted {
            true => self.frames.split(frame).ok_or_else(undecryptable)?,
            false => self.frames.without_erased(read(frame)?),
        };
        erased.into_iter().for_each(|(table, count)| builder.skip(table, count));
        for (name, _) in &rows {
            if *name <= self.last {
                return Err(damaged("rows are not in order"));
            }
            self.last = name.clone();
        }
        builder.add(rows).map(|()| true)
    }

    fn open(&mut self, Header { label, applied, scalars }: Header) -> Result<(), FileError> {
        if label != self.expected {
            return Err(FileError::WrongFile(label));
        }
        self.builder = Some(StateBuilder::new(label, &self.dir, Head { applied, scalars }));
        Ok(())
    }

    fn sum(&mut self) -> Result<bool, FileError> {
        if self.buffer.len() < SUM_BYTES {
            return Ok(false);
        }
        let wanted = self.hasher.clone().finish().0;
        if self.split(SUM_BYTES)[..] != wanted[..] {
            return Err(damaged("its SHA-256 differs"));
        }
        self.stage = Stage::Over;
        Ok(true)
    }

    fn split(&mut self, bytes: usize) -> BytesMut {
        let text = self.buffer.split_to(bytes);
        self.hasher.update(&text);
        text
    }

    /// The state, after the whole file was read. CPU-bound: call it in a blocking context.
    pub fn finish(self) -> Result<State, FileError> {
        let builder = self.builder.filter(|_| self.stage == Stage::Over);
        let file = FileSummary { bytes: self.bytes, sha256: self.hasher.finish() };
        builder.ok_or_else(|| damaged("it is truncated"))?.finish(file)
    }
}

fn read<T: serde::de::DeserializeOwned>(frame: &[u8]) -> Result<T, FileError> {
    codec::decode(frame).map_err(|error| damaged(&error.to_string()))
}

fn damaged(what: &str) -> FileError {
    FileError::Damaged(what.to_owned())
}
