//! Checks the schedules of an import. They arrive paused, so that a job does not run in two clusters.

use actors::task_lines;
use actors::work::workload::Workload;
use base::calendar;
use protocol::Name;
use protocol::id::ScheduleId;
use protocol::jobs::{JOB_DOCUMENTS_MAX, JobType, TASK_ATTEMPTS_MAX, TaskSpec};
use protocol::models::Task;
use web::error::Problem;
use web::portable::{ImportContext, Kind, invalid, require};

use super::coverage::Coverage;
use super::timetable::{Rhythm, Timetable};
use super::{EVERY_S_MAX, Schedule, Stored};

pub(crate) fn kind() -> Kind {
    Kind::new(check)
}

fn check(stored: &mut Stored, import: &mut ImportContext<'_>) -> Result<(), Problem> {
    require(ScheduleId::parse(stored.id.as_str()).is_ok(), "id")?;
    stored.reset_for_import();
    let Schedule {
        timetable,
        profile,
        spec,
        tasks,
        submitted,
        missed,
        last_refusal,
        pipeline,
        backfill,
        coverage,
        last_run,
    } = &mut stored.routine;
    (*submitted, *missed, *last_refusal) = (0, 0, None);
    backfill.clear();
    *coverage = Coverage::default();
    *last_run = None;
    require(is_valid(timetable), "timetable")?;
    if pipeline.is_some() {
        // The jobs of a run are charged by their own documents.
        import.content(|_, content| require(task_lines::read(content).is_ok(), "tasks"));
        return Ok(());
    }
    let name = profile.name.as_ref();
    require(name.is_none_or(|name| Name::parse(name.as_str()).is_ok()), "name")?;
    profile.price_percent = profile.kind.price_percent();
    if let Some(url) = &profile.callback_url {
        import.calls(url)?;
    }
    require(spec.run_at.is_none(), "run_at")?;
    require(
        spec.deadline_ms.is_none_or(|ms| (1..=EVERY_S_MAX * 1000).contains(&ms)),
        "deadline_ms",
    )?;
    require((1..=TASK_ATTEMPTS_MAX).contains(&spec.attempts_max), "attempts_max")?;
    let documents: u64 = tasks.iter().map(|task| u64::from(task.documents)).sum();
    require((1..=u64::from(JOB_DOCUMENTS_MAX)).contains(&documents), "tasks")?;
    if spec.model.is_some() {
        import.steps.skip = Some("it uses a model of the other cluster");
        return Ok(());
    }
    let kind = profile.kind;
    let tasks = tasks.clone();
    let workload = import.app.system.workloads.of(kind).ok_or_else(|| invalid("kind"))?;
    import.content(move |place, content| check_task(kind, workload, &tasks[place], content));
    Ok(())
}

fn is_valid(Timetable { rhythm, time_zone, .. }: &Timetable) -> bool {
    let has_rhythm = match rhythm {
        Rhythm::Cron(text) => Rhythm::cron(text).is_ok(),
        Rhythm::EveryS(s) => (1..=EVERY_S_MAX).contains(s),
    };
    has_rhythm && Name::parse(time_zone).is_ok_and(|zone| calendar::is_zone(&zone))
}

/// A job is charged by the numbers of its tasks, so they must be those of the content.
fn check_task(
    kind: JobType,
    workload: &dyn Workload,
    task: &TaskSpec,
    content: &[u8],
) -> Result<(), Problem> {
    let documents = task_lines::read(content).map_err(|_| invalid("tasks"))?;
    let count = documents.len();
    require(count == task.documents as usize, "tasks")?;
    require((1..=kind.task_documents_max()).contains(&count), "tasks")?;
    require(workload.check(Task::Detector, &documents).is_ok(), "tasks")
}
