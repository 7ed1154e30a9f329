//! `/v1/conversations`: the last questions and answers under a name that the client chooses. Each user has
//! names of its own, and the API keys of a tenant share theirs.

use std::time::Duration;

use api::List;
use api::records::DeletedRecord;
use api::search::{Citation, ConversationTurn};
use axum::Json;
use axum::http::StatusCode;
use base::grant::Grant;
use protocol::jobs::Blob;
use protocol::people::UserId;
use protocol::records::timers::Timer;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey, Write};
use protocol::{TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::error::{HttpResult, Problem, internal};
use web::grants::{Viewpoint, user_entry, user_key};
use web::json::BodyDigests;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{contended, replacing};
use web::query::{Keyed, Segments};
use web::quoted::Quoted;
use web::sweep::{Sweep, deletion_of};

use super::{feedback, outage};

pub(crate) mod portable;
mod threads;

pub use threads::Thread;

const ONE: &str = "/v1/conversations/{name}";
const TURNS_KEPT: usize = 10;
/// Attempts to store a turn while other questions of the conversation store theirs.
const ATTEMPTS_MAX: usize = 10;
/// Time for which a turn is tried again while its shard cannot take it. A failover takes less.
const OUTAGE_MAX: Duration = Duration::from_secs(20);
const KEPT_MS: u64 = 30 * 24 * 3_600_000;

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(get), Guards::READ).with(handler!(delete), Guards::WRITE)
}

/// The stored record of a conversation. `turns` has its questions and answers as JSON; it expires at `until`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Conversation {
    name: RecordKey,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<UserId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    title: Option<String>,
    turns: Blob,
    until: Time,
}

/// A stored question with its answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Turn {
    pub question: String,
    pub answer: String,
    /// The id of the answer. Turns of earlier builds lack it, the time and the citations.
    #[serde(default)]
    pub id: Option<String>,
    #[serde(default)]
    pub at: Option<Time>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub citations: Vec<Citation>,
    #[serde(default, skip_serializing_if = "Quoted::is_empty")]
    pub(super) quoted: Quoted,
}

impl Turn {
    /// The documents that the answer quotes. Earlier releases name them in `quoted` only for users.
    fn documents(&self) -> impl Iterator<Item = &String> {
        self.quoted.0.iter().chain(self.citations.iter().map(|citation| &citation.document_id))
    }

    pub(super) fn shown(self) -> ConversationTurn {
        ConversationTurn { question: self.question, answer: self.answer }
    }
}

impl Collection for Conversation {
    const NAME: &'static str = "conversations";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 1_000_000;

    fn key(&self) -> RecordKey {
        key_of(self.user.as_ref(), &self.name)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![of_owner(self.user.as_ref())]
    }

    fn blobs(&self) -> Vec<Blob> {
        vec![self.turns]
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.until))
    }
}

fn key_of(user: Option<&UserId>, name: &RecordKey) -> RecordKey {
    user.map_or_else(|| name.clone(), |user| user_key(user, name.as_str()))
}

/// Finds the conversations of a user, or those that the API keys share.
fn of_owner(user: Option<&UserId>) -> IndexEntry {
    let shared = RecordKey::constant("keys");
    user.map_or_else(
        || IndexEntry { index: shared.clone(), value: shared.clone() },
        |user| user_entry(user, ""),
    )
}

/// The documents that some turns quote.
pub(super) fn quoted_in(turns: &[Turn]) -> Quoted {
    Quoted(turns.iter().flat_map(Turn::documents).cloned().collect())
}

/// The turns that quote no deleted or hidden document; `None` if the caller has no such conversation.
pub(super) async fn visible(
    app: &App,
    viewpoint: &Viewpoint,
    name: &RecordKey,
) -> Result<Option<Vec<Turn>>, Problem> {
    let key = key_of(viewpoint.user_id().as_ref(), name);
    let Some((conversation, _)) = app.find(viewpoint.tenant, key).await? else { return Ok(None) };
    let turns = turns_of(app, viewpoint.tenant, &conversation).await?;
    shown_to(app, viewpoint, turns).await.map(Some)
}

async fn shown_to(
    app: &App,
    viewpoint: &Viewpoint,
    mut turns: Vec<Turn>,
) -> Result<Vec<Turn>, Problem> {
    let hidden = viewpoint.hidden(app, quoted_in(&turns)).await?;
    turns.retain(|turn| !turn.documents().any(|id| hidden.0.contains(id)));
    Ok(turns)
}

/// All turns of a conversation. With lost turns, it begins again.
async fn turns_of(
    app: &App,
    tenant: TenantId,
    conversation: &Conversation,
) -> Result<Vec<Turn>, Problem> {
    let stored = app.system.blobs.of(tenant).json(conversation.turns).await;
    Ok(actors::indexes::unless_lost(stored)?.unwrap_or_default())
}

/// Stores a turn, unless the conversation has one that `is_stored` selects. The question is charged already, so this
/// waits for the end of a failover.
pub(super) async fn append(
    app: &App,
    viewpoint: &Viewpoint,
    grant: Grant,
    name: &RecordKey,
    turn: &Turn,
    is_stored: impl Fn(&Turn) -> bool,
) -> Result<(), Problem> {
    outage::outlast(OUTAGE_MAX, || try_append(app, viewpoint, grant, name, turn, &is_stored)).await
}

async fn try_append(
    app: &App,
    viewpoint: &Viewpoint,
    grant: Grant,
    name: &RecordKey,
    turn: &Turn,
    is_stored: impl Fn(&Turn) -> bool,
) -> Result<(), Problem> {
    let tenant = grant.tenant();
    let key = key_of(viewpoint.user_id().as_ref(), name);
    for _ in 0..ATTEMPTS_MAX {
        let found = app.find::<Conversation>(tenant, key.clone()).await?;
        let mut turns = match &found {
            Some((stored, _)) => turns_of(app, viewpoint.tenant, stored).await?,
            None => Vec::new(),
        };
        if turns.iter().any(&is_stored) {
            return Ok(());
        }
        let version = found.as_ref().map_or(0, |(_, version)| *version);
        let title = found.and_then(|(stored, _)| stored.title);
        turns.push(turn.clone());
        let kept = &turns[turns.len().saturating_sub(TURNS_KEPT)..];
        let turns = app.system.blobs.put_json(grant, &kept).await?;
        let until = base::clock::now().plus_ms(KEPT_MS);
        let user = viewpoint.user_id();
        let checks = turn.quoted.checks(user.as_ref());
        let mut transaction =
            replacing(&Conversation { name: name.clone(), user, title, turns, until }, version)?;
        transaction.checks.extend(checks);
        let proposed = app.propose_transaction(tenant, transaction).await?;
        if !proposed.is_changed() {
            return proposed.written().map(drop);
        }
    }
    Err(contended())
}

/// Removes the turns that quote a deleted document, with their feedback, and the conversations of an erased user.
pub(crate) async fn sweep(sweep: &Sweep) -> Result<(), Problem> {
    sweep.rewrite(None, |conversation| swept(sweep, conversation)).await
}

async fn swept(sweep: &Sweep, conversation: Conversation) -> Result<Vec<Write>, Problem> {
    if sweep.erases(conversation.user.as_ref()) {
        return Ok(vec![deletion_of(&conversation)]);
    }
    // A turn without an id has no citations, so it may quote any document.
    let is_gone = |turn: &Turn| {
        sweep.is_gone(turn.documents()) || (turn.id.is_none() && sweep.erased.is_some())
    };
    let turns = turns_of(&sweep.app, sweep.tenant, &conversation).await?;
    let (gone, kept): (Vec<_>, Vec<_>) = turns.into_iter().partition(is_gone);
    if gone.is_empty() {
        return Ok(Vec::new());
    }
    let turns = sweep.app.system.blobs.put_json(Grant::of_erasure(sweep.tenant), &kept).await?;
    let shortened = Write::put(&Conversation { turns, ..conversation }).map_err(internal)?;
    let feedback = gone.iter().filter_map(|turn| feedback::deletion(turn.id.as_deref()?));
    Ok(feedback.chain([shortened]).collect())
}

/// The last ten turns of a conversation
#[utoipa::path(get, path = ONE, tag = "conversations", operation_id = "conversations_get",
    params(("name" = String, Path, description = "Its `conversation_id`")),
    responses((status = 200, description = "The oldest first", body = List<ConversationTurn>)))]
async fn get(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    path: Keyed,
) -> Result<Json<List<ConversationTurn>>, Problem> {
    let Segments((name,)) = path?;
    let viewpoint = caller.viewpoint();
    let turns = visible(&app, &viewpoint, &name).await?.ok_or_else(Problem::not_found)?;
    Ok(Json(List::new(turns.into_iter().map(Turn::shown).collect(), None)))
}

/// Delete a conversation
#[utoipa::path(delete, path = ONE, tag = "conversations", operation_id = "conversations_delete",
    params(("name" = String, Path, description = "Its `conversation_id`")),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(app: App, caller: Caller<DOCUMENTS_WRITE>, path: Keyed) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((name,)) = path?;
    let written = Thread::delete(&app, &caller, &name, &write).await?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: name.to_string(), deleted: true }))
}
