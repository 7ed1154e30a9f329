//! `/v1/sign-in-rules`: a tenant demands single sign-on or a second factor, and limits the length of sessions.

use std::ops::RangeInclusive;

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::keys::Scopes;
use protocol::people::SignInRules;
use protocol::records::{Check, Collection as _};
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, KEYS_READ, KEYS_WRITE};
use web::error::{Code, HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};

use crate::sso::provider::Provider;
use crate::{admins, roles, sessions};

const PATH: &str = "/v1/sign-in-rules";
/// A shorter session would not let an admin take the rule back.
pub(crate) const SESSION_S: RangeInclusive<u64> = 300..=366 * 86_400;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(get), Guards::READ)
        .with(handler!(put), Guards::WRITE.since(ProtocolRange::TEAMS))
}

/// Body of `PUT`. An absent field keeps its value.
#[derive(Debug)]
struct PutRules {
    require_sso: Option<bool>,
    require_second_factor: Option<bool>,
    session_max_s: Option<Option<u64>>,
}

request_schemas!(PutRules = "PutSignInRules");

impl FromShape for PutRules {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let require_sso =
            object.optional("require_sso", |flag| flag.about("No password signs in").boolean());
        let require_second_factor = object.optional("require_second_factor", |flag| {
            flag.about("A password signs in only with a code").boolean()
        });
        let session_max_s = object.nullable("session_max_s", |seconds| {
            seconds.about("The longest session; `null` sets no limit").integer(SESSION_S)
        });
        Some(Self { require_sso, require_second_factor, session_max_s })
    }
}

/// The rules of the tenant for signing in
#[utoipa::path(get, path = PATH, tag = "users", operation_id = "sign_in_rules_get",
    responses((status = 200, description = "The rules", body = api::sign_in::SignInRules)))]
async fn get(app: App, caller: Caller<KEYS_READ>) -> HttpResult {
    let found = app.fetch(web::reads::tenant(caller.tenant)).await?;
    let shown = api::sign_in::SignInRules::from(sessions::rules(&app, caller.tenant).await?);
    Ok((axum::Extension(found.served), axum::Json(shown)).into_response())
}

/// Change the rules; an absent field keeps its value, and sessions that break a rule stop working at once
#[utoipa::path(put, path = PATH, tag = "users", operation_id = "sign_in_rules_put",
    responses((status = 200, description = "The rules", body = api::sign_in::SignInRules),
        (status = 409, response = ProblemResponse)))]
async fn put(app: App, caller: Caller<KEYS_WRITE>, body: Json<PutRules>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    // The rules concern users of every role.
    roles::check_covers(&caller, Scopes::all())?;
    let decide = || async {
        let (before, version) = app
            .find::<SignInRules>(caller.tenant, SignInRules::default().key())
            .await?
            .unwrap_or_default();
        let rules = SignInRules {
            require_sso: body.value.require_sso.unwrap_or(before.require_sso),
            require_second_factor: body
                .value
                .require_second_factor
                .unwrap_or(before.require_second_factor),
            session_max_s: body.value.session_max_s.unwrap_or(before.session_max_s),
        };
        let mut transaction = replacing(&rules, version)?;
        if rules.require_sso && !before.require_sso {
            let found = app.find::<Provider>(caller.tenant, Provider::id().key).await?;
            let (provider, version) = found.ok_or_else(|| {
                Problem::new(Code::Conflict).detail("the tenant has no identity provider")
            })?;
            transaction.checks.push((Provider::id(), Check::Unchanged(version)));
            transaction
                .checks
                .extend(admins::guard(&app, &caller, &|user| provider.knows(user)).await?);
        }
        Ok((transaction, api::sign_in::SignInRules::from(rules)))
    };
    let (written, shown) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    Ok(written.respond(StatusCode::OK, &shown))
}
