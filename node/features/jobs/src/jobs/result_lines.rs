//! Reads the records of finished tasks, one per line, and filters them.

use std::borrow::Cow;
use std::io;

use actors::cache::ScoredText;
use actors::task_lines::{self, ResultSource};
use blobs::BlobError;
use bytes::Bytes;
use protocol::jobs::{Blob, Job, TaskState};
use protocol::{GroupId, TenantId};
use serde::Deserialize;
use serde::de::IgnoredAny;
use web::app::App;
use web::boxed;
use web::query::Parameters;

use super::short_text;

/// A finished task: with a result, or failed and only with its input.
#[derive(Debug, Clone)]
pub enum Ended {
    Done(Blob),
    Failed { input: Blob, attempt: u32, why: String },
}

impl Ended {
    /// The task with this number, if it has finished.
    pub(super) fn of(job: &Job, number: u32) -> Option<Self> {
        let task = job.tasks.get(number as usize)?;
        match task.state {
            TaskState::Done(result) => Some(Self::Done(result.output)),
            TaskState::Failed => {
                let input = task.input;
                let attempt = task.attempt;
                let cause = job.cause_of(number).map(ToString::to_string);
                let why = cause.unwrap_or_else(|| format!("no result after {attempt} attempts"));
                Some(Self::Failed { input, attempt, why })
            }
            TaskState::Queued | TaskState::Leased(_) => None,
        }
    }
}

/// Finished tasks, each with the number of its first document and the number after its last.
pub fn ended(job: &Job) -> impl Iterator<Item = (u32, u32, Ended)> {
    let mut first = 0;
    (0..).zip(&job.tasks).filter_map(move |(number, task)| {
        let at = first;
        first += task.documents;
        Some((at, first, Ended::of(job, number)?))
    })
}

/// Reads the blobs of one job.
#[derive(Debug, Clone)]
pub struct Reader {
    app: App,
    group: GroupId,
    tenant: TenantId,
    /// The model that records of documents without a result name.
    source: ResultSource,
}

impl Reader {
    pub fn new(app: &App, group: GroupId, tenant: TenantId, job: &Job) -> Self {
        let own = || {
            let map = app.system.host.map().borrow().clone()?;
            let (name, _) = map.models.find(job.lifecycle.spec.model?)?;
            Some(ResultSource::of_none(name))
        };
        let source = own().unwrap_or_else(|| app.system.slots.source().clone());
        Self { app: app.clone(), group, tenant, source }
    }

    pub(super) async fn blob(&self, blob: Blob) -> Result<Bytes, BlobError> {
        self.app.system.blobs.get(self.group, self.tenant, blob).await
    }

    /// The records of a task.
    #[boxed]
    pub async fn records(&self, ended: Ended) -> Result<Bytes, BlobError> {
        let (input, attempt, why) = match ended {
            Ended::Done(output) => return self.blob(output).await,
            Ended::Failed { input, attempt, why } => (input, attempt, why),
        };
        let content = self.blob(input).await?;
        let documents = task_lines::read(&content).map_err(io::Error::other)?;
        let failed = |document: &task_lines::Document| {
            let sha256 = protocol::Digest::of(&document.content);
            let scored = ScoredText { sha256, result: Err(why.clone()), cached: false };
            self.source.record(document.id.clone(), scored, attempt)
        };
        Ok(task_lines::lines(documents.iter().map(failed)))
    }

    /// The records of a task that match a filter.
    pub(super) async fn matching(
        &self,
        ended: Ended,
        filter: &ResultFilter,
    ) -> Result<Bytes, BlobError> {
        if !filter.can_match(&ended) {
            return Ok(Bytes::new());
        }
        let content = self.records(ended).await?;
        if filter.is_empty() {
            return Ok(content);
        }
        let mut kept = Vec::new();
        for line in lines(&content) {
            if filter.wants(line)? {
                kept.extend_from_slice(line);
                kept.push(b'\n');
            }
        }
        Ok(kept.into())
    }
}

/// The lines of a blob.
pub fn lines(content: &[u8]) -> impl Iterator<Item = &[u8]> {
    content.split(|&byte| byte == b'\n').filter(|line| !line.is_empty())
}

/// The fields of a record that filters and totals need. Reading only these takes a fraction of the time.
#[derive(Debug, Deserialize)]
pub struct Outline<'a> {
    #[serde(borrow)]
    pub(super) doc_id: Cow<'a, str>,
    #[serde(borrow)]
    status: Cow<'a, str>,
    /// Absent for a failed document, and for a model without a verdict.
    #[serde(default)]
    pub(super) risk: Option<u8>,
    #[serde(default)]
    pub(super) quarantine: Option<bool>,
    #[serde(default)]
    pub(super) reasons: Vec<String>,
    #[serde(default)]
    pub(super) unread: Vec<IgnoredAny>,
}

impl<'a> Outline<'a> {
    pub(super) fn read(line: &'a [u8]) -> io::Result<Self> {
        serde_json::from_slice(line).map_err(io::Error::other)
    }
}

/// Filter of results. A missing field is no condition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ResultFilter {
    status: Option<&'static str>,
    reason: Option<String>,
    risk_from: Option<u8>,
    quarantine: Option<bool>,
}

impl ResultFilter {
    /// Reads `?status=&reason=&risk_from=&quarantine=`.
    pub(super) fn read(parameters: &mut Parameters<'_>) -> Self {
        let risk_from = parameters.integer("risk_from", 0..=100);
        Self {
            status: parameters.one_of("status", &[("done", "done"), ("failed", "failed")]),
            reason: parameters.parsed("reason", short_text),
            risk_from: risk_from.map(|risk| risk as u8),
            quarantine: parameters.one_of("quarantine", &[("true", true), ("false", false)]),
        }
    }

    fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether a record of the task can match. It saves reading the documents of dead letters, which have no verdict.
    pub(super) fn can_match(&self, ended: &Ended) -> bool {
        let Self { status, reason, risk_from, quarantine } = self;
        let has_verdict = reason.is_some() || risk_from.is_some() || quarantine.is_some();
        matches!(ended, Ended::Done(_)) || !has_verdict && *status != Some("done")
    }

    /// Whether a record matches.
    pub(super) fn wants(&self, line: &[u8]) -> io::Result<bool> {
        if self.is_empty() {
            return Ok(true);
        }
        let Outline { status, risk, quarantine, reasons, .. } = Outline::read(line)?;
        let has = |wanted: &str| reasons.iter().any(|reason| is_of(reason, wanted));
        Ok(self.status.is_none_or(|wanted| status == wanted)
            && self.reason.as_deref().is_none_or(has)
            && self.risk_from.is_none_or(|from| risk.is_some_and(|risk| risk >= from))
            && self.quarantine.is_none_or(|wanted| quarantine == Some(wanted)))
    }
}

/// Whether a reason is the wanted one or a kind of it: `pii.email` is of `pii`.
fn is_of(reason: &str, wanted: &str) -> bool {
    let rest = reason.strip_prefix(wanted);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', ' ']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_selects_records_by_each_of_its_fields() {
        let found = r#"{"doc_id":"a\"","status":"done","risk":70,"quarantine":true,"reasons":["pii.email","jailbreak via base64"],"attempt":1}"#;
        let failed = r#"{"doc_id":"b","status":"failed","attempt":1,"error":"why"}"#;
        let check = |filter: ResultFilter, wanted: [bool; 2]| {
            let got = [found, failed].map(|line| filter.wants(line.as_bytes()).unwrap());
            assert_eq!(got, wanted, "{filter:?}");
        };
        let none = ResultFilter::default;
        let of = |reason: &str| ResultFilter { reason: Some(reason.to_owned()), ..none() };
        check(none(), [true, true]);
        check(ResultFilter { status: Some("failed"), ..none() }, [false, true]);
        check(ResultFilter { risk_from: Some(70), ..none() }, [true, false]);
        check(ResultFilter { risk_from: Some(71), ..none() }, [false, false]);
        check(ResultFilter { risk_from: Some(0), ..none() }, [true, false]);
        check(ResultFilter { quarantine: Some(false), ..none() }, [false, false]);
        for reason in ["pii", "pii.email", "jailbreak", "jailbreak via base64"] {
            check(of(reason), [true, false]);
        }
        for reason in ["pi", "pii.e", "email", "base64", "PII"] {
            check(of(reason), [false, false]);
        }
        assert!(of("pii").wants(b"nonsense").is_err());
    }
}
