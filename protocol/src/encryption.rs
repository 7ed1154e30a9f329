//! The cipher and key of stored content. This build stores everything unencrypted; records and references to blobs
//! have the field so that encrypted content can stand beside them without a migration.

use serde::{Deserialize, Serialize};

/// How a record or a blob is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encryption {
    pub cipher: u16,
    /// Number of the key among those of the tenant.
    pub key: u16,
}

impl Encryption {
    /// Not encrypted.
    pub const NONE: Self = Self { cipher: 0, key: 0 };
}
