//! Reads the files of an import and compares them with the collection. The texts that differ wait in a temporary file,
//! so that memory holds one of them at a time although nothing is sent before all are read.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::num::NonZero;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use client::Unread;
use client::documents::{DocumentRole, Ocr, StoredDocument, WriteOptions};
use formats::title_of;
use protocol::Digest;
use protocol::documents::TEXT_CHARS_MAX;
use serde::Serialize;

use super::groups::Groups;
use super::known::{Known, Remote};
use super::names::{file_of_row, with_row};
use super::original::Original;
use super::refusal::Refusal;
use super::sources::{Source, Sources};
use crate::failure::Failure;
use crate::input::{self, Coverage, Files, Read};

/// The effect of an import on a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
    Created,
    Changed,
    Unchanged,
    /// Changed or unchanged. A key that may not read cannot tell which.
    Existing,
    /// Its file has another path.
    Renamed,
    Deleted,
    /// The access of the document does not allow its change or its deletion.
    Refused,
}

/// A document of the input.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) external_id: Option<String>,
    /// `None` leaves the title of an existing document, which a user may have changed.
    pub(super) title: Option<String>,
    pub(super) sha256: String,
    pub(super) unread: Vec<Unread>,
    /// Its file has scanned pages, so only a node knows its unread parts.
    pub(super) is_scan: bool,
    /// Why a node cannot read its file.
    pub(super) unreadable: Option<String>,
    /// The expected effect, and after sending the real one.
    pub(super) status: Status,
    /// The reason for [`Status::Refused`].
    pub(super) refusal: Option<Refusal>,
    /// The content that has still to be sent.
    pub(super) pending: Option<Pending>,
    pub(super) id: Option<String>,
    pub(super) version: Option<u64>,
    /// The document at `version`. A batch does not return it.
    pub(super) document: Option<StoredDocument>,
}

/// The place of a text in the spool.
#[derive(Debug, Clone)]
pub(super) struct Pending {
    offset: u64,
    pub(super) bytes: usize,
    /// The file to upload in place of the text.
    pub(super) original: Option<Original>,
}

/// A temporary file without a name, made for the first text.
#[derive(Debug, Default)]
pub(super) struct Spool {
    file: Option<File>,
    bytes: u64,
}

/// The documents of the input, in its order.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) entries: Vec<Entry>,
    pub(super) spool: Spool,
    /// How much was read of each file, by its external id.
    pub(super) coverage: HashMap<String, Coverage>,
    /// The documents of the collection that the input does not name.
    pub(super) others: Known,
    /// Why files gave no document or lack a row, by their external ids.
    pub(super) refused: BTreeMap<String, String>,
    /// The external ids of the archives that were opened.
    pub(super) archives: HashSet<String>,
    options: WriteOptions,
}

impl Plan {
    pub(super) fn read(
        files: &Files,
        rows_per_document: NonZero<u64>,
        Sources { files: sources, archives, left_out, .. }: &Sources,
        known: Known,
        Remote { options, output, .. }: Remote<'_>,
    ) -> Result<Self, Failure> {
        let mut plan = Self {
            others: known,
            options,
            archives: archives.iter().cloned().collect(),
            ..Self::default()
        };
        plan.coverage.extend(left_out.iter().map(|id| (id.clone(), Coverage::Partial)));
        let mut reader = files.reader(output);
        let mut seen = HashSet::new();
        let bar = output.bar(sources.len() as u64, "reading");
        let bar = bar.with_finish(indicatif::ProgressFinish::AndClear);
        for source in bar.wrap_iter(sources.iter()) {
            if source.id.as_ref().is_some_and(|id| !seen.insert(id)) {
                continue;
            }
            let mut groups = Groups::of(rows_per_document);
            let coverage = match &source.content {
                Err(error) => reader.refuse(&source.path, error),
                Ok(content)
                    if files.is_plain_text(&source.path)
                        && plan.take_same_bytes(source, content) =>
                {
                    Coverage::Whole
                }
                Ok(content) => reader.read(&source.path, content, &mut |read| {
                    groups.add(read).map_or(Ok(()), |read| plan.add(files, source, read))
                })?,
            };
            groups.last().map_or(Ok(()), |read| plan.add(files, source, read))?;
            plan.refused.extend(source.id.clone().zip(reader.refusal()));
            plan.coverage.extend(source.id.clone().map(|id| (id, coverage)));
        }
        reader.finish(plan.entries.len())?;
        plan.check_restricted_rows()?;
        Ok(plan)
    }

    /// A row is named by its number, so its text goes to another document when a row above it comes or goes. It may be
    /// edited on the way, so any new text of an open row could be that of a restricted one which has left its place.
    fn check_restricted_rows(&self) -> Result<(), Failure> {
        let is_restricted = |stored: &&StoredDocument| stored.restricted == Some(true);
        let changed = || {
            self.entries
                .iter()
                .filter(|it| it.document.as_ref().is_none_or(|stored| stored.sha256 != it.sha256))
        };
        let left = changed()
            .filter_map(|entry| entry.document.as_ref())
            .chain(self.others.by_external_id.values());
        let left = left.filter(is_restricted).filter_map(|it| it.external_id.as_deref());
        let by_file: HashMap<_, _> = left.filter_map(|id| Some((file_of_row(id)?, id))).collect();
        for entry in changed().filter(|it| {
            !self.options.restricted && it.document.as_ref().filter(is_restricted).is_none()
        }) {
            let id = entry.external_id.as_deref().unwrap_or_default();
            if let Some(row) = file_of_row(id).and_then(|file| by_file.get(file)) {
                return Err(Failure::failed(format!("the restricted row {row} may have moved to {id}, which is open; nothing was stored"))
                    .with_hint("import this file with --restricted, or keep its restricted rows in a file of their own"));
            }
        }
        Ok(())
    }

    /// Takes a file whose bytes are the stored text. That is several times as fast as a call of the parser process.
    fn take_same_bytes(&mut self, source: &Source, content: &Path) -> bool {
        let Some(id) = &source.id else { return false };
        let is_same = |stored| self.has_its_access(stored) && has_text_of(content, stored);
        if !self.others.by_external_id.get(id).is_some_and(is_same) {
            return false;
        }
        let stored = self.others.by_external_id.remove(id);
        self.entries.extend(stored.map(|it| Entry::of(it, Status::Unchanged)));
        true
    }

    /// `sha256` is that of the text as the command reads it.
    fn has_its_content(
        &self,
        stored: &StoredDocument,
        sha256: &str,
        original: Option<&Original>,
        is_scan: bool,
    ) -> bool {
        let has_file =
            original.is_none_or(|it| it.is_with(stored, self.options.keep_file != Some(false)));
        if stored.ocr.is_some() && original.is_some_and(|it| it.is_source_of(stored)) {
            return has_file && self.options.ocr != Some(Ocr::Again);
        }
        has_file && stored.sha256 == sha256 && !is_scan
    }

    fn has_its_access(&self, stored: &StoredDocument) -> bool {
        !self.options.restricted || stored.restricted == Some(true)
    }

    fn add(&mut self, files: &Files, source: &Source, read: Read) -> Result<(), Failure> {
        let Read { document: read, row, has_own_id, is_scan, unread, .. } = read;
        if read.content.chars().count() > TEXT_CHARS_MAX {
            return Err(Failure::failed(format!(
                "{} has more than {TEXT_CHARS_MAX} characters; nothing was stored",
                read.id
            )));
        }
        let external_id = source.id.as_ref().map(|id| with_row(id, row));
        let stored = external_id.as_ref().and_then(|id| self.others.by_external_id.remove(id));
        let title = (stored.is_none() || has_own_id).then(|| title_of(&read.id));
        let sha256 = Digest::of(&read.content).to_string();
        let content = source.content.as_ref().ok().filter(|_| row.is_none() && source.id.is_some());
        let original = content
            .map_or(Ok(None), |content| Original::of(files, &source.path, content, &read.content));
        let original = original.map_err(|error| input::failure(&source.path, error))?;
        let status = match &stored {
            None => Status::Created,
            Some(stored) => {
                let is_same = self.has_its_content(stored, &sha256, original.as_ref(), is_scan)
                    && self.has_its_access(stored)
                    && (title.is_none() || title == stored.title);
                if is_same { Status::Unchanged } else { Status::Changed }
            }
        };
        let role = stored.as_ref().and_then(|stored| stored.my_role);
        let is_refused = status == Status::Changed
            && matches!(role, Some(DocumentRole::Viewer | DocumentRole::Commenter));
        let mut pending = None;
        if status != Status::Unchanged && !is_refused {
            let offset = self.spool.push(&read.content).map_err(spool_failure)?;
            pending = Some(Pending { offset, bytes: read.content.len(), original });
        }
        self.entries.push(Entry {
            external_id,
            title,
            sha256,
            unread,
            is_scan,
            unreadable: None,
            status: if is_refused { Status::Refused } else { status },
            refusal: is_refused.then_some(Refusal::ReadOnly),
            pending,
            id: stored.as_ref().map(|stored| stored.id.clone()),
            version: stored.as_ref().map(|stored| stored.version),
            document: stored,
        });
        Ok(())
    }
}

impl Entry {
    /// A stored document for which nothing is sent.
    pub(super) fn of(document: StoredDocument, status: Status) -> Self {
        Self {
            external_id: document.external_id.clone(),
            title: None,
            sha256: document.sha256.clone(),
            unread: Vec::new(),
            is_scan: false,
            unreadable: None,
            status,
            refusal: None,
            pending: None,
            id: Some(document.id.clone()),
            version: Some(document.version),
            document: Some(document),
        }
    }

    pub(super) fn refuse(&mut self, refusal: Refusal) {
        self.status = Status::Refused;
        self.refusal = Some(refusal);
        self.pending = None;
    }
}

impl Spool {
    /// Appends a text, and returns its offset.
    fn push(&mut self, text: &str) -> io::Result<u64> {
        let file = self.file.take().map_or_else(tempfile::tempfile, Ok)?;
        self.file.insert(file).write_all(text.as_bytes())?;
        let offset = self.bytes;
        self.bytes += text.len() as u64;
        Ok(offset)
    }

    pub(super) fn text(&self, pending: &Pending) -> Result<String, Failure> {
        let mut bytes = vec![0; pending.bytes];
        if let Some(file) = &self.file {
            file.read_exact_at(&mut bytes, pending.offset).map_err(spool_failure)?;
        }
        String::from_utf8(bytes).map_err(spool_failure)
    }
}

fn spool_failure(error: impl std::fmt::Display) -> Failure {
    Failure::failed(format!("the temporary file for the texts: {error}"))
        .with_hint("name a folder with enough room in TMPDIR")
}

/// A file that cannot be read counts as different, so that the parser reports the cause.
fn has_text_of(path: &Path, document: &StoredDocument) -> bool {
    let read = || {
        let file = File::open(path).ok()?;
        let size = file.metadata().ok()?.len();
        // A character has one to four bytes.
        (document.characters.max(1)..=4 * document.characters).contains(&size).then_some(())?;
        let mut bytes = Vec::with_capacity(size as usize + 1);
        file.take(size + 1).read_to_end(&mut bytes).ok()?;
        Some(bytes)
    };
    read().is_some_and(|bytes| Digest::of(bytes).to_string() == document.sha256)
}
