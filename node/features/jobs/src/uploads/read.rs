//! The bytes, the documents and the text of an uploaded file, for other handlers.

use std::io::Cursor;
use std::sync::LazyLock;
use std::time::Duration;

use api::files::Unread;
use base::grant::Grant;
use base::shares::{Pool, compute};
use blobs::BLOB_BYTES_MAX;
use bytes::Bytes;
use fetch::parsers;
use formats::{Document, Format, Item, Options, ReadError, UNREAD_MAX};
use protocol::id::FileId;
use protocol::jobs::Blob;
use protocol::records::Collection as _;
use protocol::versions::ProtocolRange;
use protocol::{TenantId, documents};
use tokio::sync::mpsc::Receiver;
use web::app::App;
use web::error::{Code, Outcome, Problem, internal, unstored};
use web::grants::Viewpoint;
use web::{boxed, memory};

use super::file::File;
use super::spool::Spool;
use crate::uploads::content::arrived_file;

/// Longest text of a file or a row. As JSON it fits into a blob, even if every character is escaped.
const CHARACTERS_MAX: usize = 5_000_000;
const POINTER: &str = "/file_id";
/// Parts that are on their way from the blobs to a parser at a time.
static PARTS: LazyLock<Pool> = LazyLock::new(|| Pool::new("read_parts", 6, 4));
/// Longest wait for a permit of [`PARTS`].
const PART_WAIT: Duration = Duration::from_secs(20);

/// A file as one text.
#[derive(Debug)]
pub struct FileText {
    pub name: Option<String>,
    /// Rows are separated by blank lines.
    pub text: String,
    pub account: Account,
    /// The file itself if it is a DOCX, stored for a record of the caller.
    pub docx: Option<documents::File>,
}

/// The guesses with which a file was read, and the parts that were left out.
#[derive(Debug, Default)]
pub struct Account {
    pub note: Option<String>,
    pub unread: Vec<Unread>,
}

/// The text that a reader of the file sees.
#[boxed]
pub async fn file_text(
    app: &App,
    viewpoint: &Viewpoint,
    grant: Grant,
    id: &str,
) -> Result<FileText, Problem> {
    let file = named_file(app, viewpoint, id).await?;
    let items =
        read_file(app, grant, &file, Options { all_columns: true, ..Options::default() }).await?;
    let (text, mut account) = whole_text(items, POINTER).await?;
    let docx = keep_docx(app, grant, &file, &mut account).await?;
    Ok(FileText { name: file.name, text, account, docx })
}

/// Stores a DOCX as one blob, which outlives the upload. The account says if it is too large for that.
async fn keep_docx(
    app: &App,
    grant: Grant,
    file: &File,
    account: &mut Account,
) -> Result<Option<documents::File>, Problem> {
    let tenant = grant.tenant();
    let is_named_so = file.name.as_deref().is_some_and(|it| it.to_lowercase().ends_with(".docx"));
    let obstacle = if file.stored_bytes() > BLOB_BYTES_MAX as u64 {
        Some("it has 32 MiB or more")
    } else {
        app.check_protocol(ProtocolRange::DOCUMENT_TOOLS).err().map(|_| "an upgrade is in progress")
    };
    if let Some(obstacle) = obstacle {
        if is_named_so {
            let note = format!("the file and its formatting are not kept, because {obstacle}");
            let notes: Vec<_> = account.note.take().into_iter().chain([note]).collect();
            account.note = Some(notes.join("; "));
        }
        return Ok(None);
    }
    let size = file.stored_bytes() as usize;
    let _memory = memory::for_read(tenant, size).await?;
    let content = content_of(app, tenant, file).await?;
    let checked = content.clone();
    if !compute(size, move || formats::is_docx(Cursor::new(checked))).await.map_err(internal)? {
        return Ok(None);
    }
    let sha256 = file.content_hash().ok_or_else(|| internal(()))?.to_string();
    let blob = app.system.blobs.put(grant, content).await?;
    Ok(Some(documents::File { name: file.name.clone(), blob, sha256 }))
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

async fn content_of(app: &App, tenant: TenantId, file: &File) -> Result<Bytes, Problem> {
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

async fn named_file(app: &App, viewpoint: &Viewpoint, id: &str) -> Result<File, Problem> {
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
) -> Result<(String, Account), Problem> {
    let mut all = String::new();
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
            Item::Document(Document { text, unread, .. }) => {
                // Once the list is full, it ends with an entry that says that there are more.
                if left_out.len() <= UNREAD_MAX {
                    let new: Vec<_> =
                        unread.into_iter().filter(|one| !left_out.contains(one)).collect();
                    left_out.extend(new);
                }
                let joint = if all.is_empty() { "" } else { "\n\n" };
                characters += joint.len() + text.chars().count();
                all.extend([joint, &text]);
            }
        }
        if characters > CHARACTERS_MAX {
            return Err(Problem::too_large(CHARACTERS_MAX as u64, characters as u64));
        }
    }
    if all.is_empty() {
        return Err(unreadable(pointer, &ReadError::Empty));
    }
    let note = (!notes.is_empty()).then(|| notes.join("; "));
    Ok((all, Account { note, unread: parsers::unread(formats::bounded(left_out)) }))
}
