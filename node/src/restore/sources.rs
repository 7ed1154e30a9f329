//! A backup with the parts of its regions. A restore brings all of them to one machine, so it takes a region only if an
//! operator has named it.

use std::path::Path;

use backup::{BackupReadError, BackupReader, Gaps, Group, Manifest, ModelFiles};

use super::Selection;

/// The locations that a restore reads.
pub(super) struct Sources {
    pub(super) main: BackupReader,
    parts: Vec<BackupReader>,
    /// The shards of the regions that are left out.
    pub(super) left_out: Vec<u32>,
}

impl Sources {
    pub(super) async fn find(wanted: &Selection) -> Result<Self, BackupReadError> {
        let main =
            BackupReader::find(&wanted.from, wanted.backup, wanted.cluster, &wanted.root).await?;
        let Manifest { backup, parts: listed, .. } = main.manifest();
        if let Some(unknown) =
            wanted.regions.keys().find(|name| listed.iter().all(|it| it.region != **name))
        {
            return Err(BackupReadError::None(format!("{backup} has no region {unknown}")));
        }
        let mut parts = Vec::new();
        let mut left_out = Vec::new();
        for part in listed {
            let name = &part.region;
            match wanted.regions.get(name) {
                Some(Some(location)) => parts.push(main.part(part, location, &wanted.root).await?),
                Some(None) => left_out.extend(&part.shards),
                None => {
                    let choices = format!(
                        "--region {name}, --region {name}=LOCATION or --without-region {name}"
                    );
                    return Err(BackupReadError::None(format!(
                        "{backup} has the region {name}: add {choices}"
                    )));
                }
            }
        }
        Ok(Self { main, parts, left_out })
    }

    /// Checks the main part last, because its error about models promises that everything else is intact.
    pub(super) async fn verify(
        &self,
        staging: &Path,
        models: ModelFiles,
    ) -> Result<Gaps, BackupReadError> {
        let mut gaps = Gaps::default();
        for source in self.all() {
            let Gaps { lost, model_parts } = source.verify(staging, models).await?;
            gaps.lost.extend(lost);
            gaps.model_parts.extend(model_parts);
        }
        Ok(gaps)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = (&BackupReader, &Group)> {
        self.all()
            .flat_map(|source| source.manifest().groups.iter().map(move |group| (source, group)))
    }

    pub(super) fn sum(&self, figure: fn(&Manifest) -> u64) -> u64 {
        self.all().map(|source| figure(source.manifest())).sum()
    }

    fn all(&self) -> impl Iterator<Item = &BackupReader> {
        self.parts.iter().chain([&self.main])
    }
}
