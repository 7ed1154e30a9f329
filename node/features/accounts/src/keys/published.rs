//! Keys and usage in the form of the published client of `SentinelDF`.

use api::keys::{KeyUsage, PublishedKey, UNLIMITED};
use base::clock;
use protocol::usage::{Period, Report};
use web::app::App;
use web::auth::{Caller, KEYS_READ, USAGE_READ};
use web::error::HttpResult;
use web::query::{Query, Read};
use web::reads;

use super::{UsedKey, keys_with_use};

/// Keys of the tenant, in the form of the published client
#[utoipa::path(get, path = "/v1/keys/me", tag = "keys",
    operation_id = "keys_list_bare",
    params(Query<Read<()>>),
    responses((status = 200, description = "All keys", body = Vec<PublishedKey>)))]
pub(super) async fn list_bare(
    app: App,
    caller: Caller<KEYS_READ>,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let fetched = keys_with_use(&app, caller.tenant, None, 1000, consistency).await?;
    Ok(fetched.render(|keys, _| Vec::from_iter(keys.iter().map(published))))
}

fn published(used: &UsedKey) -> PublishedKey {
    PublishedKey {
        id: used.key.id.0,
        is_active: !used.is_blocked() && used.key.expires_at.is_none_or(|at| at > clock::now()),
        rate_limit_per_minute: used.key.overrides.per_minute.over(None),
        key: used.shown(),
    }
}

/// Usage of the current month, in the form of the published client
#[utoipa::path(get, path = "/v1/keys/usage", tag = "keys",
    operation_id = "keys_usage",
    params(Query<Read<()>>),
    responses((status = 200, description = "Usage", body = KeyUsage)))]
pub(super) async fn usage(
    app: App,
    caller: Caller<USAGE_READ>,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let fetched =
        app.fetch_with(reads::usage(caller.tenant, Period::CurrentMonth), consistency).await?;
    Ok(fetched.render(|Report { usage, remaining, .. }, _| KeyUsage {
        total_calls: usage.calls,
        documents_scanned: usage.documents,
        tokens_used: usage.tokens,
        cost_dollars: api::whole_units(usage.cost_micros, &app.system.router.terms().currency),
        quota_remaining: remaining.unwrap_or(UNLIMITED),
    }))
}
