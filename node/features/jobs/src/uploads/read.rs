//! The bytes, the documents and the text of an uploaded file, for other handlers.

use std::sync::LazyLock;
use std::time::Duration;

use api::files::Unread;
use base::grant::Grant;
use base::shares::Pool;
use bytes::Bytes;
use fetch::parsers;
use formats::{Document, Format, Item, Options, ReadError, UNREAD_MAX};
use protocol::TenantId;
use protocol::id::FileId;
use protocol::jobs::Blob;
use protocol::records::Collection as _;
use structure::Block;
use tokio::sync::mpsc::Receiver;
use web::app::App;
use web::boxed;
use web::error::{Code, Outcome, Problem, unstored};
use web::grants::Viewpoint;

use super::file::File;
use super::spool::Spool;
use crate::uploads::content::arrived_file;

/// Longest text of a file or a row. As JSON it fits into a blob, even if every character is escaped.
const CHARACTERS_MAX: usize = 5_000_000;
/// Parts that are on their way from the blobs to a parser at a time.
static PARTS: LazyLock<Pool> = LazyLock::new(|| Pool::new("read_parts", 6, 4));
/// Longest wait for a permit of [`PARTS`].
const PART_WAIT: Duration = Duration::from_secs(20);

/// The documents of a file as one text.
#[derive(Debug, Default)]
pub struct WholeText {
    /// Rows are separated by blank lines.
    pub text: String,
    pub blocks: Vec<Block>,
    /// The pages that OCR has yet to read.
    pub scanned_pages: Vec<u32>,
    pub account: Account,
}

/// The guesses with which a file was read, and the parts that were left out.
#[derive(Debug, Default)]
pub struct Account {
    pub note: Option<String>,
    pub unread: Vec<Unread>,
}

/// The content as it was uploaded, and the format that its name stands for; 413 if it is larger.
#[boxed]
pub async fn file_bytes(
    app: &App,
    viewpoint: &Viewpoint,
    id: &str,
    bytes_max: usize,
) -> Result<(Bytes, Option<Format>), Problem> {
    let tenant = viewpoint.tenant;
    let file = named_file(app, viewpoint, id).await?;
    let size = file.stored_bytes();
    if size > bytes_max as u64 {
        return Err(Problem::too_large(bytes_max as u64, size));
    }
    Ok((content_of(app, tenant, &file).await?, file.name.as_deref().and_then(Format::of_name)))
}

pub(super) async fn content_of(app: &App, tenant: TenantId, file: &File) -> Result<Bytes, Problem> {
    let mut bytes = Vec::with_capacity(file.stored_bytes() as usize);
    for part in file.blobs() {
        bytes.extend_from_slice(&read_part(app, tenant, part).await?);
    }
    Ok(bytes.into())
}

/// Gives a file to a parser. The format follows from its name.
#[boxed]
pub async fn read_file(
    app: &App,
    grant: Grant,
    file: &File,
    options: Options,
) -> Result<Receiver<Result<Item, ReadError>>, Problem> {
    let tenant = grant.tenant();
    let mut spool = Spool::new(app, grant);
    for part in file.blobs() {
        let _turn = PARTS.take(tenant, 1, PART_WAIT).await?;
        spool.push(&read_part(app, tenant, part).await?).await?;
    }
    let format = file.name.as_deref().and_then(Format::of_name);
    Ok(parsers::read(
        grant,
        spool.content().await?,
        Options { format, characters_max: Some(CHARACTERS_MAX), ..options },
    ))
}

pub(super) async fn named_file(
    app: &App,
    viewpoint: &Viewpoint,
    id: &str,
) -> Result<File, Problem> {
    let id = FileId::parse(id).map_err(|_| Problem::not_found())?;
    Ok(arrived_file(app, viewpoint, id).await?.0)
}

async fn read_part(app: &App, tenant: TenantId, part: Blob) -> Result<Bytes, Problem> {
    let group = app.map()?.shard_of(tenant);
    app.system.blobs.get(group, tenant, part).await.map_err(|error| unstored(&error))
}

/// 422 with the cause, or 429 or 503 if the file is not at fault.
pub fn unreadable(pointer: &str, error: &ReadError) -> Problem {
    if let ReadError::ShareUsed(share) = error {
        return Problem::share_used(parsers::POOL, *share);
    }
    if let ReadError::Unavailable(_) = error {
        return Problem::new(Code::Overloaded)
            .detail(error.to_string())
            .outcome(Outcome::NotApplied);
    }
    Problem::invalid(pointer, error.to_string())
}

/// The documents of a file, joined by blank lines, and its account.
#[boxed]
pub async fn whole_text(
    mut items: Receiver<Result<Item, ReadError>>,
    pointer: &str,
) -> Result<WholeText, Problem> {
    let mut all = WholeText::default();
    let mut characters = 0;
    let mut notes = Vec::new();
    let mut left_out = Vec::new();
    while let Some(item) = items.recv().await {
        match item.map_err(|error| unreadable(pointer, &error))? {
            Item::Note(note) => notes.push(note),
            Item::Document(Document { error: Some(error), row, .. }) => {
                return Err(Problem::invalid(
                    pointer,
                    format!("row {}: {error}", row.unwrap_or(1)),
                ));
            }
            Item::Document(document) => {
                characters += if all.text.is_empty() {
                    0
                } else {
                    "

"
                    .len()
                };
                characters += document.text.chars().count();
                document.append_to(&mut all.text, &mut all.blocks);
                let Document { unread, scanned_pages, .. } = document;
                all.scanned_pages.extend(scanned_pages);
                // Once the list is full, it ends with an entry that says that there are more.
                if left_out.len() <= UNREAD_MAX {
                    let new: Vec<_> =
                        unread.into_iter().filter(|one| !left_out.contains(one)).collect();
                    left_out.extend(new);
                }
            }
        }
        if characters > CHARACTERS_MAX {
            return Err(Problem::too_large(CHARACTERS_MAX as u64, characters as u64));
        }
    }
    if all.text.is_empty() && left_out.is_empty() {
        return Err(unreadable(pointer, &ReadError::Empty));
    }
    let note = (!notes.is_empty()).then(|| notes.join("; "));
    Ok(WholeText {
        account: Account { note, unread: parsers::unread(formats::bounded(left_out)) },
        ..all
    })
}
