//! The secret headers of a webhook. Invariant: no response and no error has one of their values.

use std::collections::{BTreeMap, BTreeSet};

use actors::outbox;
use axum::http::HeaderName;
use base::pepper::Pepper;
use protocol::TenantId;
use protocol::outbox::WebhookId;
use protocol::versions::ProtocolRange;
use protocol::webhooks::Webhook;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::error::{HttpResult, Problem, internal};
use web::json::{FromShape, Item, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::query::Keyed;

const HEADERS_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 64;
const VALUE_BYTES_MAX: usize = 2048;
/// Headers that skep sets, or that govern the connection.
const RESERVED: [&str; 9] = [
    "connection",
    "expect",
    "host",
    "keep-alive",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "user-agent",
];
const RESERVED_PREFIXES: [&str; 3] = ["content-", "proxy-", "webhook-"];

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(put), Guards::WRITE)
}

/// Valid names with their values.
#[derive(Default)]
pub(super) struct Headers(Vec<(String, String)>);

request_schemas!(Headers = "PutWebhookHeaders");

impl FromShape for Headers {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object.required("headers", Self::read)
    }
}

impl Headers {
    pub(super) fn read(item: Item<'_, '_>) -> Option<Self> {
        let mut names = BTreeSet::new();
        let item = item.about("Headers of each message. Their values cannot be read later");
        let headers = item.map(0..=HEADERS_MAX, |name, value| {
            value.example("Bearer token").parsed(|value| {
                let name = name.to_ascii_lowercase();
                check(&name, value)?;
                if names.insert(name) { Ok(value.to_owned()) } else { Err("is given twice") }
            })
        });
        headers.map(Self)
    }

    pub(super) fn seal(
        self,
        app: &App,
        tenant: TenantId,
    ) -> Result<BTreeMap<String, String>, Problem> {
        if !self.0.is_empty() {
            // An owner of an earlier release would send its messages without them.
            app.check_protocol(ProtocolRange::SITES)?;
        }
        let pepper = Pepper::new(&app.map()?.secrets.pepper);
        let mut sealed = BTreeMap::new();
        for (name, value) in self.0 {
            let value = outbox::seal(&pepper, tenant, value.as_bytes());
            sealed.insert(name.to_ascii_lowercase(), value.ok_or_else(|| internal(()))?);
        }
        Ok(sealed)
    }
}

fn check(name: &str, value: &str) -> Result<(), &'static str> {
    if name.len() > NAME_BYTES_MAX || HeaderName::from_bytes(name.as_bytes()).is_err() {
        return Err("must have the name of a header, of at most 64 characters");
    }
    if RESERVED.contains(&name) || RESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
        return Err("is a reserved header");
    }
    let is_printable = value.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
    if !is_printable || !(1..=VALUE_BYTES_MAX).contains(&value.len()) {
        return Err("must be 1 to 2048 printable characters of ASCII");
    }
    Ok(())
}

/// Replace all secret headers of a webhook, also for its pending deliveries
#[utoipa::path(put, path = "/v1/webhooks/{id}/headers", tag = "webhooks",
    operation_id = "webhooks_put_headers",
    params(("id" = String, Path, description = "The webhook")),
    responses((status = 200, description = "The webhook", body = api::webhooks::Webhook)))]
async fn put(
    app: App,
    caller: Caller<JOBS_WRITE>,
    path: Keyed<WebhookId>,
    body: Json<Headers>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let record = super::controlled(&app, &caller, path).await?;
    let sealed = body.value.seal(&app, caller.tenant)?;
    let replace = |webhook: &mut Webhook| webhook.sealed_headers.clone_from(&sealed);
    app.change_record(&caller, record, &write, Cost::Units(0), replace).await
}
