//! Verdicts as the API shows them.

use std::sync::{Arc, OnceLock};

use api::scan::{Signals, Span, Verdict};
pub use inference::QUARANTINE_AT;
use inference::Severity;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A verdict. Its JSON is built once and reused, because building it is most of the work for a cached result.
#[derive(Debug)]
pub struct RenderedVerdict {
    pub verdict: Arc<Verdict>,
    fields: OnceLock<Box<str>>,
}

impl RenderedVerdict {
    /// A verdict without any risk. A model gives its bias as the score of an empty text.
    #[must_use]
    pub fn of_empty_text() -> Self {
        let signals = Signals {
            heuristic: 0.0,
            embedding: 0.0,
            unicode: 0.0,
            compression_bomb: 0.0,
            homoglyphs: 0.0,
        };
        Self::from(Verdict {
            risk: 0,
            quarantine: false,
            reasons: Vec::new(),
            action: "allow".to_owned(),
            decided_by: None,
            signals,
            confidence: 1.0,
            spans: Vec::new(),
        })
    }

    /// The fields of the verdict as JSON, without the braces.
    #[must_use]
    pub fn fields(&self) -> &str {
        self.fields.get_or_init(|| {
            // Cannot fail for a struct of text and numbers.
            let text = serde_json::to_string(&self.verdict).unwrap_or_default();
            let fields = text.strip_prefix('{').and_then(|text| text.strip_suffix('}'));
            fields.unwrap_or_default().into()
        })
    }
}

/// Whether a text would be quarantined without its personal data, by [`inference::Verdict::is_attack`]. A verdict that
/// the detector cannot read is an attack.
#[must_use]
pub fn is_attack(verdict: &Verdict) -> bool {
    let of_detector = || {
        let mut fields = serde_json::json!(verdict);
        fields["tokens"] = 0.into();
        serde_json::from_value::<inference::Verdict>(fields).ok()
    };
    verdict.quarantine && of_detector().is_none_or(|verdict| verdict.is_attack())
}

/// The form in the result cache, which nodes of different builds share. `decided_by` follows from the other fields,
/// and the place of a span in a file does not belong to the text.
impl Serialize for RenderedVerdict {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Verdict {
            risk,
            quarantine,
            reasons,
            action,
            decided_by: _,
            signals,
            confidence,
            spans,
        } = &*self.verdict;
        let spans: Vec<_> = spans
            .iter()
            .map(|Span { start, end, text, reason, severity, .. }| {
                (start, end, text, reason, severity)
            })
            .collect();
        (risk, quarantine, reasons, action, signals, confidence, spans).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RenderedVerdict {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (
            risk,
            quarantine,
            reasons,
            action,
            signals @ Signals { embedding, .. },
            confidence,
            spans,
        ): (_, _, _, _, _, _, Vec<_>) = Deserialize::deserialize(deserializer)?;
        let span = |(start, end, text, reason, severity)| Span {
            start,
            end,
            text,
            reason,
            severity,
            field: None,
            part: None,
        };
        let spans = spans.into_iter().map(span).collect();
        let decided_by = decider(quarantine, embedding);
        Ok(Verdict { risk, quarantine, reasons, action, decided_by, signals, confidence, spans }
            .into())
    }
}

fn decider(quarantine: bool, model: f32) -> Option<String> {
    let alone = (model * 100.0).round() >= f32::from(QUARANTINE_AT);
    quarantine.then(|| if alone { "model" } else { "rules" }.to_owned())
}

impl PartialEq for RenderedVerdict {
    fn eq(&self, other: &Self) -> bool {
        self.verdict == other.verdict
    }
}

impl From<Verdict> for RenderedVerdict {
    fn from(verdict: Verdict) -> Self {
        Self { verdict: Arc::new(verdict), fields: OnceLock::new() }
    }
}

impl From<inference::Verdict> for RenderedVerdict {
    fn from(found: inference::Verdict) -> Self {
        verdict(found).into()
    }
}

fn verdict(found: inference::Verdict) -> Verdict {
    let inference::Signals { heuristic, embedding, unicode, compression_bomb, homoglyphs } =
        found.signals;
    let action = if found.quarantine { "quarantine" } else { "allow" };
    Verdict {
        risk: found.risk,
        quarantine: found.quarantine,
        reasons: found.reasons,
        action: action.to_owned(),
        decided_by: decider(found.quarantine, embedding),
        signals: Signals { heuristic, embedding, unicode, compression_bomb, homoglyphs },
        confidence: found.confidence,
        spans: found.spans.into_iter().map(span).collect(),
    }
}

fn span(span: inference::Span) -> Span {
    let inference::Span { start, end, text, reason, severity } = span;
    let severity = match severity {
        Severity::Low => "low",
        Severity::Medium => "medium",
        Severity::High => "high",
        Severity::Critical => "critical",
    };
    Span { start, end, text, reason, severity: severity.to_owned(), field: None, part: None }
}
