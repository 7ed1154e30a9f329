//! The packs that a new backup may use: those of its base, which is the newest complete backup, and those that
//! unfinished backups have left. Each backup reads some of the former again.

use std::collections::{BTreeMap, BTreeSet};

use base::clock;
use futures::{StreamExt as _, stream};
use protocol::{BackupId, GroupId, Time};
use tracing::{error, warn};

use super::catalog::{Catalog, PackedGroup};
use super::pack::{AT_ONCE, Listing, Pack, PackName};
use crate::error::BackupReadError;
use crate::history::{Found, Stage};
use crate::repository::Repository;

const DAY_MS: u64 = 86_400_000;
/// With at least one backup a day, every pack is read again within this time.
const ROTATION_MS: u64 = 7 * DAY_MS;
/// The least that a backup reads again. A request counts as some bytes.
const CHECKED_BYTES_MIN: u64 = 4 << 20;
const REQUEST_BYTES: u64 = 128 << 10;

#[derive(Debug)]
pub(crate) struct Reusable {
    repository: Repository,
    backup: BackupId,
    base: Option<(BackupId, Catalog)>,
    unfinished: BTreeSet<BackupId>,
    /// `None` for a pack that is missing or damaged.
    known: BTreeMap<PackName, Option<Pack>>,
}

impl Reusable {
    /// `earlier` and `listing` are the other backups and the packs in the location.
    pub(crate) async fn find(
        repository: &Repository,
        backup: BackupId,
        earlier: &[Found],
        listing: &Listing,
    ) -> Result<Self, BackupReadError> {
        let unfinished = earlier.iter().filter(|it| it.stage != Stage::Complete).map(|it| it.id);
        let unfinished = unfinished.chain([backup]).collect();
        let base = base(repository, earlier).await?;
        let of_base = Vec::from_iter(base.iter().flat_map(|(_, catalog)| catalog.packs()));
        let known = of_base.iter().map(|&pack| (pack.name, Some(pack))).collect();
        let mut reusable = Self { repository: repository.clone(), backup, base, unfinished, known };
        let (listed, suspect): (Vec<_>, Vec<_>) =
            of_base.into_iter().partition(|pack| listing.get(&pack.name) == Some(&pack.bytes));
        let checked = due(listed, clock::now()).into_iter().chain(suspect);
        reusable.check(checked.map(|pack| pack.name).collect()).await?;
        reusable.adopt(listing).await?;
        Ok(reusable)
    }

    /// Takes the packs of unfinished backups, and of earlier attempts of this one.
    pub(crate) async fn adopt(&mut self, listing: &Listing) -> Result<(), BackupReadError> {
        let left = listing.keys().filter(|name| self.unfinished.contains(&name.backup));
        let new = left.filter(|name| !self.known.contains_key(name)).copied().collect();
        self.check(new).await
    }

    async fn check(&mut self, names: Vec<PackName>) -> Result<(), BackupReadError> {
        let repository = &self.repository.clone();
        let read =
            |name| async move { (name, repository.read_pack(name).await.map(|(pack, _)| pack)) };
        let mut reads = stream::iter(names).map(read).buffer_unordered(AT_ONCE);
        while let Some((name, read)) = reads.next().await {
            let pack = self.unless_damaged(name, read)?;
            self.known.insert(name, pack);
        }
        Ok(())
    }

    /// Gives up a pack if a read has found it missing or damaged.
    pub(super) fn unless_damaged<T>(
        &mut self,
        name: PackName,
        read: Result<T, BackupReadError>,
    ) -> Result<Option<T>, BackupReadError> {
        match read {
            Err(error) if error.is_refusal() => {
                error!(%error, "pack of earlier backups is unusable; this backup stores its content again");
                self.known.insert(name, None);
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    /// The usable packs of a group, oldest first.
    pub(super) fn of(&self, group: GroupId) -> Vec<Pack> {
        self.known.values().flatten().filter(|pack| pack.name.group == group).copied().collect()
    }

    pub(super) fn is_adopted(&self, name: PackName) -> bool {
        self.unfinished.contains(&name.backup)
    }

    pub(super) fn in_base(&self, group: GroupId) -> Option<&PackedGroup> {
        self.base.as_ref()?.1.groups.get(&group.0)
    }

    /// The packs of a group in the base, if all are usable.
    pub(super) fn intact(&self, group: &PackedGroup) -> Option<Vec<Pack>> {
        group.packs.iter().map(|pack| *self.known.get(&pack.name)?).collect()
    }

    /// The base, if it has all packs of the new catalog that the new backup has not written.
    pub(crate) fn base_of(&self, new: &Catalog) -> Option<BackupId> {
        let (base, catalog) = self.base.as_ref()?;
        let of_base: BTreeSet<_> = catalog.packs().map(|pack| pack.name).collect();
        let mut names = new.packs().map(|pack| pack.name);
        names.all(|name| name.backup == self.backup || of_base.contains(&name)).then_some(*base)
    }
}

async fn base(
    repository: &Repository,
    earlier: &[Found],
) -> Result<Option<(BackupId, Catalog)>, BackupReadError> {
    let mut complete = earlier.iter().rev().filter(|it| it.stage == Stage::Complete);
    let Some((id, packed)) = complete.find_map(|it| Some((it.id, it.facts?.packed?))) else {
        return Ok(None);
    };
    match Catalog::read(repository, id, packed.catalog).await {
        Err(error) if error.is_refusal() => {
            warn!(%error, "last backup is unusable; this backup stores everything again");
            Ok(None)
        }
        read => Ok(Some((id, read?))),
    }
}

/// The packs whose turn it is to be read again.
fn due(mut packs: Vec<Pack>, now: Time) -> Vec<Pack> {
    // A wrong clock may have dated a check ahead.
    let age_ms = |pack: &Pack| now.0.abs_diff(pack.checked_at.0);
    let cost = |pack: &Pack| pack.bytes.max(REQUEST_BYTES);
    packs.sort_by_key(|pack| std::cmp::Reverse(age_ms(pack)));
    let since_last_ms = packs.last().map_or(0, age_ms).clamp(1, DAY_MS);
    let share = packs.iter().map(cost).sum::<u64>() / (ROTATION_MS / since_last_ms);
    let mut left = share.max(CHECKED_BYTES_MIN);
    packs.retain(|pack| {
        let is_due = left > 0;
        left = left.saturating_sub(cost(pack));
        is_due
    });
    packs
}

#[cfg(test)]
mod tests {
    use super::super::pack::Kind;
    use super::*;

    #[test]
    fn every_pack_is_read_again_within_a_week_and_few_by_each_backup() {
        for (interval_ms, most) in [(3_600_000, 2), (DAY_MS, 43)] {
            let name = |number| PackName {
                backup: BackupId(1),
                group: GroupId(1),
                kind: Kind::Rows,
                number,
            };
            let pack =
                |it| Pack { name: name(it), bytes: 4 << 20, index_end: 0, checked_at: Time(0) };
            let mut packs = Vec::from_iter((0..300).map(pack));
            for now in (1..=ROTATION_MS / interval_ms).map(|it| Time(it * interval_ms)) {
                let due = due(packs.clone(), now);
                assert!(due.len() <= most, "{}", due.len());
                due.iter().for_each(|it| packs[it.name.number as usize].checked_at = now);
            }
            assert!(packs.iter().all(|pack| pack.checked_at > Time(0)));
        }
    }
}
