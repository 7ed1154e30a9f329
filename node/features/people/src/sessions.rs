//! The life of a session: its start, its tokens and its end.
//!
//! Invariant: a session is valid only while its record exists and has the generation of its user.

use api::people::SessionTokens;
use axum::http::StatusCode;
use base::clock;
use protocol::id::SessionId;
use protocol::people::{Session, SignInMethod, SignInRules, User};
use protocol::records::{Collection, Query, Record, RecordId, RecordKey, Transaction, Write};
use protocol::{Command, TenantId, Time};
use tracing::warn;
use web::app::App;
use web::auth::tokens;
use web::context::Context;
use web::error::{Code, Problem, internal};
use web::operations::{Guards, Operations, handler};
use web::reads;

use crate::anonymous;
use crate::tokens::{Carrier, RefreshToken};

mod list;

mod sign_in;

pub(crate) use list::current;

pub use sign_in::{Entered, SignIn};

/// A session ends if it is not refreshed for this long.
pub(crate) const IDLE_MS: u64 = 30 * 24 * 3_600_000;
/// Sessions of one user. Sign-ins at the same moment may exceed it until the next one.
const SESSIONS_MAX: usize = 250;

/// The way in which a user has shown who it is.
#[derive(Debug)]
pub(crate) enum Proof {
    Password,
    /// With the encrypted refresh token of the provider, if each refresh asks it.
    Sso(Option<String>),
}

/// The operations of this module.
pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(sign_in::create), Guards::OPEN)
        .with(handler!(list::list), Guards::READ)
        .with(handler!(list::delete), Guards::WRITE.while_suspended())
        .with(handler!(sign_in::options), Guards::OPEN)
        .with(handler!(sign_in::keys), Guards::OPEN)
}

pub(crate) async fn rules(app: &App, tenant: TenantId) -> Result<SignInRules, Problem> {
    Ok(app.find::<SignInRules>(tenant, SignInRules::default().key()).await?.unwrap_or_default().0)
}

/// Commits a new session together with the checks and writes of `with`, and ends the oldest sessions beyond the limit.
/// Fails with [`Code::Conflict`] if a check does not hold. The audit records `status` as that of the response.
pub(crate) async fn start(
    app: &App,
    context: &Context,
    tenant: TenantId,
    user: &User,
    proof: Proof,
    status: StatusCode,
    mut with: Transaction,
) -> Result<SessionTokens, Problem> {
    anonymous::admit(app, context, tenant, user).await?;
    let (method, provider_token) = match proof {
        Proof::Password => (SignInMethod::Password, None),
        Proof::Sso(token) => (SignInMethod::Sso, token),
    };
    let rules = rules(app, tenant).await?;
    if !rules.admit(user, method) {
        return Err(Problem::new(if rules.require_sso {
            Code::SsoRequired
        } else {
            Code::SecondFactorMissing
        }));
    }
    let session = Session {
        id: RecordKey::of_id(SessionId(clock::new_id().as_u128())),
        user: user.name.clone(),
        generation: user.session_generation,
        method,
        refreshes: 0,
        expires_at: clock::now(),
        address: String::new(),
        user_agent: String::new(),
        refreshed_at: None,
        provider_token,
        claimed_until: None,
    };
    let session = renewed(session, context, rules.end_of(clock::now()));
    let issued = tokens_of(app, tenant, user, &session, Carrier::Body)?;
    with.writes.push(Write::put(&session).map_err(internal)?);
    with.writes.extend(evictions(records_of(app, tenant, &user.name).await?));
    let command = Command::Transact(tenant, Box::new(with));
    match anonymous::propose(app, context, command, status).await?.written() {
        Ok(_) => Ok(issued),
        Err(problem) if matches!(problem.code(), Code::NotFound | Code::PreconditionFailed) => {
            Err(Problem::new(Code::Conflict))
        }
        Err(problem) => Err(problem),
    }
}

/// Adds the deletion of a user's sessions to a transaction that deletes the user or changes the generation. The session
/// `kept` gets the user's new generation instead.
pub(crate) async fn end(
    app: &App,
    tenant: TenantId,
    user: &User,
    kept: Option<&RecordKey>,
    transaction: &mut Transaction,
) -> Result<(), Problem> {
    for (id, record) in records_of(app, tenant, &user.name).await? {
        if kept != Some(&id.key) {
            transaction.writes.push(Write::Delete(id));
            continue;
        }
        let session: Session = record.value().map_err(internal)?;
        let session = Session { generation: user.session_generation, ..session };
        transaction.replace(&session, record.version).map_err(internal)?;
    }
    Ok(())
}

/// Deletes the sessions of a generation that has ended, such as those that began while [`end`] was being committed.
/// They are invalid already, and their timers delete them if this fails.
pub(crate) async fn sweep(app: &App, tenant: TenantId, earlier: &User) {
    let swept = async {
        let mut transaction = Transaction::default();
        for (id, record) in records_of(app, tenant, &earlier.name).await? {
            let session: Session = record.value().map_err(internal)?;
            if session.generation == earlier.session_generation {
                transaction.writes.push(Write::Delete(id));
            }
        }
        if !transaction.writes.is_empty() {
            app.propose_transaction(tenant, transaction).await?.written()?;
        }
        Ok::<(), Problem>(())
    };
    if let Err(problem) = swept.await {
        warn!(%tenant, reason = problem.message(), "records of ended sessions stay until they expire");
    }
}

async fn records_of(
    app: &App,
    tenant: TenantId,
    user: &RecordKey,
) -> Result<Vec<(RecordId, Record)>, Problem> {
    let query = Query {
        collection: Some(RecordKey::constant(Session::NAME)),
        index: Some(Session::of_user(user.clone())),
        after: None,
        limit: 2 * SESSIONS_MAX as u32,
        ascending: true,
    };
    Ok(app.fetch(reads::records(tenant, query)).await?.value.records)
}

/// The deletions that make room for one more session. Ids of sessions sort by age, so the oldest come first.
fn evictions<T>(sessions: Vec<(RecordId, T)>) -> Vec<Write> {
    let excess = (sessions.len() + 1).saturating_sub(SESSIONS_MAX);
    sessions.into_iter().take(excess).map(|(id, _)| Write::Delete(id)).collect()
}

/// A session that the client of a request has just used.
pub(crate) fn renewed(session: Session, context: &Context, latest_end: Time) -> Session {
    let client = context.client();
    Session {
        expires_at: clock::now().plus_ms(IDLE_MS).min(latest_end),
        refreshed_at: Some(clock::now()),
        claimed_until: None,
        address: client.address.map(|address| address.to_string()).unwrap_or_default(),
        user_agent: client.user_agent.clone(),
        ..session
    }
}

pub(crate) fn tokens_of(
    app: &App,
    tenant: TenantId,
    user: &User,
    session: &Session,
    carrier: Carrier,
) -> Result<SessionTokens, Problem> {
    let refresh =
        RefreshToken { tenant, session: session.id.clone(), number: session.refreshes, carrier };
    Ok(SessionTokens {
        id: session.id.to_string(),
        access_token: tokens::issue(app, tenant, user, session)?,
        refresh_token: refresh.text(&app.pepper()?),
        token_type: "Bearer".to_owned(),
        expires_in: tokens::end_of(session).ms_since(clock::now()).div_ceil(1000),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_session_ends_the_oldest_ones_beyond_the_limit() {
        let id =
            |ms: usize| RecordId::of::<Session>(RecordKey::of_id(SessionId((ms as u128) << 80)));
        let evicted = |count: usize| {
            let mut sessions: Vec<_> = (0..count).map(|ms| (id(ms), ())).collect();
            sessions.sort();
            evictions(sessions)
        };
        assert_eq!(evicted(SESSIONS_MAX - 1), []);
        assert_eq!(evicted(SESSIONS_MAX + 1), [Write::Delete(id(0)), Write::Delete(id(1))]);
    }
}
