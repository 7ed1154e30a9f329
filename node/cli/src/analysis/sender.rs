//! Sends batches of lines. Every request names its place in the log, so repeating it is safe.

use std::io;
use std::path::Path;
use std::time::Duration;

use client::analyses::{AnalyzedBatch, IgnoredInBatch, LogPosition, NewBatch};
use client::{Client, ClientError};
use serde_json::Value;

use super::fingerprint;
use super::lines::{LINE_BYTES_MAX, Line};
use super::report::{Mode, Report};
use super::rows::Rows;
use crate::failure::{Exit, Failure};
use crate::input;

const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The quota of a minute is waited for; that of a day or a month ends the command.
const LIMIT_WAIT_MAX: Duration = Duration::from_secs(90);

#[derive(Debug, thiserror::Error)]
pub(super) enum SendError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    Request(#[from] ClientError),
    #[error(transparent)]
    Print(io::Error),
}

impl SendError {
    /// Whether the source has lost earlier lines, as after a restore.
    pub(super) fn is_gap(&self) -> bool {
        matches!(self, Self::Request(error) if error.status() == Some(409))
    }

    pub(super) fn into_failure(self, path: &Path) -> Failure {
        match self {
            Self::Read(error) if error.kind() == io::ErrorKind::InvalidData => {
                Failure { exit: Exit::NotText, ..input::failure(path, error) }
            }
            Self::Read(error) => input::failure(path, error),
            Self::Request(error) => error.into(),
            Self::Print(error) => error.into(),
        }
    }
}

/// Consecutive lines of a log.
#[derive(Default)]
pub(super) struct Batch {
    /// The number of lines before these.
    pub(super) offset: u64,
    pub(super) values: Vec<Value>,
    bytes: usize,
    cut_lines: Vec<u64>,
}

impl Batch {
    pub(super) fn at(offset: u64) -> Self {
        Self { offset, ..Self::default() }
    }

    pub(super) fn push(&mut self, line: &Line, rows: &mut Rows) {
        self.bytes += line.text.len();
        self.values.push(rows.value(&line.text));
        if line.is_cut {
            self.cut_lines.push(self.end());
        }
    }

    /// The limits are those of a fingerprint, so that the first full batch of a log has its final id.
    pub(super) fn is_full(&self) -> bool {
        self.values.len() >= fingerprint::LINES_MAX || self.bytes >= fingerprint::BYTES_MAX
    }

    pub(super) fn end(&self) -> u64 {
        self.offset + self.values.len() as u64
    }

    /// Puts blank lines in the place of all earlier ones, for a log that goes on under a new id.
    pub(super) fn pad_to_start(&mut self) {
        let mut values = vec![Value::from(""); self.offset as usize];
        values.append(&mut self.values);
        self.values = values;
        self.offset = 0;
    }
}

pub(super) struct Sender {
    pub(super) client: Client,
    /// The fields that all requests share.
    pub(super) template: NewBatch,
    pub(super) report: Report,
}

impl Sender {
    /// Asks how many lines of a log the source has.
    pub(super) async fn position(&self, id: String) -> Result<LogPosition, ClientError> {
        let start = LogPosition { id, offset: 0 };
        let offset = self.request(&start, &[]).await?.offset.unwrap_or(0);
        Ok(LogPosition { offset, ..start })
    }

    /// Sends the lines of the batch that lie after `position`, and advances it.
    pub(super) async fn send(
        &mut self,
        file: &str,
        position: &mut LogPosition,
        batch: &Batch,
    ) -> Result<(), SendError> {
        let known = position.offset.min(batch.end()).saturating_sub(batch.offset);
        let (repeated, mut rest) = batch.values.split_at(known as usize);
        let repeated = repeated.iter().filter(|value| value.as_str() != Some(""));
        self.report.totals.repeated += repeated.count() as u64;
        for &first_line in batch.cut_lines.iter().filter(|line| **line > position.offset) {
            let reason = format!("cut after {LINE_BYTES_MAX} bytes");
            self.report.omit(file, IgnoredInBatch { field: None, reason, count: 1, first_line });
        }
        let mut size = rest.len();
        while !rest.is_empty() {
            size = size.min(rest.len());
            match self.request(position, &rest[..size]).await {
                Ok(result) => {
                    position.offset += size as u64;
                    rest = &rest[size..];
                    self.report.add(file, result).map_err(SendError::Print)?;
                }
                // Fewer lines may also fit the rest of a quota.
                Err(error) if matches!(error.status(), Some(402 | 413 | 429)) && size > 1 => {
                    size /= 2
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn request(
        &self,
        position: &LogPosition,
        lines: &[Value],
    ) -> Result<AnalyzedBatch, ClientError> {
        let mut batch = self.template.clone();
        batch.lines = lines.to_vec();
        batch.log = Some(position.clone());
        loop {
            let error = match Box::pin(self.client.analyze_batch(&batch)).await {
                Ok(answer) => return Ok(answer.body),
                Err(error) => error,
            };
            let Some(pause) = pause_after(&error, self.report.mode) else { return Err(error) };
            self.report.output.note(&format!("{error}; trying again in {} s", pause.as_secs()));
            tokio::time::sleep(pause).await;
        }
    }
}

fn pause_after(error: &ClientError, mode: Mode) -> Option<Duration> {
    let is_outage = match error.problem() {
        Some(problem) if problem.status == 429 => {
            let usual = (problem.code != "quota_exceeded").then_some(RETRY_PAUSE);
            let pause = problem.retry_after.or(usual)?.max(Duration::from_secs(1));
            return (pause <= LIMIT_WAIT_MAX).then_some(pause);
        }
        Some(problem) => {
            problem.status >= 500
                || problem.status == 408
                || problem.code == "idempotency_in_progress"
        }
        None => matches!(error, ClientError::Transport { .. }),
    };
    (is_outage && mode == Mode::Follow).then_some(RETRY_PAUSE)
}
