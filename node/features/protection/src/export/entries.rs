//! Reads the files of a tar body, one at a time.

use axum::body::Bytes;
use protocol::hash::Sha256;
use web::body::BodyStream;
use web::error::Problem;
use web::json::BodyDigests;

use super::archive::{BLOCK_BYTES, padding};

/// A body with plain files and nothing else.
pub(super) struct Entries {
    body: BodyStream,
    unread: Bytes,
    hasher: Sha256,
    bytes: u64,
}

/// A file of the body.
pub(super) struct Entry {
    pub(super) path: String,
    pub(super) content: Bytes,
}

impl Entries {
    pub(super) fn new(body: BodyStream) -> Self {
        Self { body, unread: Bytes::new(), hasher: Sha256::new(), bytes: 0 }
    }

    /// The next file, which must exist and have at most so many bytes.
    pub(super) async fn next(&mut self, bytes_max: usize) -> Result<Entry, Problem> {
        let block = self.take(BLOCK_BYTES).await?;
        let header = tar::Header::from_byte_slice(&block);
        let size = header.entry_size().ok().filter(|_| header.entry_type().is_file());
        let size = size.ok_or_else(|| broken("a file is missing, or its header is damaged"))?;
        if size > bytes_max as u64 {
            return Err(Problem::too_large(bytes_max as u64, size).closing());
        }
        let path = String::from_utf8_lossy(&header.path_bytes()).into_owned();
        let content = self.take(size as usize).await?.into();
        self.take(padding(size as usize)).await?;
        Ok(Entry { path, content })
    }

    /// Refuses a further file, and returns the digests of the body.
    pub(super) async fn end(mut self) -> Result<BodyDigests, Problem> {
        loop {
            if self.unread.iter().any(|&byte| byte != 0) {
                return Err(broken("no record refers to its last file"));
            }
            if !self.fill().await? {
                let sha256 = self.hasher.finish().0;
                return Ok(BodyDigests { parsed: Some(sha256), sha256, bytes: self.bytes });
            }
        }
    }

    async fn take(&mut self, count: usize) -> Result<Vec<u8>, Problem> {
        let mut taken = Vec::new();
        while taken.len() < count {
            if self.unread.is_empty() && !self.fill().await? {
                return Err(broken("a file is missing or cut off"));
            }
            let more = self.unread.len().min(count - taken.len());
            taken.extend_from_slice(&self.unread.split_to(more));
        }
        Ok(taken)
    }

    /// Replaces the unread bytes by the next piece. Returns whether there is one.
    async fn fill(&mut self) -> Result<bool, Problem> {
        let Some(piece) = self.body.next().await? else { return Ok(false) };
        self.hasher.update(&piece);
        self.bytes += piece.len() as u64;
        self.unread = piece;
        Ok(true)
    }
}

/// 400 for a body that has not the form of a part.
pub(super) fn broken(reason: &str) -> Problem {
    Problem::malformed(format!("the body is not a part of an export: {reason}")).closing()
}
