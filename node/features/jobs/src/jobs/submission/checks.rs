//! Refuses jobs that their model or the nodes of the cluster cannot run.

use actors::task_lines::Document;
use protocol::jobs::{JobProfile, JobSpec, JobType};
use protocol::models::{Source, Task as ModelTask};
use web::app::App;
use web::error::{Code, Problem};

/// Whether jobs of a type give their documents to a model.
pub(super) fn runs_model(kind: JobType) -> bool {
    [JobType::Scan, JobType::Embed].contains(&kind)
}

/// Refuses a job that its type cannot run, or whose callback may not be called.
pub(super) async fn check_profile(
    app: &App,
    profile: &JobProfile,
    spec: &JobSpec,
    documents: &[Document],
) -> Result<(), Problem> {
    let map = app.map()?;
    let model = spec.model.and_then(|id| map.models.find(id));
    let version = model.and_then(|(_, model)| model.versions.get(&model.target?.version));
    let task = version.map_or(ModelTask::Detector, |version| version.task);
    let workload = app.system.workloads.of(profile.kind).ok_or(Code::Internal)?;
    let checked = workload.check(task, documents);
    checked.map_err(|invalid| Problem::invalid(&invalid.pointer, invalid.detail))?;
    check_source(profile.source, task)?;
    app.check_protocol(workload.protocol_version(documents))?;
    let Some(url) = &profile.callback_url else { return Ok(()) };
    app.check_url("/callback_url", url).await
}

/// Refuses a source that the model would ignore.
fn check_source(source: Source, task: ModelTask) -> Result<(), Problem> {
    if source == Source::Auto {
        return Ok(());
    }
    if task != ModelTask::Detector {
        let detail = format!("is only for detectors, and the model has the task {}", task.name());
        return Err(Problem::invalid("/options/source", detail));
    }
    Ok(())
}
