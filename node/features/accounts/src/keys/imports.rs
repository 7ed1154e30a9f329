//! `POST /v1/tenants/{id}/keys`: an operator imports an API key of another system.

use api::keys::{ImportedKey, KeyImportStatus};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use protocol::keys::{Command, KEYS_MAX, NewKey, Scopes};
use protocol::operators::Right;
use protocol::{Digest, KeyId, Reply, TenantId};
use web::app::{App, CommittedWrite};
use web::auth::Operator;
use web::auth::imported::{Entry, KeyHash, PROTOCOL, has_form};
use web::error::{Code, HttpResult, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::{contended, replacing};
use web::query::{Keyed, key};
use web::reads;

use super::Create;

/// Characters at the end of a key or a hash that lists and the audit show.
const SHOWN_CHARS: usize = 4;

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(import), Guards::operator(Right::Tenants).since(PROTOCOL))
}

#[derive(Debug)]
struct Import {
    /// `None` unless the body has exactly one of `api_key` and `sha256`.
    old: Option<OldKey>,
    settings: Create,
}

request_schemas!(Import = "ImportKey");

impl FromShape for Import {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let plain = object.optional("api_key", |text| {
            text.about("The key as its clients send it")
                .example("key_of_the_old_system")
                .parsed(OldKey::of_text)
        });
        let hashed = object.optional("sha256", |hash| {
            hash.about("The SHA-256 of the key in hex, in place of `api_key`")
                .example("0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef")
                .parsed(OldKey::of_hash)
        });
        Some(Self { old: plain.xor(hashed), settings: Create::from_shape(object)? })
    }
}

#[derive(Debug)]
struct OldKey {
    hash: KeyHash,
    masked: String,
}

impl OldKey {
    fn of_text(text: &str) -> Result<Self, &'static str> {
        // Imported as a key, a hash would let the readers of the old table in, and keep the customer out.
        if ["$2a$", "$2b$", "$2y$", "$argon2"].iter().any(|mark| text.starts_with(*mark)) {
            return Err("is a salted hash, which cannot be imported");
        }
        if !has_form(text) {
            return Err(
                "must have 20 to 256 visible ASCII characters, and not the form of a credential of skep",
            );
        }
        let masked = format!("imported…{}", &text[text.len() - SHOWN_CHARS..]);
        Ok(Self { hash: KeyHash(Digest::of(text)), masked })
    }

    fn of_hash(text: &str) -> Result<Self, &'static str> {
        let hex = text.to_ascii_lowercase();
        let hash = Digest::parse(&hex)
            .map_err(|_| "must have 64 hex digits; a salted hash cannot be imported")?;
        let masked = format!("sha256…{}", &hex[hex.len() - SHOWN_CHARS..]);
        Ok(Self { hash: KeyHash(hash), masked })
    }
}

/// Import an API key of another system. A key that was imported before stays as it is, also if it was revoked
#[utoipa::path(post, path = "/v1/tenants/{id}/keys", tag = "tenants", operation_id = "tenants_import_key",
    params(("id" = String, Path, description = "The tenant")),
    responses((status = 200, description = "The result", body = ImportedKey)))]
async fn import(
    app: App,
    operator: Operator,
    path: Keyed<TenantId>,
    body: Json<Import>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let tenant = key(path)?;
    app.fetch(reads::tenant(tenant)).await?;
    let Import { old, settings } = body.value;
    let old = old.ok_or_else(|| Problem::invalid("/api_key", "send either api_key or sha256"))?;

    let entry = Entry { key: old.hash.record_key(&app)?, tenant: tenant.to_string() };
    let earlier = app.find::<Entry>(Entry::directory(), entry.key.clone()).await?;
    let stored = stored_key(&app, tenant, old.hash).await?;
    if let Some((earlier, _)) = &earlier {
        if earlier.tenant == entry.tenant {
            let status = stored.map_or(KeyImportStatus::Revoked, |_| KeyImportStatus::Unchanged);
            return repeated(&app, tenant, &write, result(status, stored)).await;
        }
        if stored_key(&app, earlier.tenant_id()?, old.hash).await?.is_some() {
            let detail = format!("the key belongs to {}; revoke it there first", earlier.tenant);
            return Err(Problem::new(Code::Conflict).detail(detail));
        }
    }

    let response = if stored.is_some() {
        // An interrupted import has stored the key without its entry.
        repeated(&app, tenant, &write, result(KeyImportStatus::Created, stored)).await?
    } else {
        let new = new_key(&app, tenant, old, settings)?;
        let command = protocol::Command::Key(tenant, Command::Create(new));
        created(app.propose(tenant, command, &write, None, StatusCode::OK).await?.written()?)?
    };
    let transaction = replacing(&entry, earlier.map_or(0, |(_, version)| version))?;
    let proposed = app.propose_transaction(Entry::directory(), transaction).await?;
    if proposed.is_changed() { Err(contended()) } else { proposed.written().map(|_| response) }
}

/// The id of the key, if the tenant exists and has it.
async fn stored_key(app: &App, tenant: TenantId, hash: KeyHash) -> Result<Option<KeyId>, Problem> {
    let digest = digest_of(app, tenant, hash)?;
    match app.fetch(reads::keys(tenant, None, KEYS_MAX as u32)).await {
        Ok(keys) => Ok(keys.value.iter().find(|key| key.digest == digest).map(|key| key.id)),
        Err(problem) if problem.code() == Code::NotFound => Ok(None),
        Err(problem) => Err(problem),
    }
}

fn digest_of(app: &App, tenant: TenantId, hash: KeyHash) -> Result<Digest, Problem> {
    Ok(app.pepper()?.key(hash.native_key(app, tenant)?.text()))
}

fn new_key(app: &App, tenant: TenantId, old: OldKey, settings: Create) -> Result<NewKey, Problem> {
    Ok(NewKey {
        name: settings.name,
        digest: digest_of(app, tenant, old.hash)?,
        prefix: old.masked,
        scopes: settings.scopes.unwrap_or_else(Scopes::all),
        overrides: settings.overrides,
        expires_at: settings.expires_at,
        ip_allow: settings.ip_allow.unwrap_or_default(),
    })
}

/// The first response under the Idempotency-Key if there is one, or else `current`.
async fn repeated(
    app: &App,
    tenant: TenantId,
    write: &IdempotentWrite,
    current: ImportedKey,
) -> HttpResult {
    match app.replay_or(Problem::new(Code::Conflict), tenant, write).await {
        Ok(first) => created(first),
        Err(problem) if problem.code() == Code::Conflict => Ok(axum::Json(current).into_response()),
        Err(problem) => Err(problem),
    }
}

fn created(written: CommittedWrite) -> HttpResult {
    let Reply::Key(key) = &written.reply else { return Err(internal(())) };
    let body = result(KeyImportStatus::Created, Some(key.id));
    Ok(written.respond(StatusCode::OK, &body))
}

fn result(status: KeyImportStatus, key: Option<KeyId>) -> ImportedKey {
    ImportedKey { status, key_id: key.map(|id| id.0) }
}
