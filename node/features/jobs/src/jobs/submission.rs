//! Submission of jobs: the body, its checks, and the command. Handlers of other routes submit jobs with it, too.

use actors::admission::Grant;
use actors::blobs::BlobError;
use actors::jobs::task_documents;
use actors::outbound;
use actors::task_lines::{self, Document};
use actors::work::workload;
use api::anonymize::AnonymizeOptions;
use api::files::Unread;
use axum::extract::State;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use formats::UNREAD_MAX;
use futures::StreamExt as _;
use protocol::admission::Demand;
use protocol::jobs::{
    Command, JOB_DOCUMENTS_MAX, Job, JobProfile, JobSpec, JobType, TASK_ATTEMPTS_MAX, TaskSpec,
};
use protocol::limits::BillingContext;
use protocol::models::Task as ModelTask;
use protocol::records::{Admission, Transaction};
use protocol::versions::ProtocolRange;
use protocol::{JobId, Name, Reply, TenantId, Time};
use web::admission::Admitted;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_WRITE};
use web::error::{Code, Problem, unstored};
use web::idempotency::{Idempotency, IdempotentWrite};
use web::json::fields::priorities;
use web::json::{FromShape, Item, Json, Object, request_schemas};
use web::model_choice;
use web::openapi::ProblemResponse;
use web::query::{NoQuery, time};

use super::backlog::estimate_retry_after;
use super::inputs::{Inputs, ReadFiles, Tasks};
use super::unique::UniqueKey;
use super::{BLOBS_AT_ONCE, LABEL_CHARACTERS_MAX, LIST};
use crate::anonymize::{self, names_model};
use crate::scan::{self, Depth};
use crate::uploads::{Changes, Uploads};

/// Columns that a job may name.
const COLUMNS_MAX: usize = 64;
/// Characters in the name of a column or of an unread part, and in its reason.
const NAME_CHARACTERS_MAX: usize = 200;

/// Longest time until a job starts: a year. A later time is a mistake.
const AHEAD_MS_MAX: u64 = 366 * 86_400_000;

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

request_schemas!(Submit = "SubmitJob");

impl FromShape for Submit {
    const BODY_BYTES_MAX: usize = scan::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let kind = object.required("type", |kind| kind.one_of(JobType::NAMES));
        let (documents, mut inputs) = content(object);
        let name = object.optional("name", |name| name.parsed(Name::parse));
        let words = priorities();
        let priority = object.optional("priority", |priority| priority.one_of(&words));
        let deadline_s = object.optional("deadline_s", |s| {
            let about = "Seconds after which the job is neither run nor billed";
            s.about(about).integer(1..=AHEAD_MS_MAX / 1000)
        });
        let run_at =
            object.optional("run_at", |at| at.about("Earliest start, within a year").parsed(ahead));
        let options = object.optional("options", |value| value.named("JobOptions").object(options));
        let Options { attempts_max, depth, columns, anonymize } = options.unwrap_or_default();
        let model = object.optional("model", |model| model.parsed(Name::parse));
        if model.is_some() && depth.is_some() {
            object.mistake("model", "cannot be given together with options.depth");
        }
        if kind.is_some_and(|kind| !runs_model(kind)) && (model.is_some() || depth.is_some()) {
            object.mistake("type", "takes neither model nor options.depth");
        }
        if anonymize.is_some() && kind.is_some_and(|kind| kind != JobType::Anonymize) {
            object.mistake("options", "entities and mode are only for the type anonymize");
        }
        match &mut inputs {
            Some(_) if matches!(kind, Some(JobType::Analyze | JobType::Crawl)) => {
                object.mistake("inputs", "is only for the types scan, embed, extract and anonymize")
            }
            Some(inputs) => inputs.columns = columns,
            None if !columns.is_empty() => object.mistake("options", "column is only for inputs"),
            None => {}
        }
        let callback_url = callback_url(object);
        let unique_key = object.optional("unique_key", UniqueKey::read);
        let (kind, price_percent) = (kind?, workload::of(kind?).price_percent());
        let profile = JobProfile { kind, price_percent, name, callback_url };
        let spec = JobSpec {
            priority: priority.unwrap_or_default(),
            run_at,
            deadline_ms: deadline_s.map(|s| s * 1000),
            attempts_max: attempts_max.unwrap_or(TASK_ATTEMPTS_MAX),
            model: None,
        };
        Some(Self { profile, documents, inputs, spec, unique_key, model, depth, anonymize })
    }
}

/// The documents of a job, or its files.
fn content(object: &mut Object<'_, '_>) -> (Vec<Document>, Option<Inputs>) {
    let list = |documents: Item<'_, '_>| {
        let documents = documents.about("Required without `inputs`").excess_is_413();
        documents.list(1..=JOB_DOCUMENTS_MAX as usize, |document| {
            document.named("NewDocument").object(labelled)
        })
    };
    let documents = if object.may_have("inputs") {
        object.optional("documents", list)
    } else {
        object.required("documents", list)
    };
    let documents = documents.unwrap_or_default();
    let inputs = object.optional("inputs", Inputs::read);
    scan::note_repeated(object, "documents", &documents);
    if inputs.is_some() && !documents.is_empty() {
        object.mistake("inputs", "cannot be given together with documents");
    }
    (documents, inputs)
}

pub fn callback_url(object: &mut Object<'_, '_>) -> Option<String> {
    object.optional("callback_url", |url| {
        let url = url.about("Gets a signed message when the job ends");
        url.example("https://receiver.example/jobs").parsed(outbound::parse_url).map(String::from)
    })
}

fn labelled(object: &mut Object<'_, '_>) -> Option<Document> {
    let document = scan::document(object);
    let label = object.optional("label", |label| {
        label
            .about("Its class or answer in a data set, for the report of the job")
            .text(1..=LABEL_CHARACTERS_MAX)
    });
    let about = "The parts of its file that the caller left out; its result repeats them";
    let unread = object.optional("unread", |all| unread_parts(all.about(about)));
    Some(Document { label, unread: unread.unwrap_or_default(), ..document? })
}

/// Reads a list of unread parts, as a result has it.
pub(crate) fn unread_parts(all: Item<'_, '_>) -> Option<Vec<Unread>> {
    all.list(0..=UNREAD_MAX, |one| one.named("UnreadPart").object(unread))
}

fn unread(object: &mut Object<'_, '_>) -> Option<Unread> {
    let part = object.required("part", |part| part.text(0..=NAME_CHARACTERS_MAX));
    let reason = object.required("reason", |reason| reason.text(0..=NAME_CHARACTERS_MAX));
    Some(Unread { part: part?, reason: reason? })
}

/// The field `options`.
#[derive(Default)]
struct Options {
    attempts_max: Option<u32>,
    depth: Option<Depth>,
    columns: Vec<String>,
    anonymize: Option<AnonymizeOptions>,
}

fn options(object: &mut Object<'_, '_>) -> Option<Options> {
    let attempts_max = object.optional("max_attempts", |max| {
        max.about("Attempts of each task").integer(1..=TASK_ATTEMPTS_MAX)
    });
    let columns = object.optional("column", |names| {
        let names = names.about("The column or field of `inputs` with the text, or a list of them");
        names.one_or_list(COLUMNS_MAX, |name| name.text(1..=NAME_CHARACTERS_MAX))
    });
    let columns = columns.unwrap_or_default();
    let anonymize = anonymize::options(object);
    Some(Options { attempts_max, depth: Depth::read(object), columns, anonymize })
}

/// A time within a year. A time in the past means at once.
fn ahead(text: &str) -> Result<Time, &'static str> {
    let at = time(text)?;
    let ahead = at.ms_since(actors::clock::wall());
    if ahead <= AHEAD_MS_MAX { Ok(at) } else { Err("must be within a year") }
}

/// Submit documents
#[utoipa::path(post, path = LIST, tag = "jobs",
    operation_id = "jobs_submit",
    responses((status = 202, description = "Accepted; it survives the loss of any node",
        body = api::jobs::Submitted), (status = 409, response = ProblemResponse)))]
pub async fn submit(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Submit>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    let documents = body.value.documents.len();
    caller.check_size(documents, body.digests.bytes)?;
    let checked = body.value.checked(&app, &caller).await?;
    // The commit checks this again. Here it saves storing the documents of a duplicate.
    if let Some(key) = &checked.unique_key
        && let Err(problem) = Box::pin(key.check_free(&app, caller.tenant)).await
    {
        return replayed(&app, caller.tenant, &write, problem).await;
    }
    let grant = match caller.admit(&app, &write, checked.demand()).await? {
        Admitted::Work(grant) => grant,
        Admitted::Repeated(first) => return submitted(&app, caller.tenant, *first),
    };
    let prepared = match checked.store(&app, &caller, grant).await {
        Ok(prepared) => prepared,
        Err(problem) => return replayed(&app, caller.tenant, &write, problem).await,
    };
    let id = JobId(uuid::Uuid::now_v7().as_u128());
    submitted(&app, caller.tenant, prepared.propose(&app, &caller, id, &write).await?)
}

/// The first response to a repeated submission, or else the problem.
async fn replayed(
    app: &App,
    tenant: TenantId,
    write: &IdempotentWrite,
    problem: Problem,
) -> Result<Response, Problem> {
    submitted(app, tenant, Box::pin(app.replay_or(problem, tenant, write)).await?)
}

impl Submit {
    /// A job with the default of every option.
    pub fn new(kind: JobType, documents: Vec<Document>) -> Self {
        let price_percent = workload::of(kind).price_percent();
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
            price_percent: self.profile.price_percent.into(),
            priority: Some(self.spec.priority),
            bytes: texts.sum::<usize>() as u64,
            ..Demand::default()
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
        self.checked(app, caller).await?.store(app, caller, grant).await
    }

    /// Chooses the model, and refuses a job that cannot run.
    async fn checked<const S: u8>(
        mut self,
        app: &App,
        caller: &Caller<S>,
    ) -> Result<Self, Problem> {
        let tenant = caller.key().map(|key| &key.tenant);
        self.spec.model = match self.depth {
            Some(depth) => depth.model(app, tenant).await?,
            None if self.profile.kind == JobType::Anonymize => {
                Box::pin(names_model(app, tenant, self.anonymize.as_ref())).await?
            }
            None if self.model.is_none() && !runs_model(self.profile.kind) => None,
            None => model_choice::chosen(app, tenant, self.model.as_ref()).await?,
        };
        if !self.spec.is_plain() {
            app.check_protocol(ProtocolRange::JOB_LIFECYCLE)?;
        }
        check_type(app, self.profile.kind)?;
        check_profile(app, &self.profile, &self.spec, &self.documents).await?;
        Ok(self)
    }

    async fn store<const S: u8>(
        self,
        app: &App,
        caller: &Caller<S>,
        grant: Grant,
    ) -> Result<Prepared, Problem> {
        let demand = self.demand();
        let Self { profile, mut documents, inputs, spec, unique_key, anonymize, .. } = self;
        let Some(mut inputs) = inputs else {
            documents.iter_mut().for_each(|document| document.anonymize.clone_from(&anonymize));
            let tasks = store(app, grant, documents, &spec, profile.kind).await?;
            return Ok(Prepared { profile, spec, tasks, unique_key, files: ReadFiles::default() });
        };
        inputs.anonymize = anonymize;
        let size =
            |documents| task_size(app, &spec, documents).min(profile.kind.task_documents_max());
        let of_plan = caller.key().and_then(|key| key.tenant.limits().max_documents);
        let tasks = Tasks::new(app, grant, of_plan, &size);
        let (read, files) = inputs.read_all(tasks, profile.kind).await?;
        let demand =
            Demand { payer: caller.payer(), units: read.units(), bytes: read.bytes(), ..demand };
        let admitted = app.grant(caller.tenant, demand).await;
        if admitted.is_err() {
            // The files took the time of a parser.
            caller.count_request(app).await?;
        }
        let tasks = Box::pin(read.store(admitted?)).await?;
        Ok(Prepared { profile, spec, tasks, unique_key, files })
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
}

impl Prepared {
    /// The submission, as the newest command that all nodes know.
    pub fn command(self, app: &App, id: JobId, billing: BillingContext) -> Command {
        let Self { profile, spec, tasks, .. } = self;
        if app.check_protocol(ProtocolRange::JOB_DETAILS).is_ok() {
            Command::EnqueueWithDetails { id, profile, spec, tasks, billing }
        } else if spec.is_plain() {
            Command::Submit { id, priority: spec.priority, tasks, billing }
        } else {
            Command::Enqueue { id, spec, tasks, billing }
        }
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
        let tenant = caller.tenant;
        let command = self.command(app, id, billing);
        let written = if let Some(key) = unique_key {
            let main = Transaction { admission: Admission::Job(command), ..main };
            Box::pin(key.commit(app, tenant, id, (main, &contents), write)).await
        } else if main.writes.is_empty() {
            let command = protocol::Command::Job(tenant, command);
            app.propose(tenant, command, write, None, StatusCode::ACCEPTED).await?.written()
        } else {
            let main = Transaction { admission: Admission::Job(command), ..main };
            Box::pin(contents.commit(app, tenant, main, Some(write))).await
        };
        let written =
            written.map_err(|full| full.limit(|limit| estimate_retry_after(app, limit, count)))?;
        // The job has its own copy of the texts, so it stands even if some files stay incomplete.
        for other in others {
            if let Err(problem) = Box::pin(contents.commit(app, tenant, other, None)).await {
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

/// Whether jobs of a type give their documents to a model.
fn runs_model(kind: JobType) -> bool {
    [JobType::Scan, JobType::Embed].contains(&kind)
}

/// 503 while some nodes may not know the type.
pub(super) fn check_type(app: &App, kind: JobType) -> Result<(), Problem> {
    app.check_protocol(match kind {
        JobType::Scan | JobType::Embed => return Ok(()),
        JobType::Analyze | JobType::Extract | JobType::Crawl => ProtocolRange::WORKLOADS,
        JobType::Anonymize => ProtocolRange::READERS,
    })
}

/// Refuses a job that its type cannot run, or whose callback may not be called.
async fn check_profile(
    app: &App,
    profile: &JobProfile,
    spec: &JobSpec,
    documents: &[Document],
) -> Result<(), Problem> {
    if *profile != JobProfile::default() {
        app.check_protocol(ProtocolRange::JOB_DETAILS)?;
    }
    let map = app.map()?;
    let model = spec.model.and_then(|id| map.models.find(id));
    let version = model.and_then(|(_, model)| model.versions.get(&model.target?.version));
    let task = version.map_or(ModelTask::Detector, |version| version.task);
    let checked = workload::of(profile.kind).check(task, documents);
    checked.map_err(|invalid| Problem::invalid(&invalid.pointer, invalid.detail))?;
    app.check_protocol(workload::of(profile.kind).protocol_version(documents))?;
    let Some(url) = &profile.callback_url else { return Ok(()) };
    app.check_url("/callback_url", url).await
}

/// The response to a submission or a retry.
pub fn submitted(
    app: &App,
    tenant: TenantId,
    written: CommittedWrite,
) -> Result<Response, Problem> {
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

/// Splits the documents into tasks and stores each as a blob. Content never enters the log, and the job is
/// acknowledged only when a quorum has its blobs.
async fn store(
    app: &App,
    grant: Grant,
    documents: Vec<Document>,
    spec: &JobSpec,
    kind: JobType,
) -> Result<Vec<TaskSpec>, Problem> {
    let size = task_size(app, spec, documents.len()).min(kind.task_documents_max());
    let inputs: Vec<(u32, Bytes)> = documents
        .chunks(size)
        .map(|chunk| (chunk.len() as u32, task_lines::lines(chunk)))
        .collect();
    drop(documents);
    let puts = inputs.into_iter().map(|(documents, content)| async move {
        let input = app.system.blobs.put(grant, content).await?;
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
fn task_size(app: &App, spec: &JobSpec, documents: usize) -> usize {
    let pace =
        spec.model.map_or_else(|| app.system.workers.pace(), |model| app.system.models.pace(model));
    task_documents(documents, spec.priority, pace)
}
