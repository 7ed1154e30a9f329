//! The backups of one cluster in one location.

use protocol::ClusterId;
use raft::backup::BackupKeys;

use super::store::Store;

/// All that is needed to read and write their objects. Clones share the keys.
#[derive(Clone, Debug)]
pub(crate) struct Repository {
    pub(crate) store: Store,
    pub(crate) cluster: ClusterId,
    pub(crate) keys: BackupKeys,
}
