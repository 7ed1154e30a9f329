//! `POST /v1/documents/batch`: up to 1,000 documents in one request and one log entry.

use std::collections::BTreeSet;

use api::documents::BatchResults;
use axum::http::{HeaderMap, StatusCode};
use protocol::documents::{BATCH_DOCUMENTS_MAX, Change, NewDocument, Origin};
use protocol::features::Feature;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};

use super::fields::{check_unconditional, labelled, remark, text};
use super::store::change_documents;

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(batch), Guards::closed_by(&[Feature::Documents]))
}

/// The documents to store.
#[derive(Debug)]
struct Batch(Vec<NewDocument>);

request_schemas!(Batch = "DocumentBatch");

impl FromShape for Batch {
    const BODY_BYTES_MAX: usize = super::redline::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let document = |object: &mut Object<'_, '_>| {
            object.unsupported("file_id", "a batch takes texts; send a file to POST /v1/documents");
            let labelled = labelled(object);
            let origin = Origin { remark: remark(object), ..Origin::default() };
            Some(NewDocument { text: object.required("text", text)?, origin, ..labelled })
        };
        let documents = object.required("documents", |all| {
            all.excess_is_413()
                .list(1..=BATCH_DOCUMENTS_MAX, |one| one.named("BatchDocument").object(document))
        });
        documents.map(Self)
    }
}

/// Store many documents, all or none
#[utoipa::path(post, path = "/v1/documents/batch", tag = "documents", operation_id = "documents_batch",
    responses((status = 200, description = "The documents, in the order of the request", body = BatchResults)))]
async fn batch(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    headers: HeaderMap,
    body: Json<Batch>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Batch(documents) = body.value;
    check_unconditional(&headers, &documents)?;
    caller.check_size(documents.len(), body.digests.bytes)?;
    let mut seen = BTreeSet::new();
    let is_repeated = |new: &NewDocument| new.external_record().is_some_and(|id| !seen.insert(id));
    if let Some(number) = documents.iter().position(is_repeated) {
        let pointer = format!("/documents/{number}/external_id");
        return Err(Problem::invalid(pointer, "is in this call twice"));
    }
    let (written, changed) =
        change_documents(&app, &caller, Change::Batch(documents), &write, StatusCode::OK).await?;
    Ok(written.respond(StatusCode::OK, &BatchResults { documents: changed.effects }))
}
