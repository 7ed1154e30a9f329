//! Watches of Anno. They are native watches, with percentages in place of shares.

use api::watches::{Watch as Shown, WatchEvent};
use axum::http::StatusCode;
use pages::extract;
use pages::watches::{self, EVERY_S, Stored, Watch};
use protocol::TenantId;
use protocol::features::Feature;
use protocol::records::RecordKey;
use serde_json::{Value, json};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::error::{HttpResult, Problem};
use web::json::{BodyDigests, Empty, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::query::{FromQuery, Keyed, Parameters, Query, key};

const RECENT_EVENTS_MAX: usize = 10;

type Answer = Result<axum::Json<Value>, Problem>;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::closed_by(&[Feature::Extract]))
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(events), Guards::READ)
        .with(handler!(pause), Guards::WRITE)
        .with(handler!(resume), Guards::closed_by(&[Feature::Extract]))
}

/// The body that creates a watch.
#[derive(Debug)]
struct NewWatch(Watch);

request_schemas!(NewWatch = "AnnoWatch");

impl FromShape for NewWatch {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let url = object.required("url", extract::url);
        let every_s = object.optional("interval", |s| s.about("3600 if absent").integer(EVERY_S));
        let callback_url = object.optional("webhookUrl", extract::url);
        let percent = object.optional("changeThreshold", |percent| {
            percent.about("Least percentage of changed words; 1 if absent").number(0.0..=100.0)
        });
        object.unsupported("extractPolicy", "skep has no policies of extraction");
        let threshold = percent.unwrap_or(1.0) / 100.0;
        Some(Self(Watch::new(url?, every_s.unwrap_or(3600), callback_url, threshold)))
    }
}

/// Query of the events: how many.
struct Limit(usize);

impl FromQuery for Limit {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        Some(Self(parameters.integer("limit", 1..=500).unwrap_or(50) as usize))
    }
}

/// Anno: watch a page
#[utoipa::path(post, path = "/anno/v1/watch", tag = "facades", operation_id = "anno_create_watch",
    responses((status = 201, description = "The watch", body = Value)))]
async fn create(app: App, caller: Caller<JOBS_WRITE>, body: Json<NewWatch>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let (written, watch) = watches::add(&app, &caller, &write, body.value.0, "/webhookUrl").await?;
    let mut shown = shown(&watch);
    shown["changeCount"] = 0.into();
    shown["webhookSecret"] = watch.callback_secret.into();
    Ok(written.respond(StatusCode::CREATED, &shown))
}

/// Anno: all watches
#[utoipa::path(get, path = "/anno/v1/watch", tag = "facades", operation_id = "anno_list_watches",
    responses((status = 200, description = "`watches`, the newest first", body = Value)))]
async fn list(app: App, caller: Caller<JOBS_READ>) -> Answer {
    let all = Stored::all(&app, caller.tenant).await?;
    Ok(json!({"watches": all.iter().map(shown).collect::<Value>(), "total": all.len()}).into())
}

/// Anno: one watch
#[utoipa::path(get, path = "/anno/v1/watch/{id}", tag = "facades", operation_id = "anno_get_watch",
    params(("id" = String, Path, description = "The watch")),
    responses((status = 200, description = "`watch` and `recentEvents`", body = Value)))]
async fn get(app: App, caller: Caller<JOBS_READ>, path: Keyed) -> Answer {
    let id = key(path)?;
    let mut watch = shown(&Stored::one(&app, caller.tenant, id.clone()).await?);
    let mut changes = changes(&app, caller.tenant, id).await?;
    watch["changeCount"] = changes.len().into();
    watch["lastChanged"] = json!(changes.first().map(|change| &change["timestamp"]));
    changes.truncate(RECENT_EVENTS_MAX);
    Ok(json!({"watch": watch, "recentEvents": changes}).into())
}

/// Anno: delete a watch
#[utoipa::path(delete, path = "/anno/v1/watch/{id}", tag = "facades",
    operation_id = "anno_delete_watch",
    params(("id" = String, Path, description = "The watch")),
    responses((status = 200, description = "It is deleted", body = Value)))]
async fn delete(app: App, caller: Caller<JOBS_WRITE>, path: Keyed) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let id = key(path)?;
    let written = Stored::remove(&app, &caller, &id, Vec::new(), &write).await?;
    Ok(written.respond(StatusCode::OK, &json!({"status": "removed", "watchId": id.as_str()})))
}

/// Anno: the changes of a watched page
#[utoipa::path(get, path = "/anno/v1/watch/{id}/events", tag = "facades",
    operation_id = "anno_watch_events",
    params(("id" = String, Path, description = "The watch"), Query<Limit>),
    responses((status = 200, description = "`events`, the newest first", body = Value)))]
async fn events(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(Limit(limit)): Query<Limit>,
) -> Answer {
    let id = key(path)?;
    let watch = Stored::one(&app, caller.tenant, id.clone()).await?;
    let mut changes = changes(&app, caller.tenant, id).await?;
    changes.truncate(limit);
    Ok(json!({"watchId": watch.recurrence.id, "total": changes.len(), "events": changes}).into())
}

/// Anno: pause a watch
#[utoipa::path(put, path = "/anno/v1/watch/{id}/pause", tag = "facades",
    operation_id = "anno_pause_watch",
    params(("id" = String, Path, description = "The watch")),
    responses((status = 200, description = "The watch", body = Value)))]
async fn pause(app: App, caller: Caller<JOBS_WRITE>, path: Keyed, body: Json<Empty>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let (written, watch) =
        app.commit_change(&caller, key(path)?, &write, Cost::Free, Stored::pause).await?;
    Ok(written.respond(StatusCode::OK, &shown(&watch)))
}

/// Anno: resume a watch
#[utoipa::path(put, path = "/anno/v1/watch/{id}/resume", tag = "facades",
    operation_id = "anno_resume_watch",
    params(("id" = String, Path, description = "The watch")),
    responses((status = 200, description = "The watch", body = Value)))]
async fn resume(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let change = |watch: &mut Stored| watch.resume(&caller);
    let (written, watch) =
        app.commit_change(&caller, key(path)?, &write, Cost::Units(0), change).await?;
    Ok(written.respond(StatusCode::OK, &shown(&watch)))
}

/// The changes in the history of a watch, the newest first. Anno has no events for failed checks.
async fn changes(app: &App, tenant: TenantId, id: RecordKey) -> Result<Vec<Value>, Problem> {
    let change = |event: WatchEvent| {
        let share = event.change?;
        Some(json!({
            "watchId": event.watch_id, "url": event.url, "timestamp": event.created_at,
            "changePercent": percent(share), "summary": event.diff, "currentHash": null,
        }))
    };
    Ok(Stored::entries(app, tenant, id).await?.into_iter().filter_map(change).collect())
}

fn shown(watch: &Shown) -> Value {
    let recurrence = &watch.recurrence;
    let has_failed = recurrence.status == "active" && watch.error.is_some();
    let status = if has_failed { "error" } else { recurrence.status.as_str() };
    json!({
        "id": recurrence.id, "url": watch.url, "interval": watch.every_s, "status": status,
        "webhookUrl": watch.callback_url, "changeThreshold": percent(watch.threshold),
        "createdAt": recurrence.versioned.created_at, "lastChecked": watch.checked_at,
        "checkCount": watch.checks, "changeCount": null, "lastError": watch.error,
    })
}

/// Rounds, so that a threshold of 7 does not come back as 7.000000000000001.
fn percent(share: f64) -> f64 {
    (share * 1e8).round() / 1e6
}
