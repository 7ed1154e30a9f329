//! Tests of one follower, which gets the requests of its leaders without a network.

use std::collections::BTreeMap;
use std::sync::Mutex;

use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use protocol::{Command, CommandTime, Entry, Proposal, TenantId, Time};
use tempfile::TempDir;
use tokio::runtime::Handle;

use super::*;
use crate::checkpoint::CheckpointHeader;
use crate::log::log_id;
use crate::network::tests::lone_node;
use crate::node::Storage;
use crate::state_machine::StateMachine;
use crate::types::{LogEntry, LogId, Payload, StoredMembership, Vote};
use crate::wal::Wal;

const GROUP: GroupId = GroupId(3);
const REPLICA: ReplicaId = ReplicaId(4);
const LEADER: u64 = 9;
const KEEP_ENTRIES: u64 = 16;

struct Follower {
    host: Arc<NodeHost>,
    group: Group,
    /// The content of its blob store.
    stored: Arc<Mutex<Vec<Bytes>>>,
    _dir: TempDir,
}

impl Follower {
    /// Only time makes its checkpoints due.
    async fn start() -> Self {
        let dir = TempDir::new().unwrap();
        let (wal, _) = Wal::open(&dir.path().join("wal")).unwrap();
        let storage = Storage {
            keep_entries: KEEP_ENTRIES,
            log_bytes: 1 << 30,
            every: Duration::from_millis(50),
            ..Storage::at(dir.path().to_owned())
        };
        let runtime = Handle::current();
        let host =
            NodeHost::open(wal, BTreeMap::new(), lone_node(), runtime, storage, Time::default);
        let host = host.await.unwrap();
        let group = host.host(GROUP, REPLICA).await.unwrap();
        let stored = Arc::new(Mutex::new(Vec::new()));
        let store = Arc::clone(&stored);
        tokio::spawn(host.unsynced().clone().drain_into(move |blobs| {
            store.lock().unwrap().extend(blobs.into_iter().map(|(_, content)| content));
            std::future::ready(Ok(()))
        }));
        Self { host, group, stored, _dir: dir }
    }

    async fn call(&self, kind: Kind, request: &impl Serialize) -> Bytes {
        serve(&self.host, None, NodeId(2), kind, GROUP, &write(request).unwrap()).await.unwrap()
    }

    /// Appends an entry of the first term, with one blob.
    async fn append(&self, index: u64, content: Bytes, leader_commit: Option<LogId>) {
        let command = Command::Transact(TenantId(7), Box::default());
        let mut proposal = Proposal::new(CommandTime::at(Time::default()), command);
        proposal.blobs.push(content);
        let entry = Entry { epoch: Default::default(), proposals: vec![proposal] };
        let payload = EntryPayload::Normal(Payload(write(&entry).unwrap()));
        let request = AppendRequest {
            vote: Vote::new_committed(1, LEADER),
            prev_log_id: index.checked_sub(1).map(|before| log_id(1, before)),
            entries: vec![LogEntry::new(log_id(1, index), payload)],
            leader_commit,
        };
        let answer = self.call(Kind::Append, &(REPLICA, request)).await;
        assert!(read::<AppendResponse>(&answer).unwrap().is_success());
    }

    /// Installs an empty state from the leader of the second term.
    async fn install(&self, applied: LogId) {
        let scalars = StateMachine::new(GROUP).freeze();
        let head =
            CheckpointHeader::new(GROUP, REPLICA, applied, StoredMembership::default(), scalars);
        self.call(Kind::SnapshotBegin, &Begin { head }).await;
        let vote = Vote::new_committed(2, LEADER);
        self.call(Kind::SnapshotInstall, &Install { replica: REPLICA, vote, applied }).await;
        assert_eq!(self.group.file().head().unwrap().applied, applied);
    }
}

async fn wait_until(what: &str, holds: impl Fn() -> bool) {
    let polls = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), polls).await.expect(what);
}

#[tokio::test]
async fn a_snapshot_keeps_the_blob_of_an_unapplied_entry_also_if_a_later_entry_conflicts() {
    for snapshot in [log_id(2, 50), log_id(2, 1)] {
        let follower = Follower::start().await;
        follower.append(0, "acknowledged".into(), None).await;
        follower.append(1, "never committed".into(), None).await;
        follower.install(snapshot).await;
        assert!(follower.stored.lock().unwrap().contains(&"acknowledged".into()), "{snapshot}");
    }
}

#[tokio::test]
async fn the_log_keeps_fewer_entries_if_they_are_large() {
    let follower = Follower::start().await;
    for index in 0..10 {
        follower.append(index, vec![7; 256 << 10].into(), Some(log_id(1, index))).await;
    }
    // Four entries of 256 KiB reach the size of sixteen of 64 KiB.
    let log = follower.host.wal.group(GROUP.0);
    wait_until("the log is purged", || log.span() == (6..10)).await;
}
