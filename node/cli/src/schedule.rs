//! `skep schedule`: jobs that are submitted again and again.

use std::path::PathBuf;

use client::all_pages;
use client::schedules::{NewSchedule, ScheduleChange};

use crate::failure::Failure;
use crate::{Context, input, pipeline};

const SCHEDULE: &[&str] =
    &["id", "status", "cron", "every_s", "next_run_at", "submitted", "missed", "owner"];
const RUN: &[&str] = &["due_at", "status", "ticks", "job_id", "run_id", "error"];
const JOB_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a schedule
    Create {
        /// A file with the JSON of the job, as `POST /v1/jobs` takes it; `-` for stdin
        #[arg(required_unless_present = "pipeline", conflicts_with_all = ["pipeline", "inputs", "pages"])]
        file: Option<PathBuf>,
        /// Run this pipeline in place of a job
        #[arg(long, env = "SKEP_PIPELINE", value_name = "NAME")]
        pipeline: Option<String>,
        #[command(flatten)]
        input: pipeline::Input,
        /// Five fields, or six with seconds first, such as "30 2 * * MON-FRI"
        #[arg(
            long,
            env = "SKEP_CRON",
            value_name = "EXPRESSION",
            required_unless_present = "every_s"
        )]
        cron: Option<String>,
        /// Seconds between two jobs
        #[arg(long, env = "SKEP_EVERY_S", value_name = "SECONDS", conflicts_with = "cron")]
        every_s: Option<u64>,
        /// Such as Europe/Berlin [default: that of the tenant]
        #[arg(long, env = "SKEP_SCHEDULE_TIME_ZONE", value_name = "ZONE")]
        time_zone: Option<String>,
        /// The overdue ticks that still run [default: last]
        #[arg(long, env = "SKEP_CATCH_UP", value_name = "RULE", value_parser = ["none", "last", "all"])]
        catch_up: Option<String>,
    },
    /// Change the timetable or the work of a schedule
    Update(Update),
    /// All schedules
    List,
    /// One schedule
    Get {
        /// The schedule
        id: String,
    },
    /// The runs of a schedule
    Runs {
        /// The schedule
        id: String,
    },
    /// Pause a schedule
    Pause {
        /// The schedule
        id: String,
    },
    /// Resume a schedule
    Resume {
        /// The schedule
        id: String,
    },
    /// Delete a schedule
    Delete {
        /// The schedule
        id: String,
    },
    /// Start the work of each tick in a past time
    Backfill {
        /// The schedule
        id: String,
        /// The earliest tick, such as 2027-01-01T00:00:00Z
        from: String,
        /// Only ticks before this time
        to: String,
        /// Also the ticks that have run
        #[arg(long, env = "SKEP_AGAIN")]
        again: bool,
    },
    /// Submit the job of a schedule now
    Trigger {
        /// The schedule
        id: String,
    },
}

#[derive(Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("run_input").args(["inputs", "pages"]).requires("pipeline")))]
pub struct Update {
    /// The schedule
    id: String,
    /// A file with the JSON of the new job; `-` for stdin
    #[arg(conflicts_with_all = ["pipeline", "inputs", "pages"])]
    file: Option<PathBuf>,
    /// Run this pipeline from now on; give its input too
    #[arg(long, env = "SKEP_PIPELINE", value_name = "NAME")]
    pipeline: Option<String>,
    #[command(flatten)]
    input: pipeline::Input,
    /// Five fields, or six with seconds first, such as "30 2 * * MON-FRI"
    #[arg(long, env = "SKEP_CRON", value_name = "EXPRESSION")]
    cron: Option<String>,
    /// Seconds between two jobs
    #[arg(long, env = "SKEP_EVERY_S", value_name = "SECONDS", conflicts_with = "cron")]
    every_s: Option<u64>,
    /// Such as Europe/Berlin
    #[arg(long, env = "SKEP_SCHEDULE_TIME_ZONE", value_name = "ZONE")]
    time_zone: Option<String>,
    /// The overdue ticks that still run
    #[arg(long, env = "SKEP_CATCH_UP", value_name = "RULE", value_parser = ["none", "last", "all"])]
    catch_up: Option<String>,
    /// Only if the schedule still has this version
    #[arg(long, env = "SKEP_IF_VERSION", value_name = "N")]
    if_version: Option<u64>,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Create { file, pipeline, input, cron, every_s, time_zone, catch_up } => {
            let new = NewSchedule { cron, every_s, time_zone, catch_up, job: job(file, context)? };
            let created = match pipeline {
                Some(name) => {
                    client.create_pipeline_schedule(&new, &name, &input.into()).await?.body
                }
                None => client.create_schedule(&new).await?.body,
            };
            output.items(&[created], &["id", "time_zone", "next_run_at", "callback_secret"])?;
        }
        Command::Update(args) => update(args, context).await?,
        Command::List => output
            .list(&all_pages(async |cursor| client.schedules(cursor).await).await?, SCHEDULE)?,
        Command::Get { id } => output.items(&[client.schedule(&id).await?.body], SCHEDULE)?,
        Command::Runs { id } => {
            let all = all_pages(async |cursor| client.schedule_runs(&id, cursor).await);
            output.list(&all.await?, RUN)?;
        }
        Command::Pause { id } => {
            output.items(&[client.pause_schedule(&id).await?.body], SCHEDULE)?
        }
        Command::Resume { id } => {
            output.items(&[client.resume_schedule(&id).await?.body], SCHEDULE)?
        }
        Command::Delete { id } => {
            client.delete_schedule(&id).await?;
            output.note("the schedule is deleted");
        }
        Command::Backfill { id, from, to, again } => {
            let schedule = match again {
                true => client.backfill_schedule_again(&id, &from, &to).await?.body,
                false => client.backfill_schedule(&id, &from, &to).await?.body,
            };
            output.items(&[schedule], &["id", "backfill_pending"])?;
        }
        Command::Trigger { id } => {
            output.items(&[client.trigger_schedule(&id).await?.body], RUN)?
        }
    }
    Ok(())
}

async fn update(args: Update, context: &Context) -> Result<(), Failure> {
    let Update { id, file, pipeline, input, cron, every_s, time_zone, catch_up, if_version } = args;
    let fields = NewSchedule { cron, every_s, time_zone, catch_up, job: job(file, context)? };
    let change = ScheduleChange { fields, pipeline, input: input.into(), if_version };
    let changed = context.client()?.update_schedule(&id, &change).await?.body;
    context.output.items(&[changed], &["id", "time_zone", "next_run_at", "callback_secret"])?;
    Ok(())
}

/// The job in a file; `null` without one.
fn job(file: Option<PathBuf>, context: &Context) -> Result<serde_json::Value, Failure> {
    let Some(file) = file else { return Ok(serde_json::Value::Null) };
    let text = input::text(&file, JOB_BYTES_MAX, context.output)
        .map_err(|why| input::failure(&file, why))?;
    serde_json::from_str(&text).map_err(|why| input::failure(&file, why))
}
