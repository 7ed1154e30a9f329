//! `POST /v1/runs/{id}/release`: lets the scans of a pipeline pass texts that they have quarantined.

use api::pipelines::ReleasedDocuments;
use axum::http::StatusCode;
use jobs::runs::{Pipeline, Run};
use protocol::Digest;
use protocol::documents::EXTERNAL_ID_CHARS_MAX;
use protocol::features::Feature;
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::memory;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Keyed, key};

use crate::definitions::check_caller;
use crate::flow;

/// So many fit into the record of a pipeline. A further one replaces the oldest.
const RELEASES_MAX: usize = 1_000;

pub(crate) fn operations() -> Operations {
    Operations::new().with(
        handler!(release),
        Guards::closed_by(&[Feature::Pipelines]).since(ProtocolRange::SITES),
    )
}

/// The stored form of the release of a text. Its 192 bits leave no room to prepare a second text with the same one.
pub(crate) fn release_of(sha256: &str) -> String {
    Digest::blake3(sha256).to_string()[..48].to_owned()
}

/// Body of the request.
struct Release {
    ids: Vec<String>,
    is_released: bool,
}

request_schemas!(Release = "ReleaseDocuments");

impl FromShape for Release {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let ids = object.required("ids", |ids| {
            ids.about("Documents that the run has quarantined")
                .list(1..=RELEASES_MAX, |id| id.text(1..=EXTERNAL_ID_CHARS_MAX))
        });
        let released =
            object.optional("released", |it| it.about("`false` takes a release back").boolean());
        Some(Self { ids: ids?, is_released: released.unwrap_or(true) })
    }
}

/// Release quarantined documents; the next run of the pipeline stores these exact texts
#[utoipa::path(post, path = "/v1/runs/{id}/release", tag = "runs",
    operation_id = "runs_release",
    params(("id" = String, Path, description = "The run")),
    responses((status = 200, description = "Their number", body = ReleasedDocuments)))]
async fn release(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    body: Json<Release>,
) -> HttpResult {
    check_caller(&caller)?;
    let write = caller.idempotent_write(body.digests);
    let id = key(path)?;
    let Release { ids, is_released } = body.value;
    let decide = || async {
        let (run, _) =
            app.find::<Run>(caller.tenant, id.clone()).await?.ok_or_else(Problem::not_found)?;
        let named = releases_in(&app, &caller, &run, &ids).await?;
        let (mut pipeline, version) = app
            .find::<Pipeline>(caller.tenant, run.pipeline)
            .await?
            .ok_or_else(Problem::not_found)?;
        let all = &mut pipeline.releases;
        all.retain(|known| !named.contains(known));
        if is_released {
            all.extend(named);
        }
        all.drain(..all.len().saturating_sub(RELEASES_MAX));
        Ok((replacing(&pipeline, version)?, ReleasedDocuments { released: ids.len() as u32 }))
    };
    let (written, shown) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    Ok(written.respond(StatusCode::OK, &shown))
}

async fn releases_in(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    run: &Run,
    ids: &[String],
) -> Result<Vec<String>, Problem> {
    let mut quarantined = std::collections::HashMap::new();
    for step in run.steps.iter().filter(|step| step.counts.quarantined > 0) {
        let _memory =
            memory::for_read(caller.tenant, step.rejected.map_or(0, |blob| blob.bytes as usize))
                .await?;
        let rejected = flow::rejected(app, caller.tenant, step).await?;
        quarantined.extend(rejected.into_iter().filter_map(|it| Some((it.id, it.sha256?))));
    }
    let release = |(at, id)| {
        quarantined
            .get(id)
            .map(|sha256| release_of(sha256))
            .ok_or_else(|| Problem::invalid(format!("/ids/{at}"), "is not quarantined in this run"))
    };
    ids.iter().enumerate().map(release).collect()
}
