//! Stores Idempotency-Keys, and the secret of a first response.
//!
//! A tenant's key is stored in the tenant's shard, by the log entry that carries out the request. An operator's
//! key is valid for the whole cluster, but its request may change any shard. So the meta group first records which
//! request the key belongs to, and frees the key if the request had no effect.

use actors::OwnerError;
use aes_gcm_siv::aead::{Aead as _, KeyInit as _};
use aes_gcm_siv::{Aes256GcmSiv, Nonce};
use protocol::idempotency::{Claim, IdempotencyRecord};
use protocol::nodes;
use tracing::warn;

use super::{App, Proposed, refused, unanswered};
use crate::error::{Code, Outcome, Problem};
use crate::idempotency::{IdempotencyScope, IdempotentWrite};

impl App {
    /// The replicated form of an Idempotency-Key.
    pub fn idempotency_record(
        &self,
        write: &IdempotentWrite,
        secret: Option<&str>,
    ) -> Result<Option<IdempotencyRecord>, Problem> {
        let Some(key) = &write.key else { return Ok(None) };
        let digest = self.digest("idempotency", &[write.scope().as_bytes(), key.as_bytes()])?;
        let sealed = match secret {
            Some(secret) => Some(self.seal(write, key, secret)?),
            None => None,
        };
        Ok(Some(IdempotencyRecord { key: digest, fingerprint: write.fingerprint, sealed }))
    }

    /// Binds an operator's key to this request before a shard is asked; refuses a key of another request.
    pub(super) async fn claim(
        &self,
        write: &IdempotentWrite,
        idempotency: Option<&IdempotencyRecord>,
    ) -> Result<Option<Claim>, Problem> {
        let idempotency =
            idempotency.filter(|_| matches!(write.scope, IdempotencyScope::Operators(_)));
        let Some(idempotency) = idempotency else { return Ok(None) };
        let claim = Claim { key: idempotency.key, fingerprint: idempotency.fingerprint };
        let applied = self.system.host.propose_meta(nodes::Command::Claim(claim)).await;
        let applied = applied.map_err(|error| unanswered(&OwnerError::from(error)))?;
        applied.outcome.map_err(refused)?;
        Ok(Some(claim))
    }

    /// Frees the key after the response if no outcome is stored under it. If this fails, the key stays bound to
    /// its request, which may be repeated.
    pub(super) async fn release_claim(
        &self,
        claim: Option<Claim>,
        result: Result<&Proposed, &Problem>,
    ) {
        let Some(claim) = claim.filter(|_| is_forgotten(result)) else { return };
        let released = self.system.host.propose_meta(nodes::Command::Release(claim)).await;
        if let Err(error) = released {
            warn!(%error, "an Idempotency-Key stays with a request that was refused");
        }
    }

    fn cipher(&self, write: &IdempotentWrite, key: &str) -> Result<Aes256GcmSiv, Problem> {
        // Each Idempotency-Key has its own cipher key, so the nonce can be constant.
        let digest = self.digest("seal", &[write.scope().as_bytes(), key.as_bytes()])?;
        Ok(Aes256GcmSiv::new(&digest.0.into()))
    }

    fn seal(&self, write: &IdempotentWrite, key: &str, secret: &str) -> Result<Vec<u8>, Problem> {
        let sealed = self.cipher(write, key)?.encrypt(&Nonce::default(), secret.as_bytes());
        sealed.map_err(|_| Problem::new(Code::Internal))
    }

    /// Decrypts the secret of the first response for a repeated request.
    pub fn unseal(&self, write: &IdempotentWrite, sealed: &[u8]) -> Result<String, Problem> {
        let failed = || Problem::new(Code::Internal);
        let key = write.key.as_deref().ok_or_else(failed)?;
        let opened = self.cipher(write, key)?.decrypt(&Nonce::default(), sealed);
        String::from_utf8(opened.map_err(|_| failed())?).map_err(|_| failed())
    }
}

/// Whether it is certain that the request stored nothing under its key.
fn is_forgotten(result: Result<&Proposed, &Problem>) -> bool {
    match result {
        Ok(proposed) => proposed.is_forgotten(),
        Err(problem) => problem.known_outcome() == Some(Outcome::NotApplied),
    }
}
