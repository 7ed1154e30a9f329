//! The export of a tenant or a user, and the import of its parts.

use std::time::Duration;

pub use api::portability::{ImportedPart, Manifest};
use bytes::Bytes;

use crate::connection::Stream;
use crate::uploads::FILES_TIMEOUT;
use crate::{Answer, Call, Client, ClientError};

const TAR: &str = "application/x-tar";
/// Longest time for a whole export.
pub(crate) const EXPORT_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// A tar file that is read as it arrives. It is complete only if it ends with a [`Manifest`] that fits it.
#[derive(Debug)]
pub struct TenantExport(Stream);

impl TenantExport {
    /// The next bytes; `None` after the last.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, ClientError> {
        self.0.chunk().await
    }
}

impl Client {
    /// Exports the data of the tenant, or that of one of its users.
    pub async fn export_tenant(&self, user: Option<&str>) -> Result<TenantExport, ClientError> {
        let call = Call::get("/v1/export").query("user", user).accept(TAR);
        Ok(TenantExport(self.clone().with_timeout(EXPORT_TIMEOUT).open(call).await?.body))
    }

    /// Checks one part of an export, and stores nothing (operator).
    pub async fn check_part(
        &self,
        tenant: &str,
        part: Bytes,
    ) -> Result<Answer<ImportedPart>, ClientError> {
        let call = import(tenant, part).query("dry_run", Some(true));
        self.clone().with_timeout(FILES_TIMEOUT).json(call).await
    }

    /// Stores the next part of an export in a tenant that was empty before the first one (operator).
    pub async fn import_part(
        &self,
        tenant: &str,
        part: Bytes,
    ) -> Result<Answer<ImportedPart>, ClientError> {
        self.clone().with_timeout(FILES_TIMEOUT).json(import(tenant, part)).await
    }
}

fn import(tenant: &str, part: Bytes) -> Call {
    Call::post("/v1/tenants").segment(tenant).segment("import").body(TAR, part).idempotent()
}
