//! Temporary files with content of tenants. Invariant: each has a random key that exists only in memory, so a file
//! that a crash leaves behind cannot be read.

use std::io::{self, Write as _};
use std::path::Path;
use std::sync::Arc;

use encryption::Key;
use encryption::file::{EncryptedFile, EncryptedWriter};
use formats::process::Source;
use raft::boxed;
use tempfile::{NamedTempFile, TempPath};
use tokio::io::AsyncWriteExt as _;

/// Bytes that are encrypted between two writes, which bounds the memory and the time on the executor's thread.
const STEP_BYTES: usize = 256 << 10;

/// Writes a temporary file, which is removed when this is dropped.
#[derive(Debug)]
pub struct TemporaryWriter {
    file: tokio::fs::File,
    path: TempPath,
    key: Key,
    encrypted: EncryptedWriter<Vec<u8>>,
}

/// A complete temporary file, which is removed when this is dropped.
#[derive(Debug)]
pub struct TemporaryFile {
    file: Arc<EncryptedFile>,
    path: TempPath,
    key: Key,
}

impl TemporaryWriter {
    /// Creates the directory too, because a cache directory may be deleted at any time.
    #[boxed]
    pub async fn create(dir: &Path) -> io::Result<Self> {
        tokio::fs::DirBuilder::new().recursive(true).mode(0o700).create(dir).await?;
        let (file, path) = NamedTempFile::new_in(dir)?.into_parts();
        let key = Key::random();
        let encrypted = EncryptedWriter::new(Vec::new(), &key);
        Ok(Self { file: file.into(), path, key, encrypted })
    }

    #[boxed]
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        for step in bytes.chunks(STEP_BYTES) {
            self.encrypted.write_all(step)?;
            self.file.write_all(self.encrypted.get_mut()).await?;
            self.encrypted.get_mut().clear();
        }
        Ok(())
    }

    #[boxed]
    pub async fn finish(self) -> io::Result<TemporaryFile> {
        let Self { mut file, path, key, encrypted } = self;
        file.write_all(&encrypted.finish()?).await?;
        file.flush().await?;
        let file = file.into_std().await;
        let open = move || {
            let file = Arc::new(EncryptedFile::open(file, &key)?);
            Ok(TemporaryFile { file, path, key })
        };
        tokio::task::spawn_blocking(open).await?
    }
}

impl TemporaryFile {
    pub(super) async fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let file = self.file.clone();
        let mut bytes = vec![0; length];
        let read = move || file.read_exact_at(&mut bytes, offset).map(|()| bytes);
        tokio::task::spawn_blocking(read).await?
    }

    pub(super) fn source(&self) -> Source<'_> {
        Source::Encrypted { path: &self.path, key: &self.key }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_is_read_back_has_no_plain_text_and_is_removed_with_its_handle() {
        let dir = tempfile::tempdir().unwrap();
        let content = b"a planted word ".repeat(50_000);
        let mut writer = TemporaryWriter::create(&dir.path().join("new")).await.unwrap();
        writer.write(&content[..7]).await.unwrap();
        writer.write(&content[7..]).await.unwrap();
        let file = writer.finish().await.unwrap();
        assert_eq!(file.read(100_001, 649_999).await.unwrap(), content[100_001..]);
        assert!(file.read(100_001, 650_000).await.is_err());
        let path = file.path.to_path_buf();
        assert!(memchr::memmem::find(&std::fs::read(&path).unwrap(), b"planted").is_none());
        drop(file);
        assert!(!path.exists());
    }
}
