//! An open log file and its place at the source. The source keeps all lasting state.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::rc::Rc;

use client::analyses::LogPosition;
use client::new_idempotency_key;

use super::fingerprint::Fingerprint;
use super::growing::GrowingFile;
use super::lines::Lines;
use super::report::Mode;
use super::rows::Rows;
use super::sender::{Batch, SendError, Sender};

const REWINDS_MAX: usize = 3;

/// The treatment of a last line that lacks its newline.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LastLine {
    Send,
    Hold,
}

pub(super) struct LogFile {
    name: String,
    file: Rc<File>,
    lines: Lines,
    rows: Rows,
    fingerprint: Fingerprint,
    pub(super) lines_read: u64,
    position: Option<LogPosition>,
}

impl LogFile {
    pub(super) fn open(path: &Path, kind: &str) -> io::Result<Self> {
        Self::new(path.display().to_string(), Rc::new(File::open(path)?), kind)
    }

    fn new(name: String, file: Rc<File>, kind: &str) -> io::Result<Self> {
        let lines = Lines::new(GrowingFile::new(Rc::clone(&file)))?;
        let fingerprint = Fingerprint::default();
        Ok(Self {
            name,
            file,
            lines,
            rows: Rows::new(kind),
            fingerprint,
            lines_read: 0,
            position: None,
        })
    }

    /// Whether the path still leads to this file.
    pub(super) fn is_at(&self, path: &Path) -> bool {
        let identity = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
        fs::metadata(path).map(identity).ok() == self.file.metadata().map(identity).ok()
    }

    /// Whether the file at the path is the same log.
    pub(super) fn has_copy_at(&self, path: &Path, kind: &str) -> bool {
        let Ok(mut copy) = Self::open(path, kind) else { return false };
        copy.read_batch(LastLine::Send).is_ok()
            && self.fingerprint.is_final()
            && copy.fingerprint.id() == self.fingerprint.id()
    }

    /// Sends the lines that the source lacks, up to the present end of the file.
    pub(super) async fn send(
        &mut self,
        sender: &mut Sender,
        last: LastLine,
    ) -> Result<(), SendError> {
        let mut rewinds = 0;
        loop {
            match self.send_batches(sender, last).await {
                Err(error) if error.is_gap() && rewinds < REWINDS_MAX => rewinds += 1,
                result => return result,
            }
            let name = self.name.clone();
            sender
                .report
                .output
                .note(&format!("{name}: the source has lost lines; sending them again"));
            *self = Self::new(name, Rc::clone(&self.file), &sender.template.kind)?;
        }
    }

    async fn send_batches(&mut self, sender: &mut Sender, last: LastLine) -> Result<(), SendError> {
        let is_first_pass = self.lines_read == 0;
        loop {
            let mut batch = self.read_batch(last)?;
            if batch.values.is_empty() {
                break;
            }
            let is_at_end = !batch.is_full();
            let id = self.id(sender.report.mode);
            let position = match self.position.take() {
                Some(position) if position.id == id => position,
                Some(_) | None => {
                    batch.pad_to_start();
                    sender.position(id).await?
                }
            };
            sender.send(&self.name, self.position.insert(position), &batch).await?;
            if is_at_end {
                break;
            }
        }
        if is_first_pass && let Some(warning) = self.warning() {
            sender.report.output.note(&format!("{}: {warning}", self.name));
        }
        Ok(())
    }

    fn read_batch(&mut self, last: LastLine) -> io::Result<Batch> {
        let mut batch = Batch::at(self.lines_read);
        while !batch.is_full() {
            let mut line = self.lines.read()?;
            let is_at_end = line.is_none();
            if is_at_end && last == LastLine::Send {
                line = self.lines.take_partial();
            }
            if let Some(line) = line {
                self.fingerprint.add(&line.text);
                batch.push(&line, &mut self.rows);
            }
            if is_at_end {
                break;
            }
        }
        self.lines_read = batch.end();
        Ok(batch)
    }

    /// A followed file has a random id while its lines could also be the start of another file.
    fn id(&self, mode: Mode) -> String {
        if self.fingerprint.is_final() || mode == Mode::Once {
            return self.fingerprint.id();
        }
        self.position.as_ref().map_or_else(new_idempotency_key, |position| position.id.clone())
    }

    fn warning(&self) -> Option<&'static str> {
        if self.position.as_ref()?.offset > self.lines_read {
            return Some(
                "the source has a longer log with the same start; if this is another log, send it through stdin",
            );
        }
        (!self.fingerprint.is_final())
            .then_some("its lines have no time, so a later run may send them again")
    }
}
