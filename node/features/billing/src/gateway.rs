//! The events of a payment provider, and the signed gateway of an operator, which sends them in their plainest form.

use axum::http::HeaderMap;
use hmac::{Hmac, KeyInit as _, Mac as _};
use protocol::billing::payments::{Decline, Status};
use serde::Deserialize;
use sha2::Sha256;
use web::error::{Code, Problem};

/// A provider's report about a payment. Its id does not matter, because the payment itself says whether it has counted.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Notice {
    pub(crate) payment_id: String,
    pub(crate) status: Status,
    pub(crate) amount_minor: Option<u64>,
    /// The amount counts although another one was asked for.
    #[serde(default)]
    pub(crate) any_amount: bool,
    #[serde(skip)]
    pub(crate) intent: Option<String>,
    #[serde(skip)]
    pub(crate) failure: Option<Decline>,
    /// An attempt has failed. On a page, the payer can make another.
    #[serde(skip)]
    pub(crate) is_attempt: bool,
}

/// Checks and reads an event of the signed gateway.
pub(crate) fn notice(secret: &str, headers: &HeaderMap, body: &[u8]) -> Result<Notice, Problem> {
    let signature = headers.get("x-webhook-signature").and_then(|value| value.to_str().ok());
    let hex = signature.and_then(|value| value.strip_prefix("sha256="));
    if !hex.is_some_and(|hex| is_signature(secret, &[body], hex)) {
        return Err(wrong_signature());
    }
    parse(body)
}

/// Whether a text is the HMAC-SHA256 of the parts, in hexadecimal. The comparison takes constant time.
pub(crate) fn is_signature(secret: &str, parts: &[&[u8]], hex: &str) -> bool {
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(secret.as_bytes()) else { return false };
    parts.iter().for_each(|part| mac.update(part));
    let byte = |at: usize| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..hex.len()).step_by(2).map(byte).collect();
    bytes.is_some_and(|bytes| mac.verify_slice(&bytes).is_ok())
}

pub(crate) fn wrong_signature() -> Problem {
    Problem::new(Code::Unauthenticated).detail("the signature is missing, wrong or too old")
}

/// Reads a body whose signature is right. Unknown fields are ignored.
pub(crate) fn parse<T: serde::de::DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(body).map_err(|error| {
        if error.is_data() {
            Problem::invalid("", error.to_string())
        } else {
            Problem::malformed(error.to_string())
        }
    })
}
