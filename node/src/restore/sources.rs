//! A backup with the parts of its regions. A restore brings all of them to one machine, so it takes a region only if an
//! operator has named it.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use backup::{BackupReadError, BackupReader, EntryId, Gaps, Group, Manifest, ModelFiles};
use protocol::nodes::ClusterMap;
use protocol::{Digest, GroupId, TenantId};

use super::{Purpose, RestoreError, Selection};

/// The locations that a restore reads.
pub(crate) struct Sources {
    pub(super) main: Source,
    parts: Vec<Source>,
    deleted: BTreeSet<TenantId>,
    /// The bytes of the groups that are not read.
    skipped_bytes: AtomicU64,
}

/// The backup or one of its parts, and the journal in that location.
pub(super) struct Source {
    pub(super) reader: BackupReader,
    pub(super) journal: Vec<EntryId>,
}

impl Source {
    async fn of(reader: BackupReader) -> Result<Self, BackupReadError> {
        Ok(Self { journal: reader.journal().await?, reader })
    }
}

impl Sources {
    pub(crate) async fn find(wanted: &Selection) -> Result<Self, RestoreError> {
        let main =
            BackupReader::find(&wanted.from, wanted.backup, wanted.cluster, &wanted.root).await?;
        let Manifest { backup, parts: listed, .. } = main.manifest();
        if let Some(unknown) =
            wanted.regions.keys().find(|name| listed.iter().all(|it| it.region != **name))
        {
            return Err(BackupReadError::None(format!("{backup} has no region {unknown}")).into());
        }
        let mut parts = Vec::new();
        for part in listed {
            let name = &part.region;
            match wanted.regions.get(name) {
                Some(Some(location)) => {
                    parts.push(Source::of(main.part(part, location, &wanted.root).await?).await?)
                }
                Some(None) => {}
                None if wanted.purpose != Purpose::Cluster => {}
                None => {
                    let choices = format!(
                        "--region {name}, --region {name}=LOCATION or --without-region {name}"
                    );
                    return Err(BackupReadError::None(format!(
                        "{backup} has the region {name}: add {choices}"
                    ))
                    .into());
                }
            }
        }
        let deleted = main.deleted_tenants().await?;
        Ok(Self { main: Source::of(main).await?, parts, deleted, skipped_bytes: AtomicU64::new(0) })
    }

    pub(crate) fn manifest(&self) -> &Manifest {
        self.main.reader.manifest()
    }

    /// The bytes that are read, and all that have to be.
    pub(crate) fn progress(&self) -> (u64, u64) {
        let all = self.sum(Manifest::bytes) - self.skipped_bytes.load(Ordering::Relaxed);
        (self.main.reader.progress().bytes().min(all), all)
    }

    /// Two restores with the same fingerprint write the same shards.
    pub(super) fn fingerprint(&self) -> String {
        let read = self.all().map(|it| (&it.reader.manifest().region, &it.journal));
        let rest = Digest::of(format!("{:?} {:?}", Vec::from_iter(read), self.deleted));
        format!("{} {rest}", self.manifest().backup)
    }

    /// Leaves the deleted tenants out. Returns those of them that still have their keys.
    pub(super) fn leave_out_deleted(&self, map: &ClusterMap) -> Vec<TenantId> {
        let with_keys = self.all().flat_map(|it| it.reader.tenants());
        let with_keys = with_keys.filter(|it| self.deleted.contains(it)).collect();
        let deleted = Vec::from_iter(self.deleted.iter().copied());
        self.all().for_each(|it| it.reader.leave_out(map, &deleted));
        with_keys
    }

    /// Leaves all other tenants out, and returns the shard of this one.
    pub(super) fn only(
        &self,
        map: &ClusterMap,
        tenant: TenantId,
    ) -> Result<(&Source, &Group), RestoreError> {
        if self.deleted.contains(&tenant) {
            return Err(RestoreError::Deleted(tenant));
        }
        let shard = map.shard_of(tenant);
        let Some((source, group)) = self.groups().find(|(_, it)| GroupId(it.group) == shard) else {
            let name = map.residence(shard).map(|it| it.region.to_string()).unwrap_or_default();
            let why = format!(
                "{tenant} is in the region {name}: add --region {name} or --region {name}=LOCATION"
            );
            return Err(BackupReadError::None(why).into());
        };
        let mut others = source.reader.tenants();
        others.retain(|&it| it != tenant);
        source.reader.leave_out(map, &others);
        let skipped = self.sum(Manifest::bytes) - group.bytes - group.blobs.bytes;
        self.skipped_bytes.store(skipped, Ordering::Relaxed);
        Ok((source, group))
    }

    /// Checks the main part last, because its error about models promises that everything else is intact.
    pub(super) async fn verify(
        &self,
        staging: &Path,
        models: ModelFiles,
    ) -> Result<Gaps, BackupReadError> {
        let mut gaps = Gaps::default();
        for source in self.all() {
            let read_journal = async || source.reader.entries(source.reader.journal().await?).await;
            // A backup may just have deleted an old entry.
            if read_journal().await.is_err() {
                read_journal().await?;
            }
            let Gaps { lost, model_parts } = source.reader.verify(staging, models).await?;
            gaps.lost.extend(lost);
            gaps.model_parts.extend(model_parts);
        }
        Ok(gaps)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = (&Source, &Group)> {
        self.all().flat_map(|source| {
            source.reader.manifest().groups.iter().map(move |group| (source, group))
        })
    }

    pub(super) fn sum(&self, figure: fn(&Manifest) -> u64) -> u64 {
        self.all().map(|source| figure(source.reader.manifest())).sum()
    }

    fn all(&self) -> impl Iterator<Item = &Source> {
        self.parts.iter().chain([&self.main])
    }
}
