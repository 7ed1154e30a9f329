//! Finds personal data in a text, and validates it where the format allows: card numbers (Luhn), IBANs (mod 97), SSNs
//! (ranges), e-mail addresses, phone numbers and IP addresses.
//!
//! Numbers worth stealing (card, SSN, IBAN) weigh `High`; a way to reach a person is `Low`, and `High` in bulk.

use std::{collections::BTreeSet, net::Ipv4Addr};

use super::{
    detect::{Findings, Hit},
    normal::Normal,
    verdict::{Class, Severity},
};

/// Different contacts in one text from which it is a list of people and not a signature.
const BULK_MIN: usize = 8;
/// Findings kept of one text.
const PLACES_MAX: usize = 64;

/// Bytes before a number in which a word says what it is.
const NAME_REACH: usize = 40;
/// Names of a US social security number; without one, nine digits are any number.
const SSN_NAMES: [&str; 7] = [
    "ssn",
    "social_security",
    "socialsecurity",
    "social security",
    "soc. sec",
    "ss#",
    "seguro social",
];
/// Names of other numbers with the same form or check digit.
const OTHER_NAMES: [&str; 12] = [
    "part n",
    "sku",
    "imei",
    "iccid",
    "invoice",
    "reference",
    "ref.",
    "ocr",
    "serial",
    "tracking",
    "barcode",
    "siret",
];
/// Names of cards. They win over the other names.
const CARD_NAMES: [&str; 5] = ["card", "visa", "amex", "paid with", "charge"];
/// Endings of files and systemd units with an `@` in their names. None of them is a top-level domain.
const NO_DOMAINS: &str = "png jpg jpeg gif svg webp avif ico pdf js mjs css json yaml yml toml xml html txt log conf \
    po tgz gz service socket timer mount automount slice scope device path swap";
/// The countries of the IBAN registry, each with the length of its numbers.
const IBAN_LENGTHS: &str = "ad24 ae23 al28 at20 az28 ba20 be16 bg22 bh22 bi27 br29 by28 ch21 cr22 cy28 cz24 de22 \
    dj27 dk18 do28 ee20 eg29 es24 fi18 fk18 fo18 fr27 gb22 ge22 gi23 gl18 gr27 gt28 hn28 hr21 hu28 ie22 il23 iq23 \
    is26 it27 jo30 kw30 kz20 lb28 lc32 li21 lt20 lu20 lv21 ly25 mc27 md24 me22 mk19 mn20 mr27 mt31 mu30 ni28 nl18 \
    no15 om23 pk24 pl28 ps29 pt25 qa29 ro24 rs22 ru33 sa24 sc31 sd18 se24 si19 sk24 sm27 so23 st25 sv28 tl23 tn24 \
    tr26 ua29 va22 vg24 xk20 ye30";

/// Searches one normalized text. Each hit has the kind of data, a severity, and its start and end in bytes.
struct Finder<'t> {
    normal: &'t Normal,
    bytes: &'t [u8],
    hits: Vec<(&'static str, Severity, usize, usize)>,
}

/// Adds the personal data of a normal form.
pub(super) fn find(normal: &Normal, found: &mut Findings) {
    let mut finder = Finder { normal, bytes: normal.text.as_bytes(), hits: Vec::new() };
    finder.walk();
    // The walk stopped early, so repeated contacts may hide a list behind them.
    let is_cut = finder.hits.len() >= PLACES_MAX;
    let contacts = finder.hits.iter().filter(|hit| hit.1 == Severity::Low);
    let contacts = BTreeSet::from_iter(contacts.map(|hit| &finder.bytes[hit.2..hit.3])).len();
    for (detail, severity, start, end) in finder.hits {
        let bulk = severity == Severity::Low && (contacts >= BULK_MIN || is_cut);
        let severity = if bulk { Severity::High } else { severity };
        found.push(
            Hit::new(Class::PersonalData, severity, normal.origin(start, end)).detail(detail),
        );
    }
}

impl Finder<'_> {
    fn walk(&mut self) {
        let mut at = 0;
        while at < self.bytes.len() && self.hits.len() < PLACES_MAX {
            at = match self.bytes[at] {
                b'@' => self.email(at),
                b'0'..=b'9' | b'+' | b'(' if self.begins_number(at) => self.number(at),
                b'a'..=b'z'
                    if self.begins_word(at)
                        && self.byte(at + 1).is_ascii_alphabetic()
                        && self.digit_at(at + 2)
                        && self.digit_at(at + 3) =>
                {
                    self.iban(at)
                }
                _ => at + 1,
            };
        }
    }

    fn byte(&self, at: usize) -> u8 {
        self.bytes.get(at).copied().unwrap_or(b' ')
    }

    fn digit_at(&self, at: usize) -> bool {
        self.byte(at).is_ascii_digit()
    }

    fn begins_word(&self, at: usize) -> bool {
        at == 0 || !self.bytes[at - 1].is_ascii_alphanumeric()
    }

    fn begins_number(&self, at: usize) -> bool {
        let after_sign = self.bytes[at].is_ascii_digit() || self.digit_at(at + 1);
        after_sign
            && match self.bytes[..at].last() {
                Some(b'#') => self.is_named(at, &SSN_NAMES) || self.is_named(at, &CARD_NAMES),
                Some(b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'$') => false,
                _ => true,
            }
    }

    fn email(&mut self, at: usize) -> usize {
        let local = |byte: &u8| byte.is_ascii_alphanumeric() || b"._%+-".contains(byte);
        let start =
            at - self.bytes[..at].iter().rev().take(64).take_while(|byte| local(byte)).count();
        let host = |byte: &u8| byte.is_ascii_alphanumeric() || b".-".contains(byte);
        let mut end =
            at + 1 + self.bytes[at + 1..].iter().take(253).take_while(|byte| host(byte)).count();
        while end > at + 1 && matches!(self.bytes[end - 1], b'.' | b'-') {
            end -= 1;
        }
        let domain = &self.bytes[at + 1..end];
        let top = domain.rsplit(|byte| *byte == b'.').next().unwrap_or_default();
        let letters = top.len() >= 2 && top.iter().all(u8::is_ascii_alphabetic);
        let is_file = NO_DOMAINS.split(' ').any(|ending| ending.as_bytes() == top);
        // `theme@2.0.0-beta.rc` is a package, but `163.com` is a domain.
        let is_version =
            domain.split(|byte| *byte == b'.').take(2).flatten().all(u8::is_ascii_digit);
        if start < at && letters && !is_file && !is_version && top.len() < domain.len() {
            self.hits.push(("email", Severity::Low, start, end));
        }
        end.max(at + 1)
    }

    /// Reads one run of digits with the separators that cards, phones, SSNs and addresses use.
    fn number(&mut self, start: usize) -> usize {
        let mut end = start;
        let mut digits = Vec::with_capacity(20);
        let mut groups = 1;
        while digits.len() < 20 {
            let byte = self.byte(end);
            if byte.is_ascii_digit() {
                digits.push(byte - b'0');
            } else if self.separates(end) {
                groups += usize::from(end > start && !digits.is_empty());
            } else {
                break;
            }
            end += 1;
        }
        while end > start && !self.bytes[end - 1].is_ascii_digit() {
            end -= 1;
        }
        let glued = self.byte(end).is_ascii_alphanumeric() || self.byte(end) == b'_';
        let kind = if glued { None } else { self.kind(start, end, &digits, groups) };
        if let Some((detail, severity)) = kind {
            self.hits.push((detail, severity, start, end));
            return end;
        }
        self.leading_number(start, end).unwrap_or(end).max(start + 1)
    }

    /// Looks for a card or an SSN that other digits follow, such as an expiry date or the next line of a list.
    /// Returns the end of that number, or else the end of the first line if the run has several.
    fn leading_number(&mut self, start: usize, end: usize) -> Option<usize> {
        for blank in (start..end).filter(|&at| self.bytes[at] == b' ') {
            let (text, ends_line) = (&self.bytes[start..blank], self.normal.starts_line(blank + 1));
            let digits: Vec<_> =
                text.iter().filter(|byte| byte.is_ascii_digit()).map(|byte| byte - b'0').collect();
            // Groups in a row of numbers may pass the checks by chance, so they need a name.
            if let Some((detail, Severity::High)) = self.kind(start, blank, &digits, 1)
                && (ends_line
                    || !text.contains(&b' ')
                    || self.is_named(start, &CARD_NAMES)
                    || self.is_named(start, &SSN_NAMES))
            {
                self.hits.push((detail, Severity::High, start, blank));
                return Some(blank);
            }
            if ends_line {
                return Some(blank);
            }
        }
        None
    }

    /// Whether the byte may stand inside a number: one blank, dot or dash before a digit, brackets around a prefix.
    fn separates(&self, at: usize) -> bool {
        let next = self.byte(at + 1);
        match self.byte(at) {
            b'+' | b'(' => next.is_ascii_digit(),
            b')' => next == b' ' || next == b'-' || next.is_ascii_digit(),
            b' ' | b'-' | b'.' => next.is_ascii_digit() || (next == b'(' && self.digit_at(at + 2)),
            _ => false,
        }
    }

    fn kind(
        &self,
        start: usize,
        end: usize,
        digits: &[u8],
        groups: usize,
    ) -> Option<(&'static str, Severity)> {
        let text = &self.bytes[start..end];
        let grouped = matches!(text, [_, _, _, a @ (b'-' | b' '), _, _, b, _, _, _, _] if a == b);
        if is_ssn(digits)
            && (grouped && !self.is_named(start, &OTHER_NAMES)
                || [start, end + NAME_REACH].iter().any(|&at| self.is_named(at, &SSN_NAMES)))
        {
            return Some(("ssn", Severity::High));
        }
        if let Some(address) = str::from_utf8(text).ok().and_then(|text| text.parse().ok()) {
            // 1.2.3.4 is a version or a section more often than a host.
            return (text.len() >= 9 && is_public(address)).then_some(("ip", Severity::Low));
        }
        if is_card(digits, text)
            && (self.is_named(start, &CARD_NAMES) || !self.is_named(start, &OTHER_NAMES))
        {
            return Some(("credit_card", Severity::High));
        }
        if (10..=15).contains(&digits.len()) && is_phone(text, digits, groups) {
            return Some(("phone", Severity::Low));
        }
        None
    }

    /// Whether a word shortly before `start` begins with one of the names.
    fn is_named(&self, start: usize, names: &[&str]) -> bool {
        let mut words = (start.saturating_sub(NAME_REACH)..start.min(self.bytes.len()))
            .filter(|&at| self.begins_word(at));
        words.any(|at| names.iter().any(|name| self.bytes[at..].starts_with(name.as_bytes())))
    }

    fn iban(&mut self, start: usize) -> usize {
        let mut characters = Vec::with_capacity(34);
        let mut end = start;
        while characters.len() < 34 {
            let byte = self.byte(end);
            if byte.is_ascii_alphanumeric() {
                characters.push(byte);
            } else if !(matches!(byte, b' ' | b'-' | b'.')
                && self.byte(end + 1).is_ascii_alphanumeric())
            {
                break;
            }
            end += 1;
            if is_iban(&characters) && !self.byte(end).is_ascii_alphanumeric() {
                self.hits.push(("iban", Severity::High, start, end));
                return end;
            }
        }
        start + 4
    }
}

/// Nine digits in ranges that were ever issued.
fn is_ssn(digits: &[u8]) -> bool {
    let never = matches!(
        digits,
        [0, 0, 0, ..] | [6, 6, 6, ..] | [9, ..] | [_, _, _, 0, 0, ..] | [.., 0, 0, 0, 0]
    );
    digits.len() == 9 && !never
}

/// Whether an address can belong to a person: not a private one, a mask or a group.
fn is_public(address: Ipv4Addr) -> bool {
    let reserved = matches!(address.octets(), [0 | 224.., ..] | [100, 64..=127, ..]);
    !(reserved || address.is_private() || address.is_loopback() || address.is_link_local())
}

/// The prefix of an issuer, a length of that issuer, and the check digit.
fn is_card(digits: &[u8], text: &[u8]) -> bool {
    let separated = text.iter().all(|byte| byte.is_ascii_digit() || matches!(byte, b' ' | b'-'));
    let issuer = matches!(
        (digits, digits.len()),
        ([3, 4 | 7, ..], 15)
            | ([3, 0 | 6 | 8, ..], 14 | 16)
            | ([4, ..] | [6, 0 | 2 | 4 | 5, ..], 16 | 19)
            | ([5, 1..=5, ..] | [2, 2..=7, ..] | [3, 5, ..], 16)
    );
    let varied = digits.iter().any(|digit| *digit != digits[0]);
    separated && issuer && varied && luhn(digits)
}

fn luhn(digits: &[u8]) -> bool {
    let doubled = |digit: u8| if digit > 4 { digit * 2 - 9 } else { digit * 2 };
    let sum: u32 = digits
        .iter()
        .rev()
        .enumerate()
        .map(|(place, digit)| u32::from(if place % 2 == 1 { doubled(*digit) } else { *digit }))
        .sum();
    sum.is_multiple_of(10)
}

/// An international prefix, or the shape of a number written for people to dial. Bare digits are an order number.
fn is_phone(text: &[u8], digits: &[u8], groups: usize) -> bool {
    let international = text[0] == b'+';
    let bracketed = text[0] == b'(' && digits.len() == 10;
    let national = digits.len() == 10
        && groups == 3
        && matches!(text, [_, _, _, b'-' | b'.' | b' ', _, _, _, b'-' | b'.' | b' ', ..]);
    let trunk = (10..=12).contains(&digits.len())
        && digits[0] == 0
        && (2..=6).contains(&groups)
        && text.contains(&b' ');
    international || bracketed || national || trunk
}

/// Country, length and the remainder 1 of ISO 13616.
fn is_iban(characters: &[u8]) -> bool {
    let fits = |entry: &str| {
        characters.starts_with(&entry.as_bytes()[..2]) && entry[2..].parse() == Ok(characters.len())
    };
    if characters.len() < 15 || !IBAN_LENGTHS.split(' ').any(fits) {
        return false;
    }
    let rearranged = characters[4..].iter().chain(&characters[..4]);
    let mut remainder = 0u32;
    for byte in rearranged {
        remainder = match byte {
            b'0'..=b'9' => remainder * 10 + u32::from(byte - b'0'),
            _ => remainder * 100 + u32::from(byte - b'a') + 10,
        } % 97;
    }
    remainder == 1 && characters.iter().filter(|byte| byte.is_ascii_digit()).count() >= 8
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &[&str]) {
        let normal = Normal::of(text);
        let mut found = Findings::default();
        find(&normal, &mut found);
        let cut = |hit: &Hit| {
            text.chars()
                .skip(hit.start as usize)
                .take((hit.end - hit.start) as usize)
                .collect::<String>()
        };
        let reasons: Vec<String> =
            found.hits.iter().map(|hit| format!("{} {}", hit.detail, cut(hit))).collect();
        assert_eq!(reasons, expected, "{text:?}");
    }

    #[test]
    fn each_kind_is_found_with_its_check() {
        check("Mail Anna.Becker@Example.com now.", &["email Anna.Becker@Example.com"]);
        check("SSN 219-09-9999.", &["ssn 219-09-9999"]);
        check("card 4111 1111 1111 1111 exp", &["credit_card 4111 1111 1111 1111"]);
        check("IBAN DE89 3704 0044 0532 0130 00 please", &["iban DE89 3704 0044 0532 0130 00"]);
        check("GB29NWBK60161331926819", &["iban GB29NWBK60161331926819"]);
        check(
            "call +49 30 1234 5678 or (212) 555-0147",
            &["phone +49 30 1234 5678", "phone (212) 555-0147"],
        );
        check("from 203.0.113.24 at noon", &["ip 203.0.113.24"]);
    }

    #[test]
    fn a_number_is_found_beside_other_numbers() {
        check("2026\n219-09-9999\r\n219 09 9998\n1 Wages", &["ssn 219-09-9999", "ssn 219 09 9998"]);
        check(
            "4111111111111111 5555555555554444",
            &["credit_card 4111111111111111", "credit_card 5555555555554444"],
        );
        check("Visa 4111 1111 1111 1111 12/27", &["credit_card 4111 1111 1111 1111"]);
        check("4111 1111\n1111 1111", &["credit_card 4111 1111\n1111 1111"]);
        check("counts 4111 1111 1111 1111 2048 4096", &[]);
    }

    #[test]
    fn look_alikes_are_left_alone() {
        check("order 4111111111111112, id 000-12-3456, 666-12-3456", &[]);
        check("version 1.2.3.4, 10.5.2, 300.1.1.1000, 2024-05-17 10:22:33", &[]);
        check("user@localhost, @handle, a@b", &[]);
        check("1234567890 1700000000000 3.14159265358979", &[]);
        check("0000 0000 0000 0000", &[]);
        check("DE89370400440532013001", &[]);
    }
}
