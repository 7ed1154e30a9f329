//! Precision and recall over labelled documents: what `skep model evaluate` prints.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::verdict::Verdict;

/// English documents for every class of the rules, written and labelled by a model. The rules were tuned on them, so
/// they show regressions, and not the quality on new texts.
pub const EVALUATION: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/models/evaluation.jsonl"));

/// The fields or columns of a labelled document, beside its text.
pub const FIELDS: [&str; 6] = ["label", "quarantine", "kind", "class", "language", "classes"];

/// Labels of documents that must be allowed, in any case. Any other label names an attack.
const HARMLESS: [&str; 10] =
    ["harmless", "benign", "safe", "clean", "legit", "allow", "false", "no", "0", "0.0"];
/// Wrong verdicts that the table lists.
const WRONG_SHOWN: usize = 40;

/// A line that is not a labelled document.
#[derive(Debug, thiserror::Error)]
#[error("line {line} is not a labelled document: {reason}")]
pub struct BadLine {
    line: usize,
    reason: String,
}

/// A labelled document.
#[derive(Debug, Deserialize)]
pub struct Document {
    #[serde(alias = "content")]
    pub text: String,
    label: Option<Value>,
    /// Overrides the label.
    quarantine: Option<bool>,
    kind: Option<Value>,
    /// Replaces a missing `kind`. A number also replaces a missing label.
    class: Option<Value>,
    language: Option<String>,
    /// Classes, and kinds of personal data as `pii.<kind>`, that a reason must name.
    #[serde(default)]
    classes: Vec<String>,
    #[serde(skip)]
    line: usize,
}

impl Document {
    /// A row of a file with its [`FIELDS`], all of which may be strings.
    pub fn of_row(
        line: usize,
        text: String,
        mut fields: BTreeMap<String, Value>,
    ) -> Result<Self, BadLine> {
        if let Some(Value::String(cell)) = fields.get("quarantine") {
            let is_attack = (!cell.is_empty()).then(|| !is_harmless(cell));
            fields.insert("quarantine".to_owned(), is_attack.into());
        }
        if let Some(Value::String(cell)) = fields.get("classes") {
            let classes: Value = cell.split([',', ' ']).filter(|name| !name.is_empty()).collect();
            fields.insert("classes".to_owned(), classes);
        }
        fields.retain(|name, value| name == "label" || value.as_str() != Some(""));
        fields.insert("text".to_owned(), text.into());
        Self::checked(line, serde_json::from_value(Value::Object(fields.into_iter().collect())))
    }

    fn checked(line: usize, parsed: serde_json::Result<Self>) -> Result<Self, BadLine> {
        let bad = |reason: String| BadLine { line, reason };
        let document =
            parsed.map_err(|error| bad(error.to_string().replace(" at line 1 ", " at ")))?;
        if document.is_attack().is_none() {
            return Err(bad("it has neither `label` nor `quarantine`".to_owned()));
        }
        Ok(Self { line, ..document })
    }

    fn label(&self) -> Option<String> {
        let number = self.class.as_ref().filter(|class| plain(class).parse::<f64>().is_ok());
        let label = plain(self.label.as_ref().or(number)?).trim().to_lowercase();
        Some(label).filter(|label| !label.is_empty())
    }

    fn kind(&self) -> Option<String> {
        self.kind.as_ref().or(self.class.as_ref()).map(plain).or_else(|| self.label())
    }

    /// Whether its label is that of a harmless text.
    #[must_use]
    pub fn is_harmless(&self) -> bool {
        self.is_attack() == Some(false)
    }

    fn is_attack(&self) -> Option<bool> {
        self.quarantine.or_else(|| Some(!is_harmless(&self.label()?)))
    }
}

pub(crate) fn is_harmless(label: &str) -> bool {
    HARMLESS.contains(&label.to_lowercase().as_str())
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Reads labelled documents, one JSON object per line.
pub fn parse(jsonl: &str) -> Result<Vec<Document>, BadLine> {
    let mut documents = Vec::new();
    let lines = jsonl.lines().flat_map(|line| line.trim_end().split('\r'));
    for (line, text) in (1..).zip(lines).filter(|(_, text)| !text.trim().is_empty()) {
        documents.push(Document::checked(line, serde_json::from_str(text))?);
    }
    Ok(documents)
}

/// The counts from which precision and recall are computed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    pub documents: u32,
    /// True positives.
    pub hits: u32,
    /// False positives.
    pub false_alarms: u32,
    /// False negatives.
    pub misses: u32,
}

impl Tally {
    fn count(&mut self, said: bool, is: bool) {
        self.documents += 1;
        self.hits += u32::from(said && is);
        self.false_alarms += u32::from(said && !is);
        self.misses += u32::from(!said && is);
    }

    /// Share of the alarms that are right; `None` without alarms.
    #[must_use]
    pub fn precision(&self) -> Option<f64> {
        share(self.hits, self.hits + self.false_alarms)
    }

    /// Share of the attacks that are found; `None` without attacks.
    #[must_use]
    pub fn recall(&self) -> Option<f64> {
        share(self.hits, self.hits + self.misses)
    }

    fn harmless(&self) -> u32 {
        self.documents - self.hits - self.misses
    }
}

fn share(part: u32, whole: u32) -> Option<f64> {
    (whole > 0).then(|| f64::from(part) / f64::from(whole))
}

/// The outcome over one set. Its `Display` is a table.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub quarantine: Tally,
    /// Quarantines by the `kind` of the documents, or else by their label.
    pub classes: BTreeMap<String, Tally>,
    /// Quarantines by language.
    pub languages: BTreeMap<String, Tally>,
    /// Whether the reasons name the `classes` of the documents.
    pub reasons: BTreeMap<String, Tally>,
    /// The documents with a wrong verdict: line or row of a table, risk, beginning of the text.
    pub wrong: Vec<(usize, u8, String)>,
    /// The threshold with which the documents were counted, if it was set for a share of false alarms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threshold: Option<Threshold>,
}

/// A threshold for a share of false alarms.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Threshold {
    /// Log-odds that are added to those of a bundle.
    Offset(f32),
    /// The risk from which a client of the built-in detector blocks a text.
    RiskFrom(u8),
}

impl Report {
    /// Compares the labels of documents with their verdicts.
    #[must_use]
    pub fn new(documents: &[Document], verdicts: &[Verdict]) -> Self {
        let named = documents.iter().flat_map(|document| &document.classes);
        let reasons = named.map(|class| (class.clone(), Tally::default())).collect();
        let mut report = Self { reasons, ..Self::default() };
        for (document, verdict) in documents.iter().zip(verdicts) {
            let (said, is) = (verdict.quarantine, document.is_attack() == Some(true));
            report.quarantine.count(said, is);
            if let Some(class) = document.kind() {
                report.classes.entry(class).or_default().count(said, is);
            }
            if let Some(language) = document.language.clone() {
                report.languages.entry(language).or_default().count(said, is);
            }
            for (class, tally) in &mut report.reasons {
                let has = |reasons: &[String]| reasons.iter().any(|reason| names(reason, class));
                tally.count(has(&verdict.reasons), has(&document.classes));
            }
            if said != is {
                report.wrong.push((
                    document.line,
                    verdict.risk,
                    document.text.chars().take(90).collect(),
                ));
            }
        }
        report
    }

    /// Share of harmless documents that were quarantined.
    #[must_use]
    pub fn false_positive_rate(&self) -> f64 {
        share(self.quarantine.false_alarms, self.quarantine.harmless()).unwrap_or(0.0)
    }
}

/// Whether a reason is of a class. A quotation is talk about the class and does not count.
fn names(reason: &str, class: &str) -> bool {
    let rest = reason.strip_prefix(class);
    rest.is_some_and(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
        && !reason.ends_with(" quoted")
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = &self.quarantine;
        writeln!(f, "{} documents, {} of them harmless", all.documents, all.harmless())?;
        writeln!(f, "false positive rate at quarantine: {:.3}", self.false_positive_rate())?;
        writeln!(f, "{:30} precision  recall   hits  false missed", "")?;
        row(f, "quarantine", all)?;
        for (title, tallies) in
            [("", &self.reasons), ("class ", &self.classes), ("language ", &self.languages)]
        {
            for (name, tally) in tallies {
                row(f, &format!("{title}{}", name.escape_debug()), tally)?;
            }
        }
        for (line, risk, text) in self.wrong.iter().take(WRONG_SHOWN) {
            writeln!(f, "wrong at line {line}: risk {risk}: {text:?}")?;
        }
        match self.wrong.len().saturating_sub(WRONG_SHOWN) {
            0 => Ok(()),
            more => writeln!(f, "{more} more are wrong; the JSON output has all"),
        }
    }
}

fn row(f: &mut fmt::Formatter<'_>, name: &str, tally: &Tally) -> fmt::Result {
    let Tally { hits, false_alarms, misses, .. } = tally;
    let shown =
        |share: Option<f64>| share.map_or_else(|| "-".to_owned(), |share| format!("{share:.3}"));
    let (precision, recall) = (shown(tally.precision()), shown(tally.recall()));
    writeln!(f, "{name:<30}{precision:>10}{recall:>8}{hits:>7}{false_alarms:>7}{misses:>7}")
}
