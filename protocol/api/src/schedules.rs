//! Schedules and their runs in the HTTP API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::Versioned;

/// The fields that schedules and watches share.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Recurrence {
    pub id: String,
    /// `active`, `paused`, or `ended` after the last tick.
    pub status: String,
    pub next_run_at: Option<String>,
    /// The user who has made it, or to whom it was handed over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// A job that is submitted again and again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Schedule {
    #[serde(flatten)]
    pub recurrence: Recurrence,
    pub cron: Option<String>,
    pub every_s: Option<u64>,
    pub time_zone: String,
    /// `none`, `last` or `all`.
    pub catch_up: String,
    /// The type of its jobs, or `pipeline`.
    pub job_type: String,
    pub job_name: Option<String>,
    /// The pipeline that it runs in place of a job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pipeline: Option<String>,
    /// Past ticks that a backfill has yet to start.
    #[serde(default)]
    pub backfill_pending: usize,
    /// Verifies the callbacks of its jobs. Only the response to a request with the job has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub callback_secret: Option<String>,
    /// Jobs that it has submitted.
    pub submitted: u64,
    /// Ticks without a job: too late, or refused.
    pub missed: u64,
}

/// The outcome of a tick, or of consecutive missed ticks.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleRun {
    pub schedule_id: String,
    /// `submitted`, `missed` or `refused`.
    pub status: String,
    /// The first of its ticks.
    pub due_at: String,
    /// 0 for a run on request.
    pub ticks: u64,
    pub job_id: Option<String>,
    /// The run, if the schedule has a pipeline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_id: Option<String>,
    /// Why the job was refused, or why a tick was missed that was not late.
    pub error: Option<String>,
    pub created_at: String,
}
