//! `skep job`: submit, follow, cancel, pause and retry jobs.

use std::time::{Duration, Instant};

use client::Client;
use client::jobs::{Job, JobDetails, JobFilter, JobOptions, NewJob, Submitted};
use client::scan::{Depth, Source};

use crate::anonymize::{self, Replacing};
use crate::failure::Failure;
use crate::input::{self, Files, Read};
use crate::output::Output;
use crate::{Context, windows};

mod results;

const POLL_PAUSE: Duration = Duration::from_millis(250);
/// Jobs per page of a list.
const PAGE: u32 = 200;

#[derive(Debug, clap::Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has one command")]
pub enum Command {
    /// Submit files as one job
    Submit(Submit),
    /// Show the progress of a job
    Status(Status),
    /// List the tasks of a job, with their nodes and failed attempts
    Tasks {
        /// The job's id
        job: String,
    },
    /// Print the results of a job; with -o json one whole record per line
    Results(results::ResultsArgs),
    /// Show how many documents of a job have which risk and which reasons
    Summary {
        /// The job's id
        job: String,
    },
    /// Show backdoors, flipped labels and floods of near copies among the documents of a job
    Report {
        /// The job's id
        job: String,
    },
    /// Print the text of a document of a job; with -o json also its result
    Document {
        /// The job's id
        job: String,
        /// The document's id
        document: String,
    },
    /// List jobs, oldest first
    List(List),
    /// Estimate the end of a job
    Estimate {
        /// The job
        job: String,
    },
    /// Cancel a job; documents without a result are not billed
    Cancel(Named),
    /// Delete a job that has ended, with its documents and results
    Delete(Named),
    /// Pause a job: none of its tasks start until it is resumed
    Pause(Named),
    /// Resume a paused job
    Resume(Named),
    /// Retry the failed documents of a job, as a new job
    Retry(Named),
    /// Retry every failed job that was not retried yet: its dead letters go back into the queue
    Redrive(Redrive),
    /// Show the queue, and how long tasks have waited recently
    Queue,
}

#[derive(Debug, clap::Args)]
pub struct Named {
    /// The job's id
    job: String,
    /// The Idempotency-Key, for scripts that may run twice
    #[arg(long, env = "SKEP_IDEMPOTENCY_KEY", value_name = "KEY")]
    idempotency_key: Option<String>,
}

#[derive(Debug, clap::Args)]
pub struct List {
    /// Part of the job's name, in any case
    #[arg(long, env = "SKEP_NAME")]
    name: Option<String>,
    /// Words, "phrases", prefix* and fuzzy~1 in any field
    #[arg(long, env = "SKEP_QUERY", value_name = "TEXT")]
    query: Option<String>,
    /// queued, running, paused, completed, failed, cancelled; several are separated by commas
    #[arg(long, env = "SKEP_STATUS", value_name = "STATUS", value_delimiter = ',')]
    status: Vec<String>,
    /// low, normal, high or urgent
    #[arg(long, env = "SKEP_PRIORITY")]
    priority: Option<String>,
    #[command(flatten)]
    among: Among,
    /// How many at most
    #[arg(long, env = "SKEP_LIMIT", value_name = "N", default_value_t = 50)]
    limit: usize,
}

#[derive(Debug, clap::Args)]
pub struct Redrive {
    #[command(flatten)]
    among: Among,
    /// How many at most
    #[arg(long, env = "SKEP_LIMIT", value_name = "N", default_value_t = 1000)]
    limit: usize,
}

#[derive(Debug, clap::Args)]
struct Among {
    /// Submitted at or after this time, such as 2027-01-31T12:00:00Z
    #[arg(long, env = "SKEP_SINCE", value_name = "TIME")]
    since: Option<String>,
    /// Submitted before this time
    #[arg(long, env = "SKEP_UNTIL", value_name = "TIME")]
    until: Option<String>,
    /// Text in the error of the job
    #[arg(long, env = "SKEP_ERROR", value_name = "TEXT")]
    error: Option<String>,
}

#[derive(Debug, clap::Args)]
pub struct Submit {
    #[command(flatten)]
    files: Files,
    /// Each FILE is the id of a file from `skep file upload`
    #[arg(long, env = "SKEP_UPLOADED")]
    uploaded: bool,
    /// Type of the job
    #[arg(long = "type", env = "SKEP_JOB_TYPE", value_name = "TYPE", default_value = "scan")]
    kind: String,
    /// A URL that gets a signed message when the job ends; -o json shows the secret
    #[arg(long, env = "SKEP_CALLBACK_URL", value_name = "URL", hide_env_values = true)]
    callback_url: Option<String>,
    /// A name to find the job by
    #[arg(long, env = "SKEP_NAME")]
    name: Option<String>,
    /// low, normal, high or urgent
    #[arg(long, env = "SKEP_PRIORITY")]
    priority: Option<String>,
    /// The model that scans the documents [default: as the tenant and its plan say]
    #[arg(long, env = "SKEP_MODEL", value_name = "NAME")]
    model: Option<String>,
    /// fast or thorough [default: as the tenant and its plan say]
    #[arg(long, env = "SKEP_DEPTH", value_parser = input::depth)]
    depth: Option<Depth>,
    /// Where the texts come from: prompt (a person talks to a model), document (data for a model) or auto [default: auto]
    #[arg(long, env = "SKEP_SCAN_SOURCE")]
    source: Option<Source>,
    #[command(flatten)]
    replacing: Replacing,
    /// Seconds after which the rest of the job is neither run nor billed
    #[arg(long, env = "SKEP_DEADLINE_S", value_name = "SECONDS")]
    deadline_s: Option<u64>,
    /// Earliest start, such as 2027-01-31T12:00:00Z
    #[arg(long, env = "SKEP_RUN_AT", value_name = "TIME")]
    run_at: Option<String>,
    /// Submit nothing and exit with 5 while a job with this key is unfinished
    #[arg(long, env = "SKEP_UNIQUE_KEY", value_name = "KEY")]
    unique_key: Option<String>,
    /// Attempts of each task before it becomes a dead letter
    #[arg(long, env = "SKEP_MAX_ATTEMPTS", value_name = "N")]
    max_attempts: Option<u32>,
    /// The Idempotency-Key, for scripts that may run twice
    #[arg(long, env = "SKEP_IDEMPOTENCY_KEY", value_name = "KEY")]
    idempotency_key: Option<String>,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, clap::Args)]
pub struct Status {
    /// The job's id
    job: String,
    #[command(flatten)]
    wait: Wait,
}

#[derive(Debug, clap::Args)]
struct Wait {
    /// Wait until the job is over; exit with 1 unless it completed
    #[arg(long, env = "SKEP_WAIT")]
    wait: bool,
    /// How long to wait at most
    #[arg(
        long,
        alias = "wait-s",
        env = "SKEP_WAIT_TIMEOUT",
        value_name = "SECONDS",
        default_value_t = 3600
    )]
    wait_timeout: u64,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    match command {
        Command::Submit(args) => submit(args, context).await,
        Command::Status(args) => {
            let client = context.client()?;
            show(&client, &args.job, &args.wait, context.output).await
        }
        Command::Tasks { job } => results::tasks(&job, context).await,
        Command::Results(wanted) => results::print(wanted, context).await,
        Command::Summary { job } => results::summary(&job, context).await,
        Command::Report { job } => results::report(&job, context).await,
        Command::Document { job, document } => results::document(&job, &document, context).await,
        Command::List(args) => list(args, context).await,
        Command::Delete(named) => {
            let key = key(named.idempotency_key);
            let deleted = context.client()?.delete_job(&named.job, &key).await?.body;
            if context.output.is_json() {
                return Ok(context.output.json(&deleted)?);
            }
            Ok(context.output.line(&format!("{} is deleted", deleted.id))?)
        }
        Command::Estimate { job } => {
            let estimate = context.client()?.job_estimate(&job).await?.body;
            Ok(context
                .output
                .items(&[estimate], &["estimated_end_at", "documents_left", "documents_per_s"])?)
        }
        Command::Cancel(named) => {
            let client = context.client()?;
            let key = key(named.idempotency_key);
            print(&client.cancel_job(&named.job, &key).await?.body, context.output)
        }
        Command::Pause(named) => {
            let client = context.client()?;
            let key = key(named.idempotency_key);
            print(&client.pause_job(&named.job, &key).await?.body, context.output)
        }
        Command::Resume(named) => {
            let client = context.client()?;
            let key = key(named.idempotency_key);
            print(&client.resume_job(&named.job, &key).await?.body, context.output)
        }
        Command::Retry(named) => {
            let client = context.client()?;
            let key = key(named.idempotency_key);
            retried(&client.retry_job(&named.job, &key).await?.body, context.output)
        }
        Command::Redrive(args) => redrive(args, context).await,
        Command::Queue => queue(context).await,
    }
}

fn key(given: Option<String>) -> String {
    given.unwrap_or_else(client::new_idempotency_key)
}

fn retried(job: &Submitted, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(job)?);
    }
    Ok(output.line(&job.id)?)
}

/// The jobs that match a filter, at most `limit`.
async fn find(
    client: &Client,
    name: Option<&str>,
    filter: &JobFilter,
    limit: usize,
) -> Result<Vec<Job>, Failure> {
    let mut jobs = Vec::new();
    let mut cursor = None;
    while jobs.len() < limit {
        let page =
            client.find_jobs_by_name(name, filter, Some(PAGE), cursor.as_deref()).await?.body;
        jobs.extend(page.data);
        cursor = page.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
    jobs.truncate(limit);
    Ok(jobs)
}

async fn list(args: List, context: &Context) -> Result<(), Failure> {
    let List { name, query, status, priority, among: Among { since, until, error }, limit } = args;
    let filter = JobFilter { statuses: status, priority, since, until, error, query };
    let jobs = find(&context.client()?, name.as_deref(), &filter, limit).await?;
    print_all(&jobs, context.output)
}

async fn redrive(args: Redrive, context: &Context) -> Result<(), Failure> {
    let Redrive { among: Among { since, until, error }, limit } = args;
    let statuses = vec!["failed".to_owned()];
    let filter = JobFilter { statuses, priority: None, since, until, error, query: None };
    let client = context.client()?;
    let mut count = 0;
    for job in find(&client, None, &filter, limit).await? {
        if job.retried_as.is_none() {
            // A job has at most one retry, so a repetition creates no second one.
            retried(
                &client.retry_job(&job.id, &client::new_idempotency_key()).await?.body,
                context.output,
            )?;
            count += 1;
        }
    }
    context.output.note(&format!("{count} jobs were retried"));
    Ok(())
}

async fn queue(context: &Context) -> Result<(), Failure> {
    let queue = context.client()?.queue().await?.body;
    if context.output.is_json() {
        return Ok(context.output.json(&queue)?);
    }
    let ms = |wait: Option<u64>| wait.map_or_else(|| "-".to_owned(), |wait| format!("{wait} ms"));
    let row = vec![
        queue.documents_waiting.to_string(),
        queue.tasks_waiting.to_string(),
        queue.tasks_running.to_string(),
        queue.weight.to_string(),
        ms(queue.wait_p50_ms),
        ms(queue.wait_p95_ms),
    ];
    let header =
        ["DOCUMENTS WAITING", "TASKS WAITING", "TASKS RUNNING", "WEIGHT", "WAIT P50", "WAIT P95"];
    Ok(context.output.table(&header, vec![row])?)
}

async fn submit(args: Submit, context: &Context) -> Result<(), Failure> {
    let mut documents = Vec::new();
    let mut labels = Vec::new();
    let mut details = JobDetails::default();
    let strict = args.files.strict;
    if args.uploaded && strict.strict && !args.wait.wait {
        let message = "--strict needs --wait for uploaded files, because the server reads them";
        return Err(Failure::new(crate::failure::Exit::Usage, message));
    }
    let read = if args.uploaded {
        details.inputs = args.files.paths.files.iter().map(|id| id.display().to_string()).collect();
        details.columns = args.files.column;
        Vec::new()
    } else if args.kind == "scan" {
        args.files.read_for_scan(context.output)?
    } else if args.kind == "anonymize" {
        anonymize::whole(args.files.read_distinct_to_anonymize(context.output)?)?
    } else {
        args.files.read_distinct(context.output)?
    };
    for Read { document, label, unread, .. } in read {
        documents.extend(windows::cut(document));
        labels.resize(documents.len(), label);
        details.unread.resize(documents.len(), unread);
    }
    let client = context.client()?;
    let options = args.max_attempts.map(|max| JobOptions { max_attempts: Some(max) });
    let job = NewJob {
        kind: args.kind,
        priority: args.priority,
        model: args.model,
        run_at: args.run_at,
        deadline_s: args.deadline_s,
        options,
        documents,
    };
    let key = key(args.idempotency_key);
    (details.name, details.depth, details.labels) = (args.name, args.depth, labels);
    (details.callback_url, details.unique_key) = (args.callback_url, args.unique_key);
    details.source = args.source;
    details.anonymize = args.replacing.options();
    let submitted = client.submit_job_with(&job, &details, &key).await?;
    context.output.detail(&format!("{:?}", submitted.meta));
    if args.wait.wait {
        show(&client, &submitted.job.id, &args.wait, context.output).await?;
        if args.uploaded {
            results::check_files(&submitted.job.id, strict, context).await?;
        }
        return Ok(());
    }
    if context.output.is_json() {
        return Ok(context.output.json(&submitted.body)?);
    }
    let id = &submitted.job.id;
    let submitted = &submitted.job;
    context.output.line(id)?;
    context.output.note(&format!("{} documents; skep job status --wait {id}", submitted.documents));
    Ok(())
}

async fn show(client: &Client, id: &str, wait: &Wait, output: Output) -> Result<(), Failure> {
    let mut answer = client.job(id).await?;
    if wait.wait {
        let deadline = Instant::now() + Duration::from_secs(wait.wait_timeout);
        let bar = output.bar(answer.counts.total, &answer.status);
        while !answer.is_over() && Instant::now() < deadline {
            bar.set_position(answer.counts.done + answer.counts.failed);
            tokio::time::sleep(POLL_PAUSE).await;
            answer = client.job(id).await?;
        }
        bar.finish_and_clear();
    }
    output.detail(&format!("{:?}", answer.meta));
    print(&answer.body, output)?;
    if wait.wait && answer.kind == "scan" && !output.is_quiet() {
        results::report_quarantined(client, id, output).await;
    }
    if wait.wait && answer.status != "completed" {
        return Err(Failure::failed(format!("the job is {}", answer.status)));
    }
    Ok(())
}

fn print(job: &Job, output: Output) -> Result<(), Failure> {
    print_all(std::slice::from_ref(job), output)
}

fn print_all(jobs: &[Job], output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(jobs.iter().try_for_each(|job| output.json(job))?);
    }
    let rows = jobs.iter().map(|job| {
        vec![
            job.id.clone(),
            job.status.clone(),
            format!("{:.0} %", job.progress * 100.0),
            job.counts.done.to_string(),
            job.counts.failed.to_string(),
            job.counts.total.to_string(),
            job.shard.clone(),
            job.error.as_ref().map_or_else(String::new, |error| error.code.clone()),
            job.name.clone().unwrap_or_default(),
        ]
    });
    let header = ["JOB", "STATUS", "PROGRESS", "DONE", "FAILED", "TOTAL", "SHARD", "ERROR", "NAME"];
    Ok(output.table(&header, rows.collect())?)
}
