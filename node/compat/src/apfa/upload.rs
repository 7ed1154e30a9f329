//! APFA's uploads of documents as `multipart/form-data`.

use api::files::Unread;
use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use base::grant::Grant;
use bytes::Bytes;
use documents::change_documents;
use fetch::parsers::{self, Content};
use formats::{Format, Options};
use jobs::uploads;
use memchr::memmem;
use protocol::Digest;
use protocol::documents::{Change, NewDocument, TEXT_CHARS_MAX};
use serde_json::json;
use web::admission::storing;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::body;
use web::error::{Code, HttpResult, Problem};
use web::json::BodyDigests;
use web::replies::IdempotentRequest;

use super::listing::document_type;

const BATCH_FILES_MAX: usize = 20;

/// A file of a form.
struct Part {
    name: String,
    content: Bytes,
}

/// APFA: store the text of a file as a document
#[utoipa::path(post, path = "/apfa/documents/upload", tag = "facades", operation_id = "apfa_upload",
    request_body(content = String, content_type = "multipart/form-data", description = "One file"),
    responses((status = 201, description = "`document_id` and `filename`", body = Value)))]
pub(super) async fn upload(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    request: Request,
) -> HttpResult {
    let (head, form) = request.into_parts();
    let boundary = form_boundary(&head.headers)?;
    let form =
        body::read(caller.tenant, &head.headers, form, body::DOCUMENTS_BODY_BYTES_MAX).await?;
    let parts = files(&form.bytes, boundary, 2)?;
    let [part] = parts.as_slice() else {
        return Err(Problem::invalid("/file", "must be one file"));
    };
    let (digests, _) = checked(&caller, &form.bytes, &parts)?;
    let write = caller.idempotent_write(digests);
    let once = IdempotentRequest::new(&app, &caller, digests)
        .demand(storing(1))
        .status(StatusCode::CREATED);
    let compute = async |grant| {
        let title = formats::title_of(&part.name);
        let bytes = part.content.len();
        let (new, unread) = part.document(grant, TEXT_CHARS_MAX).await?;
        caller.check_size(1, new.text.len() as u64)?;
        let (written, changed) =
            change_documents(&app, &caller, Change::Create(vec![new]), &write, StatusCode::CREATED)
                .await?;
        let body = json!({"document_id": changed.documents.first().map(|document| &document.id), "filename": title,
        "file_size_bytes": bytes, "upload_status": "accepted", "message": "Document uploaded successfully",
        "unread": unread});
        Ok(written.respond(StatusCode::CREATED, &body))
    };
    once.respond(compute).await
}

/// APFA: store the texts of several files; an unreadable one is rejected alone
#[utoipa::path(post, path = "/apfa/documents/upload/batch", tag = "facades", operation_id = "apfa_upload_batch",
    request_body(content = String, content_type = "multipart/form-data", description = "Up to 20 files"),
    responses((status = 201, description = "`upload_results`; an `upload_id` names a document", body = Value)))]
pub(super) async fn batch(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    request: Request,
) -> HttpResult {
    let (head, form) = request.into_parts();
    let boundary = form_boundary(&head.headers)?;
    let form =
        body::read(caller.tenant, &head.headers, form, body::DOCUMENTS_BODY_BYTES_MAX).await?;
    let parts = files(&form.bytes, boundary, BATCH_FILES_MAX + 1)?;
    if !(1..=BATCH_FILES_MAX).contains(&parts.len()) {
        return Err(Problem::invalid("/files", format!("must be 1 to {BATCH_FILES_MAX} files")));
    }
    let (digests, digest) = checked(&caller, &form.bytes, &parts)?;
    let write = caller.idempotent_write(digests);
    let once = IdempotentRequest::new(&app, &caller, digests)
        .demand(storing(1))
        .status(StatusCode::CREATED);
    let compute = async |grant| {
        // All texts travel in one blob, so together they have the limit of one.
        let mut all = Vec::new();
        let mut results = Vec::new();
        let mut room = TEXT_CHARS_MAX;
        for part in &parts {
            let mut unread = Vec::new();
            let (status, errors) = match part.document(grant, room).await {
                Ok((new, left_out)) => {
                    unread = left_out;
                    room = room.saturating_sub(new.text.chars().count());
                    all.push(new);
                    ("accepted", Vec::new())
                }
                Err(problem) if problem.code().meaning().retryable => return Err(problem),
                Err(problem) => ("rejected", vec![problem.message().to_owned()]),
            };
            results.push(
            json!({"filename": formats::title_of(&part.name), "upload_id": null, "status": status,
            "file_size_bytes": part.content.len(), "validation_errors": errors, "unread": unread}),
        );
        }
        let count = all.len();
        caller.check_size(count, all.iter().map(|new| new.text.len() as u64).sum())?;
        let (written, changed) =
            change_documents(&app, &caller, Change::Create(all), &write, StatusCode::CREATED)
                .await?;
        let accepted = results.iter_mut().filter(|result| result["status"] == "accepted");
        for (result, document) in accepted.zip(&changed.documents) {
            result["upload_id"] = json!(document.id);
        }
        let body = json!({"batch_upload_id": format!("batch_{digest}"), "total_files": parts.len(), "accepted_files": count,
        "rejected_files": parts.len() - count, "completion_percentage": 100, "upload_results": results});
        Ok(written.respond(StatusCode::CREATED, &body))
    };
    once.respond(compute).await
}

/// Checks the size of the files. Their hash identifies the write, because a repeated request has another boundary.
fn checked(
    caller: &Caller<DOCUMENTS_WRITE>,
    form: &[u8],
    parts: &[Part],
) -> Result<(BodyDigests, Digest), Problem> {
    let bytes = parts.iter().map(|part| part.content.len() as u64).sum();
    caller.check_size(parts.len(), bytes)?;
    let each =
        parts.iter().map(|part| Digest::keyed_blake3(&Digest::of(&part.name).0, &part.content));
    let all =
        each.reduce(|all, next| Digest::keyed_blake3(&all.0, next.0)).ok_or(Code::Internal)?;
    let digests = BodyDigests { parsed: Some(all.0), sha256: Digest::of(form).0, bytes };
    Ok((digests, all))
}

impl Part {
    /// The document, and the parts of the file that were left out.
    async fn document(
        &self,
        grant: Grant,
        characters_max: usize,
    ) -> Result<(NewDocument, Vec<Unread>), Problem> {
        let format = Format::of_name(&self.name);
        let title = formats::title_of(&self.name);
        let options =
            Options { format, characters_max: Some(characters_max), ..Options::of_import() };
        let items = parsers::read(grant, Content::Memory(self.content.clone()), options);
        let uploads::WholeText { text, account, .. } = uploads::whole_text(items, "/file").await?;
        let metadata = Some(
            json!({"filename": title, "document_type": document_type(&title).unwrap_or_else(|| "unknown".to_owned()), "source": "manual"}),
        );
        let new = NewDocument::new(documents::new_id(), text);
        let document = NewDocument { title: Some(title), metadata, ..new };
        Ok((document, account.unread))
    }
}

fn form_boundary(headers: &HeaderMap) -> Result<&str, Problem> {
    let found = headers.get(CONTENT_TYPE).and_then(|value| boundary(value.to_str().ok()?));
    found.ok_or_else(|| {
        Problem::new(Code::UnsupportedMediaType).detail("must be multipart/form-data")
    })
}

fn boundary(media_type: &str) -> Option<&str> {
    let mut parts = media_type.split(';').map(str::trim);
    parts.next().filter(|kind| kind.eq_ignore_ascii_case("multipart/form-data"))?;
    Some(parts.find_map(|part| part.strip_prefix("boundary="))?.trim_matches('"'))
}

/// The first parts that are files.
fn files(form: &Bytes, boundary: &str, most: usize) -> Result<Vec<Part>, Problem> {
    let mut start = 0;
    let delimiter = format!("\r\n--{boundary}");
    if memmem::rfind(form, format!("--{boundary}--").as_bytes()).is_none() {
        return Err(Problem::malformed("the form is cut off: it lacks its closing boundary"));
    }
    let parts = memmem::find_iter(form, &delimiter).filter_map(|end| {
        let part = &form[std::mem::replace(&mut start, end)..end];
        let (head, content) = part.split_at(memmem::find(part, b"\r\n\r\n")? + 4);
        let name = file_name(&String::from_utf8_lossy(head))?;
        Some(Part { name, content: form.slice_ref(content) })
    });
    Ok(parts.take(most).collect())
}

/// The parameter `filename` in the head of a part. Some clients, such as .NET, send it without quotes.
fn file_name(head: &str) -> Option<String> {
    const PARAMETER: &str = "filename=";
    let value = &head[head.to_ascii_lowercase().find(PARAMETER)? + PARAMETER.len()..];
    let name = match value.strip_prefix('"') {
        Some(quoted) => quoted.split_once('"')?.0,
        None => value.split([';', '\r']).next()?.trim(),
    };
    Some(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::file_name;

    #[test]
    fn a_file_name_is_read_with_and_without_quotes() {
        for (parameters, name) in [
            ("name=\"file\"; filename=\"a; b.txt\"", Some("a; b.txt")),
            ("name=file; filename=a.txt; filename*=utf-8''a.txt", Some("a.txt")),
            ("name=file; FileName=ä.txt", Some("ä.txt")),
            ("name=\"filename\"", None),
        ] {
            let head = format!("Content-Disposition: form-data; {parameters}\r\n\r\n");
            assert_eq!(file_name(&head).as_deref(), name, "{parameters}");
        }
    }
}
