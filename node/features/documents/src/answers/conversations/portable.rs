//! Conversations in exports and imports.

use protocol::Digest;
use protocol::jobs::Blob;
use protocol::records::Record;
use web::app::App;
use web::error::{Problem, internal};
use web::grants::Viewpoint;
use web::portable::{Exported, ImportContext, Kind, is_short, is_within, require};

use super::{Conversation, KEPT_MS, TURNS_KEPT, Turn, shown_to, turns_of};

const TITLE_CHARS_MAX: usize = 200;

pub(crate) fn kind() -> Kind {
    Kind::new(check)
        .owned(|conversation: &Conversation, user| conversation.user.as_ref() == Some(user))
        .revised(|app, viewpoint, record| Box::pin(with_visible_turns(app, viewpoint, record)))
}

async fn with_visible_turns(
    app: &App,
    viewpoint: &Viewpoint,
    record: &Record,
) -> Result<Exported, Problem> {
    let conversation: Conversation = record.value().map_err(internal)?;
    let turns = turns_of(app, viewpoint.tenant, &conversation).await?;
    let json = serde_json::to_vec(&shown_to(app, viewpoint, turns).await?).map_err(internal)?;
    let turns = Blob::plain(Digest::blake3(&json), json.len() as u64);
    let exported = Exported::of(&Conversation { turns, ..conversation })?;
    Ok(Exported { made: Some(json.into()), ..exported })
}

fn check(conversation: &mut Conversation, import: &mut ImportContext<'_>) -> Result<(), Problem> {
    require(is_short(conversation.title.as_deref(), TITLE_CHARS_MAX), "title")?;
    require(is_within(conversation.until, KEPT_MS), "until")?;
    import.content(|_, content| require(are_turns(content), "turns"));
    Ok(())
}

fn are_turns(content: &[u8]) -> bool {
    let Ok(turns) = serde_json::from_slice::<Vec<Turn>>(content) else { return false };
    let is_valid = |turn: &Turn| {
        turn.at.is_none_or(|at| is_within(at, 0))
            && turn.documents().all(|id| protocol::id::DocumentId::parse(id).is_ok())
    };
    turns.len() <= TURNS_KEPT && turns.iter().all(is_valid)
}
