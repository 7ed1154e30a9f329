//! Decides whether a number is a phone number, by its form and by its label.

use std::net::Ipv4Addr;

use super::{
    labels::{Label, Nearest},
    text::Text,
};

/// The texts that lead from a number to its extension.
const EXTENSIONS: [&str; 8] =
    ["x", " x", " ext ", " ext. ", " ext.", ", ext. ", "ext", " extension "];
const EXTENSION_DIGITS_MAX: usize = 6;

/// Whether `written`, which has these digits, is a phone number.
pub(super) fn is_phone(written: &str, digits: &[u8], label: Option<Nearest>) -> bool {
    let is_well_formed = written.rfind('+').is_none_or(|at| at <= 1)
        && written.contains('(') == written.contains(')')
        && digits.len() <= 15;
    // Versions and object identifiers have single digits between their dots.
    let is_numbering = written.split('.').skip(2).any(|group| group.len() == 1);
    if !is_well_formed || is_numbering || written.parse::<Ipv4Addr>().is_ok() {
        return false;
    }
    let groups: Vec<&str> =
        written.split(|c: char| !c.is_ascii_digit()).filter(|group| !group.is_empty()).collect();
    let is_measure = has_decimals(written) || is_position(written, &groups);
    if !is_measure && has_phone_form(written, digits, &groups) {
        return true;
    }
    let Some(Nearest { label, is_adjacent }) = label else { return false };
    match label {
        Label::Card | Label::Other => false,
        _ if is_date(&groups) => false,
        Label::Phone if is_adjacent => true,
        Label::Phone | Label::Place | Label::Call => {
            let is_dialled = groups.len() > 1 || (10..=12).contains(&digits.len());
            is_dialled && !is_measure && !written.ends_with("000")
        }
    }
}

/// The end of the extension that follows a number; `end` if there is none.
pub(super) fn extension_end(text: Text<'_>, end: usize) -> usize {
    for lead in EXTENSIONS.iter().filter(|lead| text.has(end, lead)) {
        let start = end + lead.len();
        let digits =
            (start..).take(EXTENSION_DIGITS_MAX).take_while(|&at| text.is_digit(at)).count();
        if digits > 0 && !text.continues_word(start + digits) {
            return start + digits;
        }
    }
    end
}

/// An international prefix, or the form of a number written for people to dial. Bare digits are an order number.
fn has_phone_form(written: &str, digits: &[u8], groups: &[&str]) -> bool {
    if digits.len() < 10 {
        return false;
    }
    let lengths: Vec<usize> = groups.iter().map(|group| group.len()).collect();
    let is_international = written.contains('+');
    let is_bracketed = written.starts_with('(') && digits.len() == 10 && !is_year(groups[0]);
    let is_american = lengths == [3, 3, 4]
        || matches!(groups[0], "1" | "001")
            && lengths[1..] == [3, 3, 4]
            && written.contains(['-', '.']);
    let has_trunk = digits[0] == 0 && digits[1..3] != [0, 0] && digits.len() <= 12;
    let is_grouped = (2..=6).contains(&groups.len()) && written.contains(' ') || lengths == [2; 5];
    is_international || is_bracketed || is_american || has_trunk && is_grouped
}

/// Whether a part of the number is a decimal fraction, as coordinates are.
fn has_decimals(written: &str) -> bool {
    !written.contains('(') && written.split([' ', '-']).any(|part| part.matches('.').count() == 1)
}

/// Whether the number is a position in degrees, minutes and seconds of ISO 6709, such as `+404251-0740023`.
fn is_position(written: &str, groups: &[&str]) -> bool {
    let [latitude, longitude] = groups else { return false };
    written.starts_with('+')
        && written.contains('-')
        && (latitude.len(), longitude.len()) == (6, 7)
        && *latitude < "90"
        && *longitude < "180"
}

/// Whether the number begins with a date or is a range of years.
fn is_date(groups: &[&str]) -> bool {
    let is_day = |group: &str| group.len() <= 2 && matches!(group.parse(), Ok(1..=31_u8));
    match groups {
        [from, to] => is_year(from) && is_year(to),
        [first, second, third, ..] => {
            is_day(second) && (is_year(first) && is_day(third) || is_day(first) && is_year(third))
        }
        _ => false,
    }
}

fn is_year(group: &str) -> bool {
    group.len() == 4 && matches!(group.parse(), Ok(1900..=2099_u16))
}
