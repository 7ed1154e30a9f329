//! Submission of jobs: the route, the storage of documents, and the command. Other routes submit jobs with it, too.

use std::time::Duration;

use actors::jobs::{is_too_long, task_documents};
use actors::task_lines::{self, Document};
use api::anonymize::AnonymizeOptions;
use axum::http::{HeaderValue, StatusCode};
use base::grant::Grant;
use blobs::{BlobError, CommandBlobs};
use bytes::Bytes;
use futures::StreamExt as _;
use protocol::admission::Demand;
use protocol::jobs::{Command, Job, JobProfile, JobSpec, JobType, TaskSpec};
use protocol::limits::BillingContext;
use protocol::records::{Admission, Transaction};
use protocol::{JobId, Name, Reply, TenantId};
use web::admission::Admitted;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_WRITE};
use web::error::{Code, HttpResult, Problem, unstored};
use web::idempotency::IdempotentWrite;
use web::json::Json;
use web::openapi::ProblemResponse;
use web::{boxed, closed, model_choice};

use super::backlog::estimate_retry_after;
use super::inputs::{Inputs, ReadFiles, Tasks};
use super::unique::UniqueKey;
use super::{BLOBS_AT_ONCE, LIST};
use crate::anonymize::names_model;
use crate::scan::Depth;
use crate::uploads::{Changes, Uploads};

mod body;
mod checks;

pub use body::callback_url;
pub(crate) use body::unread_parts;
use checks::{check_profile, runs_model};

/// Body of `POST /v1/jobs`.
#[derive(Debug)]
pub struct Submit {
    pub profile: JobProfile,
    pub documents: Vec<Document>,
    pub spec: JobSpec,
    pub unique_key: Option<UniqueKey>,
    pub inputs: Option<Inputs>,
    model: Option<Name>,
    depth: Option<Depth>,
    anonymize: Option<AnonymizeOptions>,
}

/// Submit documents
#[utoipa::path(post, path = LIST, tag = "jobs",
    operation_id = "jobs_submit",
    responses((status = 202, description = "Accepted; it survives the loss of any node",
        body = api::jobs::Submitted), (status = 409, response = ProblemResponse)))]
#[boxed]
pub async fn submit(app: App, caller: Caller<JOBS_WRITE>, body: Json<Submit>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let documents = body.value.documents.len();
    caller.check_size(documents, body.digests.bytes)?;
    let checked = body.value.checked(&app, &caller).await?;
    // The commit checks this again. Here it saves storing the documents of a duplicate.
    if let Some(key) = &checked.unique_key
        && let Err(problem) = key.check_free(&app, caller.tenant).await
    {
        return replayed(&app, caller.tenant, &write, problem).await;
    }
    let grant = match caller.admit(&app, &write, checked.demand()).await? {
        Admitted::Work(grant) => grant,
        Admitted::Repeated(first) => return submitted(&app, caller.tenant, *first),
    };
    let system = &app.system;
    let blobs = match checked.unique_key {
        Some(_) => system.blobs.before_command(),
        None => system.blobs.for_command(caller.tenant, |node| system.workers.is_full(node)),
    };
    let prepared = match checked.store(&app, &caller, grant, blobs).await {
        Ok(prepared) => prepared,
        Err(problem) => return replayed(&app, caller.tenant, &write, problem).await,
    };
    let id = JobId(base::clock::new_id().as_u128());
    submitted(&app, caller.tenant, prepared.propose(&app, &caller, id, &write).await?)
}

/// The first response to a repeated submission, or else the problem.
async fn replayed(
    app: &App,
    tenant: TenantId,
    write: &IdempotentWrite,
    problem: Problem,
) -> HttpResult {
    submitted(app, tenant, app.replay_or(problem, tenant, write).await?)
}

impl Submit {
    /// A job with the default of every option.
    pub fn new(kind: JobType, documents: Vec<Document>) -> Self {
        let price_percent = kind.price_percent();
        let profile = JobProfile { kind, price_percent, ..JobProfile::default() };
        Self {
            profile,
            documents,
            unique_key: None,
            inputs: None,
            spec: JobSpec::default(),
            model: None,
            depth: None,
            anonymize: None,
        }
    }

    /// The least that the job takes. The documents of files are known only when they were read.
    pub fn demand(&self) -> Demand {
        let files = self.inputs.as_ref().map_or(0, Inputs::count);
        let texts =
            self.documents.iter().map(|document| document.id.len() + document.content.len());
        Demand {
            units: (self.documents.len() + files) as u64,
            bytes: texts.sum::<usize>() as u64,
            ..Demand::of_job(&self.profile, &self.spec)
        }
    }

    /// Checks the job and stores its documents. The grant is for its [`Self::demand`].
    pub async fn prepare<const S: u8>(
        self,
        app: &App,
        caller: &Caller<S>,
        grant: Grant,
    ) -> Result<Prepared, Problem> {
        caller.check_size(self.documents.len(), 0)?;
        self.checked(app, caller)
            .await?
            .store(app, caller, grant, app.system.blobs.before_command())
            .await
    }

    /// Chooses the model, and refuses a job that cannot run.
    async fn checked<const S: u8>(
        mut self,
        app: &App,
        caller: &Caller<S>,
    ) -> Result<Self, Problem> {
        closed::check(caller.key(), closed::needs_of_job(&self.profile))?;
        let tenant = caller.key().map(|key| &key.tenant);
        self.spec.model = match self.depth {
            Some(depth) => depth.model(app, tenant).await?,
            None if self.profile.kind == JobType::Anonymize => {
                names_model(app, tenant, self.anonymize.as_ref()).await?
            }
            None if self.model.is_none() && !runs_model(self.profile.kind) => None,
            None => model_choice::chosen(app, tenant, self.model.as_ref()).await?,
        };
        check_profile(app, &self.profile, &self.spec, &self.documents).await?;
        Ok(self)
    }

    async fn store<const S: u8>(
        self,
        app: &App,
        caller: &Caller<S>,
        grant: Grant,
        blobs: CommandBlobs<'_>,
    ) -> Result<Prepared, Problem> {
        let demand = self.demand();
        let Self { profile, mut documents, inputs, spec, unique_key, anonymize, .. } = self;
        let Some(mut inputs) = inputs else {
            documents.iter_mut().for_each(|document| document.anonymize.clone_from(&anonymize));
            let tasks = store(app, grant, &blobs, documents, &spec, profile.kind).await?;
            return Ok(Prepared {
                profile,
                spec,
                tasks,
                unique_key,
                files: ReadFiles::default(),
                inline: blobs.into_inline(),
            });
        };
        inputs.anonymize = anonymize;
        let size =
            |documents| task_size(app, &spec, documents).min(profile.kind.task_documents_max());
        let of_plan = caller.key().and_then(|key| key.tenant.limits().max_documents);
        let tasks = Tasks::new(app, grant, of_plan, &size).timed(spec.model);
        let viewpoint = caller.viewpoint();
        let (read, files) = inputs.read_all(&viewpoint, tasks, profile.kind).await?;
        let demand =
            Demand { payer: caller.payer(), units: read.units(), bytes: read.bytes(), ..demand };
        let admitted = app.grant(caller.tenant, demand).await;
        if admitted.is_err() {
            // The files took the time of a parser.
            caller.count_request(app).await?;
        }
        let tasks = read.store(admitted?).await?;
        Ok(Prepared { profile, spec, tasks, unique_key, files, inline: Vec::new() })
    }
}

/// A job whose documents are stored. Garbage collection deletes them unless a job or a record soon refers to them.
#[derive(Clone, Debug)]
pub struct Prepared {
    pub profile: JobProfile,
    pub spec: JobSpec,
    pub tasks: Vec<TaskSpec>,
    unique_key: Option<UniqueKey>,
    pub files: ReadFiles,
    /// The inputs that travel in the log entry. Only a job without files and without a unique key has any.
    inline: Vec<Bytes>,
}

impl Prepared {
    /// The command that submits the job.
    pub fn command(self, id: JobId, billing: BillingContext) -> Command {
        let Self { profile, spec, tasks, .. } = self;
        Command::EnqueueWithDetails { id, profile, spec, tasks, billing }
    }

    /// Submits the job as a request of the caller, and completes its files. The reply is [`Reply::Job`].
    pub async fn propose<const S: u8>(
        mut self,
        app: &App,
        caller: &Caller<S>,
        id: JobId,
        write: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let count = self.tasks.iter().map(|task| u64::from(task.documents)).sum();
        let (billing, _held) = caller.billing(app);
        let ReadFiles { completed, changes: Changes { main, others, contents, .. }, .. } =
            std::mem::take(&mut self.files);
        let unique_key = self.unique_key.take();
        let inline = std::mem::take(&mut self.inline);
        let tenant = caller.tenant;
        let command = self.command(id, billing);
        let written = if let Some(key) = unique_key {
            let main = Transaction { admission: Admission::Job(command), ..main };
            key.commit(app, tenant, id, (main, &contents), write).await
        } else if main.writes.is_empty() {
            let command = protocol::Command::Job(tenant, command);
            app.propose_job(tenant, command, inline, write).await?.written()
        } else {
            let main = Transaction { admission: Admission::Job(command), ..main };
            contents.commit(app, tenant, main, Some(write)).await
        };
        let written =
            written.map_err(|full| full.limit(|limit| estimate_retry_after(app, limit, count)))?;
        // The job has its own copy of the texts, so it stands even if some files stay incomplete.
        for other in others {
            if let Err(problem) = contents.commit(app, tenant, other, None).await {
                tracing::warn!(job = %id, code = ?problem.code(), "files of a job not completed");
                return Ok(written);
            }
        }
        if written.replayed.is_none() {
            app.feature::<Uploads>()?.remove_objects(tenant, completed);
        }
        Ok(written)
    }
}

/// The response to a submission or a retry.
pub fn submitted(app: &App, tenant: TenantId, written: CommittedWrite) -> HttpResult {
    let Reply::Job(job) = written.reply.clone() else { return Err(Problem::new(Code::Internal)) };
    let body = api::jobs::Submitted {
        id: job.id.to_string(),
        status: job.status.name().to_owned(),
        status_url: format!("{LIST}/{}", job.id),
        documents: job.counts.total,
        tasks: job.tasks.len() as u32,
        retry_of: job.lifecycle.retry_of.map(|of| of.to_string()),
        callback_secret: callback_secret(app, tenant, &job)?,
    };
    let location = HeaderValue::from_str(&body.status_url);
    let mut response = written.respond(StatusCode::ACCEPTED, &body);
    if let Ok(location) = location {
        response.headers_mut().insert(axum::http::header::LOCATION, location);
    }
    Ok(response)
}

pub fn callback_secret(app: &App, tenant: TenantId, job: &Job) -> Result<Option<String>, Problem> {
    app.callback_secret(tenant, job.lifecycle.profile().callback_url.as_deref())
}

/// Splits the documents into tasks and stores each as a blob.
async fn store(
    app: &App,
    grant: Grant,
    blobs: &CommandBlobs<'_>,
    documents: Vec<Document>,
    spec: &JobSpec,
    kind: JobType,
) -> Result<Vec<TaskSpec>, Problem> {
    let size = task_size(app, spec, documents.len()).min(kind.task_documents_max());
    let token_time = app.system.models.token_time(spec.model);
    let (mut inputs, mut rest) = (Vec::<(u32, Bytes)>::new(), &documents[..]);
    while !rest.is_empty() {
        let mut time = Duration::ZERO;
        let fits = |(count, document): &(usize, &Document)| {
            time += token_time.of(document.content.len());
            !is_too_long(*count, time, documents.len())
        };
        let chunk;
        (chunk, rest) = rest.split_at(rest.iter().take(size).enumerate().take_while(fits).count());
        inputs.push((chunk.len() as u32, task_lines::lines(chunk)));
    }
    drop(documents);
    let puts = inputs.into_iter().map(|(documents, content)| async move {
        let input = blobs.put(grant, content).await?;
        Ok::<_, BlobError>(TaskSpec { input, documents })
    });
    let mut stored = futures::stream::iter(puts).buffered(BLOBS_AT_ONCE);
    let mut tasks = Vec::new();
    while let Some(task) = stored.next().await {
        tasks.push(task.map_err(|error| unstored(&error))?);
    }
    Ok(tasks)
}

/// Documents of one task in a job with so many documents.
pub fn task_size(app: &App, spec: &JobSpec, documents: usize) -> usize {
    let pace =
        spec.model.map_or_else(|| app.system.workers.pace(), |model| app.system.models.pace(model));
    task_documents(documents, spec.priority, pace)
}
