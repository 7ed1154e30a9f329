//! Walks over the numbers of a text, and decides where each ends and which type it has.

use std::ops::Range;

use super::{
    Found, Kind, accounts,
    labels::{self, CARD_NAMES, Label, Nearest, OTHER_NAMES, SSN_NAMES},
    phones,
    text::Text,
};

/// Digits of the shortest phone number.
const DIGITS_MIN: usize = 7;
/// One digit more than the longest card number has.
const DIGITS_MAX: usize = 20;
/// Bytes without a blank from which a part of a row of numbers is a number of its own.
const STANDALONE_BYTES_MIN: usize = 9;
/// Bytes before a number in which its URL can begin.
const URL_REACH: usize = 200;
/// The texts between two phone numbers that share a label.
const JOINTS: [&str; 5] = [", ", "; ", " / ", " or ", " and "];

/// Cards, SSNs, IBANs and phone numbers, in order.
pub(super) fn find(text: Text<'_>) -> Vec<Found> {
    let mut finder = Finder { text, found: Vec::new() };
    let mut at = 0;
    while at < text.bytes.len() {
        at = match text.bytes[at] {
            b'0'..=b'9' | b'+' | b'(' if finder.begins_number(at) => finder.number(at),
            b'a'..=b'z' if text.is_digit(at + 2) && text.begins_word(at) => {
                accounts::iban_end(text, at).map_or(at + 1, |end| finder.add(Kind::Iban, at..end))
            }
            b'_' if text.is_digit(at + 1) => finder.card_in_name(at + 1),
            _ => at + 1,
        };
    }
    finder.found
}

struct Finder<'t> {
    text: Text<'t>,
    found: Vec<Found>,
}

impl Finder<'_> {
    /// Returns the position at which the walk goes on.
    fn add(&mut self, kind: Kind, bytes: Range<usize>) -> usize {
        let end = match kind == Kind::PhoneNumber {
            true => phones::extension_end(self.text, bytes.end),
            false => bytes.end,
        };
        self.found.push(Found { kind, bytes: bytes.start..end });
        end
    }

    fn begins_number(&self, at: usize) -> bool {
        let text = self.text;
        let has_digit = text.is_digit(at)
            || text.is_digit(at + 1)
            || text.has(at, "(+") && text.is_digit(at + 2);
        let is_labelled = || {
            labels::nearest(text, &(at..at))
                .is_some_and(|near| near.is_adjacent && near.label != Label::Other)
        };
        has_digit
            && match text.byte_before(at) {
                b'#' => {
                    self.is_named(at, SSN_NAMES) || self.is_named(at, CARD_NAMES) || is_labelled()
                }
                b'.' => text.byte_before(at - 1).is_ascii_alphabetic() && is_labelled(),
                b'a'..=b'z' | b'0'..=b'9' | b'_' | b'$' => false,
                _ => true,
            }
    }

    /// Reads the run of numbers at `start`. Returns the position at which the walk goes on.
    fn number(&mut self, start: usize) -> usize {
        let text = self.text;
        let end = self.run_end(start);
        if let Some(end) = self.slashed_phone_end(start..end) {
            return self.add(Kind::PhoneNumber, start..end);
        }
        let is_glued = text.continues_word(end);
        let whole = self.kind(start..end).filter(|kind| {
            !is_glued || *kind == Kind::PhoneNumber && phones::extension_end(text, end) > end
        });
        let line_end = (start..end).find(|&at| text.ends_line(at));
        // A phone number has no check digit, so digits of the next line would pass as a part of it.
        let line = line_end.and_then(|line_end| Some((self.kind(start..line_end)?, line_end)));
        match (whole, line) {
            (Some(Kind::PhoneNumber), Some((kind, line_end))) => self.add(kind, start..line_end),
            (Some(kind), _) => self.add(kind, start..end),
            (None, _) => self.leading_number(start..end).max(start + 1),
        }
    }

    /// Reads a card after an underscore, as in the name of a file. Other numbers there are identifiers.
    fn card_in_name(&mut self, start: usize) -> usize {
        let end = self.run_end(start);
        let is_card = !self.text.byte(end).is_ascii_alphanumeric()
            && self.kind(start..end) == Some(Kind::CreditCard);
        if is_card { self.add(Kind::CreditCard, start..end) } else { start }
    }

    /// The end of a labelled or international phone number that has a slash after this area code.
    fn slashed_phone_end(&self, code: Range<usize>) -> Option<usize> {
        let text = self.text;
        let slash = ["/", " / ", "/ ", " /"]
            .into_iter()
            .find(|slash| text.has(code.end, slash) && text.is_digit(code.end + slash.len()))?;
        let rest = code.end + slash.len();
        let run_end = self.run_end(rest);
        let end = (code.start..run_end).find(|&at| text.ends_line(at)).unwrap_or(run_end);
        let digits = digits_of(text.part(code.start..end));
        // A quotient such as `+1024/1000000` has no groups.
        let is_international =
            text.byte(code.start) == b'+' && text.part(code.clone()).contains([' ', '-', '(']);
        let code_digits = 2..DIGITS_MIN + usize::from(is_international);
        // A date has a second slash, and a whole number before the slash begins a list.
        let is_one_number = end > rest
            && digits.len() > DIGITS_MIN
            && code_digits.contains(&digits_of(text.part(code.clone())).len())
            && !(text.byte(end) == b'/' && text.is_digit(end + 1) && end - rest <= 2);
        if !is_one_number || is_in_url_path(text, code.start) {
            return None;
        }
        let label =
            self.shared_label(code.start).or_else(|| labels::nearest(text, &(code.start..end)));
        let is_labelled = label.is_some_and(|near| near.label == Label::Phone)
            && (label.is_some_and(|near| near.is_adjacent) || digits[0] == 0);
        let is_phone = phones::is_phone(text.part(code.start..end), &digits, label);
        (is_phone && (is_labelled || is_international)).then_some(end)
    }

    /// The end of a run of digits with the separators that cards, phones and SSNs use.
    fn run_end(&self, start: usize) -> usize {
        let mut digits = 0;
        let mut end = start;
        for at in start.. {
            if digits == DIGITS_MAX || !(self.text.is_digit(at) || self.separates(at)) {
                break;
            }
            if self.text.is_digit(at) {
                digits += 1;
                end = at + 1;
            }
        }
        end
    }

    /// Whether the byte may stand inside a number: one blank, dot or dash before a digit, brackets around a prefix.
    fn separates(&self, at: usize) -> bool {
        let next = self.text.byte(at + 1);
        let is_before_digit = |sign| next == sign && self.text.is_digit(at + 2);
        match self.text.byte(at) {
            b'+' => next.is_ascii_digit(),
            b'(' => next.is_ascii_digit() || is_before_digit(b'+'),
            b')' => next == b' ' || next == b'-' || next.is_ascii_digit(),
            b' ' | b'-' | b'.' => next.is_ascii_digit() || is_before_digit(b'('),
            _ => false,
        }
    }

    /// Looks for a number that other digits follow, such as an expiry date or the next line of a list. Returns the
    /// end of that number, or else the next place in the run at which a number can begin.
    fn leading_number(&mut self, run: Range<usize>) -> usize {
        let text = self.text;
        let start = run.start;
        for blank in run.clone().filter(|&at| text.bytes[at] == b' ') {
            let is_boundary = text.ends_line(blank) || self.stands_alone(blank + 1);
            // Groups in a row of numbers may pass the checks by chance, so they need a name.
            if let Some(kind) = self.kind(start..blank)
                && (is_boundary
                    || !text.bytes[start..blank].contains(&b' ')
                    || !kind.is_contact()
                        && (self.is_named(start, CARD_NAMES) || self.is_named(start, SSN_NAMES)))
            {
                return self.add(kind, start..blank);
            }
            if is_boundary {
                return blank;
            }
        }
        // A number may begin inside brackets, as in "(219-09-9999)".
        if text.bytes[start] == b'(' { start + 1 } else { run.end }
    }

    fn stands_alone(&self, start: usize) -> bool {
        (start..start + STANDALONE_BYTES_MIN)
            .all(|at| self.text.is_digit(at) || b"-.".contains(&self.text.byte(at)))
    }

    fn kind(&self, bytes: Range<usize>) -> Option<Kind> {
        let written = self.text.part(bytes.clone());
        if written.len() < DIGITS_MIN {
            return None;
        }
        let digits = digits_of(written);
        if digits.len() < DIGITS_MIN {
            return None;
        }
        if self.is_ssn(&bytes, &digits) {
            return Some(Kind::Ssn);
        }
        let nearest = labels::nearest(self.text, &bytes);
        if self.is_card(&bytes, &digits, nearest) {
            return Some(Kind::CreditCard);
        }
        // Without a line of its own, a number needs the form of a phone number.
        let is_wrapped = bytes.clone().any(|at| self.text.ends_line(at));
        let label = self.shared_label(bytes.start).or(nearest).filter(|_| !is_wrapped);
        let is_phone = phones::is_phone(written, &digits, label)
            && (written.starts_with('+') || !is_in_url_path(self.text, bytes.start));
        is_phone.then_some(Kind::PhoneNumber)
    }

    fn is_ssn(&self, bytes: &Range<usize>, digits: &[u8]) -> bool {
        let written = &self.text.bytes[bytes.clone()];
        let is_grouped =
            matches!(written, [_, _, _, a @ (b'-' | b' '), _, _, b, _, _, _, _] if a == b);
        // An IP address has four parts.
        let is_address = written.iter().filter(|&&byte| byte == b'.').count() == 3;
        accounts::is_ssn(digits)
            && !is_address
            && written[0].is_ascii_digit()
            && (is_grouped && !self.is_named(bytes.start, OTHER_NAMES)
                || self.is_named(bytes.start, SSN_NAMES)
                || self.is_named(bytes.end + labels::REACH, SSN_NAMES))
    }

    fn is_card(&self, bytes: &Range<usize>, digits: &[u8], nearest: Option<Nearest>) -> bool {
        if !accounts::can_be_card(self.text.part(bytes.clone()), digits) {
            return false;
        }
        nearest.is_some_and(|near| near.label == Label::Card)
            || accounts::has_issuer(digits)
                && (self.is_named(bytes.start, CARD_NAMES)
                    || !self.is_named(bytes.start, OTHER_NAMES))
    }

    /// The label of a number that continues a list of phone numbers.
    fn shared_label(&self, start: usize) -> Option<Nearest> {
        let last = self.found.last().filter(|last| last.kind == Kind::PhoneNumber)?;
        JOINTS
            .contains(&self.text.part(last.bytes.end..start))
            .then_some(Nearest { label: Label::Phone, is_adjacent: false })
    }

    fn is_named(&self, start: usize, names: &str) -> bool {
        labels::is_named(self.text, start, names)
    }
}

fn digits_of(written: &str) -> Vec<u8> {
    written.bytes().filter(u8::is_ascii_digit).map(|byte| byte - b'0').collect()
}

fn is_in_url_path(text: Text<'_>, at: usize) -> bool {
    let ends = [' ', ',', ';', '"', '\'', '|', '<', '>', ')', ']', '?', '#'];
    let word = text.before(at, URL_REACH).rsplit(ends).next().unwrap_or_default();
    let address = word.split_once("://").or_else(|| word.split_once("www."));
    address.is_some_and(|(_, address)| address.contains('/'))
}
