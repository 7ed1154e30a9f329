//! The structure of a document: its blocks, and the pages of its file as pictures.

use std::ops::Range;

use actors::indexes::{place_of, stored_blocks};
use api::blocks::{DocumentBlock, DocumentBlocks, Location};
use api::documents::TextRange;
use axum::http::header::{CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::IntoResponse as _;
use axum::{Extension, Json};
use base::shares::{Permit, compute};
use fetch::parsers;
use formats::picture::Png;
use formats::process::Request;
use jobs::uploads::unreadable;
use protocol::TenantId;
use protocol::admission::Demand;
use protocol::documents::{Document, File, Source, Unit};
use protocol::id::DocumentId;
use structure::{AREA_UNITS, Kind, Structure};
use web::app::App;
use web::auth::DOCUMENTS_READ;
use web::error::{HttpResult, Problem, internal};
use web::memory;
use web::openapi::{Binary, ProblemResponse};
use web::operations::{Guards, Operations, handler};
use web::query::{Consistency, FromQuery, Parameters, Query, Segments};

use super::history::{TextAt, text_at};
use super::{Granted, NUMBER_MAX, Named, content_of, stored_document};

/// A response ends after so many blocks and cells.
const RANGES_MAX: usize = 20_000;

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(blocks), Guards::READ).with(handler!(page), Guards::READ)
}

/// The text of a version with its blocks.
pub(super) struct Structured {
    pub(super) text: String,
    pub(super) structure: Structure,
    /// Counts the text until it is dropped.
    pub(super) memory: Option<Permit>,
}

impl Structured {
    pub(super) async fn of(
        app: &App,
        tenant: TenantId,
        TextAt { text, blocks, memory, .. }: TextAt,
    ) -> Result<Self, Problem> {
        let stored = stored_blocks(&app.system.blobs.of(tenant), blocks).await?;
        let read = compute(text.len(), move || {
            let structure = stored.and_then(|stored| Structure::decode(&stored, &text));
            Self {
                structure: structure.unwrap_or_else(|| Structure::inferred(&text)),
                text,
                memory,
            }
        });
        read.await.map_err(internal)
    }
}

/// The account of the file that some blocks come from.
pub(super) fn source(structure: &Structure) -> Option<Source> {
    serde_json::from_str(structure.source.as_ref()?).ok()
}

/// The kept file that has the pages of some blocks.
fn file_with_pages<'a>(document: &'a Document, structure: &Structure) -> Option<&'a File> {
    let Source { sha256, unread, .. } = source(structure)?;
    let has_pages = structure.blocks().iter().any(|block| block.page().is_some())
        || unread.iter().any(|(part, _)| part.starts_with("page"));
    document.file_with(&sha256).filter(|_| has_pages).map(|kept| &kept.file)
}

/// Query of the blocks of a document.
#[derive(Debug)]
struct Window {
    version: Option<u64>,
    offsets: Range<usize>,
    unit: Unit,
}

impl FromQuery for Window {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let Versioned(version) = Versioned::from_query(parameters)?;
        let [start, end] = ["start", "end"].map(|name| parameters.integer(name, 0..=NUMBER_MAX));
        let unit = parameters.one_of("unit", &Unit::NAMES).unwrap_or_default();
        parameters.about("start", "Only the blocks that end after this offset");
        parameters.about("end", "Only the blocks that begin before this offset");
        parameters.about("unit", "The unit of offsets; `char` if absent");
        Some(Self {
            version,
            offsets: start.unwrap_or(0) as usize..end.unwrap_or(NUMBER_MAX) as usize,
            unit,
        })
    }
}

/// Query with only a version.
#[derive(Debug)]
struct Versioned(Option<u64>);

impl FromQuery for Versioned {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let version = parameters.integer("version", 1..=NUMBER_MAX);
        parameters.about("version", "The current version if absent");
        Some(Self(version))
    }
}

/// The headings, paragraphs and rows of a document, with their pages
#[utoipa::path(get, path = "/v1/documents/{id}/blocks", tag = "documents", operation_id = "documents_blocks",
    params(("id" = String, Path, description = "The document"), Query<Window>),
    responses((status = 200, description = "The blocks, in the order of the text", body = DocumentBlocks)))]
async fn blocks(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Named,
    Query(window): Query<Window>,
) -> HttpResult {
    let viewpoint = caller.viewpoint();
    let (document, served) =
        stored_document(&app, &viewpoint, path?.0.0, Consistency::Linearizable).await?;
    let version = window.version.unwrap_or(document.version);
    let read = Structured::of(
        &app,
        caller.tenant,
        text_at(&app, caller.tenant, &document, version).await?,
    )
    .await?;
    let has_pages = file_with_pages(&document, &read.structure).is_some();
    let markdown = read.structure.is_markdown();
    let (blocks, next_start) =
        compute(read.text.len(), move || window.select(&read)).await.map_err(internal)?;
    viewpoint.record_read(&app, &document, Consistency::Linearizable).await?;
    Ok((
        Extension(served),
        Json(DocumentBlocks { version, markdown, has_pages, blocks, next_start }),
    )
        .into_response())
}

impl Window {
    /// The blocks that fit into a response, and the start of the next one.
    fn select(
        &self,
        Structured { text, structure, .. }: &Structured,
    ) -> (Vec<DocumentBlock>, Option<usize>) {
        let mut counted = [0, 0];
        let mut offset = |byte: usize| {
            counted = [byte, counted[1] + self.unit.count(&text[counted[0]..byte])];
            counted[1]
        };
        let mut shown = Vec::new();
        let mut ranges = 0;
        for (at, block) in structure.blocks().iter().enumerate() {
            let start = offset(block.bytes.start);
            if start >= self.offsets.end || ranges >= RANGES_MAX {
                return (shown, (start < self.offsets.end).then_some(start));
            }
            let body = structure.body_start(text, block);
            let body_start = (body > block.bytes.start).then(|| offset(body));
            let cells = (block.kind == Kind::Row)
                .then(|| structure.cells(text, block))
                .into_iter()
                .flatten();
            let cells: Vec<_> = cells
                .take(RANGES_MAX)
                .map(|cell| TextRange { start: offset(cell.start), end: offset(cell.end) })
                .collect();
            let end = offset(block.bytes.end);
            if end > self.offsets.start {
                ranges += 1 + cells.len();
                let continues =
                    structure.continues_line(text, at) || structure.continues_table(text, at);
                let (kind, level) = kind_and_level(block.kind);
                let Location { page, slide, sheet, .. } = place_of(block);
                let area = block
                    .area
                    .map(|edges| edges.map(|edge| f32::from(edge) / f32::from(AREA_UNITS)).into());
                let kind = kind.to_owned();
                shown.push(DocumentBlock {
                    kind,
                    level,
                    start,
                    end,
                    body_start,
                    continues,
                    cells,
                    page,
                    slide,
                    sheet,
                    area,
                });
            }
        }
        (shown, None)
    }
}

fn kind_and_level(kind: Kind) -> (&'static str, Option<u8>) {
    match kind {
        Kind::Paragraph => ("paragraph", None),
        Kind::Heading(level) => ("heading", Some(level)),
        Kind::Item(depth) => ("item", Some(depth)),
        Kind::Row => ("row", None),
        Kind::Quote => ("quote", None),
        Kind::Code => ("code", None),
        Kind::Margin => ("margin", None),
    }
}

/// A page of the PDF or the picture that a document comes from
#[utoipa::path(get, path = "/v1/documents/{id}/pages/{page}", tag = "documents", operation_id = "documents_page",
    params(("id" = String, Path, description = "The document"), ("page" = u32, Path, description = "Counts from 1"), Query<Versioned>),
    responses((status = 200, description = "The page as it is shown", content((inline(Binary) = "image/png"))),
        (status = 422, response = ProblemResponse)))]
async fn page(
    app: App,
    Granted(caller): Granted<DOCUMENTS_READ>,
    path: Result<Segments<(DocumentId, u32)>, Problem>,
    Query(Versioned(version)): Query<Versioned>,
) -> HttpResult {
    let Segments((id, page)) = path?;
    let tenant = caller.tenant;
    let viewpoint = caller.viewpoint();
    let (document, served) =
        stored_document(&app, &viewpoint, id, Consistency::Linearizable).await?;
    let text = text_at(&app, tenant, &document, version.unwrap_or(document.version)).await?;
    let file = file_with_pages(&document, &Structured::of(&app, tenant, text).await?.structure);
    let file = file.filter(|_| page > 0).ok_or_else(Problem::not_found)?;
    let grant = app.grant(tenant, Demand::default()).await?;
    let _memory = memory::for_read(tenant, file.blob.bytes as usize).await?;
    let content = content_of(id, app.system.blobs.of(tenant).get(file.blob).await)?;
    let drawn = parsers::call::<Option<Png>>(grant, Request::Picture { page }, content).await;
    let Png(png) = drawn.map_err(|error| unreadable("", &error))?.ok_or_else(Problem::not_found)?;
    viewpoint.record_read(&app, &document, Consistency::Linearizable).await?;
    Ok((Extension(served), [(CONTENT_TYPE, "image/png"), (X_CONTENT_TYPE_OPTIONS, "nosniff")], png)
        .into_response())
}
