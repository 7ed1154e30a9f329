//! `/v1/documents/{id}/export`: the changes between two versions for Word or a browser, Markdown, or the original
//! file.

use axum::Extension;
use axum::response::IntoResponse;
use base::shares::compute;
use protocol::TenantId;
use protocol::documents::{Document, File};
use web::app::App;
use web::auth::DOCUMENTS_READ;
use web::error::{HttpResult, Problem, internal};
use web::memory::{self};
use web::openapi::{Binary, ProblemResponse};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Parameters, Query};

use super::blocks::{self, Structured};
use super::granted::Granted;
use super::history::text_at;
use super::{NUMBER_MAX, Named, content_of, markup, stored_document};

mod compose;
mod download;
mod tracked;
mod versions;

use download::{Download, Kind};

/// Query of an export.
#[derive(Clone, Copy, Debug)]
struct ExportQuery {
    format: Format,
    from: Option<u64>,
    to: Option<u64>,
    round: Option<u64>,
    has_suggestions: bool,
    comments: Comments,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comments {
    All,
    Shared,
    None,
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
        parameters.about(
            "to",
            "If absent, the current version with its open suggestions and shared comments",
        );
        let round = parameters.integer("round", 1..=NUMBER_MAX);
        parameters.about("round", "With `original`: the other side's file of this round");
        if round.is_some() && format != Format::Original {
            parameters.mistake("round", "needs format=original");
        }
        let has_suggestions =
            parameters.one_of("suggestions", &[("true", true), ("false", false)]).unwrap_or(true);
        parameters.about("suggestions", "`false` leaves out the open suggestions");
        let choices =
            [("all", Comments::All), ("shared", Comments::Shared), ("none", Comments::None)];
        let comments = parameters.one_of("comments", &choices).unwrap_or(Comments::All);
        parameters.about(
            "comments",
            "`shared` leaves out those of kept files and of versions. No choice has internal ones",
        );
        if comments != Comments::All && format == Format::Original {
            parameters.mistake("comments", "cannot change an original");
        }
        Some(Self { format, from, to, round, has_suggestions, comments })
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
    let viewpoint = caller.viewpoint();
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
        Format::Original => match wanted.round {
            Some(round) => their_file(&app, tenant, &document, round).await?,
            None => original(&app, tenant, &document, to).await?,
        },
        Format::Markdown => markdown(&app, tenant, &document, to).await?,
        Format::Docx | Format::Html => tracked::write(&app, tenant, &document, wanted).await?,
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
    as_uploaded(app, tenant, document, &kept.ok_or_else(Problem::not_found)?.file).await
}

async fn as_uploaded(
    app: &App,
    tenant: TenantId,
    document: &Document,
    file: &File,
) -> Result<Download, Problem> {
    let _memory = memory::for_read(tenant, file.blob.bytes as usize).await?;
    let bytes = content_of(document.id, app.system.blobs.of(tenant).get(file.blob).await)?;
    let name = file.name.clone().unwrap_or_else(|| title(document));
    let kind = if file.is_other_format {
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

async fn their_file(
    app: &App,
    tenant: TenantId,
    document: &Document,
    round: u64,
) -> Result<Download, Problem> {
    let rounds = markup::stored::read(app, tenant, document).await?.rounds;
    let at = rounds.iter().position(|it| u64::from(it.number) == round);
    let files = at.and_then(|at| document.markup.as_ref()?.files.get(at));
    as_uploaded(app, tenant, document, &files.ok_or_else(Problem::not_found)?.theirs).await
}

fn title(document: &Document) -> String {
    document.title.clone().filter(|it| !it.trim().is_empty()).unwrap_or_else(|| "document".into())
}
