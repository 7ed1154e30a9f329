//! The hash of an audit record, and the bytes that nodes sign for a checkpoint.

use std::fmt::Display;
use std::io::Write as _;

use super::{ChainedRecord, Start, details};
use crate::{ClusterId, Digest, TenantId};

/// Flags of a record, in this order: the request had an `Idempotency-Key`; it got the stored response of an
/// earlier call.
pub const FLAGS: [&str; 2] = ["once", "replayed"];

/// Length of the length prefix of a text, in bytes.
const LENGTH_BYTES: usize = 8;

/// Initial capacity for the hashed parts, enough for most records.
const PARTS_BYTES: usize = 768;

impl ChainedRecord {
    /// Computes the same hash as the record of the API without creating one, because every write needs one.
    #[must_use]
    pub fn computed(&self) -> Digest {
        let (record, note) = (&self.record, &self.record.request_info);
        let mut parts = Parts::empty();
        parts.shown(self.prev);
        parts.shown(record.seq);
        parts.shown(record.time);
        parts.shown(record.index);
        parts.text(&note.request);
        parts.text(&note.actor);
        parts.optional(note.key.map(|key| key.0));
        for text in [&note.method, &note.path, &note.address] {
            parts.text(text);
        }
        parts.shown(note.body);
        parts.shown(record.status);
        parts.text(&record.code);
        parts.shown(details::covered(record.response, &note.details));
        parts.shown(note.ms);
        let [idempotency, replayed] = FLAGS;
        parts.text(match (note.idempotent, record.replayed) {
            (false, false) => "",
            (true, false) => idempotency,
            (false, true) => replayed,
            (true, true) => "once,replayed",
        });
        parts.shown(record.count);
        parts.digest()
    }
}

/// Texts with length prefixes, to be hashed together.
#[derive(Debug)]
pub struct Parts(Vec<u8>);

impl Parts {
    /// An empty buffer with capacity for most records.
    pub fn empty() -> Self {
        Self(Vec::with_capacity(PARTS_BYTES))
    }

    pub fn text(&mut self, text: &str) {
        self.0.extend_from_slice(&(text.len() as u64).to_be_bytes());
        self.0.extend_from_slice(text.as_bytes());
    }

    pub fn shown(&mut self, value: impl Display) {
        let begin = self.0.len() + LENGTH_BYTES;
        self.0.resize(begin, 0);
        // Writing to a `Vec` cannot fail.
        let _ = write!(self.0, "{value}");
        let length = (self.0.len() - begin) as u64;
        self.0[begin - LENGTH_BYTES..begin].copy_from_slice(&length.to_be_bytes());
    }

    pub fn optional(&mut self, value: Option<u32>) {
        match value {
            Some(value) => self.shown(value),
            None => self.text(""),
        }
    }

    pub fn digest(self) -> Digest {
        Digest::of(self.0)
    }
}

/// The bytes that nodes sign for a checkpoint: the name of the format and the fields, each as text with a
/// length prefix, as in the hash of a record.
#[must_use]
pub fn signed(cluster: ClusterId, tenant: TenantId, seq: u64, head: &Digest) -> Vec<u8> {
    let mut parts = Parts::empty();
    parts.text("skep-audit-1");
    parts.shown(cluster);
    parts.shown(tenant);
    parts.shown(seq);
    parts.shown(head);
    parts.0
}

/// The bytes that nodes sign for a chain that retention may have cut. A start is signed under another name of the
/// format, so that no checkpoint can be passed off as one.
#[must_use]
pub fn signed_from(
    start: Option<Start>,
    cluster: ClusterId,
    tenant: TenantId,
    seq: u64,
    head: &Digest,
) -> Vec<u8> {
    let Some(start) = start else { return signed(cluster, tenant, seq, head) };
    let mut parts = Parts::empty();
    parts.text("skep-audit-2");
    parts.shown(cluster);
    parts.shown(tenant);
    parts.shown(seq);
    parts.shown(head);
    parts.shown(start.seq);
    parts.shown(start.hash);
    parts.0
}
