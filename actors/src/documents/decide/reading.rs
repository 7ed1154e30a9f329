//! The blocks of the next version of a document, and the beginning and the end of its OCR.
//!
//! Invariant: a document has a record of a pending scan exactly while its reading says so.

use std::time::{Duration, Instant};

use protocol::documents::markup::SignedSplice;
use protocol::documents::{
    Document, Layout, Origin, PendingScan, Reading, Scan, Source, Splice, TEXT_CHARS_MAX, Unit,
    Update,
};
use protocol::jobs::Blob;
use protocol::records::Write;
use raft::background::compute;
use structure::Structure;
use structure::diff::{self, Hunk};

use super::{Decider, Failure};
use crate::documents::edit;
use crate::indexes::{stored_blocks, unless_lost};

const MERGE_TIME: Duration = Duration::from_secs(2);

impl Decider<'_> {
    /// Takes the text out of an update that OCR makes needless. The result of OCR is merged with the edits that the
    /// document has had meanwhile.
    pub(super) async fn reconcile(
        &self,
        document: &Document,
        old: Option<&str>,
        update: &mut Update,
    ) -> Result<(), Failure> {
        let Origin { layout, scan, .. } = &update.origin;
        let same_file =
            |sha256: &String| document.reading.as_deref().filter(|it| it.source.sha256 == *sha256);
        let is_needless = match (scan, layout) {
            (Some(Scan::Begin { is_repeated, .. }), Layout::Read { source, .. }) => {
                same_file(&source.sha256)
                    .is_some_and(|it| it.is_pending || it.source.has_ocr && !is_repeated)
            }
            (Some(Scan::End { .. }), Layout::Read { source: Source { sha256, .. }, .. })
            | (Some(Scan::Fail { sha256, .. }), _) => {
                !same_file(sha256).is_some_and(|it| it.is_pending)
            }
            // A caller that asks for no OCR would otherwise delete the words that it has found.
            (None, Layout::Read { source, .. }) if update.origin.upload.is_some() => {
                same_file(&source.sha256).is_some_and(|it| it.is_pending || it.source.has_ocr)
            }
            _ => false,
        };
        if is_needless {
            update.text = None;
            update.origin.layout = Layout::Followed;
            update.origin.scan = None;
        }
        match (&update.origin.scan, old) {
            (&Some(Scan::End { base }), Some(old)) if base != document.text.blob => {
                self.merge(base, old.to_owned(), update).await
            }
            _ => Ok(()),
        }
    }

    async fn merge(&self, base: Blob, edited: String, update: &mut Update) -> Result<(), Failure> {
        let (Some(read), Layout::Read { blocks, source }) =
            (update.text.take(), &mut update.origin.layout)
        else {
            return Ok(());
        };
        let blobs = self.blobs.of(self.tenant);
        let base = unless_lost(blobs.text(base).await)?.unwrap_or_default();
        let stored = blobs.get(*blocks).await?;
        let merge = move || {
            let text = diff::merged(&base, &edited, &read, Instant::now() + MERGE_TIME);
            let own = Structure::decode(&stored, &read).unwrap_or_default();
            let followed = own.followed(&read, &text, vec![[0..read.len(), 0..text.len()]]);
            let mut structure = followed.unwrap_or_else(|| Structure::inferred(&text));
            structure.source = own.source;
            (text, structure.encode())
        };
        let (text, encoded) = compute(usize::MAX, merge).await?;
        if Unit::Char.count(&text) > TEXT_CHARS_MAX {
            let reason = format!("the text would have more than {TEXT_CHARS_MAX} characters");
            update.origin.scan = Some(Scan::Fail { sha256: source.sha256.clone(), reason });
            update.origin.layout = Layout::Followed;
            return Ok(());
        }
        *blocks = self.blobs.put(self.grant()?, encoded?).await?;
        update.text = Some(text);
        Ok(())
    }

    /// Replaces [`Layout::Followed`] by the blocks of a new text. `undo` leads back to the text of the document.
    pub(super) async fn follow(
        &self,
        document: &Document,
        text: &str,
        undo: &[SignedSplice],
        layout: &mut Layout,
    ) -> Result<(), Failure> {
        let Some(reading) =
            document.reading.as_ref().filter(|_| *layout == Layout::Followed && !undo.is_empty())
        else {
            return Ok(());
        };
        let stored = stored_blocks(&self.blobs.of(self.tenant), Some(reading.blocks)).await?;
        let new = text.to_owned();
        let undo = Vec::from_iter(undo.iter().map(|it| it.splice.clone()));
        let follow = move || {
            let old = edit::apply(&new, &undo)?;
            Structure::decode(&stored?, &old)?
                .followed(&old, &new, hunks(&undo))
                .map(|it| it.encode())
        };
        *layout = match compute(text.len() + document.text.blob.bytes as usize, follow)
            .await?
            .transpose()?
        {
            Some(encoded) => Layout::Read {
                blocks: self.new_blobs.put(self.grant()?, encoded.into()).await?,
                source: reading.source.clone(),
            },
            None => Layout::Inferred,
        };
        Ok(())
    }

    /// Gives a document with its new text the blocks for it, and returns the write for its scan, if it needs one.
    pub(super) fn set_reading(
        &self,
        document: &mut Document,
        layout: Layout,
        scan: Option<Scan>,
    ) -> Result<Option<Write>, Failure> {
        let was_pending = document.is_pending();
        document.reading = match (layout, document.reading.take()) {
            (Layout::Followed, before) => before,
            (Layout::Inferred, _) => None,
            (Layout::Read { blocks, source }, before) => {
                let is_pending = !source.has_ocr
                    && before.is_some_and(|it| it.is_pending && it.source.sha256 == source.sha256);
                Some(Box::new(Reading { blocks, source, is_pending }))
            }
        };
        match (scan, &mut document.reading) {
            (Some(Scan::Begin { file, pages, .. }), Some(reading)) => {
                reading.is_pending = true;
                let sha256 = reading.source.sha256.clone();
                let base = document.text.blob;
                let pending = PendingScan {
                    document: document.id,
                    file,
                    sha256,
                    base,
                    pages,
                    results: Vec::new(),
                    since: self.now,
                };
                return Ok(Some(Write::put(&pending)?));
            }
            (Some(Scan::Fail { reason, .. }), Some(reading)) => {
                reading.is_pending = false;
                reading.source.has_ocr = true;
                reading.source.unread.push(("the scanned pages".to_owned(), reason));
            }
            _ => {}
        }
        Ok((was_pending && !document.is_pending())
            .then(|| Write::Delete(PendingScan::record(document.id))))
    }
}

/// The replacements that the splices undo, with their bytes in the old and in the new text.
pub(super) fn hunks(undo: &[Splice]) -> Vec<Hunk> {
    let mut ends = [0, 0];
    let hunk = |splice: &Splice| {
        let start = ends[0] + splice.start - ends[1];
        ends = [start + splice.text.len(), splice.end];
        [start..ends[0], splice.start..splice.end]
    };
    undo.iter().map(hunk).collect()
}
