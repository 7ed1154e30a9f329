//! Reads all blobs of a backup: for a restore, or only to check them.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use api::backups::BackupLoss;
use blobs::OfflineBlobs;
use futures::StreamExt as _;
use protocol::nodes::ClusterMap;
use protocol::{Digest, GroupId, TenantId};
use raft::boxed;
use raft::state_machine::StateMachine;

use super::error::BackupReadError;
use super::manifest::Group;
use super::reader::BackupReader;
use super::{names, references};

/// Whether a backup passes its check with missing or damaged files of models. They can be uploaded again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ModelFiles {
    Required,
    Optional,
}

/// The content that a backup lacks, although it has passed its check.
#[derive(Debug, Clone, Default)]
pub struct Gaps {
    /// The owners of the blobs that it lacks.
    pub lost: BTreeSet<BackupLoss>,
    /// Those of the blobs that are parts of models.
    pub model_parts: BTreeSet<Digest>,
}

impl BackupReader {
    /// Reads all states and blobs, and checks them against the manifest and against each other.
    #[boxed]
    pub async fn verify(
        &self,
        staging: &Path,
        models: ModelFiles,
    ) -> Result<Gaps, BackupReadError> {
        let mut gaps = Gaps::default();
        // The meta group comes last, because its error about models promises that everything else is intact.
        for group in self.manifest().groups.iter().rev() {
            let state = self.state(group, staging).await?;
            let Gaps { lost, model_parts } =
                self.copy_blobs(group, Arc::new(state.machine().clone()), None, models).await?;
            gaps.lost.extend(lost);
            gaps.model_parts.extend(model_parts);
        }
        Ok(gaps)
    }

    /// Reads the blobs that a state refers to and that `to` lacks, and stores them there.
    #[boxed]
    pub async fn copy_blobs(
        &self,
        group: &Group,
        state: Arc<StateMachine>,
        to: Option<&OfflineBlobs>,
        models: ModelFiles,
    ) -> Result<Gaps, BackupReadError> {
        let is_meta = GroupId(group.group).is_meta();
        let mut lacking = references::blobs(&state).await?;
        lacking.retain(|&(tenant, digest, _)| to.is_none_or(|to| !to.has(tenant, digest)));
        let wanted_bytes = lacking.iter().map(|(.., bytes)| bytes).sum();
        self.progress().add(group.blobs.bytes.saturating_sub(wanted_bytes));
        let mut reads = self.blobs(group, &lacking).await?;
        while let Some(read) = reads.next().await {
            let mut blobs = match read {
                Err(error) if is_meta && error.is_refusal() => continue,
                read => read?,
            };
            blobs.retain(|(tenant, digest, it)| {
                lacking.remove(&(*tenant, *digest, it.len() as u64))
            });
            self.progress().add(blobs.iter().map(|(.., it)| it.len() as u64).sum());
            if let Some(to) = to {
                to.put(blobs).await.map_err(BackupReadError::Target)?;
                raft::failpoint::hit("restore-blobs");
            }
        }
        let lost = references::owners(&state, &lacking).await?;
        let is_incomplete = lacking.len() as u64 > group.blobs.lost;
        if is_incomplete && !is_meta {
            let what = "its blobs differ from those of the state".to_owned();
            return Err(BackupReadError::Other {
                name: names::list(self.manifest().label(group)),
                what,
            });
        }
        if is_incomplete && models == ModelFiles::Required {
            let names: Vec<String> = lost.iter().map(ToString::to_string).collect();
            return Err(BackupReadError::Models(names.join(", ")));
        }
        let parts = lacking.iter().filter(|(tenant, ..)| *tenant == TenantId::CLUSTER);
        Ok(Gaps { lost, model_parts: parts.map(|&(_, digest, _)| digest).collect() })
    }

    /// Checks that the manifest has exactly the groups of its cluster map.
    pub(super) fn check_map(&self, map: &ClusterMap) -> Result<(), BackupReadError> {
        let manifest = self.manifest();
        let of_parts = manifest.parts.iter().flat_map(|part| part.shards.iter().copied());
        let groups: BTreeSet<u32> =
            manifest.groups.iter().map(|it| it.group).chain(of_parts).collect();
        let placed: BTreeSet<u32> = map.groups.keys().map(|group| group.0).collect();
        let what = if map.cluster != manifest.cluster {
            format!("its cluster map belongs to {}", map.cluster)
        } else if groups != placed {
            format!("it has groups {groups:?}, the cluster map {placed:?}")
        } else {
            return Ok(());
        };
        Err(BackupReadError::Other {
            name: names::manifest(manifest.cluster, manifest.backup),
            what,
        })
    }
}
