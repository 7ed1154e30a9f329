//! Implements openraft's log storage on top of the write-ahead log. Each entry is encrypted for its place in the log.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};

use bytes::Bytes;
use encryption::{Keyring, Undecryptable};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::vote::leader_id_std::CommittedLeaderId;
use protocol::{Entry, GroupId, TenantId, codec};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::types::{LogEntry, LogId, TypeConfig, Vote};
use crate::wal;

/// Approximate limit of one read for replication, because the size of a request frame is limited.
const READ_BYTES_MAX: usize = 1024 * 1024;
const PURPOSE: &[u8] = b"log";
/// While later entries wait for their commit, the commit index of a shard is saved once in so many entries.
const COMMITS_SAVED_EVERY: u64 = 16;

/// The blobs that travel in some entries, each with its tenant.
type EntryBlobs = Vec<(TenantId, Bytes)>;

/// The log of one group. Clones read the same log.
#[derive(Clone, Debug)]
pub(crate) struct Log {
    log: wal::GroupLog,
    keys: Keyring,
}

impl Log {
    pub(crate) fn new(log: wal::GroupLog, keys: Keyring) -> Self {
        Self { log, keys }
    }

    /// Whether every entry can be decrypted. A change with a matching checksum shows only here. Blocks.
    pub(crate) fn is_authentic(&self) -> Result<bool, io::Error> {
        let mut span = self.log.span();
        while !span.is_empty() {
            for entry in self.log.read(span.clone(), READ_BYTES_MAX).map_err(io::Error::other)? {
                span.start = entry.index + 1;
                if self.decrypted(entry).is_err() {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Whether this release can read the newest entry. Versions never decrease, so it can then read all entries.
    pub(crate) fn is_readable(&self) -> Result<(), io::Error> {
        let Some((_, index)) = self.log.last() else { return Ok(()) };
        for entry in self.entries(index, index + 1, usize::MAX)? {
            if let EntryPayload::Normal(payload) = entry.payload {
                codec::check_frame(&payload.0).map_err(io::Error::other)?;
            }
        }
        Ok(())
    }

    pub(crate) fn entries(
        &self,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, io::Error> {
        if from >= to {
            return Ok(Vec::new());
        }
        let entries = self.log.read(from..to, bytes_max).map_err(io::Error::other)?;
        entries.into_iter().map(|entry| self.read_entry(entry)).collect()
    }

    /// The blobs in the first entries of a range, and the index after these entries; `None` if there are none.
    pub(crate) fn blobs(&self, wanted: Range<u64>) -> io::Result<(EntryBlobs, Option<u64>)> {
        let entries = loop {
            let span = self.log.span();
            let end = wanted.end.min(span.end);
            match self.entries(wanted.start.max(span.start), end, READ_BYTES_MAX) {
                // The log was cut meanwhile.
                Err(_) if self.log.span() != span => {}
                entries => break entries?,
            }
        };
        let mut blobs = Vec::new();
        for entry in &entries {
            let EntryPayload::Normal(payload) = &entry.payload else { continue };
            let Entry { proposals, .. } = codec::decode(&payload.0).map_err(io::Error::other)?;
            for proposal in proposals {
                let tenant = proposal.command.tenant().unwrap_or(TenantId::CLUSTER);
                blobs.extend(proposal.blobs.into_iter().map(|content| (tenant, content)));
            }
        }
        Ok((blobs, entries.last().map(|entry| entry.log_id.index + 1)))
    }

    pub(crate) fn write_entry(&self, entry: &LogEntry) -> Result<wal::Entry, io::Error> {
        let id = entry.log_id();
        let term = id.committed_leader_id().term;
        let plain = write(&entry.payload)?;
        let encrypted = self.keys.encrypt(PURPOSE, &self.place(term, id.index), &plain);
        Ok(wal::Entry { term, index: id.index, payload: encrypted.map_or(plain, Bytes::from) })
    }

    fn read_entry(&self, entry: wal::Entry) -> Result<LogEntry, io::Error> {
        let id = log_id(entry.term, entry.index);
        let payload: EntryPayload<_, _, _> = read(&self.decrypted(entry)?)?;
        Ok(LogEntry::new(id, payload))
    }

    fn decrypted(&self, entry: wal::Entry) -> Result<Bytes, Undecryptable> {
        let wal::Entry { term, index, payload } = entry;
        if Keyring::key_of(&payload).is_none() {
            return Ok(payload);
        }
        self.keys.decrypt(PURPOSE, &self.place(term, index), &payload).map(Bytes::from)
    }

    fn place(&self, term: u64, index: u64) -> Vec<u8> {
        [self.log.id().into(), term, index].map(u64::to_le_bytes).concat()
    }
}

impl RaftLogReader<TypeConfig> for Log {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> Result<Vec<LogEntry>, io::Error> {
        let (from, to) = bounds(&range);
        self.entries(from, to, usize::MAX)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<LogEntry>, io::Error> {
        self.entries(start, end, READ_BYTES_MAX)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        self.log.vote().map(|bytes| read(&bytes)).transpose()
    }
}

impl RaftLogStorage<TypeConfig> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let purged = self.log.purged().map(|at| read::<LogId>(&at.payload)).transpose()?;
        let last = self.log.last().map(|(term, index)| log_id(term, index));
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.or(purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.log.save_vote(write(vote)?).await.map_err(io::Error::other)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        // Each save wakes the thread of the log, and a start learns a missing commit from the leader.
        let is_superseded = |id: LogId| {
            id.index + 1 < self.log.span().end && !id.index.is_multiple_of(COMMITS_SAVED_EVERY)
        };
        if !GroupId(self.log.id()).is_meta() && committed.is_some_and(is_superseded) {
            return Ok(());
        }
        self.log.save_committed(write(&committed)?).await.map_err(io::Error::other)
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        self.log.committed().map_or(Ok(None), |bytes| read(&bytes))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + Send,
        I::IntoIter: Send,
    {
        let entries: Result<Vec<_>, _> =
            entries.into_iter().map(|entry| self.write_entry(&entry)).collect();
        // The write-ahead log ends the process if a sync fails, so there is no error to report.
        let done = move || callback.io_completed(Ok(()));
        self.log.append(entries?, done).await.map_err(io::Error::other)
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.map_or(0, |id| id.index + 1);
        self.log.truncate_from(from).await.map_err(io::Error::other)
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        self.log
            .purge_to(upto.committed_leader_id().term, upto.index, write(&upto)?)
            .await
            .map_err(io::Error::other)
    }
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term), index)
}

fn write<T: Serialize>(value: &T) -> Result<Bytes, io::Error> {
    codec::encode(value).map(Bytes::from).map_err(io::Error::other)
}

fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, io::Error> {
    codec::decode(bytes).map_err(io::Error::other)
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(&from) => from,
        Bound::Excluded(&before) => before + 1,
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(&last) => last + 1,
        Bound::Excluded(&end) => end,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

#[cfg(test)]
mod tests {
    use protocol::codec::CodecError;
    use protocol::{Command, CommandTime, Proposal, Time};

    use super::*;
    use crate::types::Payload;

    async fn append(log: &Log, index: u64, frame: Vec<u8>) {
        let payload = EntryPayload::Normal(Payload(Bytes::from(frame)));
        let entry = log.write_entry(&LogEntry::new(log_id(1, index), payload)).unwrap();
        let (done, synced) = tokio::sync::oneshot::channel();
        let accepted = log.log.append(vec![entry], move || {
            // The test waits for it.
            let _ = done.send(());
        });
        accepted.await.unwrap();
        synced.await.unwrap();
    }

    #[tokio::test]
    async fn the_blobs_of_unapplied_entries_are_found_within_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let (wal, _) = wal::Wal::open(dir.path()).unwrap();
        let log = Log::new(wal.group(1), Keyring::random());
        log.log.host(1).await.unwrap();
        for (index, content) in [(1, "applied"), (2, "acknowledged")] {
            let command = Command::Transact(TenantId(7), Box::default());
            let mut proposal = Proposal::new(CommandTime::at(Time::default()), command);
            proposal.blobs.push(content.into());
            let entry = Entry { epoch: Default::default(), proposals: vec![proposal] };
            append(&log, index, codec::encode(&entry).unwrap()).await;
        }
        let acknowledged = vec![(TenantId(7), "acknowledged".into())];
        assert_eq!(log.blobs(2..900).unwrap(), (acknowledged, Some(3)));
        assert_eq!(log.blobs(3..900).unwrap(), (Vec::new(), None));
        let without_its_key = Log::new(wal.group(1), Keyring::random());
        assert!(without_its_key.blobs(2..900).is_err());
    }

    #[tokio::test]
    async fn an_entry_of_a_newer_release_is_distinguished_from_a_damaged_one() {
        let dir = tempfile::tempdir().unwrap();
        let (wal, _) = wal::Wal::open(dir.path()).unwrap();
        let log = Log::new(wal.group(1), Keyring::random());
        log.log.host(1).await.unwrap();
        assert!(log.is_readable().is_ok(), "an empty log");
        append(&log, 1, codec::encode(&1u64).unwrap()).await;
        assert!(log.is_readable().is_ok());
        assert!(log.is_authentic().unwrap());
        assert!(!Log::new(wal.group(1), Keyring::random()).is_authentic().unwrap());
        let mut frame = codec::encode(&2u64).unwrap();
        frame[0] += 1;
        let sum = crc32c::crc32c_append(crc32c::crc32c(&frame[..1]), &frame[5..]);
        frame[1..5].copy_from_slice(&sum.to_le_bytes());
        append(&log, 2, frame).await;
        let error = log.is_readable().unwrap_err();
        let cause = error.get_ref().and_then(|inner| inner.downcast_ref::<CodecError>());
        assert_eq!(cause, Some(&CodecError::Version { got: protocol::versions::FRAME + 1 }));
    }
}
