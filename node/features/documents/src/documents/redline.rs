//! `POST /v1/documents/redline`: replacements in up to 100 documents, in one log entry.

use api::documents::RedlineResults;
use axum::http::StatusCode;
use protocol::documents::{
    Base, Change, Choice, Comparison, OnRefusal, Place, Redline, Remark, Rules, TEXT_CHARS_MAX,
    Target, Unit,
};
use protocol::features::Feature;
use protocol::keys::Scope;
use web::app::App;
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};

use super::NUMBER_MAX;
use super::fields::remark;
use super::granted::Redliner;
use crate::documents::store::change_documents;

pub const DOCUMENTS_MAX: usize = 100;
pub(super) const CHANGES_MAX: usize = 1000;
/// A change reaches the owner in one blob of at most 32 MiB.
pub const BODY_BYTES_MAX: usize = 24 << 20;

/// The place of a change, unless it has none or two, and its replacement.
pub type Asked = (Option<Place>, String);

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(redline), Guards::closed_by(&[Feature::Documents]))
}

/// The request: for each document its id, the expected version if any, and its replacements.
#[derive(Debug)]
struct Body {
    documents: Vec<(String, Option<u64>, Vec<Asked>)>,
    unit: Unit,
    remark: Remark,
    is_dry_run: bool,
}

request_schemas!(Body = "Redline");

impl FromShape for Body {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let change = |object: &mut Object<'_, '_>| {
            Some((place(object), object.required("replacement", super::text)?))
        };
        let document = |object: &mut Object<'_, '_>| {
            let id = object.required("id", id);
            let if_version =
                object.optional("if_version", |version| version.integer(0..=NUMBER_MAX));
            let changes = object.required("changes", |all| {
                all.excess_is_413()
                    .list(0..=CHANGES_MAX, |one| one.named("RedlineChange").object(change))
            });
            Some((id?, if_version, changes?))
        };
        let documents = object.required("documents", |all| {
            all.excess_is_413()
                .list(1..=DOCUMENTS_MAX, |one| one.named("RedlineDocument").object(document))
        });
        let unit = object.optional("unit", |unit| {
            unit.about("The unit of offsets; `char` if absent").one_of(&Unit::NAMES)
        });
        let is_dry_run = flag(object, "dry_run", "Answer with the replacements, and store nothing");
        let remark = remark(object);
        Some(Self { documents: documents?, unit: unit.unwrap_or_default(), remark, is_dry_run })
    }
}

pub fn id(item: Item<'_, '_>) -> Option<String> {
    item.text(1..=200)
}

/// Reads the fields `range` and `target`.
pub fn place(object: &mut Object<'_, '_>) -> Option<Place> {
    place_with(object, Choice::Numbered)
}

/// Like [`place`], with the choice for a target that states none.
pub(super) fn place_with(object: &mut Object<'_, '_>, unstated: Choice) -> Option<Place> {
    let by_text = object.optional("target", |item| {
        item.named("RedlineTarget").object(|it| ruled_target(it, unstated))
    });
    let place = object.optional("range", range).xor(by_text);
    let old =
        object.optional("old", |old| super::text(old.about("The text that the `range` must have")));
    match (place?, old) {
        (place, None) => Some(place),
        (Place::Range(range), Some(old)) => Some(Place::Known(range, old)),
        (place, Some(_)) => {
            object.mistake("old", "belongs to a range");
            Some(place)
        }
    }
}

fn range(item: Item<'_, '_>) -> Option<Place> {
    item.named("RedlineRange").object(|object| {
        let [start, end] = ["start", "end"]
            .map(|name| object.required(name, |at| at.integer(0..=NUMBER_MAX as usize)));
        Some(Place::Range(start?..end?))
    })
}

/// Reads `occurrence`, and the text from the field `name`.
pub fn target(object: &mut Object<'_, '_>, name: &str) -> Option<Target> {
    let occurrence = object
        .optional("occurrence", |number| number.integer(1..=NUMBER_MAX as usize))
        .unwrap_or(1);
    let text = object.required(name, |text| text.text(1..=TEXT_CHARS_MAX))?;
    Some(Target { text, occurrence, rules: Rules::default() })
}

/// Reads a target with its rules.
fn ruled_target(object: &mut Object<'_, '_>, unstated: Choice) -> Option<Place> {
    let is_numbered = object.may_have("occurrence");
    let target = target(object, "text");
    let is_all = flag(object, "all", "Replace every occurrence");
    let is_unique = flag(object, "unique", "Refuse the redline if there is a second occurrence");
    let comparison = Comparison {
        whole_words: flag(object, "whole_words", "Neither begin nor end inside a word or a number"),
        loose: flag(object, "loose", "Accept any white space, curly quotes and line-end hyphens"),
    };
    if is_all && (is_unique || is_numbered) {
        object.mistake("all", "excludes unique and occurrence");
    } else if is_unique && target.as_ref().is_some_and(|target| target.occurrence > 1) {
        object.mistake("unique", "excludes an occurrence after the first");
    }
    let choice = match (is_all, is_unique) {
        (true, _) => Choice::All,
        (false, true) => Choice::Unique,
        (false, false) if is_numbered => Choice::Numbered,
        (false, false) => unstated,
    };
    Some(Place::Target(Target { rules: Rules { choice, comparison }, ..target? }))
}

fn flag(object: &mut Object<'_, '_>, name: &str, about: &'static str) -> bool {
    object.optional(name, |flag| flag.about(about).boolean()).unwrap_or(false)
}

/// Refuses changes without a place. `pointer` is that of the object that has them.
pub fn placed(changes: Vec<Asked>, pointer: &str) -> Result<Vec<(Place, String)>, Problem> {
    let wrong = |number| {
        Problem::invalid(
            format!("{pointer}/changes/{number}"),
            "needs a replacement, and either range or target",
        )
    };
    changes
        .into_iter()
        .enumerate()
        .map(|(number, (place, text))| Ok((place.ok_or_else(|| wrong(number))?, text)))
        .collect()
}

/// Replace ranges or quoted texts in documents
#[utoipa::path(post, path = "/v1/documents/redline", tag = "documents", operation_id = "documents_redline",
    request_body = Body,
    responses((status = 200, description = "Each document got all its changes or none", body = RedlineResults)))]
async fn redline(app: App, redliner: Redliner, body: Result<Json<Body>, Problem>) -> HttpResult {
    let body = redliner.or_missing_scope(body)?;
    let Redliner(caller) = redliner;
    let scopes = caller.scopes();
    // Its diff quotes the text. A caller with neither scope has a grant to edit, which includes reading.
    if body.value.is_dry_run
        && scopes.has(Scope::DocumentsWrite)
        && !scopes.has(Scope::DocumentsRead)
    {
        return Err(Problem::scope_missing(Scope::DocumentsRead.name()));
    }
    let mut write = caller.idempotent_write(body.digests);
    if body.value.is_dry_run && caller.user().is_some() {
        // A stored response would quote the document also after the user has lost its grant.
        write.key = None;
    }
    caller.check_size(body.value.documents.len(), body.digests.bytes)?;
    let mut documents: Vec<Redline> = Vec::new();
    for (id, if_version, changes) in body.value.documents {
        let pointer = format!("/documents/{}", documents.len());
        if documents.iter().any(|earlier| earlier.id == id) {
            return Err(Problem::invalid(pointer + "/id", "is in this call twice"));
        }
        documents.push(Redline { id, if_version, changes: placed(changes, &pointer)? });
    }
    let change = Change::Redline {
        documents,
        unit: body.value.unit,
        base: Base::Original,
        on_refusal: OnRefusal::Report,
        remark: body.value.remark,
        is_dry_run: body.value.is_dry_run,
    };
    let (written, changed) =
        change_documents(&app, &caller, change, &write, StatusCode::OK).await?;
    Ok(written.respond(StatusCode::OK, &RedlineResults { documents: changed.redlines }))
}
