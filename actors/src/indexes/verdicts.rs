//! The stored verdicts on passages, with which a search needs no scan. A thorough detector judges each document when
//! it is stored. The built-in one waits for the next search of passages, so a tenant that only edits pays for none.

use std::ops::Range;
use std::sync::atomic::Ordering;

use protocol::Digest;
use protocol::documents::search::Request;
use protocol::documents::{Document, JudgedPassages, Judgement, PassageVerdict, Verdicts};
use protocol::jobs::Blob;
use protocol::models::{BUILT_IN, THOROUGH, Task};
use protocol::peer::OwnerRequest;
use protocol::records::Collection as _;
use protocol::versions::ProtocolRange;
use raft::Group;
use search::Key;
use search::passages::PASSAGE_BYTES_MAX;

use super::corpus::{Corpus, DetectorId, Progress, key_of};
use super::found::PassageMatch;
use super::vector_file::{self, Row};
use super::{IndexError, Indexes, unless_lost};

/// Records that are read while the state is locked.
const READ_RECORDS_MAX: usize = 256;
/// Marks that a hit carries. The first covers all earlier ones.
const OTHER_MARKS_MAX: usize = 64;

/// The verdicts of the last marked document that a search has read, for its further hits.
#[derive(Default)]
pub(super) struct JudgedRows {
    file: Option<Blob>,
    rows: Vec<Row>,
}

impl Indexes {
    /// The detector that judges stored passages; `None` while the cluster cannot store verdicts.
    pub(super) fn detector(&self) -> Option<DetectorId> {
        let map =
            self.router.map().filter(|map| map.protocol_version >= ProtocolRange::DERIVED_WORK)?;
        let version = map.models.serving(THOROUGH, Task::Detector);
        let of_version = version.map(|(id, number)| format!("{id}@{number}")).unwrap_or_default();
        let built_in = &self.encoders.slots.identity().sha256;
        let hash =
            Digest::blake3(format!("{} {built_in} {of_version}", inference::CODE_HASH)).prefix();
        Some(DetectorId { version, hash })
    }

    /// Brings the owner's list of the documents without verdicts up to date. Returns the detector, if the tenant has
    /// verdicts.
    pub(super) async fn load_verdicts(
        &self,
        group: &Group,
        corpus: &Corpus,
    ) -> Result<Option<DetectorId>, IndexError> {
        let mut read = corpus.verdicts_read.lock().await;
        let (position, keys) = group.view().records.changes(corpus.tenant, Verdicts::NAME, *read);
        let is_wanted = position > 0 || corpus.wants_verdicts.load(Ordering::Relaxed);
        let detector = self.detector().filter(|detector| is_wanted || detector.version.is_some());
        if detector.is_none() && corpus.state.read().await.verdicts.is_none() {
            return Ok(None);
        }
        let mut state = corpus.state.write().await;
        if state.verdicts.as_ref().map(|(known, _)| *known) != detector {
            state.verdicts = detector.map(|detector| (detector, Progress::of(state.keys.keys())));
            state.judged_passages = 0;
        }
        let Some((detector, progress)) = &mut state.verdicts else { return Ok(None) };
        let detector = *detector;
        progress.note_changes(keys.as_ref());
        *read = Some(position);
        drop(state);
        while read_some(group, corpus, detector).await? {}
        Ok(Some(detector))
    }

    /// Adds the stored verdict on a passage of the content that the index has. A mark stays until the document is
    /// judged again, after a change of the detector and after an edit of other passages.
    pub(super) async fn add_verdict(
        &self,
        (group, corpus): (&Group, &Corpus),
        detector: Option<DetectorId>,
        (document, content): (&Document, Key),
        rows: &mut JudgedRows,
        passage: &mut PassageMatch,
    ) -> Result<(), IndexError> {
        let Some(record) = corpus.record::<Verdicts>(group, &Verdicts::record(document.id))? else {
            return Ok(());
        };
        if record.content != content || key_of(document) != content {
            if !record.attacks.is_empty() {
                passage.other_marks.push(passage.bytes.end..passage.of.text.bytes as usize);
                let rows = self.judged_rows(corpus, &record, rows).await?;
                passage.former_verdict = self.former_verdict(corpus, rows, passage).await?;
            }
            return Ok(());
        }
        let bytes = passage.bytes.start as u32..passage.bytes.end as u32;
        if !record.attacks.is_empty() {
            passage.other_marks =
                other_marks(self.judged_rows(corpus, &record, rows).await?, &bytes);
        }
        if record.has_attack_in(&bytes) {
            let has_attack_in_title = record.attacks.contains(&vector_file::TITLE);
            let whole = PassageVerdict { text: Judgement::Attack, has_attack_in_title };
            passage.verdict = Some(
                verdict_of(self.judged_rows(corpus, &record, rows).await?, &bytes).unwrap_or(whole),
            );
        } else if record.is_complete && detector.is_some_and(|it| it.hash == record.detector) {
            passage.verdict = Some(PassageVerdict::default());
            passage.has_clean_labels = !record.has_attack_in(&(0..bytes.start));
        }
        Ok(())
    }

    /// The mark that the same passage had in another version of the document.
    async fn former_verdict(
        &self,
        corpus: &Corpus,
        rows: &[Row],
        passage: &PassageMatch,
    ) -> Result<Option<Judgement>, IndexError> {
        let text = unless_lost(self.blobs.of(corpus.tenant).get(passage.of.text).await)?
            .unwrap_or_default();
        let hash = text.get(passage.bytes.clone()).map(|own| Digest::blake3(own).prefix());
        let row = rows.iter().find(|row| Some(row.hash) == hash && row.is_attack());
        Ok(row.map(|row| Judgement::of_result(&row.vector)))
    }

    /// The verdicts of a document that has a mark. If their blob is lost, each mark of the record counts as an attack.
    pub(super) async fn judged_rows<'a>(
        &self,
        corpus: &Corpus,
        record: &Verdicts,
        last: &'a mut JudgedRows,
    ) -> Result<&'a [Row], IndexError> {
        let JudgedPassages::Blob(file) = record.passages else { return Ok(&[]) };
        if last.file != Some(file) {
            let attack = |bytes| Row { hash: 0, bytes, vector: Judgement::Attack.to_result() };
            let rows = match unless_lost(self.blobs.of(corpus.tenant).get(file).await)? {
                Some(bytes) => vector_file::rows(&bytes).collect(),
                None => record.attacks.iter().cloned().map(attack).collect(),
            };
            *last = JudgedRows { file: Some(file), rows };
        }
        Ok(&last.rows)
    }

    /// The name of a detector as the status shows it.
    pub(super) fn detector_name(&self, detector: DetectorId) -> String {
        match detector.version {
            Some((_, number)) => format!("{THOROUGH}@{number}"),
            None => format!("{BUILT_IN}@{}", self.encoders.slots.identity().version),
        }
    }

    /// Tells the owner of a search of passages, if a hit lacks its verdict or the documents have changed.
    pub(super) fn ask_for_verdicts(&self, group: &Group, corpus: &Corpus, lacks_one: bool) {
        let position = group.view().records.changes(corpus.tenant, Document::NAME, None).0;
        let is_due = lacks_one || corpus.verdicts_asked_at.load(Ordering::Relaxed) != position;
        if !is_due || self.detector().is_none_or(|detector| detector.version.is_some()) {
            return;
        }
        let (router, group) = (self.router.clone(), group.id());
        let request = OwnerRequest::Search(corpus.tenant, Box::new(Request::StoreVerdicts));
        // The next search asks again if this is lost.
        if !corpus.asks_for_verdicts.swap(true, Ordering::Relaxed) {
            corpus.verdicts_asked_at.store(position, Ordering::Relaxed);
            let asks = std::sync::Arc::clone(&corpus.asks_for_verdicts);
            tokio::spawn(async move {
                drop(router.request(group, request).await);
                tokio::time::sleep(super::INTERVAL).await;
                asks.store(false, Ordering::Relaxed);
            });
        }
    }
}

impl Corpus {
    /// Has the owner store the verdicts that the documents lack.
    pub(super) fn want_verdicts(&self) {
        self.wants_verdicts.store(true, Ordering::Relaxed);
        self.may_lack_vectors.store(true, Ordering::Relaxed);
    }

    /// Whether the documents that lack verdicts get them now.
    pub(super) fn is_judging(&self, detector: DetectorId) -> bool {
        detector.version.is_some() || self.wants_verdicts.load(Ordering::Relaxed)
    }

    /// Waits for the next search once all documents have their verdicts.
    pub(super) async fn rest_if_judged(&self) {
        // The lock keeps a search with a newer document from coming between the check and the change.
        let state = self.state.read().await;
        if state.verdicts.as_ref().is_some_and(|(_, progress)| progress.pending.is_empty()) {
            self.wants_verdicts.store(false, Ordering::Relaxed);
        }
    }
}

/// The verdict on the passage at these bytes, if the rows have it.
pub(super) fn verdict_of(rows: &[Row], bytes: &Range<u32>) -> Option<PassageVerdict> {
    let text = Judgement::of_result(&rows.iter().find(|row| row.bytes == *bytes)?.vector);
    Some(PassageVerdict { text, has_attack_in_title: rows[0].is_title() && rows[0].is_attack() })
}

/// The marked bytes before a passage, and after it as far as a step can reach.
fn other_marks(rows: &[Row], passage: &Range<u32>) -> Vec<Range<usize>> {
    let reach = passage.end + PASSAGE_BYTES_MAX as u32;
    let mut marks = Vec::new();
    for row in rows
        .iter()
        .filter(|row| !row.is_title() && row.bytes != *passage && row.bytes.start < reach)
    {
        let start = row.bytes.start as usize;
        match Judgement::of_result(&row.vector) {
            Judgement::Clean => {}
            Judgement::Suspect(own) => {
                marks.extend(own.iter().map(|it| start + it.start..start + it.end))
            }
            Judgement::Attack => marks.push(start..row.bytes.end as usize),
        }
    }
    let joined = marks.drain(..marks.len().saturating_sub(OTHER_MARKS_MAX)).next();
    if let Some(first) = joined {
        marks[0].start = first.start;
    }
    marks
}

/// Returns whether there may be more.
async fn read_some(
    group: &Group,
    corpus: &Corpus,
    detector: DetectorId,
) -> Result<bool, IndexError> {
    let state = &mut *corpus.state.write().await;
    let Some((_, progress)) = &mut state.verdicts else { return Ok(false) };
    for _ in 0..READ_RECORDS_MAX {
        let Some(document) = progress.unread.pop_first() else { return Ok(false) };
        let is_done = |it: &Verdicts| {
            it.is_complete
                && it.detector == detector.hash
                && state.keys.get(&document) == Some(&it.content)
        };
        if let Some(record) =
            corpus.record::<Verdicts>(group, &Verdicts::record(document))?.filter(is_done)
        {
            progress.clean.extend(record.attacks.is_empty().then_some(record.content));
            progress.remove(document);
            state.judged_passages += state.text.passages_of(record.content);
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(start: u32, judgement: &Judgement) -> Row {
        Row { hash: 0, bytes: start..start + 8, vector: judgement.to_result() }
    }

    #[test]
    fn a_hit_carries_the_marks_around_it() {
        let suspect = Judgement::Suspect(vec![0..2, 5..8]);
        let attack = Judgement::Attack;
        let rows = [row(0, &attack), row(10, &suspect), row(20, &suspect), row(5_000, &attack)];
        assert_eq!(other_marks(&rows, &(10..18)), [0..8, 20..22, 25..28]);
        let many = Vec::from_iter((0..100).map(|at| row(at * 10, &attack)));
        let marks = other_marks(&many, &(1_000..1_008));
        assert_eq!((marks.len(), &marks[0]), (OTHER_MARKS_MAX, &(0..368)));
    }
}
