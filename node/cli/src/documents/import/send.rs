//! Sends the documents of an import that differ: texts in batches, and each other file as an upload.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use client::documents::{BatchResult, Content, DocumentWrite, StoredDocument, WriteStatus};
use client::{Answer, ClientError};
use futures::FutureExt as _;
use futures::future::join_all;
use indicatif::ProgressBar;
use protocol::documents::BATCH_DOCUMENTS_MAX;

use super::known::{LOOKUPS_MAX, Remote};
use super::original::Original;
use super::plan::{Entry, Pending, Spool, Status};
use super::refusal::Refusal;
use crate::documents::calls::{needing, patiently, unreadable, with_upload};
use crate::documents::printable;
use crate::failure::{Exit, Failure};
use crate::input;

/// Bytes of the texts of a batch. In JSON they fit into 24 MiB, unless most of them are control characters.
const BATCH_BYTES_MAX: usize = 8 << 20;
/// Documents of the first batch. A node syncs a blob for each, and waits only 8 s for its owner.
const FIRST_BATCH_DOCUMENTS: usize = 100;
/// The time that a batch should take.
const BATCH_TIME: Duration = Duration::from_secs(2);
const BATCH_DOCUMENTS_MIN: usize = 10;
const REQUESTS_AT_ONCE: usize = 4;
const FEATURE: &str = "external ids and batches";

/// The size of batches. It shrinks when a node refuses one, because a key may not be able to read its plan.
#[derive(Debug, PartialEq, Eq)]
struct Size {
    documents: usize,
    bytes: usize,
}

/// The reason for which a request has stored nothing.
enum Unsent {
    /// One document is the cause, so the import goes on.
    Refused(Refusal),
    /// The node cannot read the file, for this reason.
    Unreadable(String),
    Failed(Failure),
}

impl From<Failure> for Unsent {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<ClientError> for Unsent {
    fn from(error: ClientError) -> Self {
        Refusal::of_write(&error).map_or_else(|| needing(FEATURE, error).into(), Self::Refused)
    }
}

/// Sends entries, and notes the result in each.
pub(super) struct Sender<'a> {
    pub(super) remote: Remote<'a>,
    pub(super) spool: &'a Spool,
    pub(super) bar: ProgressBar,
    pub(super) skips_unreadable: bool,
}

impl Sender<'_> {
    /// Sends the first file that has only scanned pages. If no node can read it, the import ends with nothing stored.
    pub(super) async fn first_scan(&self, entries: &mut [Entry]) -> Result<(), Failure> {
        let is_first = |entry: &&mut Entry| {
            entry.status != Status::Renamed
                && entry.pending.as_ref().is_some_and(|it| it.bytes == 0)
        };
        let Some(first) = entries.iter_mut().find(is_first) else { return Ok(()) };
        Box::pin(self.single(first)).await
    }

    /// Sends texts in batches, and then the files.
    pub(super) async fn in_batches(&self, entries: &mut [Entry]) -> Result<(), Failure> {
        let is_text =
            |entry: &&mut Entry| entry.pending.as_ref().is_some_and(|it| it.original.is_none());
        let mut texts: Vec<_> = entries.iter_mut().filter(is_text).collect();
        let mut size = Size { documents: BATCH_DOCUMENTS_MAX, bytes: BATCH_BYTES_MAX };
        let mut paced = FIRST_BATCH_DOCUMENTS;
        // A node does not say which document of a batch it refuses, so batches halve until that one is alone.
        let mut narrowed = usize::MAX;
        let mut sent = 0;
        while sent < texts.len() {
            let next = texts[sent..].iter().take(paced.min(narrowed));
            let count = size.count(next.map(|entry| bytes_of(entry)));
            let began = Instant::now();
            let stored = match self.batch(&mut texts[sent..sent + count], &mut size).await {
                Ok(stored) => stored,
                Err(Unsent::Refused(_) | Unsent::Unreadable(_)) => {
                    narrowed = count / 2;
                    continue;
                }
                Err(Unsent::Failed(failure)) => return Err(failure),
            };
            // Refused files are often neighbours, so batches grow only after a stored one.
            if stored > 0 && texts[sent].refusal.is_none() {
                paced = pace(stored, began.elapsed());
                narrowed = narrowed.saturating_mul(2);
            }
            sent += stored;
        }
        self.one_by_one(entries).await
    }

    /// Sends each document in a request of its own, whose response has the whole document.
    pub(super) async fn one_by_one(&self, entries: &mut [Entry]) -> Result<(), Failure> {
        let mut pending: Vec<_> =
            entries.iter_mut().filter(|entry| entry.pending.is_some()).collect();
        for some in pending.chunks_mut(REQUESTS_AT_ONCE) {
            let sent = join_all(some.iter_mut().map(|entry| self.single(entry))).await;
            sent.into_iter().collect::<Result<(), _>>()?;
        }
        Ok(())
    }

    /// Returns the number of settled documents, which is 0 if the batch must be smaller. Only a batch of several
    /// documents is [`Unsent::Refused`].
    async fn batch(&self, entries: &mut [&mut Entry], size: &mut Size) -> Result<usize, Unsent> {
        // A text alone may be larger than a batch, and the plan's `max_bytes` then counts it without its JSON.
        if let [only] = entries {
            Box::pin(self.single(only)).await?;
            return Ok(1);
        }
        let mut documents = Vec::new();
        for entry in entries.iter() {
            let text =
                entry.pending.as_ref().map(|pending| self.spool.text(pending)).transpose()?;
            documents.push(self.document(entry, Content::Text(text.unwrap_or_default())));
        }
        let Remote { client, options, output, .. } = self.remote;
        let send = || match options.restricted {
            true => client.write_restricted_documents(&documents).left_future(),
            false => client.write_documents(&documents).right_future(),
        };
        let results = match patiently(output, send).await {
            Ok(results) => results.body.documents,
            Err(ClientError::Problem(problem)) if problem.status == 413 => {
                let bytes = entries.iter().map(|entry| bytes_of(entry)).sum();
                let figure = |name: &str| problem.body[name].as_u64().map(|figure| figure as usize);
                size.shrink(
                    &Size { documents: entries.len(), bytes },
                    figure("limit").zip(figure("got")),
                );
                return Ok(0);
            }
            Err(error) => return Err(error.into()),
        };
        for (entry, BatchResult { id, version, status }) in entries.iter_mut().zip(results) {
            entry.status = match status {
                WriteStatus::Created => Status::Created,
                WriteStatus::Changed => Status::Changed,
                WriteStatus::Unchanged => Status::Unchanged,
            };
            entry.pending = None;
            entry.id = Some(id);
            entry.version = Some(version);
            entry.document.take_if(|document| document.version != version);
        }
        self.bar.inc(entries.len() as u64);
        Ok(entries.len())
    }

    async fn single(&self, entry: &mut Entry) -> Result<(), Failure> {
        let Some(pending) = &entry.pending else { return Ok(()) };
        let sent = match &pending.original {
            Some(original) => Box::pin(self.file(entry, pending, original)).await,
            None => Box::pin(self.text(entry, pending)).await,
        };
        let stored = match sent {
            Ok(stored) => stored,
            Err(Unsent::Refused(refusal)) => {
                entry.refuse(refusal);
                self.bar.inc(1);
                return Ok(());
            }
            Err(Unsent::Unreadable(reason)) => return self.leave_out(entry, reason),
            Err(Unsent::Failed(failure)) => return Err(failure),
        };
        entry.status = match entry.version {
            _ if entry.status == Status::Renamed => Status::Renamed,
            _ if stored.meta.status == 201 => Status::Created,
            Some(before) if before == stored.version => Status::Unchanged,
            Some(_) => Status::Changed,
            None => Status::Existing,
        };
        entry.pending = None;
        entry.id = Some(stored.id.clone());
        entry.version = Some(stored.version);
        entry.document = Some(stored.body);
        self.bar.inc(1);
        Ok(())
    }

    fn leave_out(&self, entry: &mut Entry, reason: String) -> Result<(), Failure> {
        let line =
            printable(&format!("{}: {reason}", entry.external_id.as_deref().unwrap_or_default()));
        if !self.skips_unreadable {
            return Err(Failure::new(Exit::NotText, line)
                .with_hint("correct this, or leave it out with --skip-unreadable"));
        }
        self.bar.suspend(|| self.remote.output.note(&format!("left out: {line}")));
        entry.pending = None;
        entry.unreadable = Some(reason);
        Ok(())
    }

    /// Stores a file, or its text if the key or the plan refuses the upload.
    async fn file(
        &self,
        entry: &Entry,
        pending: &Pending,
        original: &Original,
    ) -> Result<Answer<StoredDocument>, Unsent> {
        let Remote { client, output, .. } = self.remote;
        let say = |note: &str| {
            self.bar.suspend(|| {
                output.note(&printable(&format!("{}: {note}", original.path.display())))
            })
        };
        let store = async |id: &str| self.write(entry, Content::FileId(id.to_owned())).await;
        match with_upload(
            client,
            output,
            &original.path,
            input::bytes(&original.content)?.into(),
            store,
        )
        .await
        {
            Ok(stored) => {
                // The command has printed the other notes when it read the file itself.
                stored
                    .note
                    .iter()
                    .flat_map(|all| all.split("; "))
                    .filter(|note| note.contains("not kept"))
                    .for_each(say);
                Ok(stored)
            }
            Err(error) if unreadable(&error).is_some() => {
                Err(Unsent::Unreadable(unreadable(&error).unwrap_or_default().to_owned()))
            }
            Err(error)
                if !matches!(error.status(), Some(402 | 403 | 413))
                    || Refusal::of_write(&error).is_some() =>
            {
                Err(error.into())
            }
            // Without its scanned pages, the text would replace one that OCR has read.
            Err(error) if entry.is_scan => {
                Err(Unsent::Unreadable(format!("its scanned pages need an upload: {error}")))
            }
            Err(error) => {
                let stored = Box::pin(self.text(entry, pending)).await?;
                say(&format!("the file is not kept, only its text: {error}"));
                Ok(stored)
            }
        }
    }

    async fn text(
        &self,
        entry: &Entry,
        pending: &Pending,
    ) -> Result<Answer<StoredDocument>, Unsent> {
        let content = Content::Text(self.spool.text(pending)?);
        Ok(self.write(entry, content).await?)
    }

    async fn write(
        &self,
        entry: &Entry,
        content: Content,
    ) -> Result<Answer<StoredDocument>, ClientError> {
        let mut document = self.document(entry, content);
        // A node takes the name of the file for a missing title, which would undo a user's change.
        if matches!(document.content, Content::FileId(_)) && document.title.is_none() {
            document.title = entry.document.as_ref().and_then(|stored| stored.title.clone());
        }
        let Remote { client, mut options, output, .. } = self.remote;
        if let Content::Text(_) = document.content {
            options.keep_file = None;
            options.ocr = None;
        }
        patiently(output, || client.write_document_with(&document, options)).await
    }

    fn document(&self, entry: &Entry, content: Content) -> DocumentWrite {
        DocumentWrite {
            external_id: entry.external_id.clone(),
            title: entry.title.clone(),
            collection: self.remote.collection.map(str::to_owned),
            ..DocumentWrite::of(content)
        }
    }
}

/// About the bytes of an entry in a batch.
fn bytes_of(entry: &Entry) -> usize {
    let labels = entry.external_id.iter().chain(&entry.title).map(String::len).sum::<usize>();
    labels + entry.pending.as_ref().map_or(0, |pending| pending.bytes)
}

/// The documents of the next batch, after so many have taken this time. Slow disks thus get small batches.
fn pace(documents: usize, took: Duration) -> usize {
    let factor = BATCH_TIME.div_duration_f64(took).clamp(0.25, 2.0);
    ((documents as f64 * factor) as usize).max(BATCH_DOCUMENTS_MIN)
}

impl Size {
    /// The number of documents with these bytes that the next batch takes, at least one.
    fn count(&self, bytes: impl Iterator<Item = usize>) -> usize {
        let mut sum = 0;
        let fitting = bytes.take(self.documents).take_while(|bytes| {
            sum += bytes;
            sum <= self.bytes
        });
        fitting.count().max(1)
    }

    /// Makes batches smaller than a refused one. `excess` has the `limit` and the `got` of the refusal.
    fn shrink(&mut self, refused: &Size, excess: Option<(usize, usize)>) {
        match excess.filter(|(limit, got)| limit < got) {
            Some((limit, got)) if got == refused.documents => self.documents = limit,
            // A tenth is left free, because the JSON of the next texts may have more escapes.
            Some((limit, got)) => self.bytes = refused.bytes * limit / got * 9 / 10,
            None => self.documents = refused.documents / 2,
        }
    }
}

/// Reads the documents that batches have stored, because the output has all their fields.
pub(super) async fn read_back(
    remote: Remote<'_>,
    entries: &mut [Entry],
) -> Result<(), ClientError> {
    let stored = entries.iter_mut().filter(|it| it.pending.is_none() && it.document.is_none());
    let mut missing: HashMap<_, _> = stored.filter_map(|it| Some((it.id.clone()?, it))).collect();
    let mut cursor = None;
    while missing.len() > LOOKUPS_MAX {
        let (documents, next) = remote.page(cursor.as_deref()).await?;
        for document in documents {
            if let Some(entry) = missing.remove(&document.id) {
                entry.document = Some(document);
            }
        }
        cursor = next;
        if cursor.is_none() {
            // The others were deleted meanwhile.
            return Ok(());
        }
    }
    let read = async |(id, entry): (String, &mut Entry)| {
        let document = patiently(remote.output, || remote.client.document_head(&id)).await?;
        entry.document = Some(document.body);
        Ok(())
    };
    join_all(missing.into_iter().map(&read)).await.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_ends_at_either_limit_and_has_at_least_one_document() {
        let size = Size { documents: 3, bytes: 10 };
        let cases: [&[usize]; 3] = [&[1, 1, 1, 1], &[4, 6, 1], &[11, 1]];
        assert_eq!(cases.map(|bytes| size.count(bytes.iter().copied())), [3, 2, 1]);
    }

    #[test]
    fn batches_grow_while_they_are_quick_and_shrink_when_they_are_slow() {
        let paced = [0, 1_600, 4_000, 60_000].map(|ms| pace(100, Duration::from_millis(ms)));
        assert_eq!(paced, [200, 125, 50, 25]);
    }

    #[test]
    fn a_refusal_shrinks_the_limit_that_it_names() {
        let shrunk = |excess| {
            let mut size = Size { documents: 1_000, bytes: 9_000 };
            size.shrink(&Size { documents: 100, bytes: 4_000 }, excess);
            size
        };
        assert_eq!(shrunk(Some((7, 100))), Size { documents: 7, bytes: 9_000 });
        assert_eq!(shrunk(Some((2_000, 8_000))), Size { documents: 1_000, bytes: 900 });
        assert_eq!(shrunk(None), Size { documents: 50, bytes: 9_000 });
    }
}
