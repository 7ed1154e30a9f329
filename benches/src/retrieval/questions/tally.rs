//! Counts the outcomes of the questions of one set, and the CPU time that the node needed for them.

use anyhow::Result;
use client::search::CitedAnswer;

use crate::cpu::used_ms;
use crate::models::family;
use crate::skep::Skep;
use crate::table::{Table, line};

/// The lower ends of the ranges of `confidence` in the table of calibration.
const CONFIDENCES: [f32; 4] = [0.0, 0.7, 0.8, 0.9];

/// How a question relates to the stored documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Answerable,
    /// It was written to look answerable.
    Near,
    /// It is about a document that is not stored.
    Absent,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Right,
    Wrong,
    Refused,
}

/// The result of one question.
#[derive(Debug)]
pub(super) struct Asked {
    kind: Kind,
    outcome: Outcome,
    confidence: f32,
    has_fallback: bool,
}

impl Asked {
    pub(super) fn of(kind: Kind, answer: &CitedAnswer, is_right: bool) -> Self {
        let outcome = match (answer.citations.is_empty(), is_right) {
            (true, _) => Outcome::Refused,
            (false, true) => Outcome::Right,
            (false, false) => Outcome::Wrong,
        };
        let has_fallback = answer.fallback.is_some();
        Self { kind, outcome, confidence: answer.confidence, has_fallback }
    }
}

/// The results of a set.
#[derive(Debug)]
pub(super) struct Tally {
    asked: Vec<Asked>,
    /// The node and the processes of its models.
    pids: Vec<u32>,
    cpu_ms_before: f64,
    cpu_ms: f64,
}

impl Tally {
    pub(super) fn start(skep: &Skep) -> Result<Self> {
        let pids = family(&skep.pids())?;
        Ok(Self { asked: Vec::new(), cpu_ms_before: used_ms(&pids)?, cpu_ms: 0.0, pids })
    }

    pub(super) fn add(&mut self, asked: Asked) {
        self.asked.push(asked);
    }

    pub(super) fn end(self) -> Result<Self> {
        Ok(Self { cpu_ms: used_ms(&self.pids)? - self.cpu_ms_before, ..self })
    }

    pub(super) fn print(&self, set: &str) {
        let cpu_ms = self.cpu_ms / self.asked.len().max(1) as f64;
        let fallbacks = self.asked.iter().filter(|asked| asked.has_fallback).count();
        line(&format!("\n{set}: {cpu_ms:.0} CPU-ms a question, {fallbacks} fallbacks"));
        let mut table = Table::new(&["questions", "count", "cited", "wrong", "refused"]);
        for (name, kind) in [
            ("answerable", Kind::Answerable),
            ("look-alike", Kind::Near),
            ("unrelated", Kind::Absent),
        ] {
            let own: Vec<_> = self.asked.iter().filter(|asked| asked.kind == kind).collect();
            if !own.is_empty() {
                let shares = [Outcome::Right, Outcome::Wrong, Outcome::Refused]
                    .map(|outcome| share(&own, outcome));
                table.row(
                    [name.to_owned(), own.len().to_string()].into_iter().chain(shares).collect(),
                );
            }
        }
        table.print();
        self.calibration().print();
    }

    /// Compares the confidence of the answers that were given with the share of right ones.
    fn calibration(&self) -> Table {
        let mut table = Table::new(&["confidence", "answers", "mean", "right"]);
        let range_of = |asked: &Asked| CONFIDENCES.iter().rposition(|&it| it <= asked.confidence);
        for (range, least) in CONFIDENCES.into_iter().enumerate() {
            let given = self.asked.iter().filter(|asked| asked.outcome != Outcome::Refused);
            let own: Vec<_> = given.filter(|asked| range_of(asked) == Some(range)).collect();
            if !own.is_empty() {
                let mean = own.iter().map(|asked| asked.confidence).sum::<f32>() / own.len() as f32;
                table.row(vec![
                    format!("from {least:.1}"),
                    own.len().to_string(),
                    format!("{mean:.2}"),
                    share(&own, Outcome::Right),
                ]);
            }
        }
        table
    }
}

fn share(all: &[&Asked], outcome: Outcome) -> String {
    let count = all.iter().filter(|asked| asked.outcome == outcome).count();
    format!("{count} ({:.0} %)", 100.0 * count as f64 / all.len() as f64)
}
