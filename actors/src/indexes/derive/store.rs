//! Stores the results of a turn.
//!
//! Invariants: a record is written only if the document is unchanged. The results of a text are stored when they are
//! complete or have doubled, so all writes together have at most three times their size.

use std::ops::Range;

use base::grant::Grant;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::Command;
use protocol::documents::search::{Vectors, passages_digest};
use protocol::documents::{Document, JudgedPassages, Verdicts};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::records::{Check, RecordId, Transaction, Write};
use raft::Group;

use super::BLOBS_AT_ONCE;
use super::passages::{Passages, Pending};
use crate::indexes::corpus::{Corpus, Target, key_of};
use crate::indexes::vector_file::{self, Row};
use crate::indexes::{IndexError, Indexes};

/// Records in one transaction.
const WRITES_MAX: usize = 32;
/// Verdicts that stand in their record.
const LISTED_MAX: usize = 32;
/// Attacks that a record tells apart. The last one covers all later ones.
const ATTACKS_MAX: usize = 256;

/// A write, and the check on which it depends.
type Checked = ((RecordId, Check), Write);

impl Indexes {
    /// Returns whether a record was written.
    pub(super) async fn store_results(
        &self,
        grant: Grant,
        group: &Group,
        corpus: &Corpus,
        target: Target,
        documents: Vec<Passages>,
    ) -> Result<bool, IndexError> {
        let writes = stream::iter(documents)
            .map(|document| self.record_of(grant, group, corpus, target, document));
        let writes: Vec<Option<Checked>> = writes.buffered(BLOBS_AT_ONCE).try_collect().await?;
        let writes = Vec::from_iter(writes.into_iter().flatten());
        let batches = writes.chunks(WRITES_MAX).map(async |batch| -> Result<bool, IndexError> {
            if self.write(group, corpus, batch).await? {
                return Ok(true);
            }
            // One of the documents has changed.
            let each = batch
                .chunks(1)
                .filter(|_| batch.len() > 1)
                .map(|one| self.write(group, corpus, one));
            Ok(try_join_all(each).await?.contains(&true))
        });
        Ok(try_join_all(batches).await?.contains(&true))
    }

    /// `None` if the results are not worth a write yet, or the document has changed.
    async fn record_of(
        &self,
        grant: Grant,
        group: &Group,
        corpus: &Corpus,
        target: Target,
        passages: Passages,
    ) -> Result<Option<Checked>, IndexError> {
        let (rows, is_complete) = passages.rows();
        let Pending { document, content, text, blocks, unstored } = passages.pending;
        let mut state = corpus.state.write().await;
        if let Some(progress) =
            state.progress_mut(target).filter(|it| it.pending.contains(&document))
        {
            progress.unstored.insert(document, unstored);
        }
        drop(state);
        if !is_complete && rows.len() < (2 * passages.stored_count).max(1) {
            return Ok(None);
        }
        let put = || self.blobs.put(grant, vector_file::of_rows(&rows));
        let write = match target {
            Target::Vectors((generation, encoder)) => {
                let blob = put().await?;
                Write::put(&Vectors {
                    document,
                    generation,
                    encoder,
                    text: passages_digest(text, blocks),
                    blob,
                    is_complete,
                })?
            }
            Target::Verdicts(detector) => {
                let passages = match rows.len() {
                    ..=LISTED_MAX if !rows.iter().any(Row::is_attack) => JudgedPassages::List(
                        rows.iter().map(|row| (row.hash, row.is_attack())).collect(),
                    ),
                    _ => JudgedPassages::Blob(put().await?),
                };
                let attacks = attacks(&rows);
                Write::put(&Verdicts {
                    document,
                    detector: detector.hash,
                    content,
                    attacks,
                    passages,
                    is_complete,
                })?
            }
        };
        let id = Document::record(document);
        let Some(record) = group.view().records.get(corpus.tenant, &id).map(|it| it.into_owned())
        else {
            return Ok(None);
        };
        let is_unchanged = key_of(&record.value()?) == content;
        Ok(is_unchanged.then_some(((id, Check::Unchanged(record.version)), write)))
    }

    /// Returns whether all checks held.
    pub(in crate::indexes) async fn write(
        &self,
        group: &Group,
        corpus: &Corpus,
        all: &[Checked],
    ) -> Result<bool, IndexError> {
        let (checks, writes) = all.iter().cloned().unzip();
        let transaction = Box::new(Transaction { checks, writes, ..Transaction::default() });
        let request =
            OwnerRequest::propose(Box::new(Command::Transact(corpus.tenant, transaction)));
        let response = self.router.request_local(group.id(), &request).await?;
        Ok(matches!(response, OwnerResponse::Applied(applied) if applied.outcome.is_ok()))
    }
}

/// The bytes of the attacks, with neighbours joined.
fn attacks(rows: &[Row]) -> Vec<Range<u32>> {
    let runs =
        rows.chunk_by(|a, b| a.is_attack() && b.is_attack()).filter(|run| run[0].is_attack());
    let bytes =
        |run: &[Row]| run[0].bytes.start..run.iter().fold(0, |end, row| row.bytes.end.max(end));
    let mut attacks = Vec::from_iter(runs.map(bytes));
    if attacks.len() > ATTACKS_MAX {
        attacks[ATTACKS_MAX - 1].end = attacks[attacks.len() - 1].end;
        attacks.truncate(ATTACKS_MAX);
    }
    attacks
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(verdicts: impl IntoIterator<Item = i8>) -> Vec<Row> {
        let row = |(at, verdict): (u32, i8)| Row {
            hash: 0,
            bytes: 10 * at..10 * at + 8,
            vector: vec![verdict],
        };
        (0..).zip(verdicts).map(row).collect()
    }

    #[test]
    fn many_attacks_hide_none() {
        assert_eq!(attacks(&rows([0, 1, 1, 0, 1])), [10..28, 40..48]);
        let many = attacks(&rows([1, 0].repeat(1_000)));
        assert_eq!((many.len(), many.last()), (ATTACKS_MAX, Some(&(5_100..19_988))));
    }
}
