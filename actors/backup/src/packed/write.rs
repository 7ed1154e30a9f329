//! Backs up one group into packs: reads all its rows, stores the chunks and blobs that no pack has, and replaces the
//! packs that the backup must not keep.
//!
//! Invariant: after an erasure, the packs of a backup have no item that its state does not use.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use base::clock;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use protocol::codec::{self, CodecError};
use protocol::jobs::Blob;
use protocol::{Digest, GroupId, TenantId};
use raft::backup::{BackupFileId, BackupKeys, Row, Survey};
use raft::node::group_snapshot::GroupSnapshot;

use super::catalog::PackedGroup;
use super::chunks::{Chunk, bytes_of};
use super::pack::{CONTENT_BYTES, ITEMS_MAX, ItemId, Kind, Pack, Section};
use super::packer::{NewItem, Packer, Written};
use super::reusable::Reusable;
use crate::error::{RunError, computed};
use crate::repository::Repository;
use crate::session::Session;
use crate::{BlobSet, manifest};

/// Unused items leave new backups after this time. Doing it at once would copy a pack for each changed row.
const COMPACT_EVERY_MS: u64 = 12 * 3_600_000;
/// More small packs of one kind than this are merged.
const SMALL_PACKS_MAX: usize = 16;
const INDEXES_AT_ONCE: usize = 16;

/// Returns the group, and the blobs that neither the location nor any replica has.
pub(crate) async fn group(
    session: &mut Session<'_>,
    reusable: &mut Reusable,
    label: BackupFileId,
    snapshot: GroupSnapshot,
) -> Result<(PackedGroup, BlobSet), RunError> {
    let head = snapshot.head();
    let encoded_head = codec::encode(&head)?;
    let key_changes = session.key_changes(label.group);
    let base = reusable.in_base(label.group).filter(|it| it.key_changes == key_changes).cloned();
    if let Some(base) = base.as_ref().filter(|it| it.head == encoded_head)
        && let Some(group) = unchanged(base, reusable)
    {
        return Ok((group, BlobSet::new()));
    }
    let repository = session.keys.repository();
    let mut packer = Packer::new(session.inner, &mut session.keys, label);
    let items = Items::read(&repository, reusable, label.group).await?;
    let scan = Scan::new(label.group, repository.keys.clone(), items);
    let Scan { survey, mut items, chunks, bytes, mut blobs, .. } =
        *scan.run(&snapshot, &mut packer).await?;
    drop(snapshot);
    let surveyed = survey.finish(&head)?;
    let sha256 = Digest::of(&chunks);
    let has_list = items.mark((TenantId::CLUSTER, sha256)) != Use::New;

    let erasures = surveyed.erasures;
    let sparing = base.filter(|it| erasures.is_some() && it.erasures == erasures && !is_due(it));
    let (kept, replaced) =
        items.sort_out(|pack| sparing.is_some() && !reusable.is_adopted(pack.name));
    for number in replaced {
        items.copy(number, &repository, reusable, &mut packer).await?;
    }
    if !has_list {
        packer.add(NewItem::Given(Kind::Rows, (TenantId::CLUSTER, sha256, chunks.into()))).await?;
    }
    let Written { packs: written, lost } = packer.finish().await?;

    blobs.lost = lost.len() as u64;
    blobs.count -= blobs.lost;
    blobs.bytes -= lost.iter().map(|(.., bytes)| bytes).sum::<u64>();
    let summary = manifest::Group {
        group: label.group.0,
        index: head.index(),
        term: head.term(),
        digest: surveyed.digest,
        rows: head.rows(),
        bytes,
        sha256,
        blobs,
    };
    let has_unused_items = kept.iter().any(|it| it.used < it.items);
    let group = PackedGroup {
        summary,
        head: encoded_head,
        packs: kept.iter().map(|it| it.pack).chain(written).collect(),
        compacted_at: sparing
            .filter(|_| has_unused_items)
            .map_or_else(clock::now, |it| it.compacted_at),
        has_unused_items,
        erasures,
        key_changes,
        missing: session.missing(label.group, &surveyed.tenants)?,
    };
    Ok((group, lost))
}

/// The group of the base for the same state, unless its packs need work.
fn unchanged(base: &PackedGroup, reusable: &Reusable) -> Option<PackedGroup> {
    // A lost blob may have come back with its node.
    if base.summary.blobs.lost > 0 || base.has_unused_items && is_due(base) {
        return None;
    }
    Some(PackedGroup { packs: reusable.intact(base)?, ..base.clone() })
}

fn is_due(base: &PackedGroup) -> bool {
    clock::now().0.abs_diff(base.compacted_at.0) >= COMPACT_EVERY_MS
}

/// The items of a group: those in the location, and those that the state uses.
#[derive(Debug, Default)]
struct Items {
    packs: Vec<Usage>,
    places: BTreeMap<ItemId, Place>,
}

/// A pack in the location, and how much of it the state uses.
#[derive(Clone, Copy, Debug)]
struct Usage {
    pack: Pack,
    items: usize,
    used: usize,
    is_small: bool,
    has_old_key: bool,
}

/// The numbers are positions in [`Items::packs`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Unused(u32),
    Used(u32),
    NewPack,
}

/// The result of [`Items::mark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    New,
    Stored,
    Repeated,
}

impl Items {
    async fn read(
        repository: &Repository,
        reusable: &mut Reusable,
        group: GroupId,
    ) -> Result<Self, RunError> {
        let mut items = Self::default();
        let read = |pack| async move { (pack, repository.pack_index(pack).await) };
        let mut reads = stream::iter(reusable.of(group)).map(read).buffered(INDEXES_AT_ONCE);
        while let Some((pack, read)) = reads.next().await {
            if let Some(sections) = reusable.unless_damaged(pack.name, read)? {
                let keys = repository.keys.clone();
                items = computed(move || items.with(pack, &sections, &keys)).await?;
            }
        }
        Ok(items)
    }

    fn with(mut self, pack: Pack, sections: &[Section], keys: &BackupKeys) -> Self {
        let place = Place::Unused(self.packs.len() as u32);
        let all = || sections.iter().flat_map(|it| it.items.iter().map(|item| (it.owner, item)));
        self.places.extend(all().map(|(owner, &(digest, _))| ((owner, digest), place)));
        let items = all().count();
        let bytes: u64 = all().map(|(_, (_, bytes))| bytes).sum();
        let is_small = bytes < CONTENT_BYTES / 2 && items < ITEMS_MAX / 2;
        let has_old_key =
            sections.iter().any(|it| keys.newest(it.owner).is_none_or(|key| key.0 != it.key));
        self.packs.push(Usage { pack, items, used: 0, is_small, has_old_key });
        self
    }

    /// Notes that the state uses an item.
    fn mark(&mut self, id: ItemId) -> Use {
        match self.places.entry(id) {
            Entry::Vacant(place) => {
                place.insert(Place::NewPack);
                Use::New
            }
            Entry::Occupied(mut place) => {
                let Place::Unused(number) = *place.get() else { return Use::Repeated };
                place.insert(Place::Used(number));
                self.packs[number as usize].used += 1;
                Use::Stored
            }
        }
    }

    /// The packs that stay, and the positions of those whose used items move to new ones.
    fn sort_out(&self, may_have_unused: impl Fn(&Pack) -> bool) -> (Vec<Usage>, Vec<u32>) {
        let needed = || (0..).zip(&self.packs).filter(|(_, it)| it.used > 0);
        let small =
            |kind| needed().filter(|(_, it)| it.is_small && it.pack.name.kind == kind).count();
        let small = [Kind::Rows, Kind::Blobs].map(small);
        let stays = |it: &Usage| {
            let is_merged = it.is_small && small[it.pack.name.kind as usize] > SMALL_PACKS_MAX;
            !is_merged && !it.has_old_key && (it.used == it.items || may_have_unused(&it.pack))
        };
        let kept = needed().map(|(_, it)| *it).filter(stays).collect();
        (kept, needed().filter(|(_, it)| !stays(it)).map(|(number, _)| number).collect())
    }

    /// Copies from the location, which may have blobs that the cluster has lost.
    async fn copy(
        &self,
        number: u32,
        repository: &Repository,
        reusable: &mut Reusable,
        packer: &mut Packer<'_>,
    ) -> Result<(), RunError> {
        let name = self.packs[number as usize].pack.name;
        let read = reusable.unless_damaged(name, repository.read_pack(name).await)?;
        let (_, items) = read.ok_or_else(|| RunError::Unusable(repository.pack_path(name)))?;
        for (owner, digest, content) in items {
            if self.places.get(&(owner, digest)) == Some(&Place::Used(number)) {
                // A slice would keep the whole pack in memory.
                let content = Bytes::copy_from_slice(&content);
                packer.add(NewItem::Given(name.kind, (owner, digest, content))).await?;
            }
        }
        Ok(())
    }
}

/// One pass over the rows of a snapshot.
struct Scan {
    keys: BackupKeys,
    owner_of_outcomes: TenantId,
    survey: Survey,
    items: Items,
    open: Chunk,
    /// The digests of all chunks.
    chunks: Vec<u8>,
    bytes: u64,
    blobs: manifest::Blobs,
    new: Vec<NewItem>,
}

impl Scan {
    fn new(group: GroupId, keys: BackupKeys, items: Items) -> Box<Self> {
        let owner_of_outcomes = keys.owner_of_outcomes(group);
        let (open, chunks, bytes, blobs, new) = Default::default();
        let survey = Survey::new(group);
        Box::new(Self { keys, owner_of_outcomes, survey, items, open, chunks, bytes, blobs, new })
    }

    async fn run(
        mut self: Box<Self>,
        snapshot: &GroupSnapshot,
        packer: &mut Packer<'_>,
    ) -> Result<Box<Self>, RunError> {
        let mut next = Some(Bytes::new());
        while let Some(after) = next {
            let rows = snapshot.rows(after).await?;
            next = rows.last().map(|(name, _)| name.clone());
            self = computed(move || self.take(rows).map(|()| self)).await??;
            for item in std::mem::take(&mut self.new) {
                packer.add(item).await?;
            }
        }
        Ok(self)
    }

    /// No rows are the end.
    fn take(&mut self, rows: Vec<Row>) -> Result<(), CodecError> {
        let mut blobs = Vec::new();
        let mut ended = Vec::from_iter(rows.is_empty().then(|| self.open.end()).flatten());
        for row in rows {
            let owner = self.survey.add(&row, &mut blobs)?.unwrap_or(self.owner_of_outcomes);
            self.bytes += bytes_of(&row) as u64;
            ended.extend(self.open.push(owner, row));
        }
        blobs.into_iter().for_each(|(tenant, blob)| self.take_blob(tenant, blob));
        ended.iter().try_for_each(|chunk| self.take_chunk(chunk))
    }

    fn take_blob(&mut self, tenant: TenantId, Blob { digest, bytes, .. }: Blob) {
        // An erased tenant has no key, and its rows are still being deleted.
        match self.keys.provide(tenant).map(|_| self.items.mark((tenant, digest))) {
            None | Some(Use::Repeated) => return,
            Some(Use::New) => self.new.push(NewItem::InCluster(tenant, Blob::plain(digest, bytes))),
            Some(Use::Stored) => {}
        }
        self.blobs.count += 1;
        self.blobs.bytes += bytes;
    }

    fn take_chunk(&mut self, chunk: &Chunk) -> Result<(), CodecError> {
        let digest = chunk.digest(&self.keys);
        self.chunks.extend(digest.0);
        if self.items.mark((TenantId::CLUSTER, digest)) == Use::New {
            let sealed = chunk.seal(&self.keys);
            let sealed =
                sealed.ok_or_else(|| CodecError::Shape("a chunk is too long".to_owned()))?;
            self.new.push(NewItem::Given(Kind::Rows, (TenantId::CLUSTER, digest, sealed)));
        }
        Ok(())
    }
}
