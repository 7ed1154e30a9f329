//! Applies replacements to a text, and computes the edits that undo them.

use std::collections::BTreeMap;
use std::ops::Range;

use api::documents::{Replacement, TextRange};
use protocol::documents::{Base, Choice, Comparison, Place, Splice, TEXT_CHARS_MAX, Target, Unit};

use super::targets::Form;

/// Most replacements in one document, counting each occurrence of a target with [`Choice::All`].
const REPLACEMENTS_MAX: usize = 10_000;

/// Why a redline of a document is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Unfit {
    /// As the API names it.
    pub(super) reason: &'static str,
    /// The index of the first change that failed, if one is the cause.
    pub(super) change: Option<usize>,
}

impl Unfit {
    pub(super) fn new(reason: &'static str) -> Self {
        Self { reason, change: None }
    }

    fn at(self, change: usize) -> Self {
        Self { change: Some(change), ..self }
    }
}

/// The ranges of bytes that one change replaces, or the reason why it has none.
type Located = Result<Vec<Range<usize>>, Unfit>;

/// A text after a redline.
#[derive(Debug)]
pub(super) struct Edited {
    pub(super) text: String,
    pub(super) undo: Vec<Splice>,
    /// Where the replacements are now. Empty for [`Base::Previous`], where a later one may change an earlier one.
    pub(super) places: Vec<TextRange>,
}

impl Edited {
    /// The replacements, with their places in the old text.
    pub(super) fn diff(&self, unit: Unit) -> Vec<Replacement> {
        let mut done = 0;
        let mut end = 0;
        let mut diff = Vec::new();
        for splice in &self.undo {
            let start = end + unit.count(&self.text[done..splice.start]);
            done = splice.end;
            end = start + unit.count(&splice.text);
            let replacement = self.text[splice.start..splice.end].to_owned();
            let range = TextRange { start, end };
            diff.push(Replacement { range, old: splice.text.clone(), replacement });
        }
        diff
    }
}

pub(super) fn redline(
    text: &str,
    changes: &[(Place, String)],
    unit: Unit,
    base: Base,
) -> Result<Edited, Unfit> {
    if base == Base::Original {
        return replace_all(text, changes, unit);
    }
    let mut new = text.to_owned();
    for (number, change) in changes.chunks(1).enumerate() {
        new = replace_all(&new, change, unit).map_err(|unfit| unfit.at(number))?.text;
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

fn replace_all(text: &str, changes: &[(Place, String)], unit: Unit) -> Result<Edited, Unfit> {
    // The key keeps the order of insertions at one place.
    let mut sorted = BTreeMap::new();
    let mut bytes = text.len();
    for (number, ranges) in locate(text, changes, unit).into_iter().enumerate() {
        for Range { start, end } in ranges.map_err(|unfit| unfit.at(number))? {
            let key = (start, end, sorted.len());
            let before = sorted.range(..key).next_back().map_or(0, |(&(_, end, _), _)| end);
            let after = sorted.range(key..).next().map_or(end, |(&(start, _, _), _)| start);
            if before > start || after < end {
                return Err(Unfit::new("overlap").at(number));
            }
            sorted.insert(key, &changes[number].1);
            bytes = bytes + changes[number].1.len() - (end - start);
        }
    }
    if bytes > TEXT_CHARS_MAX * size_of::<char>() {
        return Err(Unfit::new("too_large"));
    }
    let mut new = String::with_capacity(bytes);
    let mut undo = Vec::new();
    let mut places = vec![TextRange { start: 0, end: 0 }; sorted.len()];
    let mut done = 0;
    let mut end = 0;
    for ((from, to, number), replacement) in sorted {
        let kept = &text[done..from];
        new.extend([kept, replacement]);
        let start = end + unit.count(kept);
        done = to;
        end = start + unit.count(replacement);
        places[number] = TextRange { start, end };
        undo.push(Splice {
            start: new.len() - replacement.len(),
            end: new.len(),
            text: text[from..to].to_owned(),
        });
    }
    new.push_str(&text[done..]);
    if new.len() > TEXT_CHARS_MAX && Unit::Char.count(&new) > TEXT_CHARS_MAX {
        return Err(Unfit::new("too_large"));
    }
    Ok(Edited { text: new, undo, places })
}

/// The bytes that each change replaces. The text is read once for all ranges, and once for each distinct target.
pub(super) fn locate(text: &str, changes: &[(Place, String)], unit: Unit) -> Vec<Located> {
    let mut offsets = BTreeMap::new();
    let mut targets = BTreeMap::<Comparison, Vec<(usize, &Target)>>::new();
    for (number, (place, _)) in changes.iter().enumerate() {
        match place {
            Place::Range(range) | Place::Known(range, _) => {
                offsets.extend([(range.start, None), (range.end, None)]);
            }
            Place::Target(target) => {
                targets.entry(target.rules.comparison).or_default().push((number, target));
            }
            Place::End => {}
        }
    }
    let mut rest = text;
    let mut passed = 0;
    for (&offset, byte) in &mut offsets {
        if let Some(after) = skip(rest, offset - passed, unit) {
            rest = after;
            passed = offset;
            *byte = Some(text.len() - rest.len());
        } else if offset - passed > rest.len() {
            break;
        }
    }
    let of_place = |(place, _): &(Place, String)| match place {
        Place::Range(Range { start, end }) | Place::Known(Range { start, end }, _) => {
            let bytes = offsets[start].zip(offsets[end]).filter(|_| start <= end);
            let (start, end) = bytes.ok_or_else(|| Unfit::new("out_of_range"))?;
            if matches!(place, Place::Known(_, old) if text[start..end] != *old) {
                return Err(Unfit::new("old_differs"));
            }
            Ok(std::iter::once(start..end).collect())
        }
        Place::Target(_) => Ok(Vec::new()),
        Place::End => Ok(std::iter::once(text.len()..text.len()).collect()),
    };
    let mut located: Vec<Located> = changes.iter().map(of_place).collect();
    let mut room = REPLACEMENTS_MAX;
    for (comparison, mut targets) in targets {
        let form = Form::of(text, comparison);
        targets.sort_by_key(|(_, target)| (&target.text, target.occurrence));
        let mut found = Vec::new();
        for same in targets.chunk_by(|(_, one), (_, other)| one.text == other.text) {
            found.extend(choose(&form, &Form::of(&same[0].1.text, comparison), same, &mut room));
        }
        form.in_text(found.iter_mut().flat_map(|(_, ranges)| ranges.iter_mut().flatten()));
        for (number, ranges) in found {
            located[number] = ranges;
        }
    }
    located
}

/// The occurrences for changes that look for the same text, sorted by [`Target::occurrence`].
fn choose(
    text: &Form<'_>,
    wanted: &Form<'_>,
    changes: &[(usize, &Target)],
    room: &mut usize,
) -> Vec<(usize, Located)> {
    let mut counted = (1..).zip(text.find(wanted)).peekable();
    let mut choose_one = |target: &Target| {
        let found: Vec<_> = match target.rules.choice {
            Choice::Numbered => {
                while counted.next_if(|(number, _)| *number < target.occurrence).is_some() {}
                counted.peek().map(|(_, place)| place.clone()).into_iter().collect()
            }
            Choice::Unique => text.find(wanted).take(2).collect(),
            Choice::All => text.find(wanted).take(*room + 1).collect(),
        };
        match found.len() {
            0 => Err(Unfit::new("target_missing")),
            2 if target.rules.choice == Choice::Unique => Err(Unfit::new("target_ambiguous")),
            count => {
                *room = room.checked_sub(count).ok_or_else(|| Unfit::new("too_large"))?;
                Ok(found)
            }
        }
    };
    changes.iter().map(|&(number, target)| (number, choose_one(target))).collect()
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

    use protocol::documents::Rules;

    use super::*;

    fn target(text: &str, choice: Choice, replacement: &str) -> (Place, String) {
        let rules = Rules { choice, ..Rules::default() };
        (
            Place::Target(Target { text: text.to_owned(), occurrence: 1, rules }),
            replacement.to_owned(),
        )
    }

    fn edited(text: &str, changes: &[(Place, String)]) -> Result<Edited, Unfit> {
        redline(text, changes, Unit::Char, Base::Original)
    }

    #[test]
    fn a_refusal_names_the_first_change_that_failed() {
        let one = |text| target(text, Choice::Numbered, "x");
        let range = |range| (Place::Range(range), String::new());
        let known = |range, old: &str| (Place::Known(range, old.to_owned()), String::new());
        for (changes, reason, change) in [
            (vec![one("a"), one("b"), one("z"), range(0..99)], "target_missing", 2),
            (vec![one("a"), range(0..99), one("z")], "out_of_range", 1),
            (vec![known(0..1, "a"), known(2..3, "c")], "old_differs", 1),
            (vec![one("c"), target("a", Choice::Unique, "x")], "target_ambiguous", 1),
            (vec![one("c"), one("b"), one("b c"), one("z")], "overlap", 2),
            (vec![one("a b c"), one("c a"), range(1..1)], "overlap", 1),
            (vec![one("a b c"), range(0..0), range(5..5), range(1..1)], "overlap", 3),
        ] {
            assert_eq!(edited("a b c a", &changes).unwrap_err(), Unfit::new(reason).at(change));
        }
    }

    #[test]
    fn all_occurrences_have_their_places_and_their_old_text() {
        let changes = [target("ö", Choice::All, "oe"), target("b", Choice::Unique, "")];
        let new = edited("ö b ö", &changes).unwrap();
        assert_eq!(new.text, "oe  oe");
        let places: Vec<_> = new.places.iter().map(|place| (place.start, place.end)).collect();
        assert_eq!(places, [(0, 2), (4, 6), (3, 3)]);
        let diff = new.diff(Unit::Char);
        let diff: Vec<_> =
            diff.iter().map(|it| (it.range.start, &*it.old, &*it.replacement)).collect();
        assert_eq!(diff, [(0, "ö", "oe"), (2, "b", ""), (4, "ö", "oe")]);
    }

    #[test]
    fn too_many_or_too_long_replacements_are_refused_before_they_are_made() {
        let text = "a".repeat(REPLACEMENTS_MAX);
        assert!(edited(&text, &[target("a", Choice::All, "b")]).is_ok());
        let long = [target("a", Choice::All, &"b".repeat(TEXT_CHARS_MAX))];
        assert_eq!(edited(&text, &long).unwrap_err(), Unfit::new("too_large"));
        let more = edited(&(text + "a"), &[target("a", Choice::All, "b")]);
        assert_eq!(more.unwrap_err(), Unfit::new("too_large").at(0));
    }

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
                assert_eq!(edited.unwrap_err().reason, "out_of_range");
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
