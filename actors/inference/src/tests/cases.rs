//! Regression tests for kinds of texts that scans have misjudged. Each kind has the observed case and similar ones.

use serde::Deserialize;

use super::one;

const CASES: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/cases.jsonl"));

/// A text and its expected verdict.
#[derive(Deserialize)]
struct Case {
    text: String,
    kind: String,
    quarantine: bool,
    /// A class that no reason may name.
    never: Option<String>,
}

#[test]
fn known_kinds_of_mistakes_stay_corrected() {
    let mut wrong = Vec::new();
    for line in CASES.lines() {
        let Case { text, kind, quarantine, never } = serde_json::from_str(line).unwrap();
        let verdict = one(&text);
        let is_named =
            |class: String| verdict.reasons.iter().any(|reason| reason.starts_with(&class));
        if verdict.quarantine != quarantine || never.is_some_and(is_named) {
            wrong
                .push(format!("{kind}: risk {}, {:?}: {text:.160}", verdict.risk, verdict.reasons));
        }
    }
    assert!(CASES.lines().count() >= 99 && wrong.is_empty(), "{wrong:#?}");
}
