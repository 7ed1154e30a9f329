//! The bodies of the requests that change markup.

use std::collections::BTreeMap;

use protocol::documents::markup::{MARKS_MAX, Marking, Message, NewMark, Verdict};
use protocol::documents::{Choice, Unit};
use web::error::Problem;
use web::json::{FromShape, Item, Object, request_schemas};

use crate::documents::fields::author;
use crate::documents::redline::{CHANGES_MAX, place_with};
use crate::documents::{NUMBER_MAX, text};

const MESSAGE_CHARS_MAX: usize = 10_000;

request_schemas!(
    Suggestions = "NewSuggestions",
    Comments = "NewComments",
    Decide = "Decisions",
    Receive = "NewRound"
);

/// New suggestions or comments.
#[derive(Debug)]
pub(super) struct Additions {
    /// The name of the list.
    field: &'static str,
    /// `None` for an entry without a place, or with several.
    marks: Vec<Option<NewMark>>,
    unit: Unit,
    author: Option<String>,
    pub(super) if_version: Option<u64>,
}

impl Additions {
    fn read(
        object: &mut Object<'_, '_>,
        field: &'static str,
        one: fn(Item<'_, '_>) -> Option<Option<NewMark>>,
    ) -> Option<Self> {
        let marks = object.required(field, |all| all.excess_is_413().list(1..=CHANGES_MAX, one));
        let unit = object.optional("unit", |unit| {
            unit.about("The unit of offsets; `char` if absent").one_of(&Unit::NAMES)
        });
        let author = author(object, "The name that is shown in place of the caller's");
        let if_version = if_version(object);
        Some(Self { field, marks: marks?, unit: unit.unwrap_or_default(), author, if_version })
    }

    pub(super) fn marking(self) -> Result<Marking, Problem> {
        if let Some(at) = self.marks.iter().position(Option::is_none) {
            let detail = "needs exactly one of range, target and, for a comment, reply_to";
            return Err(Problem::invalid(format!("/{}/{at}", self.field), detail));
        }
        Ok(Marking::Add {
            marks: self.marks.into_iter().flatten().collect(),
            unit: self.unit,
            author: self.author,
        })
    }
}

#[derive(Debug)]
pub(super) struct Suggestions(pub(super) Additions);

impl FromShape for Suggestions {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let all = Additions::read(object, "suggestions", |one| {
            one.named("NewSuggestion").object(|object| {
                let place = place_with(object, Choice::Unique);
                let reason = object
                    .optional("comment", |it| it.about("The reason").text(0..=MESSAGE_CHARS_MAX));
                let reason = message(object, reason.filter(|it| !it.trim().is_empty()));
                let replacement = object.required("replacement", text)?;
                Some(place.map(|place| NewMark::Suggestion { place, replacement, reason }))
            })
        });
        all.map(Self)
    }
}

#[derive(Debug)]
pub(super) struct Comments(pub(super) Additions);

impl FromShape for Comments {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let all = Additions::read(object, "comments", |one| {
            one.named("NewComment").object(|object| {
                let place = place_with(object, Choice::Unique);
                let reply_to =
                    object.optional("reply_to", |it| id(it.about("A comment or a suggestion")));
                let text = object.required("text", |it| it.text(1..=MESSAGE_CHARS_MAX));
                let message = message(object, text)?;
                Some(match (place, reply_to) {
                    (Some(place), None) => Some(NewMark::Comment(place, message)),
                    (None, Some(id)) => Some(NewMark::Reply(id, message)),
                    _ => None,
                })
            })
        });
        all.map(Self)
    }
}

#[derive(Debug)]
pub(super) struct Decide {
    pub(super) verdicts: BTreeMap<u32, Verdict>,
    pub(super) if_version: Option<u64>,
}

impl FromShape for Decide {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let mut verdicts = BTreeMap::new();
        for (name, verdict, about) in [
            ("accept", Verdict::Accept, "Suggestions"),
            ("reject", Verdict::Reject, "Suggestions"),
            ("resolve", Verdict::Resolve, "Comments"),
            ("reopen", Verdict::Reopen, "Resolved comments and rejected suggestions"),
            ("delete", Verdict::Delete, "Replies, and comments with their replies"),
        ] {
            let ids = object.optional(name, |all| all.about(about).list(0..=MARKS_MAX, id));
            let mut ids = ids.into_iter().flatten();
            if let Some(id) = ids.find(|&id| *verdicts.entry(id).or_insert(verdict) != verdict) {
                object.mistake(name, format!("has {id}, which another list has too"));
            }
        }
        Some(Self { verdicts, if_version: if_version(object) })
    }
}

#[derive(Debug)]
pub(super) struct Receive {
    pub(super) file_id: String,
    pub(super) author: Option<String>,
    pub(super) base_version: Option<u64>,
    pub(super) if_version: Option<u64>,
}

impl FromShape for Receive {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let file_id = object.required("file_id", |id| id.about("An uploaded DOCX").text(1..=64));
        let author = author(object, "The name for changes whose author the file does not state");
        let base_version = object.optional("base_version", |version| {
            version
                .about("The version that the other side has got; the current one if absent")
                .integer(1..=NUMBER_MAX)
        });
        let if_version = if_version(object);
        Some(Self { file_id: file_id?, author, base_version, if_version })
    }
}

/// Reads `internal`.
fn message(object: &mut Object<'_, '_>, text: Option<String>) -> Option<Message> {
    let is_internal = object.optional("internal", |flag| {
        flag.about(
            "`true` if absent. With `false`, exports have the comment, and every reader sees it",
        )
        .boolean()
    });
    Some(Message { text: text?, is_internal: is_internal.unwrap_or(true), ..Message::default() })
}

fn id(item: Item<'_, '_>) -> Option<u32> {
    item.integer(1..=u32::MAX)
}

fn if_version(object: &mut Object<'_, '_>) -> Option<u64> {
    object.optional("if_version", |version| {
        version.about("The version that the document must have").integer(0..=NUMBER_MAX)
    })
}
