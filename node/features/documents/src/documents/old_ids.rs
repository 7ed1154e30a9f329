//! The ids that documents had in another system, for its facade: marked external ids outside of any collection.

use protocol::documents::{Document, ExternalId};
use protocol::id::DocumentId;
use web::app::App;
use web::auth::Caller;
use web::error::{Code, Problem};
use web::query::Consistency;

use super::store::stored_document;

/// Marks an old id, so that the facades keep showing the id of skep for all other documents.
const PREFIX: &str = "old-id:";

/// The document that an id or an old id names. The old id of a hidden document names none.
pub async fn find<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    name: &str,
) -> Result<Option<DocumentId>, Problem> {
    if let Ok(id) = DocumentId::parse(name) {
        return Ok(Some(id));
    }
    let key = ExternalId::record(None, &format!("{PREFIX}{name}")).key;
    let Some((entry, _)) = app.find::<ExternalId>(caller.tenant, key).await? else {
        return Ok(None);
    };
    let viewpoint = caller.viewpoint();
    match stored_document(app, &viewpoint, entry.document, Consistency::Linearizable).await {
        Ok(_) => Ok(Some(entry.document)),
        Err(problem) if problem.code() == Code::NotFound => Ok(None),
        Err(problem) => Err(problem),
    }
}

/// Like [`find`], with 404 if there is none.
pub async fn resolve<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    name: &str,
) -> Result<DocumentId, Problem> {
    find(app, caller, name).await?.ok_or_else(Problem::not_found)
}

/// The id in a list: the old one, if the document has one.
#[must_use]
pub fn listed(document: &Document) -> String {
    let external = document.external_id.as_deref().filter(|_| document.collection.is_none());
    let old = external.and_then(|id| id.strip_prefix(PREFIX));
    old.map_or_else(|| document.id.to_string(), str::to_owned)
}
