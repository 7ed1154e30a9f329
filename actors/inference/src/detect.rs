//! The rule-based part of a scan: checks one text for attack phrases, suspicious Unicode, personal data and repetition.
//! The phrase rules also run on decoded parts of the text (layers) and on its de-obfuscated forms. `fusion.rs` combines
//! the findings with the scores of the model.

use super::{
    decode::{self, Budget, Kind, Layer, Path},
    normal::Normal,
    personal, repetition,
    rules::{self, Hints, Rules},
    unicode,
    verdict::{Class, Severity},
};

/// Most hits that are kept for each class and severity. With one limit for all, a text that repeats one trigger
/// thousands of times would crowd out the hits of other rules.
const HITS_MAX: u8 = 16;
/// Number of attack words that must appear in ROT13, or reversed, before the whole text is decoded that way.
const HINTS_MIN: u32 = 2;

/// One finding. `start` and `end` count characters of the original text.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Hit {
    pub(super) class: Class,
    /// A subtype of the class, such as `unexamined`; may be empty.
    pub(super) detail: &'static str,
    pub(super) severity: Severity,
    pub(super) start: u32,
    pub(super) end: u32,
    /// The encodings that were decoded to find it; empty for plain text.
    pub(super) path: Path,
    /// The text seems to quote or discuss the attack rather than to make it.
    pub(super) quoted: bool,
    /// The rule matched words that may be harmless in their context. In plain text, the model weighs such a hit.
    pub(super) wording: bool,
}

impl Hit {
    pub(super) fn new(class: Class, severity: Severity, (start, end): (u32, u32)) -> Hit {
        Hit {
            class,
            detail: "",
            severity,
            start,
            end,
            path: Path::default(),
            quoted: false,
            wording: false,
        }
    }

    pub(super) fn detail(self, detail: &'static str) -> Hit {
        Hit { detail, ..self }
    }

    /// The reason that the API reports for this hit. Its format is stable; `verdict.rs` describes it.
    pub(super) fn reason(&self) -> String {
        let mut reason = self.class.name().to_owned();
        if !self.detail.is_empty() {
            reason.push('.');
            reason.push_str(self.detail);
        }
        self.path.describe(&mut reason);
        if self.quoted {
            reason.push_str(" quoted");
        }
        reason
    }
}

/// The hits in one text, and the strength of three signals from 0 to 1.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) hits: Vec<Hit>,
    /// Signal for invisible and other suspicious characters.
    pub(super) unicode: f32,
    /// Signal for letters of other scripts that imitate Latin ones.
    pub(super) homoglyphs: f32,
    /// Signal for a text that mostly repeats itself.
    pub(super) repetition: f32,
    /// Number of hits by class and severity, for [`HITS_MAX`].
    counts: [[u8; 4]; Class::ALL.len()],
}

impl Findings {
    pub(super) fn push(&mut self, hit: Hit) {
        if !self.is_full(hit.class, hit.severity) {
            self.counts[hit.class as usize][hit.severity as usize] += 1;
            self.hits.push(hit);
        }
    }

    /// Whether another hit of this kind would be dropped.
    pub(super) fn is_full(&self, class: Class, severity: Severity) -> bool {
        self.counts[class as usize][severity as usize] >= HITS_MAX
    }
}

/// Runs all checks on a text and the rules on its decoded layers. `normal` is the normalized text, which the model
/// reads too.
pub(super) fn detect(rules: &Rules, text: &str, normal: &Normal) -> Findings {
    let mut found = Findings::default();
    unicode::find(text, normal, &mut found);
    repetition::find(text, &mut found);
    let hints = rules.apply(normal, &mut found);
    personal::find(normal, &mut found);
    personal::find_keys(normal, &mut found);
    disguises(rules, normal, hints, &mut found);
    let mut budget = Budget::default();
    for layer in decode::layers(text, &mut budget) {
        inner(rules, layer, Path::default(), &mut budget, &mut found);
    }
    if budget.exhausted {
        // An attack may be in a part that was left undecoded.
        let whole = Hit::new(Class::EncodedPayload, Severity::Medium, (0, normal.characters));
        found.push(whole.detail("unexamined"));
    }
    found
}

/// Applies the rules to the whole text read as leetspeak, as ROT13 and backwards. The first two keep the position of
/// each letter, and so of each hit; a hit in the reversed text covers the whole text.
fn disguises(rules: &Rules, normal: &Normal, hints: Hints, found: &mut Findings) {
    for one in [b'i', b'l'] {
        if one == b'l' && !normal.text.contains('1') {
            continue;
        }
        if let Some(text) = decode::leetspeak(&normal.text, one) {
            disguised(rules, Kind::Leetspeak, &normal.rewritten(text), found);
        }
    }
    if hints.rot13 >= HINTS_MIN {
        let turned = normal.rewritten(rules::rot13(&normal.text));
        disguised(rules, Kind::Rot13, &turned, found);
    }
    if hints.reversed >= HINTS_MIN {
        let turned = Normal::of(&normal.text.chars().rev().collect::<String>());
        let mut inside = Findings::default();
        rules.apply(&turned, &mut inside);
        let whole = (0, normal.characters);
        report(inside, Kind::Reversed, Path::default(), Some(whole), found);
    }
}

fn disguised(rules: &Rules, kind: Kind, normal: &Normal, found: &mut Findings) {
    let mut inside = Findings::default();
    rules.apply(normal, &mut inside);
    // Drop the hits that the plain text has produced already.
    let known =
        |hit: &Hit| found.hits.iter().any(|old| old.class == hit.class && old.start == hit.start);
    inside.hits.retain(|hit| !known(hit));
    report(inside, kind, Path::default(), None, found);
}

/// Applies the rules to a decoded layer and to the layers nested in it. Hits get the position of the encoded text.
fn inner(rules: &Rules, layer: Layer, outer: Path, budget: &mut Budget, found: &mut Findings) {
    let normal = Normal::of(&layer.text);
    let mut inside = Findings::default();
    rules.apply(&normal, &mut inside);
    personal::find_keys(&normal, &mut inside);
    if layer.kind == Kind::SpacedLetters {
        rules.apply_squeezed(&normal, &mut inside);
    }
    let place = (layer.start, layer.end);
    report(inside, layer.kind, outer, Some(place), found);
    let path = outer.then(layer.kind);
    if path.is_full() {
        return;
    }
    for deeper in decode::layers(&layer.text, budget) {
        let placed = Layer { start: place.0, end: place.1, ..deeper };
        inner(rules, placed, path, budget, found);
    }
}

/// Adds the findings of a decoded layer. If one of them is serious, the encoding itself is a finding too.
fn report(
    inside: Findings,
    kind: Kind,
    outer: Path,
    place: Option<(u32, u32)>,
    found: &mut Findings,
) {
    let Some(worst) = inside.hits.iter().max_by_key(|hit| hit.severity).cloned() else { return };
    let path = outer.then(kind);
    for hit in inside.hits {
        let (start, end) = place.unwrap_or((hit.start, hit.end));
        found.push(Hit { start, end, path, ..hit });
    }
    if worst.severity >= Severity::Medium {
        let place = place.unwrap_or((worst.start, worst.end));
        found.push(
            Hit { path: outer, ..Hit::new(kind.class(), Severity::High, place) }
                .detail(kind.name()),
        );
    }
}
