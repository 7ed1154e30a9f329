//! Leads to the copies of a document outside of its own records: the uploads from which it was read, and the results
//! of its changes that are kept for Idempotency-Keys.

use serde::{Deserialize, Serialize};

use super::{Payload, id_as_text};
use crate::id::DocumentId;
use crate::jobs::Blob;
use crate::records::timers::Timer;
use crate::records::{Collection, RecordId, RecordKey};
use crate::{TenantId, Time, codec};

/// A complete upload is deleted so long after its announcement.
pub const UPLOAD_KEPT_MS: u64 = 7 * 86_400_000;

/// Names an upload from which a document was read. It is a record of its own, so that an erasure also finds the
/// uploads of a document that was deleted before.
#[derive(Debug, Serialize, Deserialize)]
pub struct SourceUpload {
    #[serde(with = "id_as_text")]
    pub document: DocumentId,
    pub file: RecordKey,
    /// The upload has expired by then.
    pub until: Time,
}

impl Collection for SourceUpload {
    const NAME: &'static str = "document_uploads";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 10_000_000;

    fn key(&self) -> RecordKey {
        RecordKey::of_id(format!("{}/{}", self.document, self.file))
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.until))
    }
}

/// Keeps the blob of a large result as long as its request can be repeated.
#[derive(Debug, Serialize, Deserialize)]
pub struct Receipt {
    pub blob: Blob,
    pub until: Time,
    /// The documents whose content the result has. Earlier releases do not name them.
    #[serde(default)]
    pub documents: Option<Vec<String>>,
}

impl Collection for Receipt {
    const NAME: &'static str = "document_receipts";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 10_000_000;

    fn key(&self) -> RecordKey {
        RecordKey::of_id(self.blob.digest)
    }

    fn blobs(&self) -> Vec<Blob> {
        vec![self.blob]
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.until))
    }
}

/// The result of a change as it is stored with its Idempotency-Key. The first two variants have the bytes of
/// [`Payload`], which earlier releases store.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeptResult {
    Inline(Vec<u8>),
    Stored(Blob),
    /// A result with content of these documents. The outcomes of a shard do not name their tenants otherwise.
    Quoting {
        tenant: TenantId,
        documents: Vec<String>,
        result: Payload,
    },
}

impl KeptResult {
    /// The result in the stored bytes of an outcome. An erased one is empty.
    pub fn payload(sealed: &[u8]) -> Result<Payload, codec::CodecError> {
        if sealed.is_empty() {
            return Ok(Payload::Inline(Vec::new()));
        }
        Ok(match codec::decode(sealed)? {
            Self::Inline(json) => Payload::Inline(json),
            Self::Stored(blob) => Payload::Stored(blob),
            Self::Quoting { result, .. } => result,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_results_of_earlier_releases_are_read() {
        let blob = Blob::plain(crate::Digest::of("{}"), 2);
        for result in [Payload::Inline(b"{}".to_vec()), Payload::Stored(blob)] {
            assert_eq!(KeptResult::payload(&codec::encode(&result).unwrap()), Ok(result));
        }
    }
}
