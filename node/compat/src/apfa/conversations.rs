//! APFA's conversations. They are those of `/v1/conversations`, with two messages for each turn.

use api::feedback::Rating;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use documents::answers::{RATINGS, Thread, Turn, rating_of, set_rating};
use protocol::features::Feature;
use protocol::id::AnswerId;
use protocol::records::RecordKey;
use serde_json::{Value, json};
use web::admission::storing;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::error::{HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Keyed, Parameters, Query, Segments, key};
use web::replies::IdempotentRequest;

use super::sources_of;

const ALL: &str = "/apfa/conversations";
const ONE: &str = "/apfa/conversations/{name}";
const TITLE_CHARS_MAX: usize = 200;
const PREVIEW_CHARS: usize = 100;
/// Conversations on a page. Each takes a read of its turns.
const PAGE_MAX: usize = 100;
const UNTITLED: &str = "New conversation";

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(create), Guards::closed_by(&[Feature::Answers]))
        .with(handler!(get), Guards::READ)
        .with(handler!(retitle), Guards::closed_by(&[Feature::Answers]))
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(feedback), Guards::closed_by(&[Feature::Answers]))
}

request_schemas!(
    NewThread = "ApfaNewConversation",
    Title = "ApfaConversationTitle",
    Vote = "ApfaFeedback"
);

/// Query of a list of conversations or of messages.
#[derive(Debug)]
struct Window {
    offset: usize,
    limit: usize,
}

impl FromQuery for Window {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let limit = parameters.integer("limit", 1..=1_000).unwrap_or(50) as usize;
        let offset = parameters.integer("offset", 0..=1_000_000).unwrap_or(0) as usize;
        parameters.about("limit", "50 if absent; a page has at most 100");
        parameters.about("offset", "Items that are left out");
        Some(Self { offset, limit: limit.min(PAGE_MAX) })
    }
}

/// APFA: the caller's conversations, the last changed one first
#[utoipa::path(get, path = ALL, tag = "facades", operation_id = "apfa_conversations", params(Query<Window>),
    responses((status = 200, description = "An array of conversations without their messages", body = Value)))]
async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(Window { offset, limit }): Query<Window>,
) -> Result<axum::Json<Value>, Problem> {
    let viewpoint = caller.viewpoint();
    let threads = Thread::list(&app, &viewpoint, offset..offset + limit).await?;
    Ok(axum::Json(threads.iter().map(summary).collect()))
}

fn summary(thread: &Thread) -> Value {
    let preview = thread
        .turns
        .first()
        .map(|turn| turn.question.chars().take(PREVIEW_CHARS).collect::<String>());
    json!({"id": thread.name.as_str(), "title": thread.title.as_deref().unwrap_or(UNTITLED), "preview": preview,
        "created_at": thread.created_at.to_string(), "updated_at": thread.updated_at.to_string(),
        "message_count": 2 * thread.turns.len()})
}

/// The body of a new conversation, with its title.
#[derive(Debug)]
struct NewThread(Option<String>);

impl FromShape for NewThread {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let title = object.optional("title", |title| title.text(0..=TITLE_CHARS_MAX));
        Some(Self(title.filter(|title| !title.is_empty())))
    }
}

/// APFA: begin a conversation
#[utoipa::path(post, path = ALL, tag = "facades", operation_id = "apfa_conversation_create",
    responses((status = 201, description = "The conversation; its `id` is a `conversation_id`", body = Value)))]
async fn create(app: App, caller: Caller<DOCUMENTS_WRITE>, body: Json<NewThread>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let once = IdempotentRequest::new(&app, &caller, body.digests)
        .demand(storing(1))
        .status(StatusCode::CREATED);
    let compute = async |grant| {
        let NewThread(title) = body.value;
        let (written, name) = Thread::create(&app, &caller, grant, title.clone(), &write).await?;
        let now = base::clock::now();
        let thread = Thread { name, title, created_at: now, updated_at: now, turns: Vec::new() };
        let mut shown = summary(&thread);
        let stored = written.versioned()?;
        shown["created_at"] = json!(stored.created_at);
        shown["updated_at"] = json!(stored.updated_at);
        Ok(written.respond(StatusCode::CREATED, &shown))
    };
    once.respond(compute).await
}

/// APFA: a conversation with the messages of its last ten turns
#[utoipa::path(get, path = ONE, tag = "facades", operation_id = "apfa_conversation",
    params(("name" = String, Path, description = "The conversation"), Query<Window>),
    responses((status = 200, description = "`messages` and `total_messages`", body = Value)))]
async fn get(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed,
    Query(Window { offset, limit }): Query<Window>,
) -> Result<axum::Json<Value>, Problem> {
    let viewpoint = caller.viewpoint();
    let thread = Thread::named(&app, &viewpoint, &key(path)?).await?;
    let mut messages = Vec::new();
    for (number, turn) in thread.turns.iter().enumerate() {
        let rating = match turn.id.as_deref().and_then(|id| AnswerId::parse(id).ok()) {
            Some(id) => rating_of(&app, &viewpoint, id).await?,
            None => None,
        };
        messages.extend(messages_of(&thread, number, turn, rating));
    }
    let mut shown = summary(&thread);
    shown["total_messages"] = messages.len().into();
    shown["messages"] = messages.into_iter().skip(offset).take(limit).collect();
    Ok(axum::Json(shown))
}

fn messages_of(thread: &Thread, number: usize, turn: &Turn, rating: Option<Rating>) -> [Value; 2] {
    let id = turn.id.clone().unwrap_or_else(|| format!("turn-{number}"));
    let at = turn.at.unwrap_or(thread.created_at).to_string();
    // The frontend shows the score of a stored message as a percentage, without converting it.
    let mut sources = sources_of(&turn.citations);
    for (source, citation) in sources.as_array_mut().into_iter().flatten().zip(&turn.citations) {
        source["relevance_score"] = json!((citation.score * 100.0).round());
    }
    [
        json!({"id": format!("{id}-question"), "seq": 2 * number + 1, "role": "user", "content": turn.question,
            "sources": null, "follow_ups": null, "feedback": null, "created_at": at}),
        json!({"id": id, "seq": 2 * number + 2, "role": "assistant", "content": turn.answer,
            "sources": sources, "follow_ups": [], "feedback": rating, "created_at": at}),
    ]
}

/// The body with a new title.
#[derive(Debug)]
struct Title(String);

impl FromShape for Title {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object.required("title", |title| title.text(1..=TITLE_CHARS_MAX)).map(Self)
    }
}

/// APFA: change the title of a conversation
#[utoipa::path(patch, path = ONE, tag = "facades", operation_id = "apfa_conversation_update",
    params(("name" = String, Path, description = "The conversation")),
    responses((status = 200, description = "The conversation without its messages", body = Value)))]
async fn retitle(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    path: Keyed,
    body: Json<Title>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let name = key(path)?;
    let written = Thread::retitle(&app, &caller, &name, &body.value.0, &write).await?;
    let viewpoint = caller.viewpoint();
    let mut thread = Thread::named(&app, &viewpoint, &name).await?;
    if !caller.scopes().has(protocol::keys::Scope::DocumentsRead) {
        thread.turns.clear();
    }
    Ok(written.respond(StatusCode::OK, &summary(&thread)))
}

/// APFA: delete a conversation
#[utoipa::path(delete, path = ONE, tag = "facades", operation_id = "apfa_conversation_delete",
    params(("name" = String, Path, description = "The conversation")),
    responses((status = 204, description = "It is deleted")))]
async fn delete(app: App, caller: Caller<DOCUMENTS_WRITE>, path: Keyed) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let written = Thread::delete(&app, &caller, &key(path)?, &write).await?;
    Ok(written.complete(StatusCode::NO_CONTENT.into_response()))
}

/// The body with a rating; without one, it takes the rating back.
#[derive(Debug)]
struct Vote(Option<Rating>);

impl FromShape for Vote {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self(object.optional("feedback", |rating| rating.one_of(&RATINGS))))
    }
}

/// APFA: rate an answer of a conversation
#[utoipa::path(put, path = "/apfa/conversations/{name}/messages/{id}/feedback", tag = "facades",
    operation_id = "apfa_conversation_feedback",
    params(("name" = String, Path, description = "The conversation"), ("id" = String, Path, description = "The answer")),
    responses((status = 200, description = "`id` and `feedback`", body = Value)))]
async fn feedback(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    path: Result<Segments<(RecordKey, AnswerId)>, Problem>,
    body: Json<Vote>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((name, answer)) = path?;
    let id = answer.to_string();
    let viewpoint = caller.viewpoint();
    let thread = Thread::named(&app, &viewpoint, &name).await?;
    if !thread.turns.iter().any(|turn| turn.id.as_ref() == Some(&id)) {
        return Err(Problem::not_found());
    }
    let written = set_rating(&app, &caller, answer, body.value.0, &write).await?;
    Ok(written.respond(StatusCode::OK, &json!({"id": id, "feedback": body.value.0})))
}
