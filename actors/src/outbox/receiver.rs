//! The URL and the signing keys for a message: derived for a callback, read from the record for a webhook.

use std::time::Duration;

use base::pepper::Pepper;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use protocol::TenantId;
use protocol::audit::RequestInfo;
use protocol::outbox::{Command, Message};
use protocol::records::{RecordId, Transaction};
use protocol::webhooks::Webhook;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use tracing::debug;

use crate::owned_shard::OwnedShard;

const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(10);

/// The secret with which a receiver verifies callbacks. It is derived, so it is stored nowhere.
#[must_use]
pub fn secret(pepper: &Pepper, tenant: TenantId, url: &str) -> String {
    secret_text(&callback_key(pepper, tenant, url))
}

/// A signing key as Standard Webhooks writes it.
#[must_use]
pub fn secret_text(key: &[u8]) -> String {
    format!("whsec_{}", BASE64.encode(key))
}

/// Encrypts a secret of a tenant for a record, such as the signing key of a webhook.
#[must_use]
pub fn seal(pepper: &Pepper, tenant: TenantId, key: &[u8]) -> Option<String> {
    let (nonce, mut sealed): ([u8; NONCE_LEN], _) = (rand::random(), key.to_vec());
    let unique = Nonce::assume_unique_for_key(nonce);
    cipher(pepper, tenant)?.seal_in_place_append_tag(unique, Aad::empty(), &mut sealed).ok()?;
    Some(BASE64.encode([&nonce[..], &sealed].concat()))
}

/// The other end of one attempt.
pub(super) struct Receiver {
    pub(super) url: String,
    /// The secret headers of a webhook, decrypted.
    pub(super) headers: Vec<(String, String)>,
    /// The current key, and during the overlap of a rotation also the previous one.
    keys: Vec<Vec<u8>>,
    /// With the version of its record.
    webhook: Option<(Webhook, u64)>,
}

impl Receiver {
    /// The receiver, or the outcome of a message that cannot be sent.
    pub(super) fn of(
        owned: &OwnedShard,
        tenant: TenantId,
        message: &Message,
    ) -> Result<Self, Command> {
        let failed = |error: &str, pause_ms| Command::Failed {
            id: message.id,
            error: error.to_owned(),
            pause_ms,
        };
        let map =
            owned.map().ok_or_else(|| failed("the cluster map is not known yet", Some(1000)))?;
        let pepper = Pepper::new(&map.secrets.pepper);
        let Some(id) = message.webhook() else {
            let key = callback_key(&pepper, tenant, &message.url);
            return Ok(Self {
                url: message.url.clone(),
                headers: Vec::new(),
                keys: vec![key],
                webhook: None,
            });
        };
        let view = owned.group.view();
        let record = view.records.get(tenant, &RecordId::of::<Webhook>(Webhook::key_of(id)));
        let found =
            record.and_then(|record| Some((record.value::<Webhook>().ok()?, record.version)));
        let (webhook, version) = found.ok_or_else(|| failed("the webhook is deleted", None))?;
        if webhook.paused.is_some() {
            return Err(failed("the webhook is paused", None));
        }
        let key = unseal(&pepper, tenant, &webhook.sealed_secret);
        let key = key.ok_or_else(|| failed("the secret cannot be decrypted", None))?;
        let previous = webhook.previous.as_ref().filter(|old| owned.clock.now() < old.expires_at);
        let mut keys = vec![key];
        keys.extend(previous.and_then(|old| unseal(&pepper, tenant, &old.sealed_secret)));
        let mut headers = Vec::new();
        for (name, sealed) in &webhook.sealed_headers {
            let value = unseal(&pepper, tenant, sealed).and_then(|it| String::from_utf8(it).ok());
            let value = value.ok_or_else(|| failed("a header cannot be decrypted", None))?;
            headers.push((name.clone(), value));
        }
        Ok(Self { url: webhook.url.clone(), headers, keys, webhook: Some((webhook, version)) })
    }

    /// The value of `webhook-signature`: one signature for each key.
    pub(super) fn signatures(&self, content: &str) -> String {
        let sign = |key: &Vec<u8>| {
            let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), content.as_bytes());
            format!("v1,{}", BASE64.encode(signature))
        };
        self.keys.iter().map(sign).collect::<Vec<_>>().join(" ")
    }

    /// A callback has only the time limit of the outbound client.
    pub(super) fn timeout(&self) -> Duration {
        if self.webhook.is_some() { WEBHOOK_TIMEOUT } else { Duration::MAX }
    }

    /// Pauses a webhook and writes this to the audit. If the proposal is lost, the next failed message repeats it.
    pub(super) async fn pause(&self, owned: &OwnedShard, tenant: TenantId, reason: String) {
        let Some((webhook, version)) = &self.webhook else { return };
        let paused = Some(reason);
        let mut pause = Transaction::default();
        let Ok(()) = pause.replace(&Webhook { paused, ..webhook.clone() }, *version) else {
            return;
        };
        let command = protocol::Command::Transact(tenant, Box::new(pause));
        let audit = RequestInfo::of_system(format!("{}/pause", webhook.id.path()));
        if let Err(error) = owned.propose_idempotent(&command, None, Some(&audit)).await {
            debug!(%tenant, %error, "webhook not paused yet");
        }
    }
}

fn callback_key(pepper: &Pepper, tenant: TenantId, url: &str) -> Vec<u8> {
    pepper.digest("callback", &[&tenant.0.to_be_bytes(), url.as_bytes()]).0.to_vec()
}

/// Decrypts the result of [`seal`].
#[must_use]
pub fn unseal(pepper: &Pepper, tenant: TenantId, sealed: &str) -> Option<Vec<u8>> {
    let mut bytes = BASE64.decode(sealed).ok()?;
    let (nonce, sealed) = bytes.split_first_chunk_mut()?;
    let nonce = Nonce::assume_unique_for_key(*nonce);
    Some(cipher(pepper, tenant)?.open_in_place(nonce, Aad::empty(), sealed).ok()?.to_vec())
}

fn cipher(pepper: &Pepper, tenant: TenantId) -> Option<LessSafeKey> {
    let key = pepper.digest("webhook", &[&tenant.0.to_be_bytes()]);
    UnboundKey::new(&CHACHA20_POLY1305, &key.0).ok().map(LessSafeKey::new)
}
