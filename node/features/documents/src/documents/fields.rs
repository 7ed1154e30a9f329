//! The fields of a document in request bodies.

use axum::http::HeaderMap;
use axum::http::header::{IF_MATCH, IF_NONE_MATCH};
use base::grant::Grant;
use formats::{TITLE_CHARS_MAX, title_of};
use jobs::uploads::{Account, FileText, Handling, Ocr, file_text};
use protocol::documents::{
    Change, Destination, EXTERNAL_ID_CHARS_MAX, NewDocument, Origin, Remark, TEXT_CHARS_MAX, Update,
};
use protocol::id::DocumentId;
use protocol::records::RecordKey;
use serde_json::Value;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::body::DOCUMENTS_BODY_BYTES_MAX;
use web::error::Problem;
use web::json::{FromShape, Item, Object, request_schemas};

pub(super) const METADATA_BYTES_MAX: usize = 16 << 10;
/// Messages and responses put metadata into further levels, and `serde_json` reads 127.
pub(super) const METADATA_LEVELS_MAX: usize = 100;
/// `serde_json` reads an object with such a key as another value, or fails.
const RESERVED_KEY_PREFIX: &str = "$serde_json::private::";
pub(super) const COMMENT_CHARS_MAX: usize = 2_000;
pub(super) const AUTHOR_CHARS_MAX: usize = 200;

request_schemas!(
    Create = "CreateDocument",
    Patch = "UpdateDocument",
    NewText = "DocumentText",
    PutText = "PutDocumentText"
);

/// The body that creates a document.
#[derive(Debug)]
pub struct Create {
    /// Its text is empty.
    pub(super) document: NewDocument,
    pub(super) content: PutText,
}

impl FromShape for Create {
    const BODY_BYTES_MAX: usize = DOCUMENTS_BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self { document: labelled(object), content: PutText::from_shape(object)? })
    }
}

impl Create {
    /// The change that stores the document, and the account of its file. Only a file needs a grant.
    pub(super) async fn into_change(
        self,
        app: &App,
        caller: &Caller<DOCUMENTS_WRITE>,
        grant: Option<Grant>,
    ) -> Result<(Change, Account), Problem> {
        let Content { text, origin, file_name, account } =
            self.content.read(app, caller, grant).await?;
        let title = self.document.title.clone().or_else(|| file_name.as_deref().map(title_of));
        Ok((Change::Create(vec![NewDocument { title, text, origin, ..self.document }]), account))
    }
}

/// Reads the fields of a new document apart from its content.
pub(super) fn labelled(object: &mut Object<'_, '_>) -> NewDocument {
    let about = "Your own name for it. If the collection has it, the call makes the next version";
    let Update { title, metadata, external_id, .. } = labels(object, about);
    let collection = collection(object);
    let is_restricted = object.optional("restricted", |flag| {
        flag.about("It exists only for its creator, admins and API keys until it is shared. `false` opens no document that exists")
            .boolean()
    });
    let is_restricted = is_restricted.unwrap_or(false);
    let empty = NewDocument::new(new_id(), String::new());
    NewDocument { title, collection, metadata, external_id, is_restricted, ..empty }
}

/// Refuses a precondition on a write by external id, so that no client relies on one that is ignored.
pub(super) fn check_unconditional<'a>(
    headers: &HeaderMap,
    documents: impl IntoIterator<Item = &'a NewDocument>,
) -> Result<(), Problem> {
    let has_condition = headers.contains_key(IF_MATCH) || headers.contains_key(IF_NONE_MATCH);
    if has_condition && documents.into_iter().any(|new| new.external_id.is_some()) {
        let detail = "a write by external_id takes no If-Match or If-None-Match: use PUT /v1/documents/ID/text";
        return Err(Problem::malformed(detail));
    }
    Ok(())
}

/// The content of a version: a text or an uploaded file.
#[derive(Debug)]
pub(super) struct PutText {
    text: Option<String>,
    file_id: Option<String>,
    handling: Handling,
    remark: Remark,
}

/// A [`PutText`] whose file was read.
pub(super) struct Content {
    pub(super) text: String,
    pub(super) origin: Origin,
    file_name: Option<String>,
    pub(super) account: Account,
}

impl FromShape for PutText {
    const BODY_BYTES_MAX: usize = DOCUMENTS_BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let text = object.optional("text", text);
        let file_id = object
            .optional("file_id", |id| id.about("An uploaded file, instead of `text`").text(1..=64));
        let keeps_file = object.optional("keep_file", |flag| {
            flag.about("With `false`, only the text of the file is kept, and its blocks").boolean()
        });
        let ocr = object.optional("ocr", |ocr| {
            ocr.about("`auto`, the default, reads the scanned pages of a file once; `again` also of the same file")
                .one_of(&[("auto", Ocr::Auto), ("off", Ocr::Off), ("again", Ocr::Again)])
        });
        let handling =
            Handling { keeps_file: keeps_file.unwrap_or(true), ocr: ocr.unwrap_or(Ocr::Auto) };
        Some(Self { text, file_id, handling, remark: remark(object) })
    }
}

impl PutText {
    pub(super) fn is_file(&self) -> bool {
        self.file_id.is_some() && self.text.is_none()
    }

    /// Only a file needs a grant.
    pub(super) async fn read(
        self,
        app: &App,
        caller: &Caller<DOCUMENTS_WRITE>,
        grant: Option<Grant>,
    ) -> Result<Content, Problem> {
        let upload = self.file_id.as_deref().and_then(|id| RecordKey::parse(id).ok());
        let FileText { name, text, account, origin } = match (self.text, self.file_id, grant) {
            (Some(text), None, _) => FileText { text, ..FileText::default() },
            (None, Some(id), Some(grant)) => {
                let viewpoint = caller.viewpoint();
                file_text(app, &viewpoint, grant, &id, self.handling).await?
            }
            _ => return Err(Problem::invalid("/text", "either text or file_id is required")),
        };
        caller.check_size(1, text.len() as u64)?;
        let origin = Origin { remark: self.remark, upload, ..origin };
        Ok(Content { text, origin, file_name: name, account })
    }
}

/// Reads `comment` and `author`.
pub(super) fn remark(object: &mut Object<'_, '_>) -> Remark {
    let comment = object.optional("comment", |comment| {
        comment.about("The reason for the new version; exports show it").text(0..=COMMENT_CHARS_MAX)
    });
    let author_name = author(object, "The name that exports show for the new version");
    Remark { comment: comment.filter(|text| !text.trim().is_empty()), author_name }
}

pub(super) fn author(object: &mut Object<'_, '_>, about: &'static str) -> Option<String> {
    let name = object.optional("author", |name| name.about(about).text(0..=AUTHOR_CHARS_MAX));
    check_title(object, "author", name.as_deref());
    name.filter(|name| !name.trim().is_empty())
}

/// Body of `PATCH /v1/documents/{id}`.
#[derive(Debug)]
pub(super) struct Patch(pub(super) Update);

impl FromShape for Patch {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let labels = labels(object, "Another name, which no document of its collection has");
        let collection = object.nullable("collection", |name| {
            name.about("Moves the document; `null` takes it out of its collection")
                .example("contracts")
                .parsed(RecordKey::parse)
        });
        Some(Self(Update {
            destination: collection.map(|collection| Destination { collection }),
            ..labels
        }))
    }
}

/// Reads `title`, `metadata` and `external_id`, which has this description.
fn labels(object: &mut Object<'_, '_>, about: &'static str) -> Update {
    let title = object.optional("title", |title| title.text(0..=TITLE_CHARS_MAX));
    check_title(object, "title", title.as_deref());
    let metadata = metadata(object, "metadata");
    let external_id =
        object.optional("external_id", |id| id.about(about).text(1..=EXTERNAL_ID_CHARS_MAX));
    check_title(object, "external_id", external_id.as_deref());
    Update { title, metadata, external_id, ..Update::default() }
}

/// A body that has only a text.
#[derive(Debug)]
pub struct NewText(pub String);

impl FromShape for NewText {
    const BODY_BYTES_MAX: usize = DOCUMENTS_BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object.required("text", text).map(Self)
    }
}

pub fn new_id() -> DocumentId {
    DocumentId(base::clock::new_id().as_u128())
}

/// Checks a field that is shown on one line, such as a title.
pub fn check_title(object: &Object<'_, '_>, name: &str, title: Option<&str>) {
    if title.is_some_and(|title| title.contains(char::is_control)) {
        object.mistake(name, "must have no control characters");
    }
}

pub fn text(item: Item<'_, '_>) -> Option<String> {
    item.excess_is_413().text(0..=TEXT_CHARS_MAX)
}

pub(super) fn collection(object: &mut Object<'_, '_>) -> Option<RecordKey> {
    object.optional("collection", |name| name.example("contracts").parsed(RecordKey::parse))
}

pub fn metadata(object: &mut Object<'_, '_>, name: &str) -> Option<Value> {
    let value =
        object.optional(name, |value| value.about("An object of at most 16 KiB").exact_object())?;
    if value.to_string().len() > METADATA_BYTES_MAX {
        object.mistake(name, format!("must be an object of at most {METADATA_BYTES_MAX} bytes"));
    } else if !is_readable(&value, METADATA_LEVELS_MAX) {
        let detail = format!(
            "must have at most {METADATA_LEVELS_MAX} levels, and no reserved key that begins with $"
        );
        object.mistake(name, detail);
    }
    Some(value)
}

/// Whether a stored value is the same when it is read again.
pub(super) fn is_readable(value: &Value, levels: usize) -> bool {
    let is_inside = |inner: &Value| levels > 0 && is_readable(inner, levels - 1);
    match value {
        Value::Object(fields) => fields
            .iter()
            .all(|(key, inner)| !key.starts_with(RESERVED_KEY_PREFIX) && is_inside(inner)),
        Value::Array(items) => items.iter().all(is_inside),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
    }
}
