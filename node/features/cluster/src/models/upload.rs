//! Upload of a model version. The artefact is stored in parts as it arrives, then tested by running the model, and
//! only then registered.

use std::sync::Arc;

use actors::models::FetchError;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use blobs::{BlobError, ORPHAN_AGE};
use bytes::BytesMut;
use inference::bundle::{Content, Pooling};
use protocol::hash::Sha256;
use protocol::models::{
    ARTEFACT_BYTES_MAX, Artefact, Command, PART_BYTES, Task, VERSIONS_MAX, Version,
};
use protocol::versions::ProtocolRange;
use protocol::{Digest, Name, Time};
use tokio::sync::Semaphore;
use web::app::App;
use web::auth::Operator;
use web::body::{BodyStream, PACE_BYTES_MIN, PACE_WINDOW};
use web::context::Context;
use web::error::{Code, HttpResult, Problem, internal, unstored};
use web::json::BodyDigests;
use web::openapi::{Binary, ProblemResponse};
use web::query::{FromQuery, Parameters, Query, Segments};

use super::{Named, change, known, version_shown};

const MEDIA_TYPE: &str = "application/x-tar";
// The first parts must be kept until the last one has arrived, even at the slowest pace.
const _: () = assert!(
    ORPHAN_AGE.as_secs() > ARTEFACT_BYTES_MAX * PACE_WINDOW.as_secs() / PACE_BYTES_MIN as u64
);
/// Uploads that a node takes at a time: each is tested in a process that loads the whole model.
static UPLOADS: Semaphore = Semaphore::const_new(1);

/// Query of an upload: `?sha256=`
pub(super) struct Announced {
    sha256: Digest,
}

impl FromQuery for Announced {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let parse =
            |text: &str| Digest::parse(text).map_err(|_| "must be 64 lower-case hex digits");
        let sha256 = parameters.required("sha256", parse);
        parameters.about("sha256", "SHA-256 of the body, lower-case hex");
        Some(Self { sha256: sha256? })
    }
}

/// Add a version: a tar of `manifest.json`, `model.onnx` and maybe `tokenizer.json`
#[utoipa::path(post, path = "/v1/models/{name}/versions", tag = "models",
    operation_id = "models_create_version",
    params(("name" = String, Path, description = "The model"), Query<Announced>),
    request_body(content = inline(Binary), content_type = MEDIA_TYPE),
    responses((status = 201, description = "The version; it serves when an alias names it",
            body = api::models::Version),
        (status = 409, response = ProblemResponse),
        (status = 413, response = ProblemResponse), (status = 415, response = ProblemResponse),
        (status = 422, response = ProblemResponse)))]
pub(super) async fn upload(
    app: App,
    operator: Operator,
    path: Named,
    Query(Announced { sha256 }): Query<Announced>,
    request: Request,
) -> HttpResult {
    let (head, body) = request.into_parts();
    check_media(&head.headers)?;
    let body = BodyStream::begin(&head.headers, body, ARTEFACT_BYTES_MAX as usize)?;
    let Segments((name,)) = path.map_err(Problem::closing)?;
    // Checked before the body is read, which may take minutes.
    let model = known(&app, &name).await.map_err(Problem::closing)?;
    if operator.idempotency_key.get().is_none() {
        check_room(model.versions.len(), model.version_of(sha256)).map_err(Problem::closing)?;
    }
    let Ok(_turn) = UPLOADS.try_acquire() else {
        let detail = "another version is being uploaded through this node";
        return Err(Problem::new(Code::Overloaded).detail(detail).closing());
    };
    let artefact = store(&app, body).await?;
    if artefact.sha256 != sha256 {
        let found = artefact.sha256;
        return Err(Problem::invalid("?sha256", format!("the body has SHA-256 {found}")));
    }
    let sha256 = sha256.0;
    let bytes = artefact.bytes;
    if let Some(context) = head.extensions.get::<Arc<Context>>() {
        // Set once: a second reader would read the same bytes.
        let _ = context.body.set(Digest(sha256));
    }
    let write = operator.idempotent_write(BodyDigests { parsed: Some(sha256), sha256, bytes });
    let version = proven(&app, artefact).await?;
    let command = Command::AddVersion { name, version: Box::new(version) };
    let (written, model) = change(&app, command, &write, StatusCode::CREATED).await?;
    let number = model.version_of(Digest(sha256)).ok_or_else(|| Problem::new(Code::Internal))?;
    let version = model.versions.get(&number).ok_or_else(|| Problem::new(Code::Internal))?;
    Ok(written.respond(StatusCode::CREATED, &version_shown(number, version)))
}

fn check_media(headers: &HeaderMap) -> Result<(), Problem> {
    let mut given = headers.get_all(CONTENT_TYPE).iter();
    match (given.next().and_then(|given| given.to_str().ok()), given.next()) {
        (Some(media), None) if media.eq_ignore_ascii_case(MEDIA_TYPE) => Ok(()),
        _ => {
            let detail = format!("the body must be {MEDIA_TYPE}, and say so");
            Err(Problem::new(Code::UnsupportedMediaType).detail(detail).closing())
        }
    }
}

fn check_room(versions: usize, same: Option<u32>) -> Result<(), Problem> {
    if let Some(number) = same {
        let detail = format!("version {number} has this content");
        return Err(Problem::new(Code::Conflict).detail(detail));
    }
    if versions >= VERSIONS_MAX {
        return Err(Problem::too_large(VERSIONS_MAX as u64, versions as u64 + 1));
    }
    Ok(())
}

/// Stores the body in parts. If the upload breaks off, the stored parts are removed later.
async fn store(app: &App, mut body: BodyStream) -> Result<Artefact, Problem> {
    let mut parts = Vec::new();
    let mut hasher = Sha256::new();
    let mut buffer = BytesMut::new();
    let mut bytes = 0;
    loop {
        let piece = body.next().await?;
        let last = piece.is_none();
        if let Some(piece) = piece {
            hasher.update(&piece);
            bytes += piece.len() as u64;
            buffer.extend_from_slice(&piece);
        }
        while buffer.len() >= PART_BYTES || last && !buffer.is_empty() {
            let part = buffer.split_to(buffer.len().min(PART_BYTES)).freeze();
            let stored = app.system.models.store_part(part).await;
            parts.push(stored.map_err(|error| unstored(&error).closing())?);
        }
        if last {
            return Ok(Artefact { sha256: hasher.finish(), bytes, parts });
        }
    }
}

async fn proven(app: &App, artefact: Artefact) -> Result<Version, Problem> {
    let content = app.system.models.prove(&artefact).await.map_err(|error| match error {
        FetchError::Bad(why) => Problem::invalid("", why),
        FetchError::Blob(error) => unstored(&error),
        FetchError::Disk(error) => unstored(&BlobError::Disk(error)),
    })?;
    let Content::Graph(manifest) = content else {
        app.check_protocol(ProtocolRange::DERIVED_WORK)?;
        let precision = Name::parse("remote").map_err(internal)?;
        let (task, labels) = (Task::Encoder, Vec::new());
        return Ok(Version {
            artefact,
            task,
            precision,
            batch_dependent: true,
            labels,
            added_at: Time(0),
        });
    };
    if manifest.offsets.is_some() || manifest.pooling == Some(Pooling::Runs) {
        app.check_protocol(ProtocolRange::DERIVED_WORK)?;
    }
    Ok(Version {
        artefact,
        task: manifest.task,
        precision: manifest.precision,
        batch_dependent: manifest.batch_dependent,
        labels: manifest.labels,
        added_at: Time(0),
    })
}
