//! `/v1/webhooks`: URLs that get chosen events of a tenant, and the history of their deliveries.

use actors::outbox;
use api::List;
use api::records::Resource;
use axum::http::StatusCode;
use base::clock;
use base::pepper::Pepper;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use fetch::outbound;
use protocol::TenantId;
use protocol::features::Feature;
use protocol::id::MessageId;
use protocol::outbox::State::History;
use protocol::outbox::{Delivery, WebhookId};
use protocol::records::{Check, Collection, RecordId, RecordKey, Write};
use protocol::webhooks::{EVENTS, PreviousSecret, Webhook};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::conditions::Conditions;
use web::error::{Code, HttpResult, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::{BodyDigests, Empty, FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Keyed, Page, Query, Read, Segments};

use crate::outbox::{list_messages, retry_message};
use crate::webhook_rights::{check_control, check_events};

mod headers;
pub(crate) mod portable;

use headers::Headers;

const OVERLAP_S_DEFAULT: u64 = 86_400;
const OVERLAP_S_MAX: u64 = 7 * 86_400;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::closed_by(&[Feature::Webhooks]))
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
        .with(handler!(delete), Guards::WRITE)
        .with(handler!(pause), Guards::WRITE)
        .with(handler!(resume), Guards::closed_by(&[Feature::Webhooks]))
        .with(handler!(rotate), Guards::WRITE)
        .with(handler!(deliveries), Guards::READ)
        .with(handler!(retry), Guards::closed_by(&[Feature::Webhooks]))
        .with(handler!(retry_delivery), Guards::closed_by(&[Feature::Webhooks]))
        .merge(headers::operations())
}

/// The last id that a tenant's webhook got.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LastId(u32);

impl Collection for LastId {
    const NAME: &'static str = "webhook_ids";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        RecordKey::constant("last")
    }
}

/// Body of `POST /v1/webhooks`.
struct Create {
    url: String,
    events: Vec<RecordKey>,
    headers: Headers,
    key: Option<Vec<u8>>,
}

request_schemas!(Create = "CreateWebhook");

impl FromShape for Create {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let url = object.required("url", |url| {
            url.example("https://receiver.example/events").parsed(outbound::parse_url)
        });
        let words = EVENTS.map(|event| (event, event));
        let events = object.required("events", |events| {
            events.list(1..=EVENTS.len(), |event| event.one_of(&words).map(RecordKey::constant))
        });
        let key = object.optional("secret", secret);
        let headers = object.optional("headers", Headers::read).unwrap_or_default();
        Some(Self { url: url?.into(), events: events?, headers, key })
    }
}

/// Body of `POST /v1/webhooks/{id}/rotate`.
struct Rotate {
    overlap_s: u64,
    key: Option<Vec<u8>>,
}

request_schemas!(Rotate = "RotateWebhook");

impl FromShape for Rotate {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let overlap_s = object.optional("overlap_s", |s| {
            s.about("Seconds for which the old secret signs too; a day if absent")
                .integer(0..=OVERLAP_S_MAX)
        });
        let key = object.optional("secret", secret);
        Some(Self { overlap_s: overlap_s.unwrap_or(OVERLAP_S_DEFAULT), key })
    }
}

fn secret(item: Item<'_, '_>) -> Option<Vec<u8>> {
    let item = item.about("`whsec_` and 16 to 64 bytes in base64; random if absent");
    item.example("whsec_AAAAAAAAAAAAAAAAAAAAAAAA").parsed(signing_key)
}

fn signing_key(secret: &str) -> Result<Vec<u8>, &'static str> {
    let digits = secret.strip_prefix("whsec_").unwrap_or(secret).trim_end_matches('=');
    let key = BASE64.decode(digits).ok().filter(|key| (16..=64).contains(&key.len()));
    key.ok_or("must be whsec_ and 16 to 64 bytes in base64")
}

/// A secret, as the tenant sees it and as it is stored.
struct NewSecret {
    text: String,
    sealed: String,
}

impl NewSecret {
    /// Without a key, the secret is random.
    fn new(app: &App, tenant: TenantId, key: Option<Vec<u8>>) -> Result<Self, Problem> {
        let key = key.unwrap_or_else(|| rand::random::<[u8; 32]>().to_vec());
        let sealed = outbox::seal(&Pepper::new(&app.map()?.secrets.pepper), tenant, &key);
        Ok(Self { text: outbox::secret_text(&key), sealed: sealed.ok_or_else(|| internal(()))? })
    }
}

/// Create a webhook
#[utoipa::path(post, path = "/v1/webhooks", tag = "webhooks",
    operation_id = "webhooks_create",
    responses((status = 201, description = "The webhook with its secret", body = api::webhooks::Webhook)))]
async fn create(app: App, caller: Caller<JOBS_WRITE>, body: Json<Create>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Create { url, events, headers, key } = body.value;
    app.check_url("/url", &url).await?;
    let NewSecret { text, sealed } = NewSecret::new(&app, caller.tenant, key)?;
    let unnumbered = Webhook {
        id: WebhookId(0),
        url,
        events,
        sealed_secret: sealed,
        sealed_headers: headers.seal(&app, caller.tenant)?,
        paused: None,
        previous: None,
        owner: caller.person(&app).await?,
    };
    app.check_protocol(unnumbered.protocol())?;
    check_events(&caller, &unnumbered.events)?;
    let decide = || async {
        let (LastId(last), version) =
            app.find(caller.tenant, LastId::default().key()).await?.unwrap_or_default();
        let webhook = Webhook { id: WebhookId(last + 1), ..unnumbered.clone() };
        let mut transaction = replacing(&webhook, 0)?;
        transaction.replace(&LastId(last + 1), version).map_err(internal)?;
        Ok((transaction, (webhook, text.clone())))
    };
    let (written, (webhook, secret)) =
        app.commit_decision(&caller, &write, (StatusCode::CREATED, Cost::Units(0)), decide).await?;
    let shown =
        api::webhooks::Webhook { secret: Some(secret), ..webhook.show(written.versioned()?) };
    Ok(written.respond(StatusCode::CREATED, &shown))
}

/// The record of the webhook in the path, if the caller may change it.
async fn controlled(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    path: Keyed<WebhookId>,
) -> Result<RecordKey, Problem> {
    let Segments((id,)) = path?;
    check_control(app, caller, id).await.map(|()| Webhook::key_of(id))
}

/// Webhooks of the tenant
#[utoipa::path(get, path = "/v1/webhooks", tag = "webhooks",
    operation_id = "webhooks_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::webhooks::Webhook>)))]
async fn list(app: App, caller: Caller<JOBS_READ>, Query(page): Query<Read<Page>>) -> HttpResult {
    app.list_records::<Webhook>(caller.tenant, None, page).await
}

/// One webhook
#[utoipa::path(get, path = "/v1/webhooks/{id}", tag = "webhooks",
    operation_id = "webhooks_get",
    params(("id" = String, Path, description = "The webhook"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The webhook", body = api::webhooks::Webhook)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed<WebhookId>,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<Webhook>(caller.tenant, key(path)?, read.consistency, &conditions).await
}

/// Delete a webhook; its pending deliveries are dropped
#[utoipa::path(delete, path = "/v1/webhooks/{id}", tag = "webhooks",
    operation_id = "webhooks_delete",
    params(("id" = String, Path, description = "The webhook"), Conditions),
    responses((status = 200, description = "It is deleted", body = api::webhooks::DeletedWebhook)))]
async fn delete(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed<WebhookId>,
    conditions: Conditions,
) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let Segments((id,)) = path?;
    check_control(&app, &caller, id).await?;
    let record = RecordId::of::<Webhook>(Webhook::key_of(id));
    let mut checks = vec![(record.clone(), Check::Exists)];
    checks.extend(app.checks(caller.tenant, record.clone(), &conditions).await?);
    let written = app.transact(&caller, checks, vec![Write::Delete(record)], &write).await?;
    Ok(written.respond(StatusCode::OK, &api::webhooks::DeletedWebhook { id: id.0, deleted: true }))
}

/// Pause a webhook: it gets no new events, and its pending deliveries fail
#[utoipa::path(post, path = "/v1/webhooks/{id}/pause", tag = "webhooks",
    operation_id = "webhooks_pause",
    params(("id" = String, Path, description = "The webhook")),
    responses((status = 200, description = "It is paused", body = api::webhooks::Webhook)))]
async fn pause(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed<WebhookId>,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let pause = |webhook: &mut Webhook| webhook.paused = Some("paused on request".to_owned());
    let record = controlled(&app, &caller, path).await?;
    app.change_record(&caller, record, &write, Cost::Free, pause).await
}

/// Resume a paused webhook
#[utoipa::path(post, path = "/v1/webhooks/{id}/resume", tag = "webhooks",
    operation_id = "webhooks_resume",
    params(("id" = String, Path, description = "The webhook")),
    responses((status = 200, description = "It is active", body = api::webhooks::Webhook)))]
async fn resume(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed<WebhookId>,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let record = controlled(&app, &caller, path).await?;
    app.change_record(&caller, record, &write, Cost::Units(0), |webhook: &mut Webhook| {
        webhook.paused = None
    })
    .await
}

/// Replace the secret of a webhook; during an overlap, messages have a signature for each secret
#[utoipa::path(post, path = "/v1/webhooks/{id}/rotate", tag = "webhooks",
    operation_id = "webhooks_rotate",
    params(("id" = String, Path, description = "The webhook")),
    responses((status = 200, description = "The webhook with its new secret", body = api::webhooks::Webhook)))]
async fn rotate(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed<WebhookId>,
    body: Json<Rotate>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let record = controlled(&app, &caller, path).await?;
    let overlap_s = body.value.overlap_s;
    let new = NewSecret::new(&app, caller.tenant, body.value.key)?;
    let decide = || async {
        let found = app.find::<Webhook>(caller.tenant, record.clone()).await?;
        let (mut webhook, version) = found.ok_or_else(Problem::not_found)?;
        let sealed_secret = std::mem::replace(&mut webhook.sealed_secret, new.sealed.clone());
        let expires_at = clock::now().plus_ms(overlap_s * 1000);
        webhook.previous = (overlap_s > 0).then_some(PreviousSecret { sealed_secret, expires_at });
        Ok((replacing(&webhook, version)?, (webhook, new.text.clone())))
    };
    let (written, (webhook, secret)) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    let shown =
        api::webhooks::Webhook { secret: Some(secret), ..webhook.show(written.versioned()?) };
    Ok(written.respond(StatusCode::OK, &shown))
}

/// Deliveries of a webhook, in the order of their events
#[utoipa::path(get, path = "/v1/webhooks/{id}/deliveries", tag = "webhooks",
    operation_id = "webhooks_deliveries",
    params(("id" = String, Path, description = "The webhook"), Query<Read<Page>>),
    responses((status = 200, description = "A page of at most 100", body = List<api::webhooks::WebhookDelivery>)))]
async fn deliveries(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed<WebhookId>,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    let Segments((id,)) = path?;
    app.record(caller.tenant, RecordId::of::<Webhook>(Webhook::key_of(id)), page.consistency)
        .await?;
    list_messages::<api::webhooks::WebhookDelivery>(
        &app,
        caller.tenant,
        (&id.path(), History(id)),
        page,
    )
    .await
}

/// Send a delivery of a webhook again, or try a pending one now
#[utoipa::path(post, path = "/v1/webhooks/{id}/deliveries/{delivery_id}/retry", tag = "webhooks",
    operation_id = "webhooks_retry",
    params(("id" = String, Path, description = "The webhook"),
        ("delivery_id" = String, Path, description = "The delivery")),
    responses((status = 200, description = "It is pending", body = api::webhooks::WebhookDelivery)))]
async fn retry(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Result<Segments<(WebhookId, MessageId)>, Problem>,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((webhook, id)) = path?;
    if webhook != WebhookId::of_message(id) {
        return Err(Problem::not_found());
    }
    send_again(&app, &caller, id, &write).await
}

/// Send a delivery again by its id alone, which is all that a receiver knows
#[utoipa::path(post, path = "/v1/webhooks/deliveries/{delivery_id}/retry", tag = "webhooks",
    operation_id = "webhooks_retry_delivery",
    params(("delivery_id" = String, Path, description = "The delivery")),
    responses((status = 200, description = "It is pending", body = api::webhooks::WebhookDelivery)))]
async fn retry_delivery(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Result<Segments<(MessageId,)>, Problem>,
    body: Json<Empty>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Segments((id,)) = path?;
    send_again(&app, &caller, id, &write).await
}

async fn send_again(
    app: &App,
    caller: &Caller<JOBS_WRITE>,
    id: MessageId,
    write: &IdempotentWrite,
) -> HttpResult {
    let tenant = caller.tenant;
    let found = app.find::<Webhook>(tenant, Webhook::key_of(WebhookId::of_message(id))).await?;
    let (webhook, _) = found.ok_or_else(Problem::not_found)?;
    check_events(caller, &webhook.events)?;
    if webhook.paused.is_some() {
        return Err(Problem::new(Code::Conflict).detail("the webhook is paused"));
    }
    let (written, queued) = retry_message(app, tenant, id, write).await?;
    let pending = Delivery { due: queued.due.or(Some(queued.queued_at)), ..queued };
    Ok(written.respond(StatusCode::OK, &api::webhooks::WebhookDelivery::from(pending)))
}

fn key(path: Keyed<WebhookId>) -> Result<RecordKey, Problem> {
    path.map(|Segments((id,))| Webhook::key_of(id))
}
