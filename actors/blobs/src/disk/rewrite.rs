//! Writes whole packs anew, for an erasure or for a new key.

use std::collections::BTreeSet;
use std::io;

use protocol::TenantId;
use tokio::task::spawn_blocking;
use tokio::time::Instant;

use super::{Disk, Inner};
use crate::pack;

impl Disk {
    /// Rewrites the packs that have bytes of anything but their present blobs.
    pub(crate) async fn rewrite_packs_with_gaps(&self) -> io::Result<()> {
        let Inner { dir, index, writer, .. } = &*self.inner;
        if index.is_open_pack_sparse(100) {
            writer.seal().await;
        }
        // A pack that the start could not read is in no index.
        if let Some(number) =
            pack::numbers(dir)?.into_iter().rev().skip(1).find(|&it| !index.has_pack(it))
        {
            return Err(io::Error::other(format!("pack {number} of the blobs cannot be read")));
        }
        for (number, (blobs, bytes)) in index.closed_packs() {
            let length = pack::stamp(dir, number).map(|(length, _)| length).ok();
            if blobs == 0 || length != Some(bytes + pack::seal_bytes(blobs)) {
                self.rewrite_pack(number).await?;
            }
        }
        Ok(())
    }

    /// Rewrites the packs with blobs of these tenants whose oldest blob lacks the newest key.
    pub(crate) async fn rewrite_old_packs(
        &self,
        tenants: Option<BTreeSet<TenantId>>,
    ) -> io::Result<()> {
        let Inner { dir, index, writer, keys, .. } = &*self.inner;
        writer.seal().await;
        let mut packs = index.closed_packs();
        if let Some(tenants) = tenants {
            let index = self.index();
            let wanted = spawn_blocking(move || index.packs_of(&tenants)).await??;
            packs.retain(|number, _| wanted.contains(number));
        }
        for number in packs.into_keys() {
            if pack::oldest_key(&pack::path(dir, number))? != keys.newest() {
                self.rewrite_pack(number).await?;
            }
        }
        Ok(())
    }

    /// Moves the blobs of a pack to the newest one, and deletes it. Then leaves the disk to requests for as long.
    async fn rewrite_pack(&self, number: u32) -> io::Result<()> {
        let Inner { dir, index, .. } = &*self.inner;
        let began = Instant::now();
        let path = pack::path(dir, number);
        if path.try_exists()? {
            if !self.empty_pack(number).await? {
                return Err(io::Error::other(format!("pack {number} of the blobs cannot be read")));
            }
            // With a damaged index, blobs in use may not have been found.
            index.check()?;
            tokio::fs::remove_file(path).await?;
            tokio::fs::File::open(dir).await?.sync_all().await?;
        }
        index.forget_pack(number);
        tokio::time::sleep(began.elapsed()).await;
        Ok(())
    }
}
