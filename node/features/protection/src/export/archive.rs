//! Writes a tar file into the body of a response. Invariant: at most [`QUEUED_MAX`] pieces wait for the client.

use std::io;
use std::time::Duration;

use axum::body::{Body, Bytes};
use protocol::hash::Sha256;
use protocol::{Digest, Time};
use tokio::sync::mpsc;
use web::error::{Code, Problem, internal};

/// Headers and contents are padded to this size.
pub(super) const BLOCK_BYTES: usize = 512;
const PIECE_BYTES: usize = 64 << 10;
const QUEUED_MAX: usize = 4;
/// Longest wait for the client to take a piece.
const CLIENT_WAIT: Duration = Duration::from_secs(60);

/// A tar file whose files are in one folder with a random name.
pub(super) struct Archive {
    folder: String,
    pub(super) created_at: Time,
    out: mpsc::Sender<io::Result<Bytes>>,
    piece: Vec<u8>,
    hasher: Sha256,
    bytes: u64,
}

impl Archive {
    pub(super) fn begin() -> (Self, Body) {
        let (out, mut pieces) = mpsc::channel(QUEUED_MAX);
        let archive = Self {
            folder: format!("export-{}", base::clock::new_id().simple()),
            created_at: base::clock::now(),
            out,
            piece: Vec::new(),
            hasher: Sha256::new(),
            bytes: 0,
        };
        let pieces = futures::stream::poll_fn(move |context| pieces.poll_recv(context));
        (archive, Body::from_stream(pieces))
    }

    pub(super) async fn file(&mut self, path: &str, content: &[u8]) -> Result<(), Problem> {
        let mut header = tar::Header::new_ustar();
        header.set_path(format!("{}/{path}", self.folder)).map_err(internal)?;
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(self.created_at.0 / 1_000);
        header.set_cksum();
        self.write(header.as_bytes()).await?;
        self.write(content).await?;
        self.write(&[0; BLOCK_BYTES][..padding(content.len())]).await
    }

    /// The length and the hash of the files so far. Only the manifest may follow.
    pub(super) fn seal(&mut self) -> (u64, Digest) {
        (self.bytes, std::mem::take(&mut self.hasher).finish())
    }

    pub(super) async fn end(&mut self) -> Result<(), Problem> {
        self.write(&[0; 2 * BLOCK_BYTES]).await?;
        self.flush().await
    }

    /// Ends the response with an error, so that the client does not take it for a whole one.
    pub(super) async fn break_off(self, reason: &str) {
        let error = Err(io::Error::other(format!("the export broke off: {reason}")));
        // The client may be gone. The manifest is missing in any case.
        let _ = self.out.send_timeout(error, CLIENT_WAIT).await;
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), Problem> {
        for chunk in bytes.chunks(PIECE_BYTES) {
            self.hasher.update(chunk);
            self.bytes += chunk.len() as u64;
            self.piece.extend_from_slice(chunk);
            if self.piece.len() >= PIECE_BYTES {
                self.flush().await?;
            }
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Problem> {
        let piece = Bytes::from(std::mem::take(&mut self.piece));
        let sent = self.out.send_timeout(Ok(piece), CLIENT_WAIT).await;
        sent.map_err(|_| Problem::new(Code::RequestTimeout).detail("the client reads no more"))
    }
}

/// The zeros after a content of this length.
pub(super) fn padding(bytes: usize) -> usize {
    bytes.next_multiple_of(BLOCK_BYTES) - bytes
}
