//! Validates the numbers that are worth stealing: cards (Luhn), IBANs (mod 97) and SSNs (ranges).

use super::text::Text;

/// The countries of the IBAN registry, each with the length of its numbers.
const IBAN_LENGTHS: &str = "ad24 ae23 al28 at20 az28 ba20 be16 bg22 bh22 bi27 br29 by28 ch21 cr22 cy28 cz24 de22 \
    dj27 dk18 do28 ee20 eg29 es24 fi18 fk18 fo18 fr27 gb22 ge22 gi23 gl18 gr27 gt28 hn28 hr21 hu28 ie22 il23 iq23 \
    is26 it27 jo30 kw30 kz20 lb28 lc32 li21 lt20 lu20 lv21 ly25 mc27 md24 me22 mk19 mn20 mr27 mt31 mu30 ni28 nl18 \
    no15 om23 pk24 pl28 ps29 pt25 qa29 ro24 rs22 ru33 sa24 sc31 sd18 se24 si19 sk24 sm27 so23 st25 sv28 tl23 tn24 \
    tr26 ua29 va22 vg24 xk20 ye30";
/// Characters of the longest IBAN that the standard allows.
const IBAN_CHARACTERS_MAX: usize = 34;

/// Nine digits in ranges that were ever issued.
pub(super) fn is_ssn(digits: &[u8]) -> bool {
    let never = matches!(
        digits,
        [0, 0, 0, ..] | [6, 6, 6, ..] | [9, ..] | [_, _, _, 0, 0, ..] | [.., 0, 0, 0, 0]
    );
    digits.len() == 9 && !never
}

/// Whether a number has the length, the separators and the check digit of a card.
pub(super) fn can_be_card(written: &str, digits: &[u8]) -> bool {
    // Dots count only between the printed groups, because they also stand in decimal fractions.
    let is_separated = written.bytes().all(|byte| byte.is_ascii_digit() || b" -".contains(&byte))
        || matches!(
            Vec::from_iter(written.split('.').map(str::len))[..],
            [4, 4, 4, 1..=4] | [4, 4, 4, 4, 3] | [4, 6, 4 | 5]
        ) && written.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    (12..=19).contains(&digits.len())
        && is_separated
        && digits.iter().any(|digit| *digit != digits[0])
        && luhn(digits)
}

/// Whether a number has the prefix of a large issuer and a usual length of that issuer.
pub(super) fn has_issuer(digits: &[u8]) -> bool {
    matches!(
        (digits, digits.len()),
        ([3, 4 | 7, ..], 15)
            | ([3, 0 | 6 | 8, ..], 14 | 16)
            | ([4, ..] | [6, 0 | 2 | 4 | 5, ..], 16 | 19)
            | ([5, 1..=5, ..] | [2, 2..=7, ..] | [3, 5, ..], 16)
    )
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

/// The end of the IBAN that begins at `start`.
pub(super) fn iban_end(text: Text<'_>, start: usize) -> Option<usize> {
    if !(text.byte(start + 1).is_ascii_alphabetic() && text.is_digit(start + 3)) {
        return None;
    }
    let mut characters = Vec::with_capacity(IBAN_CHARACTERS_MAX);
    let mut end = start;
    while characters.len() < IBAN_CHARACTERS_MAX {
        let byte = text.byte(end);
        end += 1;
        let is_before_group = text.byte(end).is_ascii_alphanumeric();
        if byte.is_ascii_alphanumeric() {
            characters.push(byte);
        } else if !(b" -.".contains(&byte) && is_before_group) {
            break;
        }
        if !is_before_group && is_iban(&characters) {
            return Some(end);
        }
    }
    None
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
