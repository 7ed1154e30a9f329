//! Applies replacements to a text, and computes the edits that undo them.

use std::collections::BTreeMap;
use std::ops::Range;

use api::documents::TextRange;
use protocol::documents::{Base, Place, Splice, TEXT_CHARS_MAX, Unit};

/// Why a redline of a document is refused, as the API names it.
pub(super) type Reason = &'static str;

/// A text after a redline.
#[derive(Debug)]
pub(super) struct Edited {
    pub(super) text: String,
    pub(super) undo: Vec<Splice>,
    /// Where the replacements are now. Empty for [`Base::Previous`], where a later one may change an earlier one.
    pub(super) places: Vec<TextRange>,
}

pub(super) fn redline(
    text: &str,
    changes: &[(Place, String)],
    unit: Unit,
    base: Base,
) -> Result<Edited, Reason> {
    if base == Base::Original {
        return replace_all(text, changes, unit);
    }
    let mut new = text.to_owned();
    for change in changes.chunks(1) {
        new = replace_all(&new, change, unit)?.text;
    }
    Ok(Edited { undo: difference(&new, text).into_iter().collect(), text: new, places: Vec::new() })
}

/// Applies splices that are sorted and do not overlap. `None` if they do not fit the text.
#[must_use]
pub fn apply(text: &str, splices: &[Splice]) -> Option<String> {
    let mut new = String::with_capacity(text.len());
    let mut done = 0;
    for splice in splices {
        new.extend([text.get(done..splice.start)?, &splice.text]);
        done = splice.end;
    }
    Some(new + text.get(done..)?)
}

/// One splice from the first to the last difference of two texts.
pub(super) fn difference(from: &str, to: &str) -> Option<Splice> {
    let equal = from.bytes().zip(to.bytes()).take_while(|(a, b)| a == b).count();
    let start = from.floor_char_boundary(equal);
    let equal = from[start..]
        .bytes()
        .rev()
        .zip(to[start..].bytes().rev())
        .take_while(|(a, b)| a == b)
        .count();
    let end = from.ceil_char_boundary(from.len() - equal);
    let text = to[start..to.len() - (from.len() - end)].to_owned();
    (from != to).then_some(Splice { start, end, text })
}

fn replace_all(text: &str, changes: &[(Place, String)], unit: Unit) -> Result<Edited, Reason> {
    let mut ranges: Vec<_> = locate(text, changes, unit)?.into_iter().enumerate().collect();
    // The sort is stable, so insertions at one place keep their order.
    ranges.sort_by_key(|(_, range)| (range.start, range.end));
    let mut new = String::with_capacity(text.len());
    let mut undo = Vec::new();
    let mut places = vec![TextRange { start: 0, end: 0 }; changes.len()];
    let mut done = 0;
    let mut end = 0;
    for (number, range) in ranges {
        let kept = text.get(done..range.start).ok_or("overlap")?;
        let replacement = &changes[number].1;
        new.extend([kept, replacement]);
        let start = end + unit.count(kept);
        (done, end) = (range.end, start + unit.count(replacement));
        places[number] = TextRange { start, end };
        undo.push(Splice {
            start: new.len() - replacement.len(),
            end: new.len(),
            text: text[range].to_owned(),
        });
    }
    new.push_str(&text[done..]);
    if new.len() > TEXT_CHARS_MAX && Unit::Char.count(&new) > TEXT_CHARS_MAX {
        return Err("too_large");
    }
    Ok(Edited { text: new, undo, places })
}

/// The bytes that each change replaces. The text is read once for all ranges, and once for each distinct target.
fn locate(
    text: &str,
    changes: &[(Place, String)],
    unit: Unit,
) -> Result<Vec<Range<usize>>, Reason> {
    let mut offsets = BTreeMap::new();
    let mut targets = BTreeMap::<&str, BTreeMap<usize, Option<usize>>>::new();
    for (place, _) in changes {
        match place {
            Place::Range(range) => offsets.extend([(range.start, 0), (range.end, 0)]),
            Place::Target { text, occurrence } => {
                targets.entry(text).or_default().extend([(*occurrence, None)])
            }
            Place::End => {}
        }
    }
    let mut rest = text;
    let mut passed = 0;
    for (&offset, byte) in &mut offsets {
        rest = skip(rest, offset - passed, unit).ok_or("out_of_range")?;
        (*byte, passed) = (text.len() - rest.len(), offset);
    }
    for (target, occurrences) in &mut targets {
        let mut all = (1..).zip(memchr::memmem::find_iter(text.as_bytes(), target));
        for (occurrence, byte) in occurrences {
            *byte = all.find(|(number, _)| number == occurrence).map(|(_, byte)| byte);
        }
    }
    let bytes = |(place, _): &(Place, String)| match place {
        Place::Range(Range { start, end }) if start > end => Err("out_of_range"),
        Place::Range(Range { start, end }) => Ok(offsets[start]..offsets[end]),
        Place::Target { text, occurrence } => targets[text.as_str()][occurrence]
            .map(|start| start..start + text.len())
            .ok_or("target_missing"),
        Place::End => Ok(text.len()..text.len()),
    };
    changes.iter().map(bytes).collect()
}

/// The text after a number of units. `None` beyond its end and inside a surrogate pair.
fn skip(mut text: &str, mut units: usize, unit: Unit) -> Option<&str> {
    while units > 0 {
        // A character has at least as many bytes as units, so this many bytes are never too many.
        let bytes = text.floor_char_boundary(units).max(text.chars().next()?.len_utf8());
        units = units.checked_sub(unit.count(&text[..bytes]))?;
        text = &text[bytes..];
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn a_redline_equals_edits_of_utf16_units_and_can_be_undone() {
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..2_000 {
            let mut some = |count| -> String {
                (0..count)
                    .map(|_| ["a", "ä", "Ĥ", "😀", "😁", "\r\n"][random.random_range(0..6)])
                    .collect()
            };
            let (text, first, second) = (some(12), some(2), some(1));
            let mut units: Vec<u16> = text.encode_utf16().collect();
            let mut cuts = [0; 4].map(|_| random.random_range(0..=units.len()));
            cuts.sort_unstable();
            let changes = [(cuts[0]..cuts[1], first), (cuts[2]..cuts[3], second)];
            let asked = changes.clone().map(|(range, text)| (Place::Range(range), text));
            let edited = redline(&text, &asked, Unit::Utf16, Base::Original);
            if cuts.iter().any(|&cut| String::from_utf16(&units[..cut]).is_err()) {
                assert_eq!(edited.unwrap_err(), "out_of_range");
                continue;
            }
            for (range, text) in changes.iter().rev() {
                units.splice(range.clone(), text.encode_utf16());
            }
            let Edited { text: new, undo, places } = edited.unwrap();
            assert_eq!(new, String::from_utf16_lossy(&units));
            assert_eq!(
                String::from_utf16_lossy(&units[places[1].start..places[1].end]),
                changes[1].1
            );
            assert_eq!(apply(&new, &undo).unwrap(), text);
            assert_eq!(apply(&new, difference(&new, &text).as_slice()).unwrap(), text);
        }
    }
}
