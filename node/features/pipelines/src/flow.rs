//! The documents that reach a step. They are read from the jobs of the steps before it, one task at a time.
//!
//! Invariant: a document that any earlier step has rejected reaches no later one, and none reaches a step twice. The
//! order is the same in each reading, so a step can continue after a count.

use std::collections::{HashMap, HashSet, VecDeque};

use actors::task_lines::{self, Carried, Document};
use api::jobs::Record;
use api::pipelines::{RejectedDocument, StepType};
use jobs::result_lines::lines;
use jobs::runs::{InputKind, Run, Step, dated};
pub(crate) use pages::workloads::cause::Cause;
use pages::workloads::reading::{PageText, title_in};
use protocol::documents::Stage;
use protocol::jobs::{Blob, Job, Status, Task, TaskState};
use protocol::{Digest, JobId, TenantId};
use serde::de::DeserializeOwned;
use web::app::App;
use web::error::{Code, Problem, internal};
use web::reads;

use crate::graph::{Graph, Source};

pub(crate) const NOT_REACHED: &str = "not_reached";

/// A reader of the documents that reach one step.
#[derive(Debug)]
pub(crate) struct Flow<'a> {
    app: &'a App,
    tenant: TenantId,
    /// The day of the run, if its input is URLs.
    date: Option<&'a str>,
    parts: VecDeque<Part>,
    /// The ids of the documents that were rejected or have been read.
    passed: HashSet<String>,
    /// Whether two parts may have the same document.
    may_repeat: bool,
}

#[derive(Clone, Debug)]
enum Part {
    Input(Blob),
    Results { kind: StepType, job: JobId, task: Task },
}

/// A document of a job, and its result or the reason why it has none.
pub(crate) type Outcome = (Document, Result<Record, String>);

impl<'a> Flow<'a> {
    pub(crate) async fn new(
        app: &'a App,
        tenant: TenantId,
        run: &'a Run,
        at: usize,
    ) -> Result<Self, Problem> {
        let graph = Graph::of(run);
        let input = run.input.as_ref().ok_or_else(|| internal(()))?;
        let mut passed = HashSet::new();
        for earlier in graph.before(at) {
            let all = rejected(app, tenant, &run.steps[earlier]).await?.into_iter();
            // Another crawl may have reached the page.
            passed.extend(all.filter(|it| it.status != NOT_REACHED).map(|it| it.id));
        }
        let mut parts = VecDeque::new();
        for source in graph.sources(at) {
            let Source::Step(source) = source else {
                parts.extend(input.parts.iter().map(|part| Part::Input(part.input)));
                continue;
            };
            let step = &run.steps[source];
            let kind = step.definition.kind;
            // Each attempt of a crawl begins anew.
            let last = step.jobs.len().saturating_sub(1);
            let replaced = if kind == StepType::Crawl { step.first_job.unwrap_or(last) } else { 0 };
            for id in step.job_ids().skip(replaced) {
                let tasks = job(app, tenant, id).await?.tasks;
                parts.extend(tasks.into_iter().map(|task| Part::Results { kind, job: id, task }));
            }
        }
        let date =
            matches!(input.kind, InputKind::OneUrl | InputKind::Urls).then_some(run.date.as_str());
        let may_repeat = !matches!(graph.sources(at)[..], [Source::Step(_)]);
        Ok(Self { app, tenant, date, parts, passed, may_repeat })
    }

    /// Has the effect of so many calls of [`Self::next`].
    pub(crate) async fn skip(&mut self, parts: usize) -> Result<(), Problem> {
        for _ in 0..parts {
            if self.may_repeat {
                self.next().await?;
            } else {
                self.parts.pop_front();
            }
        }
        Ok(())
    }

    /// The next documents, which may be none; `None` after the last.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<Document>>, Problem> {
        let Some(part) = self.parts.pop_front() else { return Ok(None) };
        let mut documents = self.read(part).await?;
        documents.retain(|document| self.passed.insert(document.id.clone()));
        Ok(Some(documents))
    }

    /// For each document, the stages of all branches that lead to the step, in the order of their jobs.
    pub(crate) async fn stages(&self) -> Result<HashMap<String, Vec<Stage>>, Problem> {
        let mut all = HashMap::<String, Vec<Stage>>::new();
        for part in self.parts.clone() {
            let documents = self.read(part).await?.into_iter();
            for Document { id, carried, .. } in documents.filter(|it| !self.passed.contains(&it.id))
            {
                let stages = all.entry(id).or_default();
                stages.extend(carried.unwrap_or_default().stages);
                stages.sort_by(|a, b| a.job.cmp(&b.job));
                stages.dedup();
            }
        }
        Ok(all)
    }

    async fn read(&self, part: Part) -> Result<Vec<Document>, Problem> {
        match part {
            Part::Input(blob) => {
                let mut documents: Vec<Document> = parsed(self.app, self.tenant, blob).await?;
                if let Some(date) = self.date {
                    documents.iter_mut().for_each(|it| {
                        *it = Document::new(dated(&it.id, date), dated(&it.id, date))
                    });
                }
                Ok(documents)
            }
            Part::Results { kind, job, task } => {
                let outcomes = outcomes(self.app, self.tenant, kind, task, "").await?.into_iter();
                Ok(outcomes
                    .filter_map(|(document, result)| Some(after(kind, job, document, result.ok()?)))
                    .collect())
            }
        }
    }
}

/// A document as a step passes it on.
fn after(kind: StepType, job: JobId, document: Document, record: Record) -> Document {
    let Document { id, mut content, carried, .. } = document;
    let Carried { mut title, file, mut stages, mut read_at, .. } = *carried.unwrap_or_default();
    let mut input_sha256 = record.provenance.sha256;
    if let Some(page) = record.extraction {
        PageText { title, content } = PageText::of(&page);
        let fetched_at = page.source.fetched_at.as_deref().and_then(|at| web::query::time(at).ok());
        read_at = fetched_at.or(read_at);
        input_sha256 = page.source.sha256;
    }
    if let Some(anonymized) = record.anonymized {
        content = anonymized.text;
        title = title.map(|title| title_in(&content, title));
    }
    stages.push(Stage {
        kind: kind.name().to_owned(),
        job: Some(job.to_string()),
        model: Some(record.provenance.model.to_string()),
        input_sha256,
        output_sha256: Digest::of(&content).to_string(),
    });
    let carried = Some(Box::new(Carried { title, file, stages, read_at, reading: None }));
    Document { unread: record.unread, carried, ..Document::new(id, content) }
}

/// The documents of a task with their results. `why` is the reason of those in a task without any.
pub(crate) async fn outcomes(
    app: &App,
    tenant: TenantId,
    kind: StepType,
    task: Task,
    why: &str,
) -> Result<Vec<Outcome>, Problem> {
    let TaskState::Done(result) = task.state else {
        let documents: Vec<Document> = parsed(app, tenant, task.input).await?;
        return Ok(documents.into_iter().map(|document| (document, Err(why.to_owned()))).collect());
    };
    let records: Vec<Record> = parsed(app, tenant, result.output).await?;
    let documents = match kind == StepType::Crawl {
        true => records.iter().map(|it| Document::new(it.doc_id.clone(), String::new())).collect(),
        false => task_lines::read(&app.system.blobs.of(tenant).get(task.input).await?)
            .map_err(internal)?,
    };
    if !documents.iter().map(|it| &it.id).eq(records.iter().map(|it| &it.doc_id)) {
        return Err(internal(()));
    }
    let checked = |record: Record| match record.status.as_str() {
        "done" if kind == StepType::Scan && record.verdict.is_none() => {
            Err("the model gives no verdict".to_owned())
        }
        "done" => Ok(record),
        _ => Err(record.error.unwrap_or_default()),
    };
    Ok(documents.into_iter().zip(records.into_iter().map(checked)).collect())
}

/// Why a task of a job that has ended has no result.
pub(crate) fn why_unfinished(job: &Job, task: u32) -> String {
    match job.cause_of(task) {
        Some(cause) if job.status != Status::Cancelled => cause.to_string(),
        _ => format!("the job is {}", job.status.name()),
    }
}

/// The documents that a step has not passed on.
pub(crate) async fn rejected(
    app: &App,
    tenant: TenantId,
    step: &Step,
) -> Result<Vec<RejectedDocument>, Problem> {
    let Some(blob) = step.rejected else { return Ok(Vec::new()) };
    parsed(app, tenant, blob).await
}

/// The items of a blob with one on each line.
pub(crate) async fn parsed<T: DeserializeOwned>(
    app: &App,
    tenant: TenantId,
    blob: Blob,
) -> Result<Vec<T>, Problem> {
    let content = app.system.blobs.of(tenant).get(blob).await?;
    lines(&content).map(|line| serde_json::from_slice(line).map_err(internal)).collect()
}

/// The job of a step. Its deletion fails the step that reads it.
pub(crate) async fn job(app: &App, tenant: TenantId, id: JobId) -> Result<Job, Problem> {
    let deleted =
        || Problem::new(Code::Gone).detail(format!("the job {id} is deleted: start a new run"));
    job_if_kept(app, tenant, id).await?.ok_or_else(deleted)
}

pub(crate) async fn job_if_kept(
    app: &App,
    tenant: TenantId,
    id: JobId,
) -> Result<Option<Job>, Problem> {
    match app.fetch(reads::job(tenant, id)).await {
        Err(problem) if problem.code() == Code::NotFound => Ok(None),
        fetched => Ok(Some(fetched?.value)),
    }
}
