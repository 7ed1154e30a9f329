//! `/v1/limits`: check, list and explain limits.

use std::sync::Arc;

use actors::key_cache::{Admitted, CachedKey, SpendOutcome, TightestLimit};
use api::List;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use protocol::limits::{Command, Policies, Policy, Scope};
use protocol::peer::{LimitState, LimitsView};
use protocol::{Reply, Time};
use web::app::{App, refused, unanswered};
use web::auth::{self, ANY, Caller, RequestHead};
use web::error::{Code, HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};
use web::limit_headers::{NEVER_MS, Tightest, announce, reset_s};
use web::operations::{Guards, Operations, handler};
use web::query::{Query, Read};
use web::reads;
use web::served::Served;

/// Most units of one check.
const UNITS_MAX: u64 = 1_000_000;
/// How often a request fetches its key again if the owner invalidates it in the meantime.
const RETRIES_MAX: u32 = 4;
const JOBS: &str = "/v1/jobs";
/// The policies from which a check can spend.
const CHECKED: [Policy; 6] = [
    Policy::Rate,
    Policy::KeyRate,
    Policy::UserRate,
    Policy::PerMinute,
    Policy::PerDay,
    Policy::PerMonth,
];
/// Routes that spend units, and whether a unit is a document.
const SPENDING: [(&str, bool); 5] = [
    ("/v1/limits/check", false),
    ("/v1/scan", true),
    ("/v1/analyze", true),
    ("/v1/anonymize", true),
    (JOBS, true),
];

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(check), Guards::WRITE)
        .with(handler!(list), Guards::MONITOR)
        .with(handler!(explain), Guards::READ)
}

/// Body of `POST /v1/limits/check`.
#[derive(Debug)]
struct Check {
    units: u64,
    policy: Option<Policy>,
}

request_schemas!(Check = "CheckLimits");

impl FromShape for Check {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let units = object.optional("units", |units| units.integer(1..=UNITS_MAX));
        let words = CHECKED.map(|policy| (policy.name(), policy));
        let policy = object.optional("policy", |policy| policy.one_of(&words));
        Some(Self { units: units.unwrap_or(1), policy })
    }
}

/// Body of `POST /v1/limits/explain`.
#[derive(Debug)]
struct Explain {
    route: &'static str,
    counts_units: bool,
    units: u64,
}

request_schemas!(Explain = "ExplainLimits");

impl FromShape for Explain {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let words = SPENDING.map(|(route, counts)| (route, (route, counts)));
        let route = object.required("route", |route| route.one_of(&words));
        let units = object.optional("units", |units| units.integer(1..=UNITS_MAX));
        let (route, counts_units) = route?;
        Some(Self { route, counts_units, units: units.unwrap_or(1) })
    }
}

/// Spend units if the limits allow it
#[utoipa::path(post, path = "/v1/limits/check", tag = "limits",
    operation_id = "limits_check",
    responses((status = 200, description = "They were spent", body = api::limits::Checked)))]
async fn check(app: App, caller: Caller<ANY>, head: RequestHead, body: Json<Check>) -> HttpResult {
    let Check { units, policy } = body.value;
    let Some(key) = caller.key().cloned() else { return Err(no_key()) };
    possible(&key, units, policy)?;
    if caller.idempotency_key.get().is_none() && policy.is_none() {
        return warm(&app, key, units, &head).await;
    }
    let write = caller.idempotent_write(body.digests);
    let command = Command::Check { key: key.key, units, policy };
    let command = protocol::Command::Limits(caller.tenant, command);
    let result = app.propose(caller.tenant, command, &write, None, StatusCode::OK).await?;
    let written = result.written()?;
    let Reply::Limits(view) = written.reply.clone() else {
        return Err(Problem::new(Code::Internal));
    };
    let body = checked(&view, policy);
    let repeated = written.replayed.is_some();
    let mut response = written.respond(StatusCode::OK, &body);
    announce(response.headers_mut(), &view, repeated);
    Ok(response)
}

/// Admits the check from the key cache of this node, or else asks the owner.
async fn warm(app: &App, mut key: Arc<CachedKey>, units: u64, head: &RequestHead) -> HttpResult {
    for _ in 0..RETRIES_MAX {
        match app.system.key_cache.spend(&key, units).await {
            SpendOutcome::Here(admitted) => return Ok(here(&key, &admitted)),
            SpendOutcome::Owner(view, owner) => {
                let mut response = axum::Json(checked(&view, None)).into_response();
                announce(response.headers_mut(), &view, false);
                response.extensions_mut().insert(Served::by(owner));
                return Ok(response);
            }
            SpendOutcome::Refused(refusal) => return Err(refused(*refusal)),
            SpendOutcome::Unanswered(error) => return Err(unanswered(&error)),
            SpendOutcome::KeyInvalidated => key = auth::reauthenticate(app, head).await?,
        }
    }
    Err(Problem::new(Code::Overloaded))
}

fn here(key: &CachedKey, admitted: &Admitted) -> Response {
    let body = checked_view(admitted.tightest, None);
    let mut response = axum::Json(body).into_response();
    if let Some(tightest) = &admitted.tightest {
        Tightest::from(*tightest).insert(response.headers_mut(), key.policies());
    }
    response.extensions_mut().insert(Served::by(admitted.owner));
    response
}

fn checked(view: &LimitsView, policy: Option<Policy>) -> api::limits::Checked {
    let policies =
        policy.map_or_else(Policies::of_requests, |policy| [policy].into_iter().collect());
    checked_view(view.tightest(policies).map(TightestLimit::from), policy)
}

fn checked_view(tightest: Option<TightestLimit>, policy: Option<Policy>) -> api::limits::Checked {
    api::limits::Checked {
        allowed: true,
        policy: tightest
            .map(|state| state.policy)
            .or(policy)
            .map(|policy| policy.name().to_owned()),
        limit: tightest.map(|state| state.limit),
        remaining: tightest.map(|state| state.remaining),
        reset_s: tightest.map_or(0, |tightest| reset_s(tightest.reset_ms)),
    }
}

fn no_key() -> Problem {
    Problem::malformed("an operator has no limits to spend; use a key of the tenant")
}

/// 422 for more units than a limit ever has.
fn possible(key: &CachedKey, units: u64, policy: Option<Policy>) -> Result<(), Problem> {
    let concerned = |state: &&LimitState| {
        let asked = match policy {
            Some(policy) => state.policy == policy,
            None => Policies::of_requests().has(state.policy),
        };
        asked && !state.shadow
    };
    for state in key.limits().iter().filter(concerned) {
        if units > state.most() {
            let detail = format!("{} never has room for more than {}", state.policy, state.most());
            return Err(Problem::invalid("/units", detail));
        }
    }
    Ok(())
}

/// The limits and what is left
#[utoipa::path(get, path = "/v1/limits", tag = "limits",
    operation_id = "limits_list",
    params(Query<Read<()>>),
    responses((status = 200, description = "Every limit in force", body = List<api::limits::Limit>)))]
async fn list(
    app: App,
    caller: Caller<ANY>,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let key = caller.key().map(|cached_key| cached_key.key);
    let fetched = app.fetch_with(reads::limits(caller.tenant, key), consistency).await?;
    Ok(fetched.render(|view, _| {
        let rows = view.states.iter().map(|state| shown(state, view.at)).collect();
        List::new(rows, None)
    }))
}

/// Explain which limits apply to a request, and whether they would admit it
#[utoipa::path(post, path = "/v1/limits/explain", tag = "limits",
    operation_id = "limits_explain",
    responses((status = 200, description = "Every rule, and why", body = api::limits::Explained)))]
async fn explain(app: App, caller: Caller<ANY>, body: Json<Explain>) -> HttpResult {
    let Explain { route, counts_units, units } = body.value;
    let key = caller.key().map(|cached_key| cached_key.key);
    let price = caller.key().map_or(0, |cached_key| cached_key.tenant.plan.unit_price_micros());
    let size = caller.key().and_then(|cached_key| cached_key.tenant.limits().max_documents);
    let size = size.filter(|_| counts_units);
    let backlog = if route == JOBS { backlog(&app, &caller).await? } else { None };
    let fetched = app.fetch(reads::limits(caller.tenant, key)).await?;
    Ok(fetched.render(|view, _| {
        let takes = |policy| match policy {
            Policy::Rate
            | Policy::KeyRate
            | Policy::UserRate
            | Policy::PerMinute
            | Policy::PerDay => {
                if counts_units {
                    1
                } else {
                    units
                }
            }
            Policy::Concurrency => u64::from(counts_units),
            Policy::PerMonth if counts_units => units,
            Policy::Budget if counts_units => (units * price).div_ceil(10_000),
            Policy::PerMonth | Policy::Budget | Policy::StoredBytes => 0,
        };
        let states = view.states.iter().filter(|state| takes(state.policy) > 0);
        let size = size.map(|most| rule_of_size("max_documents", most, 0, units, view.at));
        let backlog = backlog
            .map(|(most, waiting)| rule_of_size("max_backlog", most, waiting, units, view.at));
        let rules = states.map(|state| rule(state, takes(state.policy), view.at));
        let rules: Vec<_> = size.into_iter().chain(backlog).chain(rules).collect();
        let allowed = rules.iter().all(|rule| rule.allowed);
        api::limits::Explained { route: route.to_owned(), units, allowed, rules }
    }))
}

fn rule(state: &LimitState, takes: u64, at: Time) -> api::limits::Rule {
    let has_room = takes <= state.remaining;
    let most = state.most();
    let room = format!("{} of {most} are left and {takes} are taken", state.remaining);
    let why = match (has_room, state.shadow) {
        (true, _) => room,
        (false, true) => format!("{room}; it is in shadow mode and refuses nothing"),
        (false, false) if takes > most => format!("{room}; no waiting brings that many"),
        (false, false) => room,
    };
    api::limits::Rule::new(shown(state, at), takes, has_room || state.shadow, why)
}

/// The tenant's maximum of queued documents, and how many are queued.
async fn backlog(app: &App, caller: &Caller<ANY>) -> Result<Option<(u64, u64)>, Problem> {
    let most = caller.key().and_then(|key| key.tenant.limits().max_backlog);
    let Some(most) = most else { return Ok(None) };
    let queue = app.fetch(reads::queue(caller.tenant)).await?.value;
    Ok(Some((most, queue.documents)))
}

/// The rule of a limit on the size of a request or of the backlog.
fn rule_of_size(policy: &str, most: u64, used: u64, documents: u64, at: Time) -> api::limits::Rule {
    let remaining = most.saturating_sub(used);
    let limit = api::limits::Limit {
        policy: policy.to_owned(),
        scope: Scope::Tenant.name().to_owned(),
        limit: most,
        burst: None,
        window_s: None,
        used,
        reserved: 0,
        remaining,
        reset_at: at.to_string(),
        shadow: false,
    };
    let why = format!("{documents} documents in one request, {remaining} at most now");
    api::limits::Rule::new(limit, documents, documents <= remaining, why)
}

fn shown(state: &LimitState, at: Time) -> api::limits::Limit {
    api::limits::Limit {
        policy: state.policy.name().to_owned(),
        scope: state.scope.name().to_owned(),
        limit: state.limit,
        burst: state.burst,
        window_s: state.window_s,
        used: state.used,
        reserved: state.reserved,
        remaining: state.remaining,
        reset_at: at.plus_ms(state.reset_ms.min(NEVER_MS)).to_string(),
        shadow: state.shadow,
    }
}

/// A limit as `/v1/me` shows it.
pub(crate) fn left(state: &LimitState) -> api::tenants::LimitState {
    api::tenants::LimitState {
        policy: state.policy.name().to_owned(),
        scope: state.scope.name().to_owned(),
        limit: Some(state.limit),
        remaining: Some(state.remaining),
    }
}
