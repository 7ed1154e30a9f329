//! `/v1/pipelines`: the steps of each pipeline.

use api::List;
use api::pipelines::{PipelineStep, StepType};
use api::records::DeletedRecord;
use jobs::runs::Pipeline;
use protocol::features::Feature;
use protocol::records::{RecordId, RecordKey};
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::conditions::Conditions;
use web::error::{HttpResult, Problem, internal};
use web::json::{BodyDigests, FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::portable::{Kind, require};
use web::query::{Keyed, Page, Query, Read, key};

use crate::graph::Graph;
use crate::options;

const ONE: &str = "/v1/pipelines/{name}";
const STEPS_MAX: usize = 12;
const TIME_LIMIT_S: std::ops::RangeInclusive<u64> = 1..=30 * 86_400;
const NAME_BYTES_MAX: usize = 64;
/// Each run has a copy of the steps in its record.
const STEPS_BYTES_MAX: usize = 8 << 10;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(put), Guards::closed_by(&[Feature::Pipelines]))
        .with(handler!(delete), Guards::WRITE)
}

pub(crate) fn portable() -> Kind {
    Kind::new(|pipeline: &mut Pipeline, import| {
        require((1..=STEPS_MAX).contains(&pipeline.steps.len()), "steps")?;
        require(pipeline.time_limit_s.is_none_or(|it| TIME_LIMIT_S.contains(&it)), "time_limit_s")?;
        check(import.app, &pipeline.steps)
    })
}

/// 403 for a user who is no admin, because a run writes documents whatever their grants are.
pub(crate) fn check_caller(caller: &Caller<JOBS_WRITE>) -> Result<(), Problem> {
    caller.viewpoint().check_unlimited()
}

fn check(app: &App, steps: &[PipelineStep]) -> Result<(), Problem> {
    let bytes = serde_json::to_vec(steps).map_err(internal)?.len();
    if bytes > STEPS_BYTES_MAX {
        return Err(Problem::too_large(STEPS_BYTES_MAX as u64, bytes as u64));
    }
    for (at, PipelineStep { kind, options, .. }) in steps.iter().enumerate() {
        if let Some(name) = options::unfit(*kind, options) {
            let detail = format!("is no option of the type {}", kind.name());
            return Err(Problem::invalid(format!("/steps/{at}/options/{name}"), detail));
        }
        if options::are_of_sites(options) {
            app.check_protocol(ProtocolRange::SITES)?;
        }
        if options.restricted.is_some() {
            app.check_protocol(ProtocolRange::AUDITED_ACCESS)?;
        }
    }
    Graph::check(steps)
}

/// Body of `PUT`.
#[derive(Debug)]
struct Put {
    steps: Vec<PipelineStep>,
    overlap: bool,
    time_limit_s: Option<u64>,
}

request_schemas!(Put = "PutPipeline");

impl FromShape for Put {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let mut previous = None;
        let steps = object.required("steps", |all| {
            all.list(1..=STEPS_MAX, |one| one.named("NewStep").object(|it| step(it, &mut previous)))
        });
        let overlap = object.optional("overlap", |it| {
            it.about("Runs with the same URLs may run at the same time").boolean()
        });
        let time_limit_s = object.optional("time_limit_s", |it| {
            it.about("Of a run; a day and the pauses of its retries if absent")
                .integer(TIME_LIMIT_S)
        });
        Some(Self { steps: steps?, overlap: overlap.unwrap_or_default(), time_limit_s })
    }
}

fn step(object: &mut Object<'_, '_>, previous: &mut Option<String>) -> Option<PipelineStep> {
    let name = object.required("name", step_name);
    let kind = object.required("type", |kind| kind.one_of(&StepType::NAMES));
    let needs = object.optional("needs", |all| {
        let about = "The steps that must complete first: none for a first step, and the one before if absent";
        all.about(about).list(0..=STEPS_MAX, step_name)
    });
    let options = object.optional("options", |it| it.named("NewStepOptions").object(options::read));
    let before = std::mem::replace(previous, name.clone());
    let needs = needs.unwrap_or_else(|| Vec::from_iter(before));
    Some(PipelineStep { name: name?, kind: kind?, needs, options: options.unwrap_or_default() })
}

fn step_name(item: Item<'_, '_>) -> Option<String> {
    item.example("scan").parsed(|text| match RecordKey::parse(text) {
        Ok(_) if text.len() <= NAME_BYTES_MAX => Ok(text.to_owned()),
        _ => Err(format!("must be a line of 1 to {NAME_BYTES_MAX} bytes without outer spaces")),
    })
}

/// Create or replace a pipeline; runs that have begun keep their steps
#[utoipa::path(put, path = ONE, tag = "pipelines", operation_id = "pipelines_put",
    params(("name" = String, Path, description = "The pipeline"), Conditions),
    responses((status = 200, description = "The pipeline", body = api::pipelines::Pipeline)))]
async fn put(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
    body: Json<Put>,
) -> HttpResult {
    check_caller(&caller)?;
    let write = caller.idempotent_write(body.digests);
    let name = key(path)?;
    let Put { steps, overlap, time_limit_s } = body.value;
    check(&app, &steps)?;
    if time_limit_s.is_some() {
        app.check_protocol(ProtocolRange::SITES)?;
    }
    let earlier = app.find::<Pipeline>(caller.tenant, name.clone()).await?;
    let releases = earlier.map(|(earlier, _)| earlier.releases).unwrap_or_default();
    let pipeline = Pipeline { name, steps, overlap, time_limit_s, releases };
    app.put_record(&caller, pipeline, &conditions, &write).await
}

/// Pipelines of the tenant, by name
#[utoipa::path(get, path = "/v1/pipelines", tag = "pipelines", operation_id = "pipelines_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::pipelines::Pipeline>)))]
async fn list(app: App, caller: Caller<JOBS_READ>, Query(page): Query<Read<Page>>) -> HttpResult {
    app.list_records::<Pipeline>(caller.tenant, None, page).await
}

/// One pipeline
#[utoipa::path(get, path = ONE, tag = "pipelines", operation_id = "pipelines_get",
    params(("name" = String, Path, description = "The pipeline"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The pipeline", body = api::pipelines::Pipeline)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<Pipeline>(caller.tenant, key(path)?, read.consistency, &conditions).await
}

/// Delete a pipeline; its runs stay
#[utoipa::path(delete, path = ONE, tag = "pipelines", operation_id = "pipelines_delete",
    params(("name" = String, Path, description = "The pipeline"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    conditions: Conditions,
) -> HttpResult {
    check_caller(&caller)?;
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    app.delete_record(&caller, RecordId::of::<Pipeline>(key(path)?), &conditions, &write).await
}
