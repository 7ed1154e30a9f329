//! An uploaded file as the next version of a document: its text, its blocks, the file itself and its scanned pages.

use std::io::Cursor;

use api::files::Unread;
use base::grant::Grant;
use base::shares::compute;
use blobs::BLOB_BYTES_MAX;
use formats::ocr::Recognitions;
use formats::{Options, ReadError};
use protocol::documents::{self, Layout, Origin, Scan, Source};
use protocol::versions::ProtocolRange;
use structure::Structure;
use web::app::App;
use web::error::{Problem, internal};
use web::grants::Viewpoint;
use web::{boxed, memory};

use super::file::File;
use super::read::{Account, WholeText, content_of, named_file, read_file, unreadable, whole_text};

const POINTER: &str = "/file_id";
const TOO_LARGE: &str = "it has 32 MiB or more";
const NO_TESSERACT: &str = "no node has Tesseract: an operator installs it, as with `apt install tesseract-ocr`, and restarts the node; then store the file again";

/// The wishes of a caller for its file.
#[derive(Clone, Copy, Debug)]
pub struct Handling {
    pub keeps_file: bool,
    pub ocr: Ocr,
}

/// When scanned pages are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ocr {
    /// Unless the document has had this file before.
    Auto,
    Off,
    Again,
}

/// A file as one text.
#[derive(Debug, Default)]
pub struct FileText {
    pub name: Option<String>,
    pub text: String,
    pub account: Account,
    /// Its blobs are stored for a record of the caller.
    pub origin: Origin,
}

/// The text that a reader of the file sees.
#[boxed]
pub async fn file_text(
    app: &App,
    viewpoint: &Viewpoint,
    grant: Grant,
    id: &str,
    handling: Handling,
) -> Result<FileText, Problem> {
    let file = named_file(app, viewpoint, id).await?;
    let sha256 = file.content_hash().ok_or_else(|| internal(()))?.to_string();
    let has_blocks = app.check_protocol(ProtocolRange::BLOCKS).is_ok();
    let ocr = (has_blocks && handling.ocr != Ocr::Off).then(Recognitions::new);
    let items = read_file(app, grant, &file, Options { ocr, ..Options::of_import() }).await?;
    let mut whole = whole_text(items, POINTER).await?;
    let pages = pages_for_ocr(app, &file, &mut whole)?;
    // A plain text is its own original, and its blocks are inferred.
    let is_plain = whole.text.len() as u64 == file.stored_bytes()
        && protocol::Digest::of(&whole.text).to_string() == sha256;
    let mut origin = Origin::default();
    if !is_plain && (handling.keeps_file || !pages.is_empty()) {
        let kept = keep(app, grant, &file, sha256.clone(), &mut whole.account).await?;
        let scanned = kept.as_ref().filter(|_| !pages.is_empty());
        origin.scan = scanned.map(|kept| Scan::Begin {
            file: kept.blob,
            pages,
            is_repeated: handling.ocr == Ocr::Again,
        });
        origin.file = kept.filter(|_| handling.keeps_file);
    }
    if has_blocks {
        origin.layout = if is_plain {
            Layout::Inferred
        } else {
            layout(app, grant, &mut whole, Source { sha256, ..Source::default() }).await?
        };
    }
    Ok(FileText { name: file.name, text: whole.text, account: whole.account, origin })
}

/// Takes the pages that OCR will read. If it cannot, the account says why, and a file without other text is refused.
fn pages_for_ocr(app: &App, file: &File, whole: &mut WholeText) -> Result<Vec<u32>, Problem> {
    let reason = if whole.scanned_pages.is_empty() {
        return Ok(Vec::new());
    } else if file.stored_bytes() > BLOB_BYTES_MAX as u64 {
        format!("{TOO_LARGE}: divide the file")
    } else if app.system.workers.ocr_slots().is_empty() {
        NO_TESSERACT.to_owned()
    } else {
        return Ok(std::mem::take(&mut whole.scanned_pages));
    };
    let part = "OCR".to_owned();
    if whole.text.is_empty() {
        return Err(unreadable(POINTER, &ReadError::OnlyUnread { part, reason }));
    }
    whole.account.unread.push(Unread { part, reason });
    Ok(Vec::new())
}

/// Stores the blocks of a text, with the account of its file.
#[boxed]
pub async fn layout(
    app: &App,
    grant: Grant,
    whole: &mut WholeText,
    mut source: Source,
) -> Result<Layout, Problem> {
    source.unread =
        whole.account.unread.iter().map(|it| (it.part.clone(), it.reason.clone())).collect();
    let account = serde_json::to_string(&source).map_err(internal)?;
    let text = whole.text.clone();
    let blocks = std::mem::take(&mut whole.blocks);
    let encode = move || {
        let mut structure = Structure::of_file(&text, blocks);
        structure.source = Some(account);
        structure.encode()
    };
    let encoded = compute(whole.text.len(), encode).await.map_err(internal)?.map_err(internal)?;
    Ok(Layout::Read { blocks: app.system.blobs.put(grant, encoded).await?, source })
}

/// Stores a file as one blob, which outlives the upload. The account says if that is not possible.
async fn keep(
    app: &App,
    grant: Grant,
    file: &File,
    sha256: String,
    account: &mut Account,
) -> Result<Option<documents::File>, Problem> {
    let mut refuse = |obstacle: &str| {
        let note = format!("the file and its formatting are not kept, because {obstacle}");
        account.note =
            Some(Vec::from_iter(account.note.take().into_iter().chain([note])).join("; "));
        Ok(None)
    };
    let size = file.stored_bytes() as usize;
    if size > BLOB_BYTES_MAX {
        return refuse(TOO_LARGE);
    }
    let _memory = memory::for_read(grant.tenant(), size).await?;
    let content = content_of(app, grant.tenant(), file).await?;
    let checked = content.clone();
    let is_docx =
        compute(size, move || formats::is_docx(Cursor::new(checked))).await.map_err(internal)?;
    if !is_docx && app.check_protocol(ProtocolRange::BLOCKS).is_err() {
        return refuse("an upgrade is in progress");
    }
    let blob = app.system.blobs.put(grant, content).await?;
    Ok(Some(documents::File { name: file.name.clone(), blob, sha256, is_other_format: !is_docx }))
}
