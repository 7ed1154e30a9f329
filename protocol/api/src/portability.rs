//! The export of a tenant as a tar file, and the response to the import of one of its parts.
//!
//! All files are in one folder, whose name identifies the export. A part is a numbered folder in [`DATA`].
//! It has the file [`RECORDS`], followed by the blobs of each line in their order.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The value of [`Manifest::format`].
pub const FORMAT: &str = "skep-export-1";
/// The last file of an export.
pub const MANIFEST: &str = "manifest.json";
/// The folder of the parts that an import reads.
pub const DATA: &str = "data";
/// The first file of a part.
pub const RECORDS: &str = "records.jsonl";
/// Largest part: an upload of 1 GiB, and room for the headers of its blobs.
pub const PART_BYTES_MAX: u64 = 1_100 << 20;

/// The export and the number of the part to which a file belongs, by its path.
#[must_use]
pub fn part_of(path: &str) -> Option<(&str, u64)> {
    let [export, DATA, number, _] = path.split('/').collect::<Vec<_>>()[..] else { return None };
    Some((export, number.parse().ok().filter(|&number| number > 0)?))
}

/// Describes an export, and shows that it is complete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: String,
    pub cluster_id: String,
    pub tenant_id: String,
    /// Set in the export of one user.
    pub user: Option<String>,
    pub created_at: String,
    /// The number of records in [`DATA`], by collection.
    pub records: BTreeMap<String, u64>,
    /// The number of items that are only for reading, by kind.
    pub history: BTreeMap<String, u64>,
    /// The length of the tar file before the header of the manifest.
    pub bytes: u64,
    /// The hash of those bytes.
    pub sha256: String,
}

/// The response to one part of an export.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportedPart {
    /// The parts of this export that the tenant has. The next one to send has this number plus 1.
    pub parts_done: u64,
    /// The bytes that this part stores.
    pub bytes: u64,
    /// The bytes that the tenant could still store before this part; null without a limit.
    pub room: Option<u64>,
    /// The records of this part that this cluster cannot use, each as `collection/key: reason`.
    pub skipped: Vec<String>,
}
