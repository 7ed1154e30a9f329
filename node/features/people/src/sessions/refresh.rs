//! The exchange of a refresh token for new tokens.
//!
//! Invariant: each exchange raises the number in the session's record on the condition that the record is unchanged. So
//! of two uses of a token one fails, and ends the session, on whichever nodes they arrive.

use actors::clock;
use api::people::SessionTokens;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use protocol::Command;
use protocol::people::{Session, User};
use protocol::records::{RecordId, Transaction, Write};
use tracing::info;
use web::app::App;
use web::context::Context;
use web::error::Problem;
use web::idempotency::Idempotency;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::optimistic::{ATTEMPTS_MAX, contended, replacing};
use web::query::NoQuery;

use crate::anonymous;
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::tokens::{RefreshToken, TOKEN_CHARS_MAX};

/// Body of `POST /v1/sessions/refresh`.
#[derive(Debug)]
pub(super) struct Refresh {
    token: String,
}

request_schemas!(Refresh = "RefreshSession");

impl FromShape for Refresh {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let token = object.required("refresh_token", |token| token.text(1..=TOKEN_CHARS_MAX));
        Some(Self { token: token? })
    }
}

/// Exchange a refresh token for new tokens; its second use ends the session
#[utoipa::path(post, path = "/v1/sessions/refresh", tag = "sign-in",
    operation_id = "sessions_refresh",
    request_body = Refresh,
    responses((status = 200, description = "The next tokens of the session", body = SessionTokens),
        (status = 401, response = ProblemResponse)))]
pub(super) async fn refresh(
    State(app): State<App>,
    _: NoQuery,
    _: Idempotency,
    body: SecretBody<Refresh>,
) -> Result<Response, Problem> {
    let token = RefreshToken::open(&app.pepper()?, &body.value.token);
    let token = token.ok_or_else(Problem::unauthenticated)?;
    for _ in 0..ATTEMPTS_MAX {
        if let Some(response) = Box::pin(exchange(&app, &body.context, &token)).await? {
            return Ok(response);
        }
    }
    Err(contended())
}

/// `None` if the session has changed between its read and the commit.
async fn exchange(
    app: &App,
    context: &Context,
    token: &RefreshToken,
) -> Result<Option<Response>, Problem> {
    let tenant = token.tenant;
    let found = app.find::<Session>(tenant, token.session.clone()).await?;
    let found = found.filter(|(session, _)| clock::wall() < session.expires_at);
    let (session, version) = found.ok_or_else(Problem::unauthenticated)?;
    if session.refreshes != token.number {
        anonymous::identify(context, tenant, &session.user);
        let writes = vec![Write::Delete(RecordId::of::<Session>(session.id.clone()))];
        let deletion = Transaction { writes, ..Transaction::default() };
        app.propose_transaction(tenant, deletion).await?.written()?;
        info!(%tenant, session = %session.id, "session ended after the second use of a refresh token");
        return Err(Problem::unauthenticated());
    }
    let found = app.find::<User>(tenant, session.user.clone()).await?;
    let (user, _) = found.ok_or_else(Problem::unauthenticated)?;
    if user.session_generation != session.generation {
        // A change of the password may have carried this session over since it was read.
        let now = app.find::<Session>(tenant, session.id).await?;
        let has_changed = now.is_some_and(|(_, now)| now != version);
        return if has_changed { Ok(None) } else { Err(Problem::unauthenticated()) };
    }
    anonymous::admit(app, context, tenant, &user).await?;
    let session = super::renewed(Session { refreshes: token.number + 1, ..session }, context);
    let tokens = super::tokens_of(app, tenant, &user, &session)?;
    let command = Command::Transact(tenant, Box::new(replacing(&session, version)?));
    let proposed = anonymous::propose(app, context, command, StatusCode::OK).await?;
    if proposed.is_changed() {
        return Ok(None);
    }
    Ok(Some(proposed.written()?.respond(StatusCode::OK, &tokens)))
}
