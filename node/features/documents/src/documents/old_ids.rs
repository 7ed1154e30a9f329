//! The ids that documents had in another system, for its facade: external ids outside of any collection.

use protocol::documents::{Document, ExternalId};
use protocol::id::DocumentId;
use web::app::App;
use web::auth::Caller;
use web::error::{Code, Problem};
use web::query::Consistency;

use super::store::stored_document;

/// The document that an id or an old id names. The old id of a hidden document names none.
pub async fn find<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    name: &str,
) -> Result<Option<DocumentId>, Problem> {
    if let Ok(id) = DocumentId::parse(name) {
        return Ok(Some(id));
    }
    let key = ExternalId::record(None, name).key;
    let Some((entry, _)) = app.find::<ExternalId>(caller.tenant, key).await? else {
        return Ok(None);
    };
    let viewpoint = caller.viewpoint(app).await?;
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

/// The id in a list. Only a UUID is taken for an old id, because other external ids, such as paths, do not fit a URL.
#[must_use]
pub fn listed(document: &Document) -> String {
    let old =
        document.external_id.clone().filter(|id| document.collection.is_none() && is_uuid(id));
    old.unwrap_or_else(|| document.id.to_string())
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}
