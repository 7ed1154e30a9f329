//! Pipelines and their runs as they are stored. They are in this crate because a schedule starts runs; the feature
//! `pipelines` has their routes and carries them out.

use api::pipelines::{
    PipelineRun, PipelineStep, RunStatus, RunStep, RunSummary, StepCounts, StepType,
};
use api::records::{Resource, Versioned};
use protocol::documents::{ExternalId, Lineage};
use protocol::id::RunId;
use protocol::jobs::Blob;
use protocol::limits::BillingContext;
use protocol::records::timers::{Action, Queue, Timer};
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey};
use protocol::{Digest, JobId, KeyId, Time, runs};
use serde::{Deserialize, Serialize};

use crate::copies::Copies;

mod input;

pub use input::{Input, InputKind, NewInput, dated, spelling, url};

/// A run is deleted so long after its end.
const KEPT_MS: u64 = 30 * 86_400_000;

/// A pipeline as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Pipeline {
    pub name: RecordKey,
    pub steps: Vec<PipelineStep>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overlap: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_limit_s: Option<u64>,
    /// Hashes of the quarantined texts that its scans let pass, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<String>,
}

impl Collection for Pipeline {
    const NAME: &'static str = "pipelines";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 200;

    fn key(&self) -> RecordKey {
        self.name.clone()
    }
}

impl Resource for Pipeline {
    type Shown = api::pipelines::Pipeline;

    fn show(self, versioned: Versioned) -> Self::Shown {
        api::pipelines::Pipeline {
            name: self.name.to_string(),
            steps: self.steps,
            overlap: self.overlap,
            time_limit_s: self.time_limit_s,
            versioned,
        }
    }
}

/// A run as it is stored. It has a copy of the steps, so a change of its pipeline does not affect it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Run {
    pub id: RecordKey,
    pub pipeline: RecordKey,
    pub schedule: Option<RecordKey>,
    /// The API key whose limits and usage count the work; `None` for an operator.
    pub key: Option<KeyId>,
    pub date: String,
    /// It waits for other runs of its source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_queued: bool,
    /// Set when it leaves the queue; see [`protocol::documents::Trail`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recipe: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<RecordKey>,
    /// Names the runs that wait for each other: those of one pipeline with the same URLs, of any day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<RecordKey>,
    /// When it last left the queue. Its time limit counts from then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun_at: Option<Time>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_limit_s: Option<u64>,
    /// The counts of its stores.
    #[serde(default)]
    pub written: RunSummary,
    #[serde(default)]
    pub guard: Guard,
    /// Why it has failed, if no step says so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// `None` once it is erased, with the documents of all jobs of the run.
    pub input: Option<Input>,
    /// The size of the input, for the estimates of later runs.
    pub units: u32,
    pub status: RunStatus,
    pub steps: Vec<Step>,
    /// The documents that it has [stored](crate::copies::Stored), as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<Blob>,
    /// The time of its next work; `None` if only the end of a job brings some.
    pub due: Option<Time>,
    pub created_at: Time,
    pub ended_at: Option<Time>,
}

/// The guard against deleting much at once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Guard {
    #[default]
    Armed,
    Tripped,
    Lifted,
}

/// The state of one step of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Step {
    pub definition: PipelineStep,
    pub status: RunStatus,
    /// An attempt has several, one after the other, if its documents do not fit into one.
    pub jobs: Vec<RecordKey>,
    /// The place in `jobs` at which a crawl last began anew; the last one if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_job: Option<usize>,
    /// The results of its last job are not counted yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_uncounted: bool,
    /// The documents that its jobs have had no room for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rest: Option<Rest>,
    /// The progress of a crawl that needs further jobs, as JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frontier: Option<Blob>,
    /// Attempts that have ended.
    pub attempts: u32,
    pub counts: StepCounts,
    /// Lines of [`api::pipelines::RejectedDocument`].
    pub rejected: Option<Blob>,
    /// The ids of its unchanged pages, one JSON string in each line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchanged: Option<Blob>,
    /// The price of its jobs that have ended.
    #[serde(default)]
    pub cost_micros: u64,
    pub error: Option<String>,
    /// It has failed because it rejected too many documents, and for no other reason.
    pub is_stopped_by_gate: bool,
    pub not_before: Time,
    /// Refusals in a row, which lengthen the pause.
    pub waits: u32,
    /// The generation of the vector index that it builds, and its recall.
    pub generation: Option<u64>,
    pub recall: Option<f32>,
    pub started_at: Option<Time>,
    pub ended_at: Option<Time>,
}

/// The place among the documents of a step at which its next job begins.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Rest {
    pub part: usize,
    /// Within the part.
    pub document: usize,
    /// Only documents that have failed are taken.
    pub is_retry: bool,
}

impl Run {
    /// A run that is due at once. `date` replaces `{date}` in its URLs.
    #[must_use]
    pub fn new(pipeline: Pipeline, input: Input, key: Option<KeyId>, date: String) -> Self {
        let now = base::clock::now();
        let is_fetched =
            matches!(input.kind, InputKind::Nothing | InputKind::OneUrl | InputKind::Urls);
        let queue = (is_fetched && !pipeline.overlap).then(|| {
            let urls =
                String::from_iter(input.parts.iter().map(|part| part.input.digest.to_string()));
            RecordKey::of_id(Digest::blake3(format!("{}\n{urls}", pipeline.name)))
        });
        Self {
            id: RecordKey::of_id(RunId(base::clock::new_id().as_u128())),
            pipeline: pipeline.name,
            schedule: None,
            key,
            date,
            is_queued: false,
            recipe: None,
            site: None,
            queue,
            begun_at: None,
            time_limit_s: pipeline.time_limit_s,
            written: RunSummary::default(),
            guard: Guard::Armed,
            error: None,
            units: input.parts.iter().map(|part| part.documents).sum(),
            input: Some(input),
            status: RunStatus::Running,
            steps: pipeline.steps.into_iter().map(Step::new).collect(),
            stored: None,
            due: Some(now),
            created_at: now,
            ended_at: None,
        }
    }

    /// Ends the run and its open steps. Its next work erases its inputs.
    pub fn cancel(&mut self, now: Time) {
        let is_open = |status| matches!(status, RunStatus::Pending | RunStatus::Running);
        for step in self.steps.iter_mut().filter(|step| is_open(step.status)) {
            step.status = RunStatus::Cancelled;
        }
        self.is_queued = false;
        self.status = RunStatus::Cancelled;
        self.ended_at.get_or_insert(now);
        self.due = Some(now);
    }

    /// The link between its jobs and the documents that it has stored.
    #[must_use]
    pub fn copies(&self) -> Copies {
        let mut stores = self.steps.iter().filter(|step| step.definition.kind == StepType::Store);
        Copies {
            run: self.id.clone(),
            jobs: self.steps.iter().flat_map(|step| step.jobs.clone()).collect(),
            documents: self.stored,
            is_complete: stores.all(|step| step.status == RunStatus::Completed),
        }
    }

    /// The keys of the [`ExternalId`]s under which its steps store the input with this id.
    #[must_use]
    pub fn external_keys(&self, id: &str) -> Vec<RecordKey> {
        let stores = self.steps.iter().filter(|step| step.definition.kind == StepType::Store);
        let key = |step: &Step| {
            let collection = step.definition.options.collection.as_deref();
            ExternalId::record(collection.and_then(|it| RecordKey::parse(it).ok()).as_ref(), id).key
        };
        stores.map(key).collect()
    }

    /// The index entry of the runs of a pipeline.
    #[must_use]
    pub fn of_pipeline(value: RecordKey) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("pipeline"), value }
    }

    /// The index entry of the running runs of a queue.
    #[must_use]
    pub fn in_queue(value: RecordKey) -> IndexEntry {
        IndexEntry { index: RecordKey::constant("queue"), value }
    }

    /// Its steps that fetch or read its input.
    pub fn readers(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| {
            step.definition.needs.is_empty()
                && matches!(step.definition.kind, StepType::Crawl | StepType::Extract)
        })
    }

    #[must_use]
    pub fn summary(&self) -> RunSummary {
        let mut summary = self.written;
        for Step { counts, cost_micros, .. } in &self.steps {
            summary.unchanged += counts.unchanged;
            summary.quarantined += counts.quarantined;
            summary.failed += counts.failed;
            summary.not_reached += counts.not_reached;
            summary.cost_micros += cost_micros;
        }
        summary
    }

    #[must_use]
    pub fn billing(&self) -> BillingContext {
        BillingContext { key: self.key, slot: None }
    }

    /// The run as the API shows it, without the progress of its open jobs.
    #[must_use]
    pub fn shown(&self) -> PipelineRun {
        PipelineRun {
            id: self.id.to_string(),
            pipeline: self.pipeline.to_string(),
            status: self.status,
            queued: self.is_queued,
            error: self.error.clone().or_else(|| {
                self.steps.iter().find(|step| step.status == RunStatus::Failed)?.error.clone()
            }),
            summary: self.summary(),
            steps: self.steps.iter().map(Step::shown).collect(),
            schedule_id: self.schedule.as_ref().map(ToString::to_string),
            date: self.date.clone(),
            created_at: self.created_at.to_string(),
            ended_at: self.ended_at.map(|at| at.to_string()),
            estimated_end_at: None,
        }
    }
}

impl Step {
    fn new(definition: PipelineStep) -> Self {
        Self {
            definition,
            status: RunStatus::Pending,
            jobs: Vec::new(),
            first_job: None,
            is_uncounted: false,
            rest: None,
            frontier: None,
            attempts: 0,
            counts: StepCounts::default(),
            rejected: None,
            unchanged: None,
            cost_micros: 0,
            error: None,
            is_stopped_by_gate: false,
            not_before: Time(0),
            waits: 0,
            generation: None,
            recall: None,
            started_at: None,
            ended_at: None,
        }
    }

    fn blobs(&self) -> impl Iterator<Item = Blob> {
        [self.rejected, self.unchanged, self.frontier].into_iter().flatten()
    }

    /// The jobs of all attempts.
    pub fn job_ids(&self) -> impl DoubleEndedIterator<Item = JobId> {
        self.jobs.iter().filter_map(|id| JobId::parse(id.as_str()).ok())
    }

    /// The job for which it waits.
    #[must_use]
    pub fn open_job(&self) -> Option<JobId> {
        self.job_ids().next_back().filter(|_| self.status == RunStatus::Running)
    }

    fn shown(&self) -> RunStep {
        RunStep {
            name: self.definition.name.clone(),
            kind: self.definition.kind,
            needs: self.definition.needs.clone(),
            status: self.status,
            job_id: self.jobs.last().map(ToString::to_string),
            attempts: self.attempts + u32::from(self.status == RunStatus::Running),
            counts: self.counts,
            error: self.error.clone(),
            recall: self.recall,
            started_at: self.started_at.map(|at| at.to_string()),
            ended_at: self.ended_at.map(|at| at.to_string()),
        }
    }
}

impl Collection for Run {
    const NAME: &'static str = runs::COLLECTION;
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 50_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let awaited = self.steps.iter().filter_map(Step::open_job).map(runs::awaiting);
        let queue =
            self.queue.clone().filter(|_| self.status == RunStatus::Running).map(Self::in_queue);
        awaited
            .chain([Self::of_pipeline(self.pipeline.clone())])
            .chain(queue)
            .chain(self.site.clone().map(Lineage::of_site))
            .collect()
    }

    fn blobs(&self) -> Vec<Blob> {
        let parts = self.input.iter().flat_map(|input| &input.parts).map(|part| part.input);
        parts.chain(self.steps.iter().flat_map(Step::blobs)).chain(self.stored).collect()
    }

    fn timer(&self) -> Option<Timer> {
        if self.input.is_none() {
            return Some(RecordId::of::<Self>(self.key()).expiry(self.ended_at?.plus_ms(KEPT_MS)));
        }
        self.due.map(|due| Timer { due, action: Action::Wake(Queue::Runs) })
    }
}

impl Resource for Run {
    type Shown = PipelineRun;

    fn show(self, _: Versioned) -> PipelineRun {
        self.shown()
    }
}
