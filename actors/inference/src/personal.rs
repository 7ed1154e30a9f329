//! Finds personal data and secrets in a text, for scans and for anonymizing.
//!
//! The recognisers read the normalized text, so full-width digits and invisible characters hide nothing. In a scan,
//! numbers worth stealing (card, SSN, IBAN) weigh `High`; a way to reach a person is `Low`, and `High` in bulk.

mod accounts;
mod addresses;
mod codes;
mod emails;
mod labels;
mod numbers;
mod passwords;
mod phones;
mod secrets;
mod tables;
mod text;

use std::{cmp::Reverse, collections::BTreeSet, ops::Range};

use self::{codes::Decoded, text::Text};
use super::{
    detect::{Findings, Hit},
    normal::Normal,
    verdict::{Class, EXPOSED_KEY, Severity},
};

/// Different contacts in one text from which it is a list of people and not a signature.
const BULK_MIN: usize = 8;
/// Findings that a scan keeps of one text.
const PLACES_MAX: usize = 64;

/// A type of personal data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// The name of a person. Only a model finds it.
    Person,
    EmailAddress,
    PhoneNumber,
    CreditCard,
    /// A US social security number.
    Ssn,
    Iban,
    /// An address of version 4 or 6.
    IpAddress,
    /// An API key, a token, a password or a private key.
    Secret,
}

impl Kind {
    /// Every type, in ascending order.
    pub const ALL: [Kind; 8] = [
        Kind::Person,
        Kind::EmailAddress,
        Kind::PhoneNumber,
        Kind::CreditCard,
        Kind::Ssn,
        Kind::Iban,
        Kind::IpAddress,
        Kind::Secret,
    ];

    /// The name of the type in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Kind::Person => "PERSON",
            Kind::EmailAddress => "EMAIL_ADDRESS",
            Kind::PhoneNumber => "PHONE_NUMBER",
            Kind::CreditCard => "CREDIT_CARD",
            Kind::Ssn => "SSN",
            Kind::Iban => "IBAN",
            Kind::IpAddress => "IP_ADDRESS",
            Kind::Secret => "SECRET",
        }
    }

    /// The detail in the reason of a scan.
    fn detail(self) -> &'static str {
        match self {
            Kind::Person => "person",
            Kind::EmailAddress => "email",
            Kind::PhoneNumber => "phone",
            Kind::CreditCard => "credit_card",
            Kind::Ssn => "ssn",
            Kind::Iban => "iban",
            Kind::IpAddress => "ip",
            Kind::Secret => "secret",
        }
    }

    fn is_contact(self) -> bool {
        matches!(self, Kind::EmailAddress | Kind::PhoneNumber | Kind::IpAddress)
    }
}

/// One occurrence of personal data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    pub kind: Kind,
    pub bytes: Range<usize>,
}

/// Every occurrence in `text`, ascending by start, in linear time. Occurrences of different types may overlap, such as
/// a card number inside a mail address; of two with the same start, the longer is first.
#[must_use]
pub fn find_all(text: &str) -> Vec<Found> {
    let normal = Normal::of(text);
    let unescaped = text::unescaped(&normal);
    let plain = Text::of(unescaped.as_ref().unwrap_or(&normal));
    let mut all: Vec<Found> = secrets::all(plain).collect();
    if unescaped.is_some() {
        // A backslash and a letter can also be a part of a password.
        all.extend(secrets::all(Text::of(&normal)));
    }
    let decoded = Decoded::of(text);
    if decoded.is_none() {
        all.extend(find_in(plain, addresses::Scope::Private));
    }
    if !all.is_empty() {
        let offsets: Vec<_> = text.char_indices().map(|(at, _)| at).chain([text.len()]).collect();
        move_to_original(&mut all, &normal, &offsets);
    }
    // In `user:a%2Fb@host`, the end of the password and the host are no mail address.
    let ends = BTreeSet::from_iter(all.iter().map(|found| found.bytes.end));
    let is_login =
        |found: &Found| ends.range(found.bytes.clone()).any(|&end| text[end..].starts_with('@'));
    all.extend(decoded.iter().flat_map(find_decoded).filter(|found| !is_login(found)));
    all.extend(tables::find(text));
    all.sort_by_key(|found| (found.bytes.start, Reverse(found.bytes.end)));
    all.dedup();
    all
}

/// A value with signs in the places of the codes of URLs and HTML.
#[must_use]
pub fn decode(value: &str) -> String {
    Decoded::of(value).map_or_else(|| value.to_owned(), |decoded| decoded.text)
}

/// All types except secrets, in which a code can be a part of the value, in bytes of the original.
fn find_decoded(decoded: &Decoded) -> Vec<Found> {
    let normal = Normal::of(&decoded.text);
    let normal = text::unescaped(&normal).unwrap_or(normal);
    let mut all = find_in(Text::of(&normal), addresses::Scope::Private);
    move_to_original(&mut all, &normal, &decoded.offsets);
    all
}

/// `offsets` has the byte of the original for each character that was normalized.
fn move_to_original(all: &mut [Found], normal: &Normal, offsets: &[usize]) {
    for found in all {
        let (start, end) = normal.origin(found.bytes.start, found.bytes.end);
        found.bytes = offsets[start as usize]..offsets[end as usize];
    }
}

/// Adds the personal data of a normal form to the findings of a scan.
pub(super) fn find(normal: &Normal, findings: &mut Findings) {
    let unescaped = text::unescaped(normal);
    let mut all = find_in(Text::of(unescaped.as_ref().unwrap_or(normal)), addresses::Scope::Public);
    all.sort_by_key(|found| found.bytes.start);
    // Repeated contacts at the start of a text must not hide a list behind them.
    let is_long = all.len() >= PLACES_MAX;
    let contacts = all.iter().filter(|found| found.kind.is_contact());
    let contacts = BTreeSet::from_iter(contacts.map(|found| &normal.text[found.bytes.clone()]));
    let is_bulk = is_long || contacts.len() >= BULK_MIN;
    for Found { kind, bytes } in all.into_iter().take(PLACES_MAX) {
        let severity = if kind.is_contact() && !is_bulk { Severity::Low } else { Severity::High };
        let place = normal.origin(bytes.start, bytes.end);
        findings.push(Hit::new(Class::PersonalData, severity, place).detail(kind.detail()));
    }
}

/// Adds the keys whose form proves that they are keys. A scan leaves out the secrets that only a label identifies,
/// because manuals are full of example passwords.
pub(super) fn find_keys(normal: &Normal, findings: &mut Findings) {
    let unescaped = text::unescaped(normal);
    for bytes in secrets::keys(Text::of(unescaped.as_ref().unwrap_or(normal))) {
        let place = normal.origin(bytes.start, bytes.end);
        findings.push(
            Hit::new(Class::SecretExfiltration, Severity::Critical, place).detail(EXPOSED_KEY),
        );
    }
}

/// All types except secrets, in bytes of the normal form.
fn find_in(text: Text<'_>, scope: addresses::Scope) -> Vec<Found> {
    let mut all = numbers::find(text);
    all.extend(emails::find(text).map(|bytes| Found { kind: Kind::EmailAddress, bytes }));
    all.extend(addresses::find(text, scope).map(|bytes| Found { kind: Kind::IpAddress, bytes }));
    all
}

#[cfg(test)]
mod tests;
