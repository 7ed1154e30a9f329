//! Index of the blobs on this node and of their packs. A blob that is not in the index counts as missing.
//!
//! The blobs of the newest packs are listed in memory, all others in sorted runs on disk. Memory has two bits for each
//! blob: whether it is removed, and whether it is still unused in this round. A start clears both.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use protocol::{Digest, TenantId};
use tracing::{error, warn};

use super::pack::{self, HEAD_BYTES, Head};
use super::run::{self, BlobLocation, Entry, ListedPack, Name, Run};

mod erasure;

/// Blobs of closed packs from which on they are written to a run; fewer in tests, so that they cover both places.
const UNLISTED_MAX: u32 = if cfg!(test) { 16 } else { 16_384 };
const EXTENSION: &str = "run";

/// The blobs of this node, and the used part of each pack.
#[derive(Debug)]
pub(super) struct Index {
    dir: PathBuf,
    state: Mutex<State>,
    /// Held while runs are written: the number of the next one.
    next_run: Mutex<u64>,
}

/// The contents of the [`Index`], behind its lock.
#[derive(Debug, Default)]
struct State {
    /// The blobs of the packs that no run lists.
    unlisted: BTreeSet<Entry>,
    /// Oldest and largest first.
    runs: Vec<Arc<Run>>,
    packs: BTreeMap<u32, Pack>,
    /// Seconds without a use, of the blobs that may stay for more than one round.
    idle_s: BTreeMap<BlobLocation, u32>,
    /// The bytes of each tenant's blobs: those that the last sweep kept, and those stored since. A start clears it.
    of_tenants: BTreeMap<TenantId, u64>,
    /// A run could not be read, so a blob in use may lack its mark.
    is_damaged: bool,
}

/// Bookkeeping for one pack, a file that contains many blobs.
#[derive(Debug, Default)]
struct Pack {
    /// Number of blobs and their bytes with heads: all that were written, and those still in the index.
    all: (u32, u64),
    known: (u32, u64),
    removed: Bits,
    unused: Bits,
    /// See [`Index::begin_erasure`].
    unclaimed: Bits,
    /// No more blobs are added to the pack.
    is_closed: bool,
    is_listed: bool,
}

/// A set of slots.
#[derive(Debug, Default)]
struct Bits(Vec<u64>);

impl Index {
    /// Opens the runs in a directory. Deletes those that are damaged, left over from a merge, or older than a change
    /// of one of their packs; the caller inserts the blobs of packs that the index does not have.
    pub(super) fn open(dir: &Path) -> io::Result<Self> {
        let (numbers, mut state) = (pack::numbered(dir, EXTENSION)?, State::default());
        for &number in numbers.iter().rev() {
            let path = run_path(dir, number.into());
            if let Err(error) = Run::open(path.clone()).and_then(|run| state.adopt(dir, run)) {
                warn!(%error, file = %path.display(), "part of the index of blobs is made again");
                std::fs::remove_file(path)?;
            }
        }
        let next_run = numbers.last().map_or(0, |&last| u64::from(last) + 1).into();
        Ok(Self { dir: dir.to_owned(), state: state.into(), next_run })
    }

    pub(super) fn has_pack(&self, pack: u32) -> bool {
        self.state().packs.contains_key(&pack)
    }

    /// The highest pack that a run lists. Its number must not be used again, even if the pack is gone.
    pub(super) fn last_listed_pack(&self) -> Option<u32> {
        self.state().runs.iter().flat_map(|run| &run.packs).map(|pack| pack.number).max()
    }

    /// Adds a blob whose content is durable at this offset of a pack. An older copy is no longer used.
    pub(super) fn insert(&self, head: &Head, number: u32, at: u32) {
        let mut state = self.state();
        let pack = state.packs.entry(number).or_default();
        let location =
            BlobLocation { pack: number, slot: pack.all.0, at, bytes: head.bytes, sum: head.sum };
        for (blobs, bytes) in [&mut pack.all, &mut pack.known] {
            *blobs += 1;
            *bytes += stored_bytes(location);
        }
        state.unlisted.insert(((head.digest, head.tenant), location));
    }

    /// Marks a pack as closed: no more blobs are added to it.
    pub(super) fn close(&self, pack: u32) {
        self.state().packs.entry(pack).or_default().is_closed = true;
    }

    /// The location of a blob.
    pub(super) fn get(&self, tenant: TenantId, digest: Digest) -> Option<BlobLocation> {
        self.state().find((digest, tenant))
    }

    /// Marks a blob as used, so that the next sweep keeps it. Returns whether the blob is here.
    pub(super) fn mark_used(&self, tenant: TenantId, digest: Digest) -> bool {
        let mut state = self.state();
        let Some(location) = state.find((digest, tenant)) else { return false };
        state.packs.entry(location.pack).or_default().unused.remove(location.slot);
        true
    }

    /// Fails if a blob that is not found may still be in a pack.
    pub(super) fn check(&self) -> io::Result<()> {
        self.state().check()
    }

    /// Removes the copy of a blob at this location.
    pub(super) fn forget(&self, location: BlobLocation) {
        self.state().forget(location);
    }

    /// Ends a round of `round_s` seconds: removes the blobs that were not used in the last `kept_s(tenant)` seconds,
    /// and returns their number. Blocks.
    pub(super) fn sweep(
        &self,
        round_s: u32,
        kept_s: impl Fn(TenantId) -> Option<u32>,
    ) -> io::Result<usize> {
        let mut removed = 0;
        let mut of_tenants = BTreeMap::new();
        let mut idle_s = BTreeMap::new();
        self.for_each(|((_, tenant), location)| {
            let mut state = self.state();
            let Some(pack) = state.pack_of(location) else { return };
            if let Some(kept_s) = pack.unused.has(location.slot).then(|| kept_s(tenant)).flatten() {
                let idle = state.idle_s.get(&location).unwrap_or(&0).saturating_add(round_s);
                if idle >= kept_s {
                    state.forget(location);
                    removed += 1;
                    return;
                }
                idle_s.insert(location, idle);
            }
            *of_tenants.entry(tenant).or_default() += u64::from(location.bytes);
        })?;
        let mut state = self.state();
        state.idle_s = idle_s;
        state.of_tenants = of_tenants;
        state.packs.values_mut().for_each(|pack| pack.unused = Bits::below(pack.all.0));
        Ok(removed)
    }

    /// Visits all copies of blobs, also removed ones, without holding the lock. Blocks.
    fn for_each(&self, mut visit: impl FnMut(Entry)) -> io::Result<()> {
        let (unlisted, runs) = {
            let state = self.state();
            state.check()?;
            (state.unlisted.clone(), state.runs.clone())
        };
        let listed = runs.iter().flat_map(|run| {
            run.iter().map(|entry| entry.inspect_err(|error| self.state().give_up(run, error)))
        });
        unlisted.into_iter().map(Ok).chain(listed).try_for_each(|entry| entry.map(&mut visit))
    }

    /// Number of blobs on this node, and their bytes with heads.
    pub(super) fn held(&self) -> (u64, u64) {
        let add =
            |(blobs, bytes), pack: &Pack| (blobs + u64::from(pack.known.0), bytes + pack.known.1);
        self.state().packs.values().fold((0, 0), add)
    }

    /// Counts a new blob for its tenant.
    pub(super) fn count(&self, tenant: TenantId, bytes: u64) {
        *self.state().of_tenants.entry(tenant).or_default() += bytes;
    }

    pub(super) fn held_by(&self, tenant: TenantId) -> u64 {
        self.state().of_tenants.get(&tenant).copied().unwrap_or(0)
    }

    /// Whether a pack that is not closed has less than `percent` in use.
    pub(super) fn is_open_pack_sparse(&self, percent: u64) -> bool {
        self.state().packs.values().any(|pack| !pack.is_closed && pack.is_sparse(percent))
    }

    /// Closed packs that are empty or have less than `percent` in use, with the bytes in use, the emptiest first.
    pub(super) fn sparse_packs(&self, percent: u64) -> BTreeSet<(u64, u32)> {
        let state = self.state();
        let sparse =
            state.packs.iter().filter(|(_, pack)| pack.is_closed && pack.is_sparse(percent));
        sparse.map(|(&number, pack)| (pack.known.1, number)).collect()
    }

    /// Removes a closed pack without blobs from the index. Returns whether it did.
    pub(super) fn forget_if_empty(&self, number: u32) -> bool {
        let is_empty =
            self.state().packs.get(&number).is_some_and(|pack| pack.is_closed && pack.known.0 == 0);
        if is_empty {
            self.forget_pack(number);
        }
        is_empty
    }

    /// Removes a closed pack and its blobs from the index.
    pub(super) fn forget_pack(&self, number: u32) {
        let mut state = self.state();
        state.packs.remove(&number);
        state.unlisted.retain(|(_, location)| location.pack != number);
    }

    /// Moves the blobs of closed packs from memory to a run, if there are enough. If that fails, they stay. Blocks.
    pub(super) fn spill(&self) {
        let mut next_run = self.next_run.lock().unwrap_or_else(|_| std::process::abort());
        let mut new_path = || {
            *next_run += 1;
            run_path(&self.dir, *next_run - 1)
        };
        if let Err(error) = self.write_run(&mut new_path).and_then(|()| self.merge_runs(new_path)) {
            warn!(%error, "index of blobs not written");
        }
    }

    fn write_run(&self, new_path: impl FnOnce() -> PathBuf) -> io::Result<()> {
        let state = self.state();
        let closed = state
            .packs
            .iter()
            .filter(|(_, pack)| pack.is_closed && !pack.is_listed && pack.all.0 > 0);
        let mut closed: BTreeMap<_, _> = closed.map(|(&number, pack)| (number, pack.all)).collect();
        if closed.values().map(|(blobs, _)| blobs).sum::<u32>() < UNLISTED_MAX {
            return Ok(());
        }
        let entries: Vec<Entry> = state.unlisted.iter().copied().collect();
        drop(state);
        let mut packs = Vec::new();
        for (number, (blobs, bytes)) in closed.clone() {
            match pack::stamp(&self.dir, number) {
                // An erasure has just rewritten it.
                Err(error) if error.kind() == io::ErrorKind::NotFound => _ = closed.remove(&number),
                stamp => packs.push(ListedPack { number, blobs, bytes, stamp: stamp? }),
            }
        }
        let is_moved = |(_, location): &Entry| closed.contains_key(&location.pack);
        let run = Run::write(new_path(), packs, entries.into_iter().filter(is_moved).map(Ok))?;
        let mut state = self.state();
        state.runs.push(Arc::new(run));
        state.unlisted.retain(|entry| !is_moved(entry));
        for (number, pack) in &mut state.packs {
            pack.is_listed |= closed.contains_key(number);
        }
        Ok(())
    }

    /// Merges runs until each is at least twice as large as the next, so that a lookup reads few of them.
    fn merge_runs(&self, mut new_path: impl FnMut() -> PathBuf) -> io::Result<()> {
        loop {
            let state = self.state();
            let Some([older, newer]) = state.runs.last_chunk().cloned() else { return Ok(()) };
            if older.entries >= 2 * newer.entries || state.is_damaged {
                return Ok(());
            }
            let packs = older.packs.iter().chain(&newer.packs).copied();
            let packs: Vec<_> =
                packs.filter(|pack| state.packs.contains_key(&pack.number)).collect();
            drop(state);
            let kept: BTreeSet<u32> = packs.iter().map(|pack| pack.number).collect();
            let is_gone = |(_, location): &Entry| !kept.contains(&location.pack);
            let entries =
                run::merge(&older, &newer).filter(|entry| !entry.as_ref().is_ok_and(is_gone));
            let merged = Arc::new(Run::write(new_path(), packs, entries)?);
            let mut state = self.state();
            let first = state.runs.len() - 2;
            state.runs.splice(first.., [merged]);
            drop(state);
            std::fs::remove_file(&older.path)?;
            std::fs::remove_file(&newer.path)?;
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(|_| std::process::abort())
    }
}

impl State {
    fn check(&self) -> io::Result<()> {
        if self.is_damaged {
            return Err(io::Error::other("the index of blobs is damaged; a restart repairs it"));
        }
        Ok(())
    }

    /// Adds a run that is older than all others.
    fn adopt(&mut self, dir: &Path, run: Run) -> io::Result<()> {
        let mut packs = Vec::new();
        for &ListedPack { number, blobs, bytes, stamp } in &run.packs {
            match pack::stamp(dir, number) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Ok(now) if now == stamp && !self.packs.contains_key(&number) => {}
                Ok(_) | Err(_) => {
                    return Err(io::Error::other(format!("pack {number} has changed")));
                }
            }
            let all = (blobs, bytes);
            packs.push((
                number,
                Pack { all, known: all, is_closed: true, is_listed: true, ..Pack::default() },
            ));
        }
        self.packs.extend(packs);
        self.runs.insert(0, Arc::new(run));
        Ok(())
    }

    /// The newest copy of a blob that is not removed.
    fn find(&mut self, name: Name) -> Option<BlobLocation> {
        let least = BlobLocation { pack: 0, slot: 0, at: 0, bytes: 0, sum: 0 };
        let unlisted = self.unlisted.range((name, least)..).take_while(|entry| entry.0 == name);
        let mut found: Vec<BlobLocation> = unlisted.map(|&(_, location)| location).collect();
        let mut runs = self.runs.len();
        loop {
            let newest = found.drain(..).filter(|&location| self.pack_of(location).is_some()).max();
            if newest.is_some() {
                return newest;
            }
            runs = runs.checked_sub(1)?;
            if let Err(error) = self.runs[runs].find(name, &mut found) {
                self.give_up(&Arc::clone(&self.runs[runs]), &error);
            }
        }
    }

    /// Deletes the file of a damaged run, so that the next start reads its packs. Until then the rest of it is used.
    fn give_up(&mut self, run: &Run, error: &io::Error) {
        self.is_damaged = true;
        if std::fs::remove_file(&run.path).is_ok() {
            error!(%error, file = %run.path.display(), "index of blobs cannot be read; restart the node");
        }
    }

    /// The pack of a copy that is not removed.
    fn pack_of(&mut self, location: BlobLocation) -> Option<&mut Pack> {
        let has_it =
            |pack: &&mut Pack| location.slot < pack.all.0 && !pack.removed.has(location.slot);
        self.packs.get_mut(&location.pack).filter(has_it)
    }

    fn forget(&mut self, location: BlobLocation) {
        if let Some(pack) = self.pack_of(location) {
            pack.removed.insert(location.slot);
            pack.known = (pack.known.0 - 1, pack.known.1 - stored_bytes(location));
        }
    }
}

impl Pack {
    fn is_sparse(&self, percent: u64) -> bool {
        // A pack that was torn in its first blob never had any.
        self.known.0 == 0 || self.known.1 * 100 < self.all.1 * percent
    }
}

impl Bits {
    /// All slots below `end`.
    fn below(end: u32) -> Self {
        let mut words = vec![u64::MAX; end as usize / 64];
        words.push((1 << (end % 64)) - 1);
        Self(words)
    }

    fn has(&self, slot: u32) -> bool {
        self.0.get(slot as usize / 64).is_some_and(|word| word >> (slot % 64) & 1 == 1)
    }

    fn insert(&mut self, slot: u32) {
        self.0.resize(self.0.len().max(slot as usize / 64 + 1), 0);
        self.0[slot as usize / 64] |= 1 << (slot % 64);
    }

    fn remove(&mut self, slot: u32) {
        if let Some(word) = self.0.get_mut(slot as usize / 64) {
            *word &= !(1 << (slot % 64));
        }
    }
}

fn stored_bytes(location: BlobLocation) -> u64 {
    u64::from(location.bytes) + HEAD_BYTES as u64
}

fn run_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:010}.{EXTENSION}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_written_although_a_pack_has_just_been_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let index = Index::open(dir.path()).unwrap();
        for blob in 0..UNLISTED_MAX {
            let digest = Digest::blake3(blob.to_string());
            index.insert(&Head::of(TenantId::CLUSTER, digest, b"text"), 1 + blob % 2, blob);
        }
        index.close(1);
        index.close(2);
        std::fs::write(pack::path(dir.path(), 1), "").unwrap();
        index.spill();
        assert_eq!(index.last_listed_pack(), Some(1));
        assert_eq!(index.state().runs[0].entries, UNLISTED_MAX as usize / 2);
    }
}
