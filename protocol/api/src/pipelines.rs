//! Pipelines, their runs, and the lineage of documents in the HTTP API. Steps and counts are also stored, so their
//! field names are data.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::extract::Render;
use crate::files::Unread;
use crate::records::Versioned;

/// The work of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StepType {
    Extract,
    Crawl,
    Scan,
    Anonymize,
    Store,
    Embed,
    RebuildIndex,
}

impl StepType {
    /// Every type with its name in the API, in order.
    pub const NAMES: [(&str, Self); 7] = [
        ("extract", Self::Extract),
        ("crawl", Self::Crawl),
        ("scan", Self::Scan),
        ("anonymize", Self::Anonymize),
        ("store", Self::Store),
        ("embed", Self::Embed),
        ("rebuild_index", Self::RebuildIndex),
    ];

    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize].0
    }
}

/// The options of a step. Each type takes some of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StepOptions {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_delay_s: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_failed_percent: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_quarantined_percent: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_depth: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_pages: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclude: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sitemaps: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frames: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub render: Option<Render>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow_partial: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub depth: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entities: Option<Vec<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub collection: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restricted: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prune: Option<bool>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_deleted_percent: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
}

/// A step of a pipeline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PipelineStep {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: StepType,
    /// The steps that must complete first. A step without any gets the input of the run.
    pub needs: Vec<String>,
    pub options: StepOptions,
}

/// Steps that documents pass one after the other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Pipeline {
    pub name: String,
    pub steps: Vec<PipelineStep>,
    /// Whether runs with the same URLs may run at the same time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overlap: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_limit_s: Option<u64>,
    #[serde(flatten)]
    pub versioned: Versioned,
}

/// The state of a run, or of one of its steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RunStatus {
    /// Only of a step: it waits for other steps, for a limit or for its next attempt.
    Pending,
    Running,
    Completed,
    Failed,
    Cancelled,
}

/// The documents of a step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StepCounts {
    pub total: u32,
    /// Documents with a result, also quarantined ones.
    pub done: u32,
    pub failed: u32,
    /// Known when a scan has ended.
    pub quarantined: u32,
    /// Documents with a result of whose source parts were not read. Their lineage names the parts.
    pub partly_read: u32,
    /// Of a reading step: pages that are stored as they are, which skip all later steps and are not in `done`.
    #[serde(default)]
    pub unchanged: u32,
    /// Pages that a limit has kept a crawl from. They are not in `total`.
    #[serde(default)]
    pub not_reached: u32,
}

/// A step in one run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RunStep {
    pub name: String,
    #[serde(rename = "type")]
    pub kind: StepType,
    pub needs: Vec<String>,
    pub status: RunStatus,
    /// The job of the latest attempt; `null` for a step without one.
    pub job_id: Option<String>,
    pub attempts: u32,
    pub counts: StepCounts,
    /// Why the step has failed, or why it waits.
    pub error: Option<String>,
    /// The recall that a `rebuild_index` has measured.
    pub recall: Option<f32>,
    #[schema(format = DateTime)]
    pub started_at: Option<String>,
    #[schema(format = DateTime)]
    pub ended_at: Option<String>,
}

/// One run of a pipeline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PipelineRun {
    pub id: String,
    pub pipeline: String,
    /// `running`, `completed`, `failed` or `cancelled`.
    pub status: RunStatus,
    /// It is running, and waits for other runs with the same URLs.
    #[serde(default)]
    pub queued: bool,
    /// Why it has failed.
    #[serde(default)]
    pub error: Option<String>,
    #[serde(default)]
    pub summary: RunSummary,
    pub steps: Vec<RunStep>,
    /// The schedule that has started it.
    pub schedule_id: Option<String>,
    /// The day that replaces `{date}` in its URLs.
    pub date: String,
    #[schema(format = DateTime)]
    pub created_at: String,
    #[schema(format = DateTime)]
    pub ended_at: Option<String>,
    /// Only when one running run is read, and a rate is known for each of its open steps.
    #[schema(format = DateTime)]
    pub estimated_end_at: Option<String>,
}

/// The effect of a run on its documents.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunSummary {
    pub created: u32,
    pub changed: u32,
    pub unchanged: u32,
    pub deleted: u32,
    /// Not stored, because a later run has read the same URLs.
    pub superseded: u32,
    pub quarantined: u32,
    pub failed: u32,
    pub not_reached: u32,
    /// The price of its jobs that have ended, in millionths of the currency.
    pub cost_micros: u64,
}

/// The response to a release.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReleasedDocuments {
    pub released: u32,
}

/// A document that a step has not passed on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RejectedDocument {
    pub step: String,
    pub id: String,
    /// The name of its uploaded file.
    pub file: Option<String>,
    /// `quarantined`, `failed` or `not_reached`.
    pub status: String,
    pub reason: String,
    /// The sentences for which it is quarantined.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passages: Vec<String>,
    /// Of the quarantined text. A release holds for this text only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sha256: Option<String>,
}

/// The origin of a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DocumentLineage {
    /// The URL, name of a file or id with which it entered a run. Without a run, its `external_id` or the name of its file.
    pub source: Option<String>,
    pub pipeline: Option<String>,
    pub run_id: Option<String>,
    pub steps: Vec<LineageStep>,
    /// The parts of the source that were left out.
    pub unread: Vec<Unread>,
}

/// One step on the way of a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LineageStep {
    /// The type of a step of a pipeline, or `edit` for all later changes of the text.
    #[serde(rename = "type")]
    pub kind: String,
    pub job_id: Option<String>,
    pub model: Option<String>,
    pub input_sha256: String,
    /// That of the text after the step.
    pub output_sha256: String,
}

/// The expected end of a job.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct JobEstimate {
    /// `null` for a job that has ended or is paused, for a crawl, and while no rate is known.
    #[schema(format = DateTime)]
    pub estimated_end_at: Option<String>,
    /// The documents that the estimate counts: those of the job without a result, and before its first result the
    /// tenant's whole queue.
    pub documents_left: u64,
    pub documents_per_s: Option<f64>,
}
