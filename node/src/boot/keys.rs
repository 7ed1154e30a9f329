//! Gets the keys of a starting node. It waits while the key service is down, and is refused if its root key is wrong.

use std::path::Path;
use std::time::Duration;

use base::node_keys::{NodeKeys, NodeKeysError};
use base::root_key::{RootKeyError, RootKeys};
use protocol::versions::ProtocolRange;
use tracing::warn;

use super::BootError;
use super::membership::Member;

const PAUSE: Duration = Duration::from_secs(1);
/// Attempts after which the same reason for waiting is logged again.
const LOGGED_EVERY: u32 = 30;

/// The keys of a data directory. `protocol` is the version that its cluster has used last; `None` for a new node,
/// which has nothing that an earlier attempt to join could have encrypted.
pub(super) async fn open(
    data: &Path,
    root: &RootKeys,
    protocol: Option<u16>,
) -> Result<NodeKeys, BootError> {
    if let Some(protocol) = protocol {
        if let Some(keys) = waiting(|| NodeKeys::open(data, root)).await? {
            return Ok(keys);
        }
        if protocol >= ProtocolRange::PROTECTION {
            let data = data.display();
            let why = format!("{data} lacks the file keys, without which its data cannot be read");
            return Err(BootError::Refused(why));
        }
    }
    waiting(|| NodeKeys::create(data, root)).await
}

/// Makes a new node encrypt from its first write on, unless it has joined a cluster of an earlier release.
pub(super) async fn begin(keys: &NodeKeys, member: &Member) -> Result<(), BootError> {
    let is_founder = !member.file.bootstrapped;
    if is_founder || member.trust.directory().protocol_version >= ProtocolRange::PROTECTION {
        keys.begin_empty().await.map_err(unusable)?;
    }
    Ok(())
}

async fn waiting<T, F>(attempt: impl Fn() -> F) -> Result<T, BootError>
where
    F: Future<Output = Result<T, NodeKeysError>>,
{
    let mut attempts = 0_u32;
    loop {
        match attempt().await {
            Err(NodeKeysError::Root { cause: RootKeyError::Unavailable(why), .. }) => {
                if attempts.is_multiple_of(LOGGED_EVERY) {
                    warn!(why, "waiting for the key service");
                }
                attempts = attempts.wrapping_add(1);
                tokio::time::sleep(PAUSE).await;
            }
            outcome => return outcome.map_err(unusable),
        }
    }
}

fn unusable(error: NodeKeysError) -> BootError {
    match error {
        NodeKeysError::Io { file, cause } => {
            BootError::Io { what: file.display().to_string(), cause }
        }
        NodeKeysError::Root { .. } | NodeKeysError::Damaged(_) | NodeKeysError::Format { .. } => {
            BootError::Refused(error.to_string())
        }
    }
}
