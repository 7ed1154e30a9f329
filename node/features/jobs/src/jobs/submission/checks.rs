//! Refuses jobs that their model or the nodes of the cluster cannot run.

use actors::task_lines::Document;
use protocol::jobs::{JobProfile, JobSpec, JobType};
use protocol::models::{Source, Task as ModelTask};
use protocol::versions::ProtocolRange;
use web::app::App;
use web::error::{Code, Problem};

/// Whether jobs of a type give their documents to a model.
pub(super) fn runs_model(kind: JobType) -> bool {
    [JobType::Scan, JobType::Embed].contains(&kind)
}

/// 503 while some nodes may not know the type.
pub(crate) fn check_type(app: &App, kind: JobType) -> Result<(), Problem> {
    app.check_protocol(match kind {
        JobType::Scan | JobType::Embed => return Ok(()),
        JobType::Analyze | JobType::Extract | JobType::Crawl => ProtocolRange::WORKLOADS,
        JobType::Anonymize => ProtocolRange::READERS,
    })
}

/// Refuses a job that its type cannot run, or whose callback may not be called.
pub(super) async fn check_profile(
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
    let workload = app.system.workloads.of(profile.kind).ok_or(Code::Internal)?;
    let checked = workload.check(task, documents);
    checked.map_err(|invalid| Problem::invalid(&invalid.pointer, invalid.detail))?;
    check_source(app, profile.source, task)?;
    app.check_protocol(workload.protocol_version(documents))?;
    let Some(url) = &profile.callback_url else { return Ok(()) };
    app.check_url("/callback_url", url).await
}

/// Refuses a source that the model would ignore, or that some nodes may not know.
fn check_source(app: &App, source: Source, task: ModelTask) -> Result<(), Problem> {
    if source == Source::Auto {
        return Ok(());
    }
    if task != ModelTask::Detector {
        let detail = format!("is only for detectors, and the model has the task {}", task.name());
        return Err(Problem::invalid("/options/source", detail));
    }
    app.check_protocol(ProtocolRange::SOURCES)
}
