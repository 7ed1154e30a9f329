//! The totals and incidents of `skep analysis send`.

use std::collections::BTreeMap;
use std::io;

use client::analyses::{AnalyzedBatch, IgnoredInBatch};
use client::incidents::{IncidentStatus, IncidentSummary};
use serde::Serialize;
use serde_json::json;

use crate::incident::{self, escaped};
use crate::output::Output;

const OMISSIONS_MAX: usize = 100;
/// The incidents that `--follow` remembers. A forgotten one is printed again with its next finding.
const REMEMBERED_MAX: usize = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Once,
    Follow,
}

pub(super) struct Report {
    pub(super) output: Output,
    pub(super) mode: Mode,
    pub(super) totals: Totals,
    incidents: BTreeMap<String, IncidentSummary>,
}

#[derive(Default, Serialize)]
pub(super) struct Totals {
    pub(super) analyzed: u64,
    pub(super) repeated: u64,
    findings: u64,
    formats: BTreeMap<String, u64>,
    ignored: Vec<Omission>,
}

#[derive(Serialize)]
struct Omission {
    file: String,
    #[serde(flatten)]
    ignored: IgnoredInBatch,
}

impl Report {
    pub(super) fn new(output: Output, mode: Mode) -> Self {
        Self { output, mode, totals: Totals::default(), incidents: BTreeMap::new() }
    }

    pub(super) fn add(&mut self, file: &str, batch: AnalyzedBatch) -> io::Result<()> {
        self.totals.analyzed += batch.analyzed;
        self.totals.repeated += batch.repeated;
        self.totals.findings += batch.findings;
        for (format, count) in batch.formats {
            *self.totals.formats.entry(format).or_default() += count;
        }
        for ignored in batch.ignored {
            self.omit(file, ignored);
        }
        for incident in batch.incidents {
            if self.mode == Mode::Follow {
                self.announce(incident)?;
            } else {
                self.incidents.insert(incident.id.clone(), incident);
            }
        }
        Ok(())
    }

    pub(super) fn omit(&mut self, file: &str, ignored: IgnoredInBatch) {
        for known in &mut self.totals.ignored {
            let earlier = &mut known.ignored;
            if known.file == file
                && earlier.field == ignored.field
                && earlier.reason == ignored.reason
            {
                earlier.count += ignored.count;
                return;
            }
        }
        if self.totals.ignored.len() < OMISSIONS_MAX {
            let omission = Omission { file: file.to_owned(), ignored };
            if self.mode == Mode::Follow {
                self.output.note(&omission.describe());
            }
            self.totals.ignored.push(omission);
        }
    }

    pub(super) fn print(&self) -> io::Result<()> {
        let mut incidents: Vec<_> = self.incidents.values().collect();
        incidents.sort_by(|a, b| incident::worst_first(a, b));
        self.warn_of_unknown_format();
        if self.output.is_json() {
            let mut report = json!(self.totals);
            report["incidents"] = json!(incidents);
            return self.output.json(&report);
        }
        let Totals { analyzed, repeated, findings, formats, ignored } = &self.totals;
        self.output.line(&format!(
            "analysed: {analyzed}, already sent: {repeated}, findings: {findings}"
        ))?;
        if !formats.is_empty() {
            let counts: Vec<_> =
                formats.iter().map(|(name, count)| format!("{name} {count}")).collect();
            self.output.line(&format!("formats: {}", counts.join(", ")))?;
        }
        for omission in ignored {
            self.output.line(&omission.describe())?;
        }
        if incidents.is_empty() {
            return Ok(());
        }
        self.output.items(&incidents, incident::COLUMNS)
    }

    pub(super) fn has_only_omissions(&self) -> bool {
        self.totals.analyzed + self.totals.repeated == 0 && !self.totals.ignored.is_empty()
    }

    pub(super) fn warn_of_unknown_format(&self) {
        let Totals { analyzed, formats, .. } = &self.totals;
        let has_lines = *analyzed > 0 || self.has_only_omissions();
        if has_lines && formats.keys().all(|format| format == "text") {
            self.output
                .note("warning: no line was recognised; check --type and the format of the log");
        }
    }

    fn announce(&mut self, incident: IncidentSummary) -> io::Result<()> {
        let IncidentSummary { id, status, subject, score, reasons, last_at, .. } = &incident;
        let earlier = self.incidents.remove(id);
        let is_news =
            earlier.is_none_or(|known| known.status != *status || known.reasons != *reasons);
        if is_news && self.output.is_json() {
            self.output.json(&incident)?;
        } else if is_news {
            let reasons = reasons.join(", ");
            let line =
                format!("{last_at}  {id}  {}  {subject}  {score:.2}  {reasons}", status.name());
            self.output.line(&escaped(&line))?;
        }
        if self.incidents.len() >= REMEMBERED_MAX {
            self.incidents.pop_first();
        }
        if incident.status != IncidentStatus::Closed {
            self.incidents.insert(incident.id.clone(), incident);
        }
        Ok(())
    }
}

impl Omission {
    fn describe(&self) -> String {
        let IgnoredInBatch { field, reason, count, first_line } = &self.ignored;
        let part = field.as_deref().unwrap_or("line");
        escaped(&format!("{}:{first_line}: {part}: {reason} ({count} in all)", self.file))
    }
}
