//! A file on its way through this node: in memory while it is small, else in an encrypted temporary file.

use std::io;
use std::path::Path;
use std::sync::LazyLock;

use base::grant::Grant;
use base::shares::{Permit, Pool};
use blobs::{BlobError, disk_share};
use fetch::parsers::{Content, TemporaryWriter};
use web::app::App;
use web::error::{Problem, unstored};

use super::Uploads;

/// Bytes of a file that wait in memory.
const BUFFER_BYTES: usize = 128 << 10;
const POOL: &str = "spooled_kib";
/// Disk space for the files that pass through at a time, in KiB: of all tenants, and of one.
static ROOM_KIB: LazyLock<Pool> = LazyLock::new(|| Pool::new(POOL, 8 << 20, 4 << 20));

/// A buffer for one file that moves to disk when it grows large.
pub(crate) struct Spool<'a> {
    app: &'a App,
    buffer: Vec<u8>,
    file: Option<TemporaryWriter>,
    grant: Grant,
    room: Vec<Permit>,
}

impl<'a> Spool<'a> {
    pub(crate) fn new(app: &'a App, grant: Grant) -> Self {
        Self { app, buffer: Vec::new(), file: None, grant, room: Vec::new() }
    }

    pub(crate) async fn push(&mut self, piece: &[u8]) -> Result<(), Problem> {
        let bytes = self.buffer.len() + piece.len();
        if bytes <= BUFFER_BYTES {
            self.buffer.extend_from_slice(piece);
            return Ok(());
        }
        self.app.check_disk(bytes as u64)?;
        let tenant = self.grant.tenant();
        if let Some(share_kib) = disk_share(self.grant.room()).map(|bytes| (bytes >> 10) as usize)
            && ROOM_KIB.held_by(tenant) + (bytes >> 10) > share_kib
        {
            return Err(Problem::share_used(POOL, share_kib));
        }
        self.room.push(ROOM_KIB.try_take(tenant, bytes >> 10)?);
        let dir = &self.app.feature::<Uploads>()?.spool;
        self.write(dir, piece).await.map_err(disk)
    }

    /// Takes the content. Its disk space counts until the spool is dropped.
    pub(crate) async fn content(&mut self) -> Result<Content, Problem> {
        let rest = std::mem::take(&mut self.buffer);
        let Some(mut file) = self.file.take() else {
            return Ok(Content::Memory(rest.into()));
        };
        file.write(&rest).await.map_err(disk)?;
        Ok(Content::Disk(file.finish().await.map_err(disk)?))
    }

    async fn write(&mut self, dir: &Path, piece: &[u8]) -> io::Result<()> {
        let file = match &mut self.file {
            Some(open) => open,
            none => none.insert(TemporaryWriter::create(dir).await?),
        };
        file.write(&std::mem::take(&mut self.buffer)).await?;
        file.write(piece).await
    }
}

pub(crate) fn disk(error: io::Error) -> Problem {
    unstored(&BlobError::Disk(error))
}
