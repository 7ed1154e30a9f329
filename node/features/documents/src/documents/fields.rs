//! The fields of a document in request bodies.

use actors::admission::Grant;
use formats::{TITLE_CHARS_MAX, title_of};
use jobs::uploads::{Account, file_text};
use protocol::documents::{Change, NewDocument, TEXT_CHARS_MAX, Update};
use protocol::id::DocumentId;
use protocol::records::RecordKey;
use serde_json::Value;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::body::DOCUMENTS_BODY_BYTES_MAX;
use web::error::Problem;
use web::json::{FromShape, Item, Object, request_schemas};

const METADATA_BYTES_MAX: usize = 16 << 10;
/// Messages and responses put metadata into further levels, and `serde_json` reads 127.
const METADATA_LEVELS_MAX: usize = 100;
/// `serde_json` reads an object with such a key as another value, or fails.
const RESERVED_KEY_PREFIX: &str = "$serde_json::private::";

request_schemas!(Create = "CreateDocument", Patch = "UpdateDocument", NewText = "DocumentText");

/// The body that creates a document.
#[derive(Debug)]
pub struct Create {
    fields: Update,
    file_id: Option<String>,
    collection: Option<RecordKey>,
}

impl FromShape for Create {
    const BODY_BYTES_MAX: usize = DOCUMENTS_BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let fields = Update { text: object.optional("text", text), ..Patch::from_shape(object)?.0 };
        let file_id = object
            .optional("file_id", |id| id.about("An uploaded file, instead of `text`").text(1..=64));
        Some(Self { fields, file_id, collection: collection(object) })
    }
}

impl Create {
    pub fn is_file(&self) -> bool {
        self.file_id.is_some() && self.fields.text.is_none()
    }

    /// The change that stores the document, and the account of its file. Only a file needs a grant.
    pub async fn into_change(
        self,
        app: &App,
        caller: &Caller<JOBS_WRITE>,
        grant: Option<Grant>,
    ) -> Result<(Change, Account), Problem> {
        let Self { fields: Update { mut title, metadata, text }, file_id, collection } = self;
        let (text, account) = match (text, file_id, grant) {
            (Some(text), None, _) => (text, Account::default()),
            (None, Some(id), Some(grant)) => {
                let file = Box::pin(file_text(app, grant, &id)).await?;
                title = title.or_else(|| file.name.as_deref().map(title_of));
                (file.text, file.account)
            }
            _ => return Err(Problem::invalid("/text", "either text or file_id is required")),
        };
        caller.check_size(1, text.len() as u64)?;
        let document = NewDocument { id: new_id(), title, collection, metadata, text };
        Ok((Change::Create(vec![document]), account))
    }
}

/// Body of `PATCH /v1/documents/{id}`.
#[derive(Debug)]
pub(super) struct Patch(pub(super) Update);

impl FromShape for Patch {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let title = object.optional("title", |title| title.text(0..=TITLE_CHARS_MAX));
        check_title(object, "title", title.as_deref());
        Some(Self(Update { title, metadata: metadata(object, "metadata"), text: None }))
    }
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
    DocumentId(uuid::Uuid::now_v7().as_u128())
}

/// Checks a field that becomes the title of a document.
pub fn check_title(object: &Object<'_, '_>, name: &str, title: Option<&str>) {
    if title.is_some_and(|title| title.contains(char::is_control)) {
        object.mistake(name, "must have no control characters");
    }
}

pub fn text(item: Item<'_, '_>) -> Option<String> {
    item.excess_is_413().text(0..=TEXT_CHARS_MAX)
}

pub(crate) fn collection(object: &mut Object<'_, '_>) -> Option<RecordKey> {
    object.optional("collection", |name| name.example("contracts").parsed(RecordKey::parse))
}

/// Reads metadata, or a filter for it.
pub fn metadata(object: &mut Object<'_, '_>, name: &str) -> Option<Value> {
    let value =
        object.optional(name, |value| value.about("An object of at most 16 KiB").exact_json())?;
    if !value.is_object() || value.to_string().len() > METADATA_BYTES_MAX {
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
fn is_readable(value: &Value, levels: usize) -> bool {
    let is_inside = |inner: &Value| levels > 0 && is_readable(inner, levels - 1);
    match value {
        Value::Object(fields) => fields
            .iter()
            .all(|(key, inner)| !key.starts_with(RESERVED_KEY_PREFIX) && is_inside(inner)),
        Value::Array(items) => items.iter().all(is_inside),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
    }
}
