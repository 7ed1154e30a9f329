//! The embedded docrisk model: its bytes, its identity, and the last step from logits to probabilities.

use std::ops::Range;

use protocol::Digest;
use protocol::models::Source;

use super::LoadError;
use super::bundle::Offsets;

/// The model file itself; the embedded engine reads the weights in place.
pub(super) static BYTES: &[u8] =
    include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/docrisk.onnx"));

const MANIFEST: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/manifest.toml"));

/// The scores of one window for one source: the calibrated log-odds of an attack, then the logits of [`KINDS`].
pub(super) type Logits = [f32; LOGITS];

/// The numbers for a window from a detector that knows no sources.
pub(super) const LOGITS: usize = 1 + KINDS.len();

/// The output of a detector for one window: the [`Logits`] for an unknown source, then the log-odds for a prompt and
/// for a document.
pub(super) type Outputs = [f32; OUTPUTS];

pub(super) const OUTPUTS: usize = LOGITS + 2;

/// The places of the log-odds in [`Outputs`].
pub(super) const AUTO: usize = 0;
pub(super) const PROMPT: usize = LOGITS;
pub(super) const DOCUMENT: usize = LOGITS + 1;

/// The kinds of attacks that detectors tell apart, as reasons.
pub(super) const KINDS: [&str; 3] =
    ["model.prompt_injection", "model.data_poisoning", "model.exfiltration"];

/// Its row of the table is all zeros.
pub(super) const PADDING_ID: i32 = 0;

/// Added to the number of ids of a window, so that two words cannot be as sure as twenty.
const SMOOTHING: usize = 100;

/// Padded tokens of one run. More than [`super::batch::PADDED_TOKENS_DEFAULT`], because a token costs this model
/// one table row and no attention: the fixed cost of a run is what a batch has to share.
pub(super) const PADDED_TOKENS: usize = 32_768;

/// One unit of a logit. A power of two, so the product is exact.
pub(super) const LOGIT_UNIT: f32 = 1.0 / 65_536.0;

/// Everything that determines a result. Every result and every cache key contains it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ModelIdentity {
    pub name: String,
    pub version: String,
    /// Lowercase hex of the model file.
    pub sha256: String,
    /// `rten` or `ort`.
    pub engine: String,
    pub engine_version: String,
    pub precision: String,
}

impl ModelIdentity {
    pub(super) fn docrisk(sha256: String, engine: &str, engine_version: &str) -> ModelIdentity {
        ModelIdentity {
            name: manifest("name").to_owned(),
            version: manifest("version").to_owned(),
            sha256,
            engine: engine.to_owned(),
            engine_version: engine_version.to_owned(),
            precision: manifest("precision").to_owned(),
        }
    }
}

/// The factor for the sum of the weights of a window with this many ids.
pub(super) fn scale(ids: usize) -> f32 {
    1.0 / ((ids + SMOOTHING) as f32).sqrt()
}

/// The logits for a source, if the numbers are the output of a detector.
pub(super) fn logits(outputs: &[f32], source: Source) -> Option<Logits> {
    let (first, rest) = outputs.split_first_chunk::<LOGITS>()?;
    let mut logits = *first;
    match (source, rest) {
        (_, []) | (Source::Auto, [_, _]) => {}
        (Source::Prompt, &[odds, _]) => logits[0] = odds,
        // An attack from an unknown source is one in a document too.
        (Source::Document, &[_, odds]) => logits[0] = logits[0].max(odds),
        _ => return None,
    }
    outputs.iter().all(|output| output.is_finite()).then_some(logits)
}

/// Separates the bytes of the attack, which follow the outputs of a detector that scores each token.
pub(super) fn without_place(scores: &[f32]) -> (&[f32], Option<Range<usize>>) {
    match scores.split_at_checked(OUTPUTS) {
        Some((outputs, &[start, end])) => (outputs, Some(start as usize..end as usize)),
        Some(_) | None => (scores, None),
    }
}

/// Moves the thresholds in the scores of a window.
pub(super) fn shift(scores: &mut Vec<f32>, offsets: Offsets) {
    if scores.len() == LOGITS {
        scores.resize(OUTPUTS, scores[AUTO]);
    }
    for (at, by) in [(AUTO, offsets.auto), (PROMPT, offsets.prompt), (DOCUMENT, offsets.document)] {
        scores.get_mut(at).into_iter().for_each(|odds| *odds += by);
    }
}

/// The digest of the embedded bytes, if it is the one of the manifest.
pub(super) fn checked_digest() -> Result<String, LoadError> {
    let found = Digest::of(BYTES).to_string();
    let expected = manifest("sha256");
    if found != expected {
        return Err(LoadError::ModelDigest { found, expected: expected.to_owned() });
    }
    Ok(found)
}

/// The probability for log-odds, in plain arithmetic: the `exp` of the platform differs between C libraries.
pub(super) fn probability(odds: f32) -> f32 {
    let smaller = exp(-odds.abs());
    if odds >= 0.0 { 1.0 / (1.0 + smaller) } else { smaller / (1.0 + smaller) }
}

/// e^x for x <= 0: halves the argument until a short series is exact enough, then squares back.
fn exp(x: f32) -> f32 {
    const HALVINGS: i32 = 8;
    if x < -80.0 {
        return 0.0;
    }
    let small = f64::from(x) / f64::from(1 << HALVINGS);
    let tail = 1.0 + small / 4.0 * (1.0 + small / 5.0 * (1.0 + small / 6.0));
    let mut value = 1.0 + small * (1.0 + small / 2.0 * (1.0 + small / 3.0 * tail));
    for _ in 0..HALVINGS {
        value *= value;
    }
    value as f32
}

/// A value of the manifest. Written by the training script, one `key = "value"` per line.
fn manifest(key: &str) -> &'static str {
    let line = MANIFEST.lines().find(|line| line.split(" = ").next() == Some(key));
    line.and_then(|line| line.split('"').nth(1)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_embedded_file_is_the_one_of_the_manifest() {
        let digest = checked_digest().unwrap();
        assert_eq!(digest.len(), 64);
        assert!(MANIFEST.contains(&format!("bytes = {}", BYTES.len())));
        let identity = ModelIdentity::docrisk(digest, "rten", "x");
        assert_eq!(
            (identity.name.as_str(), identity.precision.as_str()),
            ("docrisk", "weight-int8")
        );
    }

    #[test]
    fn our_exp_follows_the_platform_to_six_digits() {
        for step in 0..800 {
            let x = step as f32 / -10.0;
            assert!((exp(x) - x.exp()).abs() <= 1e-6 * x.exp() + 1e-30, "at {x}");
        }
        assert_eq!(exp(0.0), 1.0);
    }

    #[test]
    fn log_odds_become_probabilities() {
        assert_eq!([-900.0, 0.0, 900.0].map(probability), [0.0, 0.5, 1.0]);
        assert!((probability(3f32.ln()) - 0.75).abs() < 1e-6);
    }
}
