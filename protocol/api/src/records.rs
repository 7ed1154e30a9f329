//! API types that all records share.

use protocol::records::{Collection, RecordVersion};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The version and the times of a record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Versioned {
    /// The entity tag. It grows with each change, not always by 1.
    pub version: u64,
    pub created_at: String,
    pub updated_at: String,
}

impl From<RecordVersion> for Versioned {
    fn from(RecordVersion { version, created_at, updated_at }: RecordVersion) -> Self {
        Self { version, created_at: created_at.to_string(), updated_at: updated_at.to_string() }
    }
}

/// A record in the export of a tenant.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ExportedRecord {
    pub collection: String,
    pub key: String,
    /// Whether it may contain personal data.
    pub personal: bool,
    /// The record as it is stored.
    pub value: serde_json::Value,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// The response to a deletion.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct DeletedRecord {
    pub id: String,
    pub deleted: bool,
}

/// A collection whose records the API returns. `show` converts a stored value to its response body.
pub trait Resource: Collection {
    type Shown: Serialize;

    fn show(self, versioned: Versioned) -> Self::Shown;
}
