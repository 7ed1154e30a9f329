//! `GET /v1/documents/{id}/lineage`: the source of a document, and the steps that have made its text.

use api::files::Unread;
use api::pipelines::{DocumentLineage, LineageStep};
use axum::response::IntoResponse as _;
use axum::{Extension, Json};
use protocol::TenantId;
use protocol::documents::search::{Generations, Vectors, passages_digest};
use protocol::documents::{Document, Lineage, Stage, Trail};
use protocol::records::RecordKey;
use web::app::App;
use web::auth::DOCUMENTS_READ;
use web::error::{HttpResult, Problem};
use web::operations::{Guards, Operations, handler};
use web::portable::Kind;
use web::query::{Consistency, key};

use super::{Granted, Named, stored_document};

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(lineage), Guards::READ)
}

pub(super) fn portable() -> Kind {
    Kind::new(|lineage: &mut Lineage, import| {
        // Only the deletion of its document deletes it.
        import.needs(RecordKey::of_id(lineage.document), |_: &Document| true);
        // A time in the future would keep every run from changing the document.
        lineage.trail.read_at = lineage.trail.read_at.min(Some(base::clock::now()));
        Ok(())
    })
}

/// The source of a document, and the steps that have made its text
#[utoipa::path(get, path = "/v1/documents/{id}/lineage", tag = "documents", operation_id = "documents_lineage",
    params(("id" = String, Path, description = "The document")),
    responses((status = 200, description = "The lineage", body = DocumentLineage)))]
async fn lineage(app: App, Granted(caller): Granted<DOCUMENTS_READ>, path: Named) -> HttpResult {
    let id = key(path)?;
    let viewpoint = caller.viewpoint();
    let (document, served) =
        stored_document(&app, &viewpoint, id, Consistency::Linearizable).await?;
    let mut shown = match app.find::<Lineage>(caller.tenant, Lineage::record(id).key).await? {
        Some((lineage, _)) => of_run(lineage.trail),
        None => of_client(&document),
    };
    let now = &document.text.sha256;
    let stored = shown.steps.last().map(|step| step.output_sha256.clone());
    let step = |kind: &str, model, input_sha256| LineageStep {
        kind: kind.to_owned(),
        job_id: None,
        model,
        input_sha256,
        output_sha256: now.clone(),
    };
    shown
        .steps
        .extend(stored.filter(|stored| stored != now).map(|stored| step("edit", None, stored)));
    let encoder = encoder_of(&app, caller.tenant, &document).await?;
    shown.steps.extend(encoder.map(|encoder| step("embed", Some(encoder), now.clone())));
    viewpoint.record_read(&app, &document, Consistency::Linearizable).await?;
    Ok((Extension(served), Json(shown)).into_response())
}

fn of_run(Trail { source, pipeline, run, stages, unread, .. }: Trail) -> DocumentLineage {
    let step = |Stage { kind, job, model, input_sha256, output_sha256 }| LineageStep {
        kind,
        job_id: job,
        model,
        input_sha256,
        output_sha256,
    };
    DocumentLineage {
        source: Some(source),
        pipeline: Some(pipeline.to_string()),
        run_id: Some(run.to_string()),
        steps: stages.into_iter().map(step).collect(),
        unread: unread.into_iter().map(Unread::from).collect(),
    }
}

fn of_client(document: &Document) -> DocumentLineage {
    let file = document.files.first().and_then(|kept| kept.file.name.clone());
    let source = document.external_id.clone().or(file);
    let unread = document.unread().iter().cloned().map(Unread::from).collect();
    DocumentLineage { source, pipeline: None, run_id: None, steps: Vec::new(), unread }
}

/// The encoder and its version, if the active index has vectors of the current text.
async fn encoder_of(
    app: &App,
    tenant: TenantId,
    document: &Document,
) -> Result<Option<String>, Problem> {
    let generations = app.find::<Generations>(tenant, Generations::record().key).await?;
    let Some((Generations { active, .. }, _)) = generations else { return Ok(None) };
    let vectors =
        app.find::<Vectors>(tenant, Vectors::record(document.id, active.number).key).await?;
    let is_current = vectors.is_some_and(|(vectors, _)| {
        vectors.is_complete
            && vectors.encoder == active.encoder
            && vectors.text == passages_digest(document.text.blob, document.blocks())
    });
    Ok(is_current.then(|| format!("{}@{}", active.model, active.encoder.1)))
}
