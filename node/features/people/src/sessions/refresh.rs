//! The exchange of a refresh token for new tokens.
//!
//! Invariant: each exchange raises the number in the session's record on the condition that the record is unchanged. So
//! of two uses of a token one fails, and ends the session, on whichever nodes they arrive. Only a cookie may
//! be used again for a few seconds, and gives no further refresh token then.

use api::people::SessionTokens;
use axum::http::StatusCode;
use base::clock;
use protocol::Command;
use protocol::people::{Session, User};
use protocol::records::{RecordId, Transaction, Write};
use tracing::info;
use web::app::{App, CommittedWrite};
use web::context::Context;
use web::error::{HttpResult, Problem};
use web::idempotency::IdempotencyKey;
use web::json::{FromShape, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::optimistic::{ATTEMPTS_MAX, contended, replacing};
use web::query::NoQuery;

use crate::anonymous;
use crate::secret_body::{BODY_BYTES_MAX, SecretBody};
use crate::tokens::{Carrier, RefreshToken, TOKEN_CHARS_MAX};

/// Tabs that a browser opens together all send the same cookie. For this long, its second use is no sign of a theft.
const SHARED_COOKIE_MS: u64 = 10_000;

/// The result of a refresh.
#[derive(Debug)]
pub enum Renewal {
    Exchanged(Box<CommittedWrite>, SessionTokens),
    /// Another request has just exchanged the same cookie, and its response has the next one.
    Shared {
        access_token: String,
    },
}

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
    app: App,
    _: NoQuery,
    _: IdempotencyKey,
    body: SecretBody<Refresh>,
) -> HttpResult {
    let token = RefreshToken::open(&app.pepper()?, &body.value.token, Carrier::Body);
    let token = token.ok_or_else(Problem::unauthenticated)?;
    match renew(&app, &body.context, &token).await? {
        Renewal::Exchanged(written, tokens) => Ok(written.respond(StatusCode::OK, &tokens)),
        Renewal::Shared { .. } => Err(Problem::unauthenticated()),
    }
}

pub(super) async fn renew(
    app: &App,
    context: &Context,
    token: &RefreshToken,
) -> Result<Renewal, Problem> {
    for _ in 0..ATTEMPTS_MAX {
        if let Some(renewal) = exchange(app, context, token).await? {
            return Ok(renewal);
        }
    }
    Err(contended())
}

/// `None` if the session has changed between its read and the commit.
async fn exchange(
    app: &App,
    context: &Context,
    token: &RefreshToken,
) -> Result<Option<Renewal>, Problem> {
    let tenant = token.tenant;
    let found = app.find::<Session>(tenant, token.session.clone()).await?;
    let found = found.filter(|(session, _)| clock::now() < session.expires_at);
    let (session, version) = found.ok_or_else(Problem::unauthenticated)?;
    let is_shared = is_just_exchanged(token, &session);
    if session.refreshes != token.number && !is_shared {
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
    if is_shared {
        let access_token = web::auth::tokens::issue(app, tenant, &user, &session)?;
        return Ok(Some(Renewal::Shared { access_token }));
    }
    let session = super::renewed(Session { refreshes: token.number + 1, ..session }, context);
    let tokens = super::tokens_of(app, tenant, &user, &session, token.carrier)?;
    let command = Command::Transact(tenant, Box::new(replacing(&session, version)?));
    let proposed = anonymous::propose(app, context, command, StatusCode::OK).await?;
    if proposed.is_changed() {
        return Ok(None);
    }
    Ok(Some(Renewal::Exchanged(Box::new(proposed.written()?), tokens)))
}

/// Whether the token is the cookie that the last refresh of the session has used, a moment ago.
fn is_just_exchanged(token: &RefreshToken, session: &Session) -> bool {
    let refreshed_at_ms = session.expires_at.0.saturating_sub(super::IDLE_MS);
    token.carrier == Carrier::Cookie
        && session.refreshes.checked_sub(1) == Some(token.number)
        && clock::now().0 < refreshed_at_ms + SHARED_COOKIE_MS
}
