//! APFA's upload of a document as `multipart/form-data`.

use actors::parsers::{self, Content};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::Response;
use formats::{Format, Options};
use memchr::memmem;
use protocol::Digest;
use protocol::documents::{Change, NewDocument, TEXT_CHARS_MAX};
use serde_json::json;

use crate::http::app::App;
use crate::http::auth::{Caller, Idempotency, JOBS_WRITE};
use crate::http::error::{Code, Problem};
use crate::http::json::BodyDigests;
use crate::http::query::NoQuery;
use crate::http::{body, documents, uploads};

/// APFA: store the text of a file as a document
#[utoipa::path(post, path = "/apfa/documents/upload", tag = "facades", operation_id = "apfa_upload",
    request_body(content = String, content_type = "multipart/form-data", description = "One file"),
    responses((status = 201, description = "`document_id` and `filename`", body = Value)))]
pub(super) async fn upload(
    State(app): State<App>,
    caller: Caller<JOBS_WRITE>,
    _: NoQuery,
    idempotency: Idempotency,
    request: Request,
) -> Result<Response, Problem> {
    let (head, form) = request.into_parts();
    let boundary = head.headers.get(CONTENT_TYPE).and_then(|value| boundary(value.to_str().ok()?));
    let boundary = boundary.ok_or_else(|| {
        Problem::new(Code::UnsupportedMediaType).detail("must be multipart/form-data")
    })?;
    let form = body::read(&head.headers, form, body::DOCUMENTS_BODY_BYTES_MAX).await?;
    let (name, file) = first_file(&form.bytes, boundary)
        .ok_or_else(|| Problem::invalid("/file", "is required"))?;
    let (title, bytes) = (documents::title_of(&name), file.len() as u64);
    caller.check_size(1, bytes)?;
    // A repeated request has another boundary.
    let parsed = Some(Digest::keyed_blake3(&Digest::of(&name).0, file).0);
    let write = caller.idempotent_write(
        &idempotency,
        BodyDigests { parsed, sha256: Digest::of(&form.bytes).0, bytes },
    );

    let options = Options {
        format: Format::of_name(&name),
        characters_max: Some(TEXT_CHARS_MAX),
        ..Options::default()
    };
    let text = uploads::whole_text(
        parsers::read(caller.tenant, Content::Memory(form.bytes.slice_ref(file)), options),
        "/file",
    )
    .await?;
    let metadata = Some(json!({"filename": title}));
    let new = NewDocument {
        id: documents::new_id(),
        title: Some(title.clone()),
        collection: None,
        metadata,
        text,
    };
    let (written, changed) = app
        .change_documents(&caller, Change::Create(vec![new]), &write, StatusCode::CREATED)
        .await?;
    let body = json!({"document_id": changed.documents.first().map(|document| &document.id), "filename": title,
        "file_size_bytes": bytes, "upload_status": "accepted", "message": "Document uploaded successfully"});
    Ok(written.respond(StatusCode::CREATED, &body))
}

fn boundary(media_type: &str) -> Option<&str> {
    let mut parts = media_type.split(';').map(str::trim);
    parts.next().filter(|kind| kind.eq_ignore_ascii_case("multipart/form-data"))?;
    Some(parts.find_map(|part| part.strip_prefix("boundary="))?.trim_matches('"'))
}

/// The name and the content of the first part that is a file.
fn first_file<'a>(form: &'a [u8], boundary: &str) -> Option<(String, &'a [u8])> {
    let mut start = 0;
    memmem::find_iter(form, &format!("\r\n--{boundary}")).find_map(|end| {
        let part = &form[std::mem::replace(&mut start, end)..end];
        let (head, content) = part.split_at(memmem::find(part, b"\r\n\r\n")? + 4);
        let name = String::from_utf8_lossy(head)
            .split_once("filename=\"")?
            .1
            .split_once('"')?
            .0
            .to_owned();
        Some((name, content))
    })
}
