//! Checks the URLs that tenants give, and makes the secrets of their callbacks.

use base::pepper::Pepper;
use protocol::TenantId;
use raft::boxed;

use crate::app::App;
use crate::error::Problem;

impl App {
    /// 422 at the pointer for a URL that may not be called.
    #[boxed]
    pub async fn check_url(&self, pointer: &str, url: &str) -> Result<(), Problem> {
        self.system
            .outbound
            .check(url)
            .await
            .map_err(|error| Problem::invalid(pointer, error.to_string()))
    }

    /// The secret that verifies a tenant's callbacks to a URL, if there is one.
    pub fn callback_secret(
        &self,
        tenant: TenantId,
        url: Option<&str>,
    ) -> Result<Option<String>, Problem> {
        let map = self.map()?;
        Ok(url.map(|url| actors::outbox::secret(&Pepper::new(&map.secrets.pepper), tenant, url)))
    }
}
