//! The parameter `state` of a sign-in. It carries its own proof, so `start` stores nothing and any node takes the
//! callback. The nonce, the PKCE verifier and the cookie are keyed digests of it.

use base::pepper::Pepper;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use protocol::records::timers::Timer;
use protocol::records::{Collection, RecordId, RecordKey};
use protocol::{TenantId, Time};
use serde::{Deserialize, Serialize};

/// Seconds for which a state is good.
pub(super) const STATE_S: u64 = 10 * 60;
/// The record of a used state stays this much longer, because the clock of a node may be behind that of the shard.
const CLOCK_MARGIN_MS: u64 = 60 * 60 * 1000;

/// A sign-in that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SignIn {
    pub(super) tenant: TenantId,
    /// The code of one provider must not be sent to the next.
    pub(super) provider_version: u64,
    expires_at: Time,
    random: [u8; 16],
}

impl SignIn {
    pub(super) fn begin(tenant: TenantId, provider_version: u64, now: Time) -> Self {
        let expires_at = now.plus_ms(STATE_S * 1000);
        Self { tenant, provider_version, expires_at, random: rand::random() }
    }

    /// The sign-in of a state that this cluster has made and that has not expired.
    pub(super) fn of_state(pepper: &Pepper, state: &str, now: Time) -> Option<Self> {
        let bytes = BASE64.decode(state).ok()?;
        let (tenant, rest) = bytes.split_first_chunk()?;
        let (provider_version, rest) = rest.split_first_chunk()?;
        let (expires_at, rest) = rest.split_first_chunk()?;
        let sign_in = Self {
            tenant: TenantId(u128::from_be_bytes(*tenant)),
            provider_version: u64::from_be_bytes(*provider_version),
            expires_at: Time(u64::from_be_bytes(*expires_at)),
            random: *rest.first_chunk()?,
        };
        // Keyed digests are compared, so that the time of the comparison reveals nothing about the proof.
        let blinded = |text: &str| pepper.digest("sso comparison", &[text.as_bytes()]);
        let is_ours = blinded(state) == blinded(&sign_in.state(pepper));
        (is_ours && now < sign_in.expires_at).then_some(sign_in)
    }

    pub(super) fn state(&self, pepper: &Pepper) -> String {
        let mut bytes = self.bytes();
        let proof = pepper.digest("sso state", &[&bytes]);
        bytes.extend(proof.0);
        BASE64.encode(bytes)
    }

    pub(super) fn nonce(&self, pepper: &Pepper) -> String {
        self.derived(pepper, "sso nonce")
    }

    /// It has 43 characters, the least that PKCE allows.
    pub(super) fn verifier(&self, pepper: &Pepper) -> String {
        self.derived(pepper, "sso verifier")
    }

    /// The value of the cookie by which the callback recognizes the browser that began.
    pub(super) fn cookie(&self, pepper: &Pepper) -> String {
        self.derived(pepper, "sso cookie")
    }

    /// The record that refuses a second use of the state.
    pub(super) fn used(&self) -> UsedState {
        let id = RecordKey::of_id(BASE64.encode(self.random));
        UsedState { id, kept_until: self.expires_at.plus_ms(CLOCK_MARGIN_MS) }
    }

    fn derived(&self, pepper: &Pepper, purpose: &str) -> String {
        BASE64.encode(pepper.digest(purpose, &[&self.bytes()]).0)
    }

    fn bytes(&self) -> Vec<u8> {
        let mut bytes = self.tenant.0.to_be_bytes().to_vec();
        bytes.extend(self.provider_version.to_be_bytes());
        bytes.extend(self.expires_at.0.to_be_bytes());
        bytes.extend(self.random);
        bytes
    }
}

/// A state that a callback has used.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct UsedState {
    id: RecordKey,
    kept_until: Time,
}

impl Collection for UsedState {
    const NAME: &'static str = "used_sso_states";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1_000_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.kept_until))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_good_for_ten_minutes() {
        let pepper = Pepper::new(&[1; 32]);
        let sign_in = SignIn::begin(TenantId(7), 3, Time(0));
        let read = |ms| SignIn::of_state(&pepper, &sign_in.state(&pepper), Time(ms));
        assert_eq!([599_999, 600_000].map(read), [Some(sign_in), None]);
    }

    #[test]
    fn a_state_with_any_changed_byte_is_refused() {
        let pepper = Pepper::new(&[1; 32]);
        let bytes = BASE64.decode(SignIn::begin(TenantId(7), 3, Time(0)).state(&pepper)).unwrap();
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert_eq!(SignIn::of_state(&pepper, &BASE64.encode(changed), Time(0)), None, "{at}");
        }
    }
}
