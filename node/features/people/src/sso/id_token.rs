//! The claims of an ID token (OIDC Core 1.0, section 3.1.3.7) and of a userinfo response.

use protocol::Time;
use serde_json::Value;

/// Seconds by which the clock of a provider may differ.
const LEEWAY_S: f64 = 60.0;
const SUBJECT_BYTES_MAX: usize = 255;
const EMAIL_BYTES_MAX: usize = 254;
/// Google documents both forms for its tokens.
const GOOGLE: (&str, &str) = ("https://accounts.google.com", "accounts.google.com");

/// Why the claims of a signed token are not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ClaimError {
    #[error("the ID token has another issuer")]
    Issuer,
    #[error("the ID token has another audience")]
    Audience,
    #[error("the ID token has another nonce")]
    Nonce,
    #[error("the ID token has expired, or has no exp")]
    Expired,
    #[error("the ID token is not valid yet, or has no iat")]
    Early,
    #[error("the ID token has no valid sub")]
    Subject,
    #[error("the userinfo endpoint describes another person than the ID token")]
    OtherPerson,
    #[error("the provider has left out the groups, because the person has too many")]
    GroupsLeftOut,
}

/// The values that the token of one sign-in must have.
#[derive(Debug)]
pub(super) struct Expected<'a> {
    pub(super) issuer: &'a str,
    pub(super) client_id: &'a str,
    pub(super) nonce: &'a str,
    pub(super) now: Time,
}

/// A person as the provider describes it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Person {
    pub(super) subject: String,
    /// `None` also if the provider calls the address unverified.
    pub(super) email: Option<String>,
    /// `None` if the claim is absent.
    pub(super) groups: Option<Vec<String>>,
}

impl Expected<'_> {
    /// The person of a token whose signature is verified.
    pub(super) fn check(&self, claims: &Value) -> Result<Person, ClaimError> {
        let issuer = claims["iss"].as_str().unwrap_or_default();
        if issuer != self.issuer && (self.issuer, issuer) != GOOGLE {
            return Err(ClaimError::Issuer);
        }
        let audiences = texts(&claims["aud"]).unwrap_or_default();
        let party = &claims["azp"];
        let is_for_us =
            if party.is_null() { audiences.len() == 1 } else { party == self.client_id };
        if !is_for_us || !audiences.iter().any(|audience| audience == self.client_id) {
            return Err(ClaimError::Audience);
        }
        if claims["nonce"] != self.nonce {
            return Err(ClaimError::Nonce);
        }
        let now_s = self.now.0 as f64 / 1000.0;
        if claims["exp"].as_f64().is_none_or(|end| end + LEEWAY_S <= now_s) {
            return Err(ClaimError::Expired);
        }
        let has_come = |time: &Value| time.as_f64().is_some_and(|time| time - LEEWAY_S <= now_s);
        if !has_come(&claims["iat"]) || !(claims["nbf"].is_null() || has_come(&claims["nbf"])) {
            return Err(ClaimError::Early);
        }
        Person::of(claims)
    }
}

impl Person {
    fn of(claims: &Value) -> Result<Self, ClaimError> {
        let subject = claims["sub"].as_str().unwrap_or_default();
        if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len()) {
            return Err(ClaimError::Subject);
        }
        // Documents are shared by address, so an address that anyone can enter at the provider is left out. Cognito
        // sends the flag as text.
        let verified = &claims["email_verified"];
        let is_unverified = verified.as_bool() == Some(false) || verified == "false";
        let is_address = |text: &&str| {
            let is_odd = |character: char| character.is_control() || character.is_whitespace();
            text.len() <= EMAIL_BYTES_MAX && text.contains('@') && !text.contains(is_odd)
        };
        let email = claims["email"].as_str().filter(|_| !is_unverified).filter(is_address);
        Ok(Self {
            subject: subject.to_owned(),
            email: email.map(str::to_lowercase),
            groups: texts(&claims["groups"]),
        })
    }

    /// Adds the claims that the ID token lacks.
    pub(super) fn complete(self, userinfo: &Value) -> Result<Self, ClaimError> {
        let other = Self::of(userinfo).ok().filter(|other| other.subject == self.subject);
        let other = other.ok_or(ClaimError::OtherPerson)?;
        Ok(Self {
            email: self.email.or(other.email),
            groups: self.groups.or(other.groups),
            ..other
        })
    }
}

/// Whether a token refers to another service for the groups, as Entra ID does from 200 groups on.
pub(super) fn leaves_out_groups(claims: &Value) -> bool {
    !claims["_claim_names"]["groups"].is_null()
}

/// A claim that is one text or a list of texts.
fn texts(claim: &Value) -> Option<Vec<String>> {
    if let Some(text) = claim.as_str() {
        return Some(vec![text.to_owned()]);
    }
    Some(claim.as_array()?.iter().filter_map(Value::as_str).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(changes: &Value) -> Result<Person, ClaimError> {
        let mut claims = json!({"iss": GOOGLE.0, "aud": "skep", "nonce": "once", "sub": "analyst",
            "iat": 1000, "exp": 1300});
        for (name, value) in changes.as_object().unwrap() {
            claims[name] = value.clone();
        }
        let now = Time(1_000_000);
        Expected { issuer: GOOGLE.0, client_id: "skep", nonce: "once", now }.check(&claims)
    }

    #[test]
    fn each_claim_is_checked() {
        for (changes, error) in [
            (json!({"iss": GOOGLE.1}), None),
            (json!({"iss": "https://accounts.google.com/"}), Some(ClaimError::Issuer)),
            (json!({"aud": ["skep"]}), None),
            (json!({"aud": ["other", "skep"], "azp": "skep"}), None),
            (json!({"aud": ["other", "skep"]}), Some(ClaimError::Audience)),
            (json!({"aud": "other", "azp": "skep"}), Some(ClaimError::Audience)),
            (json!({"azp": "other"}), Some(ClaimError::Audience)),
            (json!({"nonce": null}), Some(ClaimError::Nonce)),
            (json!({"exp": 941}), None),
            (json!({"exp": 940}), Some(ClaimError::Expired)),
            (json!({"exp": null}), Some(ClaimError::Expired)),
            (json!({"iat": 1060, "nbf": 1060}), None),
            (json!({"iat": 1061}), Some(ClaimError::Early)),
            (json!({"nbf": 1061}), Some(ClaimError::Early)),
            (json!({"sub": ""}), Some(ClaimError::Subject)),
        ] {
            assert_eq!(check(&changes).err(), error, "{changes}");
        }
    }

    #[test]
    fn an_unverified_address_is_left_out() {
        let email = |verified: Value| {
            check(&json!({"email": "Analyst@id.example", "email_verified": verified}))
                .unwrap()
                .email
        };
        let kept = Some("analyst@id.example".to_owned());
        let flags = [json!(true), json!(null), json!(false), json!("false")];
        assert_eq!(flags.map(email), [kept.clone(), kept, None, None]);
    }
}
