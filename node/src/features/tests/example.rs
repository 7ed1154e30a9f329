//! The feature that `CONTRIBUTING.md` shows.

use axum::Json;
use protocol::records::{Collection, RecordKey};
use protocol::versions::ProtocolRange;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::error::Problem;
use web::operations::{Guards, Operations, handler};
use web::portable::Kind;
use web::query::{Keyed, key};

#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
struct Note {
    id: String,
    text: String,
}

impl Collection for Note {
    const NAME: &'static str = "notes";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 1_000;

    fn key(&self) -> RecordKey {
        RecordKey::of_id(&self.id)
    }
}

/// One note
#[utoipa::path(get, path = "/v1/notes/{id}", tag = "notes", operation_id = "notes_get",
    params(("id" = String, Path)), responses((status = 200, description = "It", body = Note)))]
async fn get(app: App, caller: Caller<JOBS_READ>, id: Keyed) -> Result<Json<Note>, Problem> {
    let found = app.find::<Note>(caller.tenant, key(id)?).await?;
    found.map(|(note, _)| Json(note)).ok_or_else(Problem::not_found)
}

pub(crate) fn declaration() -> Declaration {
    const GUARDS: Guards = Guards::READ.since(ProtocolRange::OLDEST_SERVED);
    Declaration::of(|| Operations::new().with(handler!(get), GUARDS))
        .collection::<Note>(Export::With(Kind::new(|_: &mut Note, _| Ok(()))), Erase::Kept)
}
