//! Admits a user whose role lacks the scope of a route, if a grant on the document takes its place.

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use protocol::documents::Action;
use protocol::id::DocumentId;
use protocol::keys::Scope;
use web::app::App;
use web::auth::users::UserToken;
use web::auth::{ANY, Caller, DOCUMENTS_READ, DOCUMENTS_WRITE, Principal};
use web::error::{Code, Problem};
use web::query::{Consistency, Segments};

use super::old_ids;
use super::store::stored_document;

/// The caller of a route whose path names a document: it has the scope `S`, or a grant that stands for it. The
/// handler still reads and changes the document from the caller's viewpoint.
#[derive(Debug)]
pub struct Granted<const S: u8>(pub Caller<S>);

impl<const S: u8> FromRequestParts<App> for Granted<S> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let action = if S == DOCUMENTS_READ { Action::Read } else { Action::Edit };
        admit(parts, app, action).await.map(Self)
    }
}

/// Like [`Granted`], for the routes that the grant of a commenter opens too.
#[derive(Debug)]
pub struct Commenter(pub Caller<DOCUMENTS_WRITE>);

impl FromRequestParts<App> for Commenter {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        admit(parts, app, Action::Comment).await.map(Self)
    }
}

/// The caller of a route whose body names documents. The owner of the shard refuses a user who has neither the scope
/// nor a grant to edit one of them.
#[derive(Debug)]
pub struct Redliner(pub Caller<DOCUMENTS_WRITE>);

impl FromRequestParts<App> for Redliner {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        match Caller::from_request_parts(parts, app).await {
            Ok(caller) => Ok(Self(caller)),
            Err(refusal) => user_without_scope(parts, app, Action::Edit, &refusal).await.map(Self),
        }
    }
}

impl Redliner {
    /// A wrong body names no document on which the caller has a grant, so a missing scope is reported first.
    pub fn or_missing_scope<T>(&self, body: Result<T, Problem>) -> Result<T, Problem> {
        body.map_err(|problem| {
            if self.0.scopes().has(Scope::DocumentsWrite) || problem.code().meaning().retryable {
                return problem;
            }
            Problem::lacks(Scope::DocumentsWrite)
        })
    }
}

/// The caller if it has the scope, or a grant for the action on the document of the path.
async fn admit<const S: u8>(
    parts: &mut Parts,
    app: &App,
    action: Action,
) -> Result<Caller<S>, Problem> {
    let refusal = match Caller::from_request_parts(parts, app).await {
        Ok(caller) => return Ok(caller),
        Err(refusal) => refusal,
    };
    let caller = user_without_scope::<S>(parts, app, action, &refusal).await?;
    let path = Segments::<(String,)>::from_request_parts(parts, app).await;
    let Ok(Segments((name,))) = path else { return Err(refusal) };
    let Some(id) = old_ids::find(app, &caller, &name).await? else { return Err(refusal) };
    if has_grant(app, &caller, id, action).await? { Ok(caller) } else { Err(refusal) }
}

/// The caller if it is a user who was refused only for the scope of its role; otherwise the refusal stands.
async fn user_without_scope<const S: u8>(
    parts: &mut Parts,
    app: &App,
    action: Action,
    refusal: &Problem,
) -> Result<Caller<S>, Problem> {
    if refusal.code() != Code::ScopeMissing {
        return Err(refusal.clone());
    }
    let caller = match Caller::<ANY>::from_request_parts(parts, app).await {
        Ok(caller) => caller,
        Err(it) if it.code().meaning().retryable || it.code() == Code::Validation => {
            return Err(it);
        }
        Err(_) => return Err(refusal.clone()),
    };
    let may_use_grants = match &caller.principal {
        Principal::User(UserToken::Session(_)) => true,
        // A token never allows more than the API key that has issued it.
        Principal::User(token @ UserToken::Issued(_)) => token.key().scopes.has(action.scope()),
        Principal::ApiKey(_) | Principal::Operator(_) => false,
    };
    if may_use_grants && caller.viewpoint().user().is_some() {
        return Ok(caller.standing_for());
    }
    Err(refusal.clone())
}

async fn has_grant<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    id: DocumentId,
    action: Action,
) -> Result<bool, Problem> {
    let viewpoint = caller.viewpoint();
    match stored_document(app, &viewpoint, id, Consistency::Linearizable).await {
        Ok((document, _)) => Ok(document.check(caller.user(), action).is_ok()),
        Err(problem) if problem.code() == Code::NotFound => Ok(false),
        Err(problem) => Err(problem),
    }
}
