//! Takes this node through the steps of a rotation of its keys. Invariant: a step is on disk before the node uses or
//! reports it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use protocol::trust::{self, Progress};
use protocol::{GroupId, Refusal, nodes};
use raft::NodeHost;
use raft::group::{ProposeError, ReadError};
use raft::network::trust::KeyError;
use tracing::{info, warn};

use crate::identity::{self, IdentityError};

const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Why a step was not taken.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Keys(#[from] KeyError),
    #[error(transparent)]
    Save(#[from] IdentityError),
    #[error(transparent)]
    Stopped(#[from] tokio::task::JoinError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error("{0}")]
    Refused(Refusal),
}

/// Runs until the node stops. The node must host its replica of the meta group already.
pub(super) async fn follow(host: Arc<NodeHost>, data: PathBuf) {
    let mut map = host.map();
    let mut logged = None;
    loop {
        map.mark_unchanged();
        if pending(&host).is_none() {
            logged = None;
            if map.changed().await.is_err() {
                return;
            }
        } else if let Err(error) = take_step(&host, &data).await {
            let error = error.to_string();
            if logged.as_ref() != Some(&error) {
                warn!(error, "step of the rotation of certificates not taken yet");
                logged = Some(error);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

async fn take_step(host: &NodeHost, data: &Path) -> Result<(), StepError> {
    // A replica that catches up passes through steps and rotations that are over.
    host.sync_map().await?;
    let Some(progress) = pending(host) else { return Ok(()) };
    let trust = host.peers().trust();
    let credentials = trust.credentials().after(host.node(), &progress)?;
    let pin = credentials.newest_pin();
    let data = data.to_owned();
    let save = move || identity::save_credentials(&data, &credentials).map(|()| credentials);
    trust.set_credentials(tokio::task::spawn_blocking(save).await??)?;
    let step = progress.step;
    raft::failpoint::hit(&format!("certificates-{}", step.name()));
    let authority = progress.authority.digest();
    let report = trust::Command::Report { node: host.node(), authority, step, pin };
    host.propose_meta(nodes::Command::Trust(report)).await?.outcome.map_err(StepError::Refused)?;
    info!(step = step.name(), "step of the rotation of certificates taken");
    Ok(())
}

/// The running rotation, if it waits for this node.
fn pending(host: &NodeHost) -> Option<Progress> {
    let meta = host.group(GroupId::META)?;
    let view = meta.view();
    let progress = view.nodes.running_rotation()?;
    let is_awaited = progress.waiting_for(&view.nodes.map()?.nodes).any(|node| node == host.node());
    is_awaited.then(|| progress.clone())
}
