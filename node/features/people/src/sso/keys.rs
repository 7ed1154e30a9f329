//! The keys with which a provider signs ID tokens.
//!
//! Invariant: a token is verified only with a public key of the provider's key set, by an algorithm of that key's type.
//! Keys and URLs in the header of a token are ignored.

use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde::Deserialize;
use serde_json::Value;

/// Most keys of a provider that are kept.
const KEYS_MAX: usize = 32;
/// Longest id or number of a key; an RSA modulus of 8,192 bits fits.
const MEMBER_BYTES_MAX: usize = 1400;
const RSA: [Algorithm; 6] = [
    Algorithm::RS256,
    Algorithm::RS384,
    Algorithm::RS512,
    Algorithm::PS256,
    Algorithm::PS384,
    Algorithm::PS512,
];

/// Why the signature of a token is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SignatureError {
    #[error("the ID token is not a JWT with an RSA, ECDSA or EdDSA signature")]
    Algorithm,
    #[error("the ID token is not signed with a key that the provider publishes")]
    Key,
}

/// A JWK set. Its keys are read one by one, because providers also publish keys of other types and uses.
#[derive(Deserialize)]
pub(super) struct PublishedKeys {
    keys: Vec<Value>,
}

/// At least one key for signatures.
#[derive(Debug)]
pub(super) struct KeySet(Vec<Key>);

#[derive(Debug)]
struct Key {
    id: Option<String>,
    algorithms: Vec<Algorithm>,
    public: DecodingKey,
}

impl KeySet {
    pub(super) fn of(published: PublishedKeys) -> Option<Self> {
        let usable = published.keys.into_iter().filter_map(|jwk| Key::of(&jwk));
        let keys: Vec<Key> = usable.take(KEYS_MAX).collect();
        (!keys.is_empty()).then_some(Self(keys))
    }

    /// The unchecked claims of a token that one of the keys has signed.
    pub(super) fn verify(&self, token: &str) -> Result<Value, SignatureError> {
        let header = jsonwebtoken::decode_header(token).map_err(|_| SignatureError::Algorithm)?;
        let others = [Algorithm::ES256, Algorithm::ES384, Algorithm::EdDSA];
        if !RSA.contains(&header.alg) && !others.contains(&header.alg) {
            return Err(SignatureError::Algorithm);
        }
        let mut signature_only = Validation::new(header.alg);
        signature_only.required_spec_claims.clear();
        signature_only.validate_exp = false;
        signature_only.validate_aud = false;
        for key in &self.0 {
            let is_named = header.kid.is_none() || key.id.is_none() || key.id == header.kid;
            if is_named
                && key.algorithms.contains(&header.alg)
                && let Ok(verified) = jsonwebtoken::decode(token, &key.public, &signature_only)
            {
                return Ok(verified.claims);
            }
        }
        Err(SignatureError::Key)
    }
}

impl Key {
    fn of(jwk: &Value) -> Option<Self> {
        let member = |name: &str| jwk[name].as_str().filter(|text| text.len() <= MEMBER_BYTES_MAX);
        if member("use").is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        let point = || DecodingKey::from_ec_components(member("x")?, member("y")?).ok();
        let (public, mut algorithms) = match (member("kty")?, member("crv")) {
            ("RSA", _) => {
                (DecodingKey::from_rsa_components(member("n")?, member("e")?).ok()?, RSA.to_vec())
            }
            ("EC", Some("P-256")) => (point()?, vec![Algorithm::ES256]),
            ("EC", Some("P-384")) => (point()?, vec![Algorithm::ES384]),
            ("OKP", Some("Ed25519")) => {
                (DecodingKey::from_ed_components(member("x")?).ok()?, vec![Algorithm::EdDSA])
            }
            _ => return None,
        };
        // Entra ID and Shibboleth name no algorithm.
        if let Some(name) = member("alg") {
            let named: Algorithm = name.parse().ok()?;
            algorithms.retain(|algorithm| *algorithm == named);
        }
        let id = member("kid").map(str::to_owned);
        (!algorithms.is_empty()).then_some(Self { id, algorithms, public })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_has_only_the_signature_algorithms_of_its_type() {
        let rsa = |name: &str, value: &str| {
            let mut jwk = json!({"kty": "RSA", "n": "AQAB", "e": "AQAB"});
            jwk[name] = json!(value);
            jwk
        };
        for (jwk, algorithms) in [
            (rsa("use", "sig"), Some(RSA.to_vec())),
            (rsa("alg", "PS256"), Some(vec![Algorithm::PS256])),
            (rsa("alg", "HS256"), None),
            (rsa("alg", "RSA-OAEP"), None),
            (rsa("use", "enc"), None),
            (json!({"kty": "oct", "k": "AQAB"}), None),
            (json!({"kty": "EC", "crv": "secp256k1", "x": "AQAB", "y": "AQAB"}), None),
            (json!("no key"), None),
        ] {
            assert_eq!(Key::of(&jwk).map(|key| key.algorithms), algorithms, "{jwk}");
        }
    }
}
