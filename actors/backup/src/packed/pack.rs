//! A pack: many items of one group in one object, which never changes.
//!
//! Layout: [`MAGIC`], the length of the index as `u32` (little-endian), the index, then one section for each owner. The
//! index is encrypted with the cluster's key, and a section is compressed and encrypted with its owner's. Both are
//! bound to the name of the pack.

use std::collections::BTreeMap;
use std::fmt;

use base::clock;
use bytes::Bytes;
use encryption::Keyring;
use protocol::{BackupId, Digest, GroupId, TenantId, Time, codec};
use raft::backup::BackupKeys;
use serde::{Deserialize, Serialize};

use crate::error::{BackupReadError, computed};
use crate::names;
use crate::repository::Repository;
use crate::store::StoreError;

const MAGIC: &[u8; 8] = b"skeppack";
const HEAD_BYTES: usize = MAGIC.len() + 4;
/// A pack is closed at this size before compression, or with this number of items.
pub(super) const CONTENT_BYTES: u64 = 8 << 20;
pub(super) const ITEMS_MAX: usize = 32_768;
const BYTES_MAX: u64 = 256 << 20;
/// Packs that are read or written at a time.
pub(crate) const AT_ONCE: usize = 4;
pub(super) const ZSTD_LEVEL: i32 = 1;

/// Rows have packs of their own, because a restore learns from them which blobs it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Kind {
    Rows,
    Blobs,
}

/// The name of a pack, such as `bkp_…-3-rows-1f…`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct PackName {
    /// The backup that has written it.
    pub(crate) backup: BackupId,
    pub(crate) group: GroupId,
    pub(crate) kind: Kind,
    /// Rises with the time of writing.
    pub(super) number: u128,
}

/// A pack as a catalog names it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Pack {
    pub(crate) name: PackName,
    pub(crate) bytes: u64,
    /// The bytes up to the first section.
    pub(super) index_end: u64,
    /// When it was last read whole.
    pub(super) checked_at: Time,
}

/// The owner of an item, whose key encrypts it, and its digest.
pub(super) type ItemId = (TenantId, Digest);
/// A chunk or a blob.
pub(crate) type Item = (TenantId, Digest, Bytes);
/// The packs in a location, with their sizes.
pub(crate) type Listing = BTreeMap<PackName, u64>;

/// The entry of a section in the index.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Section {
    pub(super) owner: TenantId,
    pub(super) key: [u8; 4],
    bytes: u64,
    /// Digests and lengths.
    pub(super) items: Vec<(Digest, u64)>,
}

impl Repository {
    pub(crate) async fn list_packs(&self) -> Result<Listing, StoreError> {
        let found = self.store.sizes(&names::packs(self.cluster)).await?.into_iter();
        Ok(found.filter_map(|(name, bytes)| Some((PackName::parse(&name)?, bytes))).collect())
    }

    pub(crate) fn pack_path(&self, name: PackName) -> String {
        format!("{}/{name}", names::packs(self.cluster))
    }

    pub(super) async fn write_pack(
        &self,
        name: PackName,
        items: Vec<Item>,
    ) -> Result<Pack, BackupReadError> {
        let keys = self.keys.clone();
        let sealed = computed(move || seal(&keys, name, items)).await?;
        let sealed =
            sealed.ok_or_else(|| BackupReadError::Broken(format!("{name} cannot be encoded")))?;
        let pack = Pack::of(name, &sealed);
        self.store.put(&self.pack_path(name), sealed.into()).await?;
        Ok(pack)
    }

    /// Reads and checks a whole pack. The items of erased tenants are left out.
    pub(crate) async fn read_pack(
        &self,
        name: PackName,
    ) -> Result<(Pack, Vec<Item>), BackupReadError> {
        let sealed = self.store.get(&self.pack_path(name), BYTES_MAX).await?;
        let pack = Pack::of(name, &sealed);
        let keys = self.keys.clone();
        let items = computed(move || open(&keys, name, &sealed)).await?;
        Ok((pack, items.ok_or_else(|| self.damaged_pack(name))?))
    }

    pub(super) async fn pack_index(&self, pack: Pack) -> Result<Vec<Section>, BackupReadError> {
        let start = self.store.start_of(&self.pack_path(pack.name), pack.index_end).await?;
        index(&self.keys, pack.name, &start).ok_or_else(|| self.damaged_pack(pack.name))
    }

    pub(super) fn damaged_pack(&self, name: PackName) -> BackupReadError {
        BackupReadError::damaged(self.pack_path(name), "it was changed or cut off")
    }
}

impl Pack {
    fn of(name: PackName, sealed: &[u8]) -> Self {
        let index_end = index_end(sealed).unwrap_or_default() as u64;
        Self { name, bytes: sealed.len() as u64, index_end, checked_at: clock::now() }
    }
}

impl PackName {
    fn parse(text: &str) -> Option<Self> {
        let [backup, group, kind, number] = text.split('-').collect::<Vec<_>>()[..] else {
            return None;
        };
        let name = Self {
            backup: BackupId::parse(backup).ok()?,
            group: GroupId(group.parse().ok()?),
            kind: if kind == "rows" { Kind::Rows } else { Kind::Blobs },
            number: u128::from_str_radix(number, 16).ok()?,
        };
        (name.to_string() == text).then_some(name)
    }
}

impl fmt::Display for PackName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.kind == Kind::Rows { "rows" } else { "blobs" };
        write!(f, "{}-{}-{kind}-{:032x}", self.backup, self.group.0, self.number)
    }
}

fn seal(keys: &BackupKeys, name: PackName, mut items: Vec<Item>) -> Option<Vec<u8>> {
    items.sort_by_key(|(owner, ..)| *owner);
    let place = name.to_string();
    let mut sections = Vec::new();
    let mut body = Vec::new();
    for owned in items.chunk_by(|a, b| a.0 == b.0) {
        let owner = owned[0].0;
        let plain = Vec::from_iter(owned.iter().map(|(.., content)| &content[..])).concat();
        let compressed = zstd::bulk::compress(&plain, ZSTD_LEVEL).ok()?;
        let encrypted = keys.encrypt(owner, place.as_bytes(), &compressed)?;
        sections.push(Section {
            owner,
            key: Keyring::key_of(&encrypted)?.0,
            bytes: encrypted.len() as u64,
            items: owned.iter().map(|(_, digest, it)| (*digest, it.len() as u64)).collect(),
        });
        body.extend_from_slice(&encrypted);
    }
    let index = codec::encode(&sections).ok()?;
    let index = keys.encrypt(TenantId::CLUSTER, &place_of_index(name), &index)?;
    Some([&MAGIC[..], &(index.len() as u32).to_le_bytes(), &index, &body].concat())
}

fn open(keys: &BackupKeys, name: PackName, sealed: &[u8]) -> Option<Vec<Item>> {
    let place = name.to_string();
    let mut rest = sealed.get(index_end(sealed)?..)?;
    let mut found = Vec::new();
    for Section { owner, bytes, items, .. } in index(keys, name, sealed)? {
        let encrypted = rest.split_off(..bytes as usize)?;
        if keys.is_erased(owner) {
            continue;
        }
        let compressed = keys.decrypt(owner, place.as_bytes(), encrypted).ok()?;
        let length = items.iter().map(|(_, bytes)| *bytes as usize).sum();
        let plain = zstd::bulk::decompress(&compressed, length).ok();
        let mut plain = Bytes::from(plain.filter(|it| it.len() == length)?);
        for (digest, bytes) in items {
            let content = plain.split_to(bytes as usize);
            (name.kind == Kind::Rows || Digest::blake3(&content) == digest).then_some(())?;
            found.push((owner, digest, content));
        }
    }
    rest.is_empty().then_some(found)
}

fn index(keys: &BackupKeys, name: PackName, start: &[u8]) -> Option<Vec<Section>> {
    let encrypted = start.get(HEAD_BYTES..index_end(start)?)?;
    codec::decode(&keys.decrypt(TenantId::CLUSTER, &place_of_index(name), encrypted).ok()?).ok()
}

fn index_end(start: &[u8]) -> Option<usize> {
    Some(HEAD_BYTES + u32::from_le_bytes(*start.strip_prefix(MAGIC)?.first_chunk()?) as usize)
}

fn place_of_index(name: PackName) -> Vec<u8> {
    format!("{name}/index").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: PackName =
        PackName { backup: BackupId(1), group: GroupId(2), kind: Kind::Blobs, number: 3 };

    fn items() -> Vec<Item> {
        let item = |(owner, text): (u128, &'static str)| {
            (TenantId(owner), Digest::blake3(text), text.into())
        };
        [(7, "rent"), (7, ""), (8, "rent"), (9, "")].map(item).into()
    }

    #[test]
    fn a_pack_opens_only_unchanged_and_under_its_name() {
        let keys = BackupKeys::default();
        let sealed = seal(&keys, NAME, items()).unwrap();
        assert_eq!(open(&keys, NAME, &sealed), Some(items()));
        assert_eq!(open(&keys, PackName { number: 4, ..NAME }, &sealed), None);
        assert_eq!(open(&keys, NAME, &[&sealed[..], &[0]].concat()), None);
        for at in 0..sealed.len() {
            let mut damaged = sealed.clone();
            damaged[at] ^= 1 << (at % 8);
            assert_eq!(open(&keys, NAME, &damaged), None, "byte {at}");
            assert_eq!(open(&keys, NAME, &sealed[..at]), None, "length {at}");
        }
    }

    #[test]
    fn a_pack_loses_an_erased_tenant_and_keeps_the_others() {
        let keys = BackupKeys::default();
        let sealed = seal(&keys, NAME, items()).unwrap();
        keys.erase(TenantId(7));
        assert_eq!(open(&keys, NAME, &sealed).unwrap(), items()[2..]);
    }

    #[test]
    fn the_files_of_other_programs_are_no_packs() {
        assert_eq!(PackName::parse(&NAME.to_string()), Some(NAME));
        for other in [format!("{NAME} (copy)"), format!("._{NAME}"), ".DS_Store".to_owned()] {
            assert_eq!(PackName::parse(&other), None);
        }
    }
}
