//! The manifest of a backup: its groups and their blobs. It is written after them, and a backup without it cannot be
//! restored.
//!
//! The file is one JSON object with the manifest and its SHA-256. It is accepted only if encoding it again gives the
//! same bytes, so that every flipped bit is detected.

use std::fmt::Display;

use api::backups::BackupLoss;
use protocol::{BackupId, ClusterId, Digest, GroupId, NodeId};
pub(super) use raft::backup::file::{FORMAT as LOOSE_FORMAT, PLAIN_FORMAT};
use raft::backup::{BackupFileId, Summary};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// The format with packs.
pub(super) const FORMAT: u32 = 4;
/// Maximum length of a manifest, which has some hundred bytes for each group.
pub(super) const BYTES_MAX: u64 = 4 << 20;
/// Most owners of lost blobs that a manifest names.
pub(super) const LOSSES_MAX: usize = 1_000;

/// Why a manifest is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    #[error("it is damaged: {0}")]
    Damaged(String),
    #[error("it has format {got}, this release reads {PLAIN_FORMAT} to {FORMAT}")]
    Format { got: u32 },
}

/// The manifest of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    pub format: u32,
    #[serde(with = "text")]
    pub backup: BackupId,
    #[serde(with = "text")]
    pub cluster: ClusterId,
    /// The node that made the backup.
    #[serde(with = "text")]
    pub node: NodeId,
    pub release: String,
    /// RFC 3339, from the wall clock of that node.
    pub started_at: String,
    pub finished_at: String,
    pub groups: Vec<Group>,
    /// The first owners of lost blobs. Without any, the manifest has the bytes that earlier releases read and write.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<BackupLoss>,
    /// The parts that regions have in their own locations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<Part>,
    /// Set in the manifest of such a part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub packed: Option<Packed>,
}

/// The fields of format 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Packed {
    /// Hash of the catalog.
    #[serde(with = "text")]
    pub catalog: Digest,
    /// A backup that has all its packs but those that it has written itself.
    #[serde(with = "optional_text")]
    pub base: Option<BackupId>,
}

/// The shards of a region in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Part {
    pub region: String,
    /// The node that made the part.
    #[serde(with = "text")]
    pub node: NodeId,
    pub shards: Vec<u32>,
    pub bytes: u64,
    pub blobs: u64,
    pub lost_blobs: u64,
    /// Hash of the manifest of the part.
    #[serde(with = "text")]
    pub sha256: Digest,
}

/// A Raft group in a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    pub group: u32,
    /// Index of the last log entry in the state.
    pub index: u64,
    pub term: u64,
    /// Digest of the state.
    #[serde(with = "text")]
    pub digest: Digest,
    pub rows: u64,
    /// Length of the rows, or of the state file.
    pub bytes: u64,
    /// Hash of the list of its chunks, or of the state file.
    #[serde(with = "text")]
    pub sha256: Digest,
    pub blobs: Blobs,
}

/// The blobs that the state of a group references.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Blobs {
    pub count: u64,
    pub bytes: u64,
    /// Hash of the file with their names; zero in a backup with packs.
    #[serde(with = "text")]
    pub sha256: Digest,
    /// Number of further blobs that were lost on every replica. The file does not have their names.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lost: u64,
}

impl Default for Blobs {
    fn default() -> Self {
        Self { count: 0, bytes: 0, sha256: Digest([0; 32]), lost: 0 }
    }
}

fn is_zero<T: Default + PartialEq>(number: &T) -> bool {
    *number == T::default()
}

/// The manifest file: the JSON of the manifest, and its checksum.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Sealed<'a> {
    sha256: String,
    #[serde(borrow)]
    manifest: &'a RawValue,
}

/// Only the format number of a manifest, which can be read in any format.
#[derive(Deserialize)]
struct Versioned {
    format: u32,
}

impl Manifest {
    /// Encodes the manifest file.
    pub fn seal(&self) -> Result<Vec<u8>, serde_json::Error> {
        let manifest = serde_json::to_string(self)?;
        let sum = Digest::of(manifest.as_bytes());
        Ok(format!("{{\"sha256\":\"{sum}\",\"manifest\":{manifest}}}\n").into_bytes())
    }

    /// Decodes and checks a manifest file.
    pub fn open(bytes: &[u8]) -> Result<Self, ManifestError> {
        let damaged = |why: String| ManifestError::Damaged(why);
        let shape = |error: serde_json::Error| damaged(error.to_string());
        let sealed: Sealed<'_> = serde_json::from_slice(bytes).map_err(shape)?;
        let text = sealed.manifest.get();
        if Digest::of(text.as_bytes()).to_string() != sealed.sha256 {
            return Err(damaged("its SHA-256 differs".to_owned()));
        }
        let Versioned { format } = serde_json::from_str(text).map_err(shape)?;
        if !(PLAIN_FORMAT..=FORMAT).contains(&format) {
            return Err(ManifestError::Format { got: format });
        }
        let manifest: Self = serde_json::from_str(text).map_err(shape)?;
        if manifest.seal().map_err(shape)? != bytes {
            return Err(damaged("it was changed after it was written".to_owned()));
        }
        Ok(manifest)
    }

    pub(super) fn label(&self, group: &Group) -> BackupFileId {
        BackupFileId { cluster: self.cluster, backup: self.backup, group: GroupId(group.group) }
    }

    /// Bytes of all states and blobs, before compression.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.groups.iter().map(|group| group.bytes + group.blobs.bytes).sum()
    }

    /// Number of blobs of all groups.
    #[must_use]
    pub fn blobs(&self) -> u64 {
        self.groups.iter().map(|group| group.blobs.count).sum()
    }

    /// Number of blobs that were lost on every replica, also in the parts of regions.
    #[must_use]
    pub fn lost_blobs(&self) -> u64 {
        let of_parts = self.parts.iter().map(|part| part.lost_blobs);
        self.groups.iter().map(|group| group.blobs.lost).chain(of_parts).sum()
    }
}

impl Group {
    /// Describes a group after its state was read back.
    pub(super) fn new(group: GroupId, state: &Summary, blobs: Blobs) -> Self {
        let &Summary { index, term, digest, rows, bytes, sha256 } = state;
        Self { group: group.0, index, term, digest, rows, bytes, sha256, blobs }
    }

    /// The summary that the state must have when it is read back.
    pub(super) fn summary(&self) -> Summary {
        let &Self { index, term, digest, rows, bytes, sha256, .. } = self;
        Summary { index, term, digest, rows, bytes, sha256 }
    }
}

/// An identifier that has exactly one text form.
trait Text: Sized {
    fn read(text: &str) -> Option<Self>;
}

impl Text for BackupId {
    fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
}

impl Text for ClusterId {
    fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
}

impl Text for NodeId {
    fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
}

impl Text for Digest {
    fn read(text: &str) -> Option<Self> {
        Self::parse(text).ok()
    }
}

mod text {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use super::{Display, Text};

    pub(super) fn serialize<T: Display, S: Serializer>(
        value: &T,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_str(value)
    }

    pub(super) fn deserialize<'de, T: Text, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<T, D::Error> {
        let text = String::deserialize(deserializer)?;
        T::read(&text).ok_or_else(|| D::Error::custom("not an identifier of the expected kind"))
    }
}

mod optional_text {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{BackupId, text};

    #[derive(Serialize, Deserialize)]
    struct Id(#[serde(with = "text")] BackupId);

    pub(super) fn serialize<S: Serializer>(
        id: &Option<BackupId>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        id.map(Id).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<BackupId>, D::Error> {
        Ok(Option::<Id>::deserialize(from)?.map(|Id(id)| id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest() -> Manifest {
        let blobs = Blobs { count: 1, bytes: 10, sha256: Digest([7; 32]), lost: 0 };
        Manifest {
            format: FORMAT,
            backup: BackupId(1),
            cluster: ClusterId(2),
            node: NodeId(3),
            release: "0.0.0".to_owned(),
            started_at: "2026-11-21T10:00:00.000Z".to_owned(),
            finished_at: "2026-11-21T10:00:01.000Z".to_owned(),
            groups: vec![Group {
                group: 0,
                index: 40,
                term: 2,
                digest: Digest([5; 32]),
                rows: 12,
                bytes: 1_000,
                sha256: Digest([6; 32]),
                blobs,
            }],
            lost: Vec::new(),
            parts: Vec::new(),
            region: None,
            packed: Some(Packed { catalog: Digest([8; 32]), base: Some(BackupId(9)) }),
        }
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_refused() {
        let sealed = manifest().seal().unwrap();
        assert_eq!(Manifest::open(&sealed).unwrap(), manifest());
        for bit in 0..sealed.len() * 8 {
            let mut damaged = sealed.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(Manifest::open(&damaged).is_err(), "bit {bit}");
        }
        for length in 0..sealed.len() {
            assert!(Manifest::open(&sealed[..length]).is_err(), "length {length}");
        }
    }

    #[test]
    fn another_format_says_so_whatever_else_is_in_it() {
        for got in [PLAIN_FORMAT - 1, FORMAT + 1] {
            let text = format!("{{\"format\":{got},\"something\":\"else\"}}");
            let sum = Digest::of(text.as_bytes());
            let sealed = format!("{{\"sha256\":\"{sum}\",\"manifest\":{text}}}\n");
            assert_eq!(Manifest::open(sealed.as_bytes()), Err(ManifestError::Format { got }));
        }
    }
}
