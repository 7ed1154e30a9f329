//! `/v1/documents/{id}/export`: the changes between two versions for Word or a browser, Markdown, or the original
//! file.

use axum::Extension;
use axum::body::Bytes;
use axum::response::IntoResponse;
use base::shares::compute;
use fetch::parsers;
use formats::export::{self, Export, Exported, Redline};
use formats::process::Request;
use formats::{Options, ReadError};
use jobs::uploads::whole_text;
use protocol::TenantId;
use protocol::admission::Demand;
use protocol::documents::{Document, File};
use web::app::App;
use web::auth::DOCUMENTS_READ;
use web::error::{HttpResult, Problem, internal};
use web::memory::{self, READ_WAIT};
use web::openapi::{Binary, ProblemResponse};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Parameters, Query};

use super::blocks::{self, Structured};
use super::granted::Granted;
use super::history::{DIFFS, text_at};
use super::{NUMBER_MAX, Named, content_of, stored_document};

mod compose;
mod download;
mod versions;

use download::{Download, Kind};
use versions::History;

/// The work of one version, counted as so many bytes of text.
const STEP_BYTES: usize = 1 << 10;

/// Query of an export.
#[derive(Debug)]
struct ExportQuery {
    format: Format,
    from: Option<u64>,
    to: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Docx,
    Html,
    Markdown,
    Original,
}

impl FromQuery for ExportQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let formats = [
            ("docx", Format::Docx),
            ("html", Format::Html),
            ("original", Format::Original),
            ("markdown", Format::Markdown),
        ];
        let format = parameters.one_of("format", &formats).unwrap_or(Format::Docx);
        let [from, to] = ["from", "to"].map(|name| parameters.integer(name, 1..=NUMBER_MAX));
        parameters.about("format", "`docx` if absent. `original` is the kept file of version `to`, and `markdown` its text");
        parameters.about("from", "The oldest kept version if absent");
        parameters.about("to", "The current version if absent");
        Some(Self { format, from, to })
    }
}

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(get), Guards::READ)
}

/// A document with its changes between two versions as tracked changes
#[utoipa::path(get, path = "/v1/documents/{id}/export", tag = "documents", operation_id = "documents_export",
    params(("id" = String, Path, description = "The document"), Query<ExportQuery>),
    responses((status = 200, description = "The file",
            content((inline(Binary) = "application/vnd.openxmlformats-officedocument.wordprocessingml.document"),
                (String = "text/html"), (String = "text/markdown"), (inline(Binary) = "application/octet-stream")),
            headers(("Content-Disposition" = String, description = "The name of the file"),
                ("Skep-Formatting" = String, description = "Of `docx`: `kept`, `partial` or `plain`"),
                ("Skep-Note" = String, description = "How the file differs from an exact redline, if it does"))),
        (status = 422, response = ProblemResponse)))]
async fn get(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Named,
    Query(wanted): Query<ExportQuery>,
) -> HttpResult {
    let tenant = caller.tenant;
    let viewpoint = caller.viewpoint(&app).await?;
    let (document, served) =
        stored_document(&app, &viewpoint, path?.0.0, Consistency::Linearizable).await?;
    let to = wanted.to.unwrap_or(document.version);
    if wanted.from.max(wanted.to) > Some(document.version) {
        return Err(Problem::not_found());
    }
    if wanted.from > Some(to) {
        return Err(Problem::malformed("from must not be later than to"));
    }
    let download = match wanted.format {
        Format::Original => original(&app, tenant, &document, to).await?,
        Format::Markdown => markdown(&app, tenant, &document, to).await?,
        Format::Docx | Format::Html => tracked(&app, tenant, &document, wanted).await?,
    };
    viewpoint.record_read(&app, &document, Consistency::Linearizable).await?;
    Ok((Extension(served), download).into_response())
}

async fn original(
    app: &App,
    tenant: TenantId,
    document: &Document,
    version: u64,
) -> Result<Download, Problem> {
    // A restored version comes from an earlier file than the newest one.
    let source = match text_at(app, tenant, document, version).await {
        Ok(text) if text.blocks.is_some() => {
            blocks::source(&Structured::of(app, tenant, text).await?.structure)
        }
        Err(problem) if problem.code().meaning().retryable => return Err(problem),
        Ok(_) | Err(_) => None,
    };
    let kept =
        source.map_or_else(|| document.file_of(version), |it| document.file_with(&it.sha256));
    let kept = kept.ok_or_else(Problem::not_found)?;
    let _memory = memory::for_read(tenant, kept.file.blob.bytes as usize).await?;
    let bytes = content(app, tenant, document, &kept.file).await?;
    let name = kept.file.name.clone().unwrap_or_else(|| title(document));
    let kind = if kept.file.is_other_format {
        Kind::Other(formats::media_type(&bytes))
    } else {
        Kind::Original
    };
    Ok(Download { kind, name, bytes, notes: Vec::new() })
}

async fn markdown(
    app: &App,
    tenant: TenantId,
    document: &Document,
    version: u64,
) -> Result<Download, Problem> {
    let read = Structured::of(app, tenant, text_at(app, tenant, document, version).await?).await?;
    let written = compute(read.text.len(), move || read.structure.markdown(&read.text));
    let name = download::name(&title(document), version, version);
    Ok(Download {
        kind: Kind::Markdown,
        name,
        bytes: written.await.map_err(internal)?.into(),
        notes: Vec::new(),
    })
}

async fn tracked(
    app: &App,
    tenant: TenantId,
    document: &Document,
    ExportQuery { format, from, to }: ExportQuery,
) -> Result<Download, Problem> {
    // The turn bounds the memory of the texts, the edits and the file.
    let turn = DIFFS.take(tenant, 1, READ_WAIT).await?;
    let to = to.unwrap_or(document.version);
    let history = History::read(app, tenant, document, from, to).await?;
    let from = history.from;
    let bytes = history.old.len() + history.new.len() + history.steps.len() * STEP_BYTES;
    let title = title(document);
    let name = download::name(&title, from, to);
    if format == Format::Html {
        let write = move || {
            let composed = compose::redline(&history);
            (export::page(&title, &composed.redline), composed.note, turn)
        };
        let (page, note, _) = compute(bytes, write).await.map_err(internal)?;
        return Ok(Download {
            kind: Kind::Page,
            name,
            bytes: page.into(),
            notes: Vec::from_iter(note),
        });
    }
    let grant = app.grant(tenant, Demand::default()).await?;
    let mut file = Bytes::new();
    let mut file_text = None;
    if let Some(kept) = document.docx_of(from) {
        file = content(app, tenant, document, &kept.file).await?;
        // The file is read again, because its version may be gone and the reader may have changed.
        let items =
            parsers::read(grant, parsers::Content::Memory(file.clone()), Options::default());
        file_text = Some(whole_text(items, "").await?.text);
    }
    let compare = move || {
        let untracked = file_text.and_then(|text| compose::difference(&text, &history.old));
        (untracked, compose::redline(&history), turn)
    };
    let (untracked, composed, _turn) =
        compute(bytes + file.len(), compare).await.map_err(internal)?;
    let write = |untracked, redline: Redline, file| {
        parsers::call::<Exported>(grant, Request::Export(Export { untracked, redline }), file)
    };
    let mut notes = Vec::from_iter(composed.note);
    let has_file = !file.is_empty();
    let exported = match write(untracked, composed.redline.clone(), file).await {
        Err(ReadError::Time(_) | ReadError::Memory(_) | ReadError::Crashed(_)) if has_file => {
            notes.push(
                "the formatting is lost: the original exceeds the limits of an export".into(),
            );
            write(None, composed.redline, Bytes::new()).await
        }
        outcome => outcome,
    };
    let Exported { bytes, formatting, notes: more } = exported.map_err(|error| refused(&error))?;
    notes.extend(more);
    Ok(Download { kind: Kind::Tracked(formatting), name, bytes: bytes.into(), notes })
}

async fn content(
    app: &App,
    tenant: TenantId,
    document: &Document,
    file: &File,
) -> Result<Bytes, Problem> {
    content_of(document.id, app.system.blobs.of(tenant).get(file.blob).await)
}

fn title(document: &Document) -> String {
    document.title.clone().filter(|it| !it.trim().is_empty()).unwrap_or_else(|| "document".into())
}

fn refused(error: &ReadError) -> Problem {
    let problem = jobs::uploads::unreadable("", error);
    if matches!(error, ReadError::ShareUsed(_) | ReadError::Unavailable(_)) {
        return problem;
    }
    problem.detail(format!("no DOCX can be made of these versions, so ask for html: {error}"))
}
