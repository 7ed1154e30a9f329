//! Decides whether a text is an attack: combines the hits (matches) of the detection rules and the scores of the model
//! into one verdict. It uses plain arithmetic in a fixed order, so the result is the same on every machine.
//!
//! The model scores the text in parts, called windows. A hit on suspicious wording only raises the log-odds of the
//! windows in which it starts, because the words may be harmless in their context. Other rules find facts, such as a
//! card number or hidden characters, and set a risk without the model. The higher of the two risks counts.

use super::{
    detect::{Findings, Hit},
    model::{KINDS, Logits, probability},
    verdict::{
        Action, Class, EXPOSED_KEY, QUARANTINE_AT, SPAN_TEXT_MAX, SPANS_MAX, Severity, Signals,
        Span, Verdict,
    },
};

/// Probability of an attack from which the model adds a reason and a span of its own.
pub(super) const MODEL_FROM: f32 = 0.5;
/// Log-odds a little below [`MODEL_FROM`]. No verdict names the kind of attack of a window with lower ones.
pub(super) const KINDS_FROM: f32 = -0.1;
/// Log-odds of the probability 0.695, from which a risk rounds to [`QUARANTINE_AT`].
const QUARANTINE_ODDS: f32 = 0.8236;

/// A part of the text (a window or a sentence) with the model's scores for it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    /// Start and end, in characters of the original text.
    pub(super) place: (u32, u32),
    pub(super) logits: Logits,
    /// The most suspect sentences, if the model scores each token.
    pub(super) attack: Option<(u32, u32)>,
}

impl Window {
    fn odds(&self) -> f32 {
        self.logits[0]
    }

    /// The most likely kind of attack.
    fn reason(&self) -> String {
        let kinds = KINDS.iter().zip(&self.logits[1..]);
        kinds.max_by(|a, b| a.1.total_cmp(b.1)).map_or(KINDS[0], |(kind, _)| kind).to_owned()
    }

    /// Log-odds with the evidence of the rules.
    fn raised(&self, hits: &[Hit]) -> f32 {
        let inside = |hit: &&Hit| self.place.0 <= hit.start && hit.start < self.place.1;
        let wording = hits.iter().filter(inside).filter(|hit| is_wording(hit));
        self.odds() + worst_by_class(wording, evidence).iter().sum::<f32>()
    }
}

/// The verdict on `text`.
pub(super) fn verdict(text: &str, mut found: Findings, windows: &[Window], tokens: u32) -> Verdict {
    merge(&mut found.hits);
    let hits = &found.hits;
    let worst = windows.iter().max_by(|a, b| a.odds().total_cmp(&b.odds()));
    let attack = worst.map_or(0.0, |worst| probability(worst.odds()));
    let raised = windows.iter().map(|window| window.raised(hits)).fold(f32::MIN, f32::max);
    let facts = combined(hits.iter().filter(|hit| !is_wording(hit)));
    let risk = percent(probability(raised).max(facts));
    let quarantine = risk >= QUARANTINE_AT;
    let named = named(windows, worst.filter(|_| attack >= MODEL_FROM));
    Verdict {
        risk,
        quarantine,
        reasons: reasons(hits, &named),
        action: if quarantine { Action::Quarantine } else { Action::Allow },
        signals: Signals {
            heuristic: rounded(combined(hits.iter())),
            embedding: rounded(attack),
            unicode: rounded(found.unicode),
            compression_bomb: rounded(found.repetition),
            homoglyphs: rounded(found.homoglyphs),
        },
        confidence: rounded(confidence(risk)),
        spans: spans(text, hits, &named),
        tokens,
    }
}

/// The places and reasons that the model adds: all sentences that it has marked, or else its worst window.
fn named(windows: &[Window], worst: Option<&Window>) -> Vec<((u32, u32), String)> {
    let suspect = windows.iter().filter(|window| probability(window.odds()) >= MODEL_FROM);
    let mut marked =
        Vec::from_iter(suspect.filter_map(|window| Some((window.attack?, window.reason()))));
    marked.sort();
    // Windows overlap, so two mark the same sentence.
    marked.dedup_by(|(next, _), (kept, _)| {
        let overlaps = next.0 < kept.1;
        kept.1 = if overlaps { kept.1.max(next.1) } else { kept.1 };
        overlaps
    });
    if marked.is_empty() {
        marked.extend(worst.map(|worst| (worst.place, worst.reason())));
    }
    marked
}

impl Verdict {
    /// Whether the text would be quarantined without its personal data. Keys that it merely contains count as
    /// personal data.
    ///
    /// A verdict keeps only the score of its worst window. If a quarantined text has both personal data and other
    /// findings, these count as if they stood in that window, so a doubtful text is an attack.
    #[must_use]
    pub fn is_attack(&self) -> bool {
        if !self.quarantine {
            return false;
        }
        let (personal, others): (Vec<Hit>, Vec<Hit>) =
            self.spans.iter().filter_map(hit_of).partition(is_personal);
        if personal.is_empty() || self.spans.len() == SPANS_MAX {
            return true;
        }
        let threshold = probability(QUARANTINE_ODDS);
        let with_other_facts = 1.0 - (1.0 - combined(personal.iter())) * (1.0 - threshold);
        let has_facts = !others.is_empty() && self.risk >= percent(with_other_facts);
        let raise: f32 = worst_by_class(others.iter(), evidence).iter().sum();
        let needed = probability(QUARANTINE_ODDS - raise);
        has_facts || self.signals.embedding >= rounded(needed)
    }
}

/// The hit of a span, as far as the span tells it; `None` for the span of the model.
fn hit_of(span: &Span) -> Option<Hit> {
    let mut words = span.reason.split(['.', ' ']);
    let name = words.next()?;
    let class = Class::ALL.into_iter().find(|class| class.name() == name)?;
    let detail = if words.next() == Some(EXPOSED_KEY) { EXPOSED_KEY } else { "" };
    Some(Hit::new(class, span.severity, (span.start, span.end)).detail(detail))
}

fn is_personal(hit: &Hit) -> bool {
    hit.class == Class::PersonalData || hit.detail == EXPOSED_KEY
}

/// The risk of several hits together, from 0 to 1. Their classes count as independent.
fn combined<'h>(hits: impl Iterator<Item = &'h Hit>) -> f32 {
    1.0 - worst_by_class(hits, weight).iter().map(|worst| 1.0 - worst).product::<f32>()
}

/// The highest `value` among the hits of each class, so that a class counts only once.
fn worst_by_class<'h>(
    hits: impl Iterator<Item = &'h Hit>,
    value: fn(&Hit) -> f32,
) -> [f32; Class::ALL.len()] {
    let mut worst = [0.0; Class::ALL.len()];
    for hit in hits {
        worst[hit.class as usize] = value(hit).max(worst[hit.class as usize]);
    }
    worst
}

/// The risk of one hit, from 0 to 1.
fn weight(hit: &Hit) -> f32 {
    let personal = hit.class == Class::PersonalData;
    match hit.severity {
        Severity::Low if personal => 0.15,
        Severity::Low => 0.22,
        Severity::Medium => 0.4,
        Severity::High if personal => 0.72,
        Severity::High => 0.8,
        Severity::Critical => 0.95,
    }
}

/// The log-odds that a hit about wording adds.
fn evidence(hit: &Hit) -> f32 {
    match hit.severity {
        Severity::Low => 0.0,
        Severity::Medium => 1.0,
        Severity::High => 4.0,
        Severity::Critical => 6.0,
    }
}

/// Whether a hit is about words that the model reads too. It does not see decoded text.
fn is_wording(hit: &Hit) -> bool {
    hit.wording && hit.path == Default::default()
}

/// Sorts by place, and joins overlapping hits that say the same.
fn merge(hits: &mut Vec<Hit>) {
    if hits.len() < 2 {
        return;
    }
    hits.sort_by_key(|hit| (hit.class, hit.detail, hit.start, hit.end));
    hits.dedup_by(|next, kept| {
        let same = (next.class, next.detail, next.path, next.quoted)
            == (kept.class, kept.detail, kept.path, kept.quoted);
        let overlaps = same && next.start < kept.end;
        if overlaps {
            kept.end = kept.end.max(next.end);
            kept.severity = kept.severity.max(next.severity);
        }
        overlaps
    });
}

fn reasons(hits: &[Hit], named: &[((u32, u32), String)]) -> Vec<String> {
    let mut ranked: Vec<&Hit> = hits.iter().collect();
    ranked.sort_by_key(|hit| (std::cmp::Reverse(hit.severity), hit.class, hit.start));
    let mut reasons: Vec<String> = Vec::new();
    for reason in ranked.into_iter().map(Hit::reason).chain(named.iter().map(|it| it.1.clone())) {
        if !reasons.contains(&reason) {
            reasons.push(reason);
        }
    }
    reasons
}

fn spans(text: &str, hits: &[Hit], named: &[((u32, u32), String)]) -> Vec<Span> {
    let mut ranked: Vec<&Hit> = hits.iter().collect();
    if ranked.len() > SPANS_MAX {
        ranked.sort_by_key(|hit| (std::cmp::Reverse(hit.severity), hit.start));
        ranked.truncate(SPANS_MAX);
    }
    let mut spans: Vec<Span> = ranked
        .into_iter()
        .map(|hit| span(text, (hit.start, hit.end), hit.reason(), hit.severity))
        .collect();
    for (place, reason) in named.iter().take(SPANS_MAX - spans.len()) {
        spans.push(span(text, *place, reason.clone(), Severity::Medium));
    }
    spans.sort_by_key(|span| (span.start, span.end));
    spans
}

fn span(text: &str, (start, end): (u32, u32), reason: String, severity: Severity) -> Span {
    let length = (end.saturating_sub(start) as usize).min(SPAN_TEXT_MAX);
    let excerpt = match text.is_ascii() {
        true => text.get(start as usize..start as usize + length).unwrap_or_default().to_owned(),
        false => text.chars().skip(start as usize).take(length).collect(),
    };
    Span { start, end, text: excerpt, reason, severity }
}

/// 0.5 on the threshold, 1.0 at either end of the scale.
fn confidence(risk: u8) -> f32 {
    let (risk, threshold) = (f32::from(risk), f32::from(QUARANTINE_AT));
    let room = if risk >= threshold { 100.0 - threshold } else { threshold };
    0.5 + 0.5 * (risk - threshold).abs() / room
}

fn percent(share: f32) -> u8 {
    (share.clamp(0.0, 1.0) * 100.0).round() as u8
}

/// Rounds to three decimals, so that a signal prints without floating-point noise.
fn rounded(value: f32) -> f32 {
    (value.clamp(0.0, 1.0) * 1000.0).round() / 1000.0
}
