//! One record in the JSON Lines of an export.

use protocol::Time;
use protocol::records::{Record, RecordId, RecordKey, RecordVersion};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use web::portable::Exported;

/// A record with its version and its times.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Line {
    pub(super) collection: RecordKey,
    pub(super) key: RecordKey,
    version: u64,
    created_at: Time,
    updated_at: Time,
    /// For readers: the name of the file with the current text of a document.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub(super) text: Option<String>,
    /// For readers: the names of all files of the record.
    #[serde(skip_deserializing, skip_serializing_if = "Vec::is_empty")]
    blobs: Vec<String>,
    pub(super) value: Box<RawValue>,
}

impl Line {
    pub(super) fn new(id: RecordId, record: &Record, exported: &Exported) -> Self {
        Self {
            collection: id.collection,
            key: id.key,
            version: record.version,
            created_at: record.created_at,
            updated_at: record.updated_at,
            text: None,
            blobs: exported.blobs.iter().map(|blob| blob.digest.to_string()).collect(),
            value: exported.value.clone(),
        }
    }

    pub(super) fn id(&self) -> RecordId {
        RecordId { collection: self.collection.clone(), key: self.key.clone() }
    }

    pub(super) fn version(&self) -> RecordVersion {
        let Self { version, created_at, updated_at, .. } = *self;
        RecordVersion { version, created_at, updated_at }
    }
}
