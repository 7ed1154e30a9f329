//! Checks the documents and versions of an import as the routes check those of a request.

use std::collections::BTreeSet;

use formats::TITLE_CHARS_MAX;
use protocol::Digest;
use protocol::documents::DocumentRole::Owner;
use protocol::documents::markup::{MARKS_MAX, Markup, ROUNDS_KEPT};
use protocol::documents::{
    Access, Document, EXTERNAL_ID_CHARS_MAX, ExternalId, FILES_KEPT, GRANTS_MAX, GROUP_GRANTS_MAX,
    KeptFile, SourceUpload, Splice, TEXT_CHARS_MAX, UPLOAD_KEPT_MS, Unit, VERSIONS_KEPT, Version,
    WHOLE_TEXT_EVERY,
};
use protocol::id::FileId;
use protocol::records::RecordKey;
use protocol::versions::ProtocolRange;
use serde_json::Value;
use web::error::Problem;
use web::portable::{ImportContext, Kind, invalid, is_line, is_short, is_within, require};

use super::NUMBER_MAX;
use super::fields::{
    AUTHOR_CHARS_MAX, COMMENT_CHARS_MAX, METADATA_BYTES_MAX, METADATA_LEVELS_MAX, is_readable,
};

/// Longest name of a file, and longest actor of an audit record.
const NAME_CHARS_MAX: usize = 255;

pub(crate) fn kinds() -> [Kind; 4] {
    let documents = Kind::new(check_document)
        .owned(|document: &Document, user| document.access.granted(user) == Some(Owner));
    [documents, Kind::new(check_version), Kind::new(check_source), super::lineage::portable()]
}

fn check_document(document: &mut Document, import: &mut ImportContext<'_>) -> Result<(), Problem> {
    // Transactions that must fail rely on the absence of the id 0.
    require(document.id.0 != 0, "id")?;
    require(is_line(document.title.as_deref(), TITLE_CHARS_MAX), "title")?;
    let external_id = document.external_id.as_deref();
    require(external_id != Some("") && is_line(external_id, EXTERNAL_ID_CHARS_MAX), "external_id")?;
    require((1..NUMBER_MAX).contains(&document.version), "version")?;
    require(is_within(document.created_at, 0), "created_at")?;
    require(is_within(document.updated_at, 0), "updated_at")?;
    require(document.written_at.is_none_or(|time| is_within(time, 0)), "written_at")?;
    require(are_valid_files(&document.files, document.version), "files")?;
    check_access(&document.access, import)?;
    require(document.releases.len() <= protocol::documents::RELEASES_MAX, "releases")?;
    import.check_size(document.text.blob.bytes)?;
    if document.reading.is_some() || document.files.iter().any(|kept| kept.file.is_other_format) {
        import.app.check_protocol(ProtocolRange::BLOCKS)?;
    }
    if let Some(markup) = &document.markup {
        import.app.check_protocol(ProtocolRange::MARKUP)?;
        let has_names =
            markup.files.iter().all(|it| is_short(it.theirs.name.as_deref(), NAME_CHARS_MAX));
        require(markup.files.len() <= ROUNDS_KEPT && has_names, "markup")?;
    }
    if let Some(reading) = &mut document.reading {
        // Pages that wait for OCR stay unread, until the file is stored again.
        reading.is_pending = false;
    }
    if let Some(record) = document.external_record() {
        import.derive(&ExternalId { key: record.key, document: document.id })?;
    }
    let document = document.clone();
    import.content(move |place, content| check_content(&document, place, content));
    Ok(())
}

fn are_valid_files(files: &[KeptFile], version: u64) -> bool {
    let is_valid = |kept: &KeptFile| {
        (1..=version).contains(&kept.version) && is_short(kept.file.name.as_deref(), NAME_CHARS_MAX)
    };
    files.len() <= FILES_KEPT
        && files.iter().all(is_valid)
        && files.is_sorted_by(|earlier, later| earlier.version < later.version)
}

/// Checks the imported access of a document or a collection.
pub fn check_access(access: &Access, import: &ImportContext<'_>) -> Result<(), Problem> {
    let Access { grants, groups, changes, .. } = access;
    if access.has_commenter() {
        import.app.check_protocol(ProtocolRange::MARKUP)?;
    }
    if !groups.is_empty() {
        import.app.check_protocol(ProtocolRange::TEAMS)?;
    }
    let is_first = |place: usize| grants[..place].iter().all(|it| it.user != grants[place].user);
    require(
        groups.len() <= GROUP_GRANTS_MAX
            && grants.len() <= GRANTS_MAX
            && (0..grants.len()).all(is_first)
            && *changes < NUMBER_MAX,
        "access",
    )
}

/// The blobs of a document are its metadata, its text, its files, its blocks and its markup, in this order. Blocks
/// that do not fit their text are ignored when they are read.
fn check_content(document: &Document, place: usize, content: &[u8]) -> Result<(), Problem> {
    let Some(place) = place.checked_sub(usize::from(document.metadata.is_some())) else {
        return require(is_metadata(content), "metadata");
    };
    let marks_at = 1 + document.files.len() + usize::from(document.reading.is_some());
    if let Some(stored) = document.markup.as_ref().filter(|_| place == marks_at) {
        return require(is_markup(content, stored.files.len()), "markup");
    }
    let sha256 = Digest::of(content).to_string();
    match place.checked_sub(1) {
        Some(file) => {
            require(document.files.get(file).is_none_or(|kept| kept.file.sha256 == sha256), "files")
        }
        None => {
            let text = &document.text;
            require(characters(content)? == text.characters && sha256 == text.sha256, "text")
        }
    }
}

/// Ranges that do not fit the text count as gone when they are read.
fn is_markup(content: &[u8], rounds: usize) -> bool {
    let Ok(markup) = serde_json::from_slice::<Markup>(content) else { return false };
    let suggestions = markup.suggestions.iter().map(|it| it.id);
    let ids = Vec::from_iter(suggestions.chain(markup.messages().map(|it| it.id)));
    markup.rounds.len() == rounds
        && markup.last_id < u32::MAX / 2
        && ids.len() <= MARKS_MAX
        && BTreeSet::from_iter(ids.iter().filter(|&&id| id <= markup.last_id)).len() == ids.len()
        && markup
            .comments
            .iter()
            .all(|it| it.messages.first().is_some_and(|first| first.id == it.id))
}

fn is_metadata(content: &[u8]) -> bool {
    content.len() <= METADATA_BYTES_MAX
        && serde_json::from_slice::<Value>(content)
            .is_ok_and(|value| value.is_object() && is_readable(&value, METADATA_LEVELS_MAX))
}

/// The length of a valid text.
fn characters(content: &[u8]) -> Result<u64, Problem> {
    let count = str::from_utf8(content).map(|text| Unit::Char.count(text));
    let count = count.ok().filter(|&count| count <= TEXT_CHARS_MAX);
    count.map(|count| count as u64).ok_or_else(|| invalid("text"))
}

fn check_version(entry: &mut Version, import: &mut ImportContext<'_>) -> Result<(), Problem> {
    let version = entry.version;
    require(version > 0, "version")?;
    require(is_line(Some(&entry.author), NAME_CHARS_MAX), "author")?;
    require(is_within(entry.created_at, 0), "created_at")?;
    require(is_short(entry.remark.comment.as_deref(), COMMENT_CHARS_MAX), "comment")?;
    require(is_line(entry.remark.author_name.as_deref(), AUTHOR_CHARS_MAX), "author_name")?;
    if let Some(replaced) = &entry.replaced {
        require(is_line(replaced.title.as_deref(), TITLE_CHARS_MAX), "title")?;
        require(is_metadata(replaced.metadata.to_string().as_bytes()), "metadata")?;
    }
    require(entry.text.is_some() == version.is_multiple_of(WHOLE_TEXT_EVERY), "text")?;
    // The deletion of a document would miss any other version.
    import.needs(RecordKey::of_id(entry.document), move |document: &Document| {
        document.version.checked_sub(version).is_some_and(|age| age < VERSIONS_KEPT)
    });
    let has_undo = entry.undo.is_some();
    let blocks_at = usize::from(has_undo) + usize::from(entry.text.is_some());
    import.content(move |place, content| match place {
        0 if has_undo => require(is_undo(content), "undo"),
        _ if place == blocks_at => Ok(()),
        _ => characters(content).map(drop),
    });
    Ok(())
}

fn is_undo(content: &[u8]) -> bool {
    let Ok(splices) = serde_json::from_slice::<Vec<Splice>>(content) else { return false };
    let inserted: usize = splices.iter().map(|splice| Unit::Char.count(&splice.text)).sum();
    inserted <= TEXT_CHARS_MAX
        && splices.iter().flat_map(|splice| [splice.start, splice.end]).is_sorted()
}

fn check_source(source: &mut SourceUpload, _: &mut ImportContext<'_>) -> Result<(), Problem> {
    require(FileId::parse(source.file.as_str()).is_ok(), "file")?;
    require(is_within(source.until, UPLOAD_KEPT_MS), "until")
}
