//! `POST /v1/documents/redline`: replacements in up to 100 documents, in one log entry.

use api::documents::RedlineResults;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use protocol::documents::{Base, Change, OnRefusal, Place, Redline, TEXT_CHARS_MAX, Unit};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::error::Problem;
use web::idempotency::Idempotency;
use web::json::{FromShape, Item, Json, Object, request_schemas};
use web::query::NoQuery;

use super::NUMBER_MAX;
use crate::documents::store::change_documents;

pub const DOCUMENTS_MAX: usize = 100;
pub(super) const CHANGES_MAX: usize = 1000;
/// A change reaches the owner in one blob of at most 32 MiB.
pub const BODY_BYTES_MAX: usize = 24 << 20;

/// The place of a change, unless it has none or two, and its replacement.
pub type Asked = (Option<Place>, String);

pub(super) fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(redline))
}

/// The request: for each document its id, the expected version if any, and its replacements.
#[derive(Debug)]
struct Body {
    documents: Vec<(String, Option<u64>, Vec<Asked>)>,
    unit: Unit,
}

request_schemas!(Body = "Redline");

impl FromShape for Body {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let change = |object: &mut Object<'_, '_>| {
            Some((place(object), object.required("replacement", super::text)?))
        };
        let document = |object: &mut Object<'_, '_>| {
            let id = object.required("id", id);
            let if_version =
                object.optional("if_version", |version| version.integer(0..=NUMBER_MAX));
            let changes = object.required("changes", |all| {
                all.excess_is_413()
                    .list(0..=CHANGES_MAX, |one| one.named("RedlineChange").object(change))
            });
            Some((id?, if_version, changes?))
        };
        let documents = object.required("documents", |all| {
            all.excess_is_413()
                .list(1..=DOCUMENTS_MAX, |one| one.named("RedlineDocument").object(document))
        });
        let unit = object.optional("unit", |unit| {
            unit.about("The unit of offsets; `char` if absent").one_of(&Unit::NAMES)
        });
        Some(Self { documents: documents?, unit: unit.unwrap_or_default() })
    }
}

pub fn id(item: Item<'_, '_>) -> Option<String> {
    item.text(1..=200)
}

/// Reads the fields `range` and `target`.
pub fn place(object: &mut Object<'_, '_>) -> Option<Place> {
    let by_text = object.optional("target", |item| {
        item.named("RedlineTarget").object(|object| target(object, "text"))
    });
    object.optional("range", range).xor(by_text)
}

fn range(item: Item<'_, '_>) -> Option<Place> {
    item.named("RedlineRange").object(|object| {
        let [start, end] = ["start", "end"]
            .map(|name| object.required(name, |at| at.integer(0..=NUMBER_MAX as usize)));
        Some(Place::Range(start?..end?))
    })
}

/// Reads `occurrence`, and the text from the field `name`.
pub fn target(object: &mut Object<'_, '_>, name: &str) -> Option<Place> {
    let occurrence = object
        .optional("occurrence", |number| number.integer(1..=NUMBER_MAX as usize))
        .unwrap_or(1);
    Some(Place::Target {
        text: object.required(name, |text| text.text(1..=TEXT_CHARS_MAX))?,
        occurrence,
    })
}

/// Refuses changes without a place. `pointer` is that of the object that has them.
pub fn placed(changes: Vec<Asked>, pointer: &str) -> Result<Vec<(Place, String)>, Problem> {
    let wrong = |number| {
        Problem::invalid(
            format!("{pointer}/changes/{number}"),
            "needs a replacement, and either range or target",
        )
    };
    changes
        .into_iter()
        .enumerate()
        .map(|(number, (place, text))| Ok((place.ok_or_else(|| wrong(number))?, text)))
        .collect()
}

/// Replace ranges or quoted texts in documents
#[utoipa::path(post, path = "/v1/documents/redline", tag = "documents", operation_id = "documents_redline",
    responses((status = 200, description = "Each document got all its changes or none", body = RedlineResults)))]
async fn redline(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    _: NoQuery,
    idempotency: Idempotency,
    body: Json<Body>,
) -> Result<Response, Problem> {
    let write = caller.idempotent_write(&idempotency, body.digests);
    caller.check_size(body.value.documents.len(), body.digests.bytes)?;
    let mut documents: Vec<Redline> = Vec::new();
    for (id, if_version, changes) in body.value.documents {
        let pointer = format!("/documents/{}", documents.len());
        if documents.iter().any(|earlier| earlier.id == id) {
            return Err(Problem::invalid(pointer + "/id", "is in this call twice"));
        }
        documents.push(Redline { id, if_version, changes: placed(changes, &pointer)? });
    }
    let change = Change::Redline {
        documents,
        unit: body.value.unit,
        base: Base::Original,
        on_refusal: OnRefusal::Report,
    };
    let (written, changed) =
        change_documents(&app, &caller, change, &write, StatusCode::OK).await?;
    Ok(written.respond(StatusCode::OK, &RedlineResults { documents: changed.redlines }))
}
