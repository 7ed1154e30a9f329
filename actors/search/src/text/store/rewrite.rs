//! Writes segments anew. A deleted text is only marked in its segment, and its terms stay there until a merge.

use std::collections::HashSet;
use std::path::PathBuf;

use tantivy::TantivyError;
use tantivy::index::{SegmentComponent, SegmentId, SegmentMeta};

use super::{Error, Store};

const CONFLICTS_MAX: u32 = 16;
/// The files that every segment has.
const COMPONENTS: [SegmentComponent; 6] = [
    SegmentComponent::FieldNorms,
    SegmentComponent::Terms,
    SegmentComponent::Postings,
    SegmentComponent::Positions,
    SegmentComponent::FastFields,
    SegmentComponent::Store,
];

/// The segments that [`Store::rewrite`] replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outdated {
    WithDeletedTexts,
    WithAnOldKey,
}

/// The files of the index that may have what a rewrite removes.
#[derive(Debug)]
pub struct OldFiles {
    names: HashSet<PathBuf>,
}

impl Store {
    /// Merges each outdated segment alone. Commits and searches go on. Blocks.
    pub fn rewrite(&self, outdated: Outdated) -> Result<OldFiles, Error> {
        // A commit that is under way may have begun its segment with an old key.
        self.with_writer(|_| Ok(()))?;
        let names = self.files()?;
        let mut segments = self.outdated(outdated)?;
        let mut conflicts = 0;
        while let Some(segment) = segments.pop() {
            match self.with_writer(|writer| Ok(writer.merge(&[segment])))?.wait() {
                // Another merge has taken the segment, and its result may be outdated too.
                Err(TantivyError::InvalidArgument(_)) if conflicts < CONFLICTS_MAX => {
                    conflicts += 1;
                    segments = self.outdated(outdated)?;
                }
                merged => drop(merged?),
            }
        }
        self.with_writer(|_| self.reload())?;
        Ok(OldFiles { names })
    }

    /// Deletes the old files that no segment uses, and returns whether all are gone. Another merge may still write or
    /// read some. Blocks.
    pub fn remove_old(&self, old: &OldFiles) -> Result<bool, Error> {
        self.with_writer(|writer| Ok(writer.garbage_collect_files()))?.wait()?;
        let segments = self.index.searchable_segment_metas()?;
        let used: HashSet<String> = segments.iter().map(|meta| meta.id().uuid_string()).collect();
        // The name of a file begins with the id of its segment.
        let is_used = |name: &PathBuf| {
            name.file_prefix().is_some_and(|id| used.contains(&*id.to_string_lossy()))
        };
        Ok(old.names.iter().all(|name| is_used(name) || !self.directory.path.join(name).exists()))
    }

    /// The files of all segments, also of those that are being written or are no longer used.
    fn files(&self) -> Result<HashSet<PathBuf>, Error> {
        let mut names = HashSet::new();
        for file in std::fs::read_dir(&self.directory.path)? {
            names.insert(PathBuf::from(file?.file_name()));
        }
        // The lists and the locks belong to no segment.
        names.retain(|name| {
            name.to_str().is_some_and(|it| !it.starts_with('.') && it != "meta.json")
        });
        Ok(names)
    }

    fn outdated(&self, outdated: Outdated) -> Result<Vec<SegmentId>, Error> {
        let mut found = Vec::new();
        for meta in self.index.searchable_segment_metas()? {
            let is_outdated = match outdated {
                Outdated::WithDeletedTexts => meta.has_deletes(),
                Outdated::WithAnOldKey => self.has_an_old_key(&meta)?,
            };
            found.extend(is_outdated.then(|| meta.id()));
        }
        Ok(found)
    }

    /// The key may change between two files of one segment. If a merge has just deleted a file, the conflict leads to
    /// the result of that merge.
    fn has_an_old_key(&self, segment: &SegmentMeta) -> Result<bool, Error> {
        for component in COMPONENTS {
            if !self.directory.has_newest_key(&segment.relative_path(component))? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::sync::mpsc;
    use std::time::Duration;

    use encryption::Keyring;
    use tantivy::directory::{Directory as _, TerminatingWrite as _};

    use super::*;
    use crate::text::{Analysed, Changes};

    #[test]
    fn a_commit_that_began_with_the_old_key_is_rewritten() {
        let dir = tempfile::tempdir().unwrap();
        let keys = Keyring::random();
        let store = &Store::open(dir.path(), keys.clone()).unwrap();
        let changes = Changes::from([(1, Some(Analysed::new("", "The deposit is due.")))]);
        let (flushed, has_files) = mpsc::channel();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let committed = store.with_writer(|writer| {
                    super::super::write(writer, "tenant", &changes, false)?;
                    let prepared = writer.prepare_commit()?;
                    flushed.send(()).unwrap();
                    // Time for a rewrite that does not wait to list the segments.
                    std::thread::park_timeout(Duration::from_millis(200));
                    prepared.commit()
                });
                committed.unwrap();
            });
            has_files.recv().unwrap();
            keys.push(keys.unused_key());
            store.rewrite(Outdated::WithAnOldKey).unwrap();
        });
        assert_eq!(store.index.searchable_segment_ids().unwrap().len(), 1);
        assert_eq!(store.outdated(Outdated::WithAnOldKey).unwrap(), []);
    }

    /// A merge that is under way when the key changes writes such a segment.
    #[test]
    fn a_segment_with_one_readable_file_is_rewritten() {
        for readable in ["fieldnorm", "term", "idx", "pos", "fast", "store"] {
            let dir = tempfile::tempdir().unwrap();
            let keys = Keyring::default();
            let store = Store::open(dir.path(), keys.clone()).unwrap();
            let changes = Changes::from([(1, Some(Analysed::new("", "The deposit is due.")))]);
            store.commit(&[("tenant".to_owned(), changes)]).unwrap();
            keys.push(keys.unused_key());
            for name in
                store.files().unwrap().iter().filter(|it| it.extension().unwrap() != readable)
            {
                let bytes = store.directory.atomic_read(name).unwrap();
                store.directory.delete(name).unwrap();
                let mut file = store.directory.open_write(name).unwrap();
                file.write_all(&bytes).unwrap();
                file.terminate().unwrap();
            }

            let old = store.rewrite(Outdated::WithAnOldKey).unwrap();
            assert!((0..1000).any(|_| store.remove_old(&old).unwrap()));
            for name in store.files().unwrap() {
                assert!(store.directory.has_newest_key(&name).unwrap(), "{}", name.display());
            }
        }
    }
}
