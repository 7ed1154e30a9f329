//! The configuration of a tenant: a JSON object that operators write and the programs of the tenant read.
//!
//! Invariant: the current values are the only record of their collection and are never deleted, so the version of the
//! record counts the changes.

use api::List;
use api::flags::{Config, ConfigVersion};
use api::records::{Resource, Versioned};
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::TenantId;
use protocol::operators::Right;
use protocol::records::{Collection, RECORD_BYTES_MAX, RecordId, RecordKey, Transaction, Write};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use web::app::App;
use web::auth::{ANY, Caller, Operator};
use web::conditions::{Conditions, tagged};
use web::error::{HttpResult, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::portable::{Kind, invalid, require};
use web::query::{Consistency, FromQuery, Page, Parameters, Query, Read, key};

use super::Named;
use super::settings::{self, Setting, version_key};

const ONE: &str = "/v1/tenants/{id}/config";
/// Versions that are kept, with the current one.
const VERSIONS_MAX: u64 = 20;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(own), Guards::READ)
        .with(handler!(get), Guards::operator(Right::Read))
        .with(handler!(put), Guards::operator(Right::Tenants))
        .with(handler!(versions), Guards::operator(Right::Read))
        .with(handler!(restore), Guards::operator(Right::Tenants))
}

/// The current values. They are the whole record, because they may take all its bytes.
#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Current(Box<RawValue>);

impl Current {
    fn id() -> RecordId {
        RecordId::of::<Self>(RecordKey::constant("current"))
    }
}

impl Collection for Current {
    const NAME: &'static str = "config";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        Self::id().key
    }
}

/// The values of a version in the history. Its number is only in the key.
#[derive(Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Kept {
    values: Box<RawValue>,
    #[serde(skip)]
    version: u64,
}

impl Collection for Kept {
    const NAME: &'static str = "config_values";
    const IS_PERSONAL: bool = true;
    // The transaction that adds a version counts before it deletes the oldest.
    const RECORDS_MAX: u64 = VERSIONS_MAX + 1;

    fn key(&self) -> RecordKey {
        version_key(self.version)
    }
}

/// The description of a version in the history.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    version: u64,
    author: String,
    restored_from: Option<u64>,
    bytes: u64,
}

impl Collection for Entry {
    const NAME: &'static str = "config_versions";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = Kept::RECORDS_MAX;

    fn key(&self) -> RecordKey {
        version_key(self.version)
    }
}

impl Resource for Entry {
    type Shown = ConfigVersion;

    fn show(self, Versioned { created_at, .. }: Versioned) -> ConfigVersion {
        let Self { version, author, restored_from, bytes } = self;
        ConfigVersion { version, author, restored_from, bytes, created_at }
    }
}

pub(crate) fn portable() -> [Kind; 3] {
    let kept = Kind::new(|kept: &mut Kept, import| {
        kept.version = import.key.as_str().parse().map_err(|_| invalid("key"))?;
        check_values(&kept.values)
    });
    let entries = Kind::new(|entry: &mut Entry, _| settings::check_author(&entry.author));
    [Kind::new(|current: &mut Current, _| check_values(&current.0)), kept, entries]
}

fn check_values(values: &RawValue) -> Result<(), Problem> {
    let json = values.get();
    require(json.starts_with('{') && without_spaces(json) == json, "values")
}

/// Body of `PUT`.
#[derive(Debug, Deserialize)]
struct Put {
    values: Box<RawValue>,
}

request_schemas!(Put = "PutTenantConfig");

impl FromShape for Put {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let values = object.required("values", |values| {
            let values = values.about("Any JSON by name; at most 65,536 bytes without spaces");
            values.excess_is_413().map(0..=RECORD_BYTES_MAX, |_, value| value.json().map(drop))
        });
        values.map(|_| Self { values: Box::default() })
    }

    /// The values come from the text of the body, because parsing rounds long numbers and may lengthen others.
    fn with_body(self, body: &[u8]) -> Result<Self, Problem> {
        let sent: Self = serde_json::from_slice(body).map_err(internal)?;
        let values = without_spaces(sent.values.get());
        if values.len() > RECORD_BYTES_MAX {
            return Err(Problem::too_large(RECORD_BYTES_MAX as u64, values.len() as u64));
        }
        Ok(Self { values: RawValue::from_string(values).map_err(internal)? })
    }
}

/// Valid JSON without the white space between its tokens.
fn without_spaces(json: &str) -> String {
    let mut is_text = false;
    let mut is_escaped = false;
    let stays = |&character: &char| {
        is_text ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_text || !character.is_ascii_whitespace()
    };
    json.chars().filter(stays).collect()
}

/// Body of a restore.
#[derive(Debug)]
struct Restore {
    version: u64,
}

request_schemas!(Restore = "RestoreTenantConfig");

impl FromShape for Restore {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let version = object.required("version", |version| {
            version.about("A version in the history").integer(1..=u64::from(u32::MAX))
        });
        Some(Self { version: version? })
    }
}

/// Query of a read by an operator.
#[derive(Debug)]
struct Chosen(Option<u64>);

impl FromQuery for Chosen {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let version = parameters.integer("version", 1..=u64::from(u32::MAX));
        parameters.about("version", "A version in the history instead of the current one");
        Some(Self(version))
    }
}

/// The configuration of the caller's tenant
#[utoipa::path(get, path = "/v1/config", tag = "flags",
    operation_id = "flags_config",
    params(Query<Read<()>>, Conditions),
    responses((status = 200, description = "The configuration", body = Config)))]
async fn own(
    app: App,
    caller: Caller<ANY>,
    Query(Read { query: (), consistency }): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    current(&app, caller.tenant, consistency, &conditions).await
}

/// The configuration of a tenant
#[utoipa::path(get, path = ONE, tag = "tenants",
    operation_id = "tenants_config",
    params(("id" = String, Path, description = "The tenant"), Query<Read<Chosen>>, Conditions),
    responses((status = 200, description = "The configuration", body = Config)))]
async fn get(
    app: App,
    _: Operator,
    path: Named,
    Query(Read { query: Chosen(version), consistency }): Query<Read<Chosen>>,
    conditions: Conditions,
) -> HttpResult {
    let tenant = key(path)?;
    let Some(version) = version else {
        return current(&app, tenant, consistency, &conditions).await;
    };
    let id = RecordId::of::<Kept>(version_key(version));
    let (record, served) = app.record(tenant, id, consistency).await?;
    let config = Config { values: record.value().map_err(internal)?, version };
    conditions.select((Extension(served), axum::Json(config)).into_response(), version)
}

async fn current(
    app: &App,
    tenant: TenantId,
    consistency: Consistency,
    conditions: &Conditions,
) -> HttpResult {
    let empty = || RawValue::from_string("{}".to_owned()).map_err(internal);
    let Setting { value, version, served } =
        settings::read(app, tenant, Current::id(), consistency, empty).await?;
    let config = axum::Json(Config { values: value, version });
    conditions.select((Extension(served), config).into_response(), version)
}

/// Replace the configuration of a tenant
#[utoipa::path(put, path = ONE, tag = "tenants",
    operation_id = "tenants_put_config",
    params(("id" = String, Path, description = "The tenant"), Conditions),
    responses((status = 200, description = "The new version", body = Config)))]
async fn put(
    app: App,
    operator: Operator,
    path: Named,
    conditions: Conditions,
    body: Json<Put>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    commit(&app, key(path)?, &Source::Sent(body.value.values), &conditions, &write).await
}

/// The last 20 versions of the configuration of a tenant, the oldest first
#[utoipa::path(get, path = "/v1/tenants/{id}/config/versions", tag = "tenants",
    operation_id = "tenants_config_versions",
    params(("id" = String, Path, description = "The tenant"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<ConfigVersion>)))]
async fn versions(
    app: App,
    _: Operator,
    path: Named,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    app.list_records::<Entry>(key(path)?, None, page).await
}

/// Make the values of an earlier version of the configuration its new version
#[utoipa::path(post, path = "/v1/tenants/{id}/config/restore", tag = "tenants",
    operation_id = "tenants_restore_config",
    params(("id" = String, Path, description = "The tenant"), Conditions),
    responses((status = 200, description = "The new version", body = Config)))]
async fn restore(
    app: App,
    operator: Operator,
    path: Named,
    conditions: Conditions,
    body: Json<Restore>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    commit(&app, key(path)?, &Source::Restored(body.value.version), &conditions, &write).await
}

/// The origin of the values of a new version.
#[derive(Debug)]
enum Source {
    Sent(Box<RawValue>),
    Restored(u64),
}

async fn commit(
    app: &App,
    tenant: TenantId,
    source: &Source,
    conditions: &Conditions,
    write: &IdempotentWrite,
) -> HttpResult {
    app.check_disk(1)?;
    let decide = || async {
        let (values, restored_from) = match source {
            Source::Sent(values) => (values.clone(), None),
            Source::Restored(version) => {
                let found = app.find::<Kept>(tenant, version_key(*version)).await?;
                (found.ok_or_else(Problem::not_found)?.0.values, Some(*version))
            }
        };
        let found = app.find::<Current>(tenant, Current::id().key).await?;
        let read = found.map_or(0, |(_, version)| version);
        let checks = settings::unmet(conditions, Current::id(), Some(read)).await?;
        let entry = Entry {
            version: read + 1,
            author: write.request_info().actor.clone(),
            restored_from,
            bytes: values.get().len() as u64,
        };
        let writes = history(&entry, &values).map_err(internal)?;
        let mut transaction = Transaction { checks, writes, ..Transaction::default() };
        transaction.replace(&Current(values.clone()), read).map_err(internal)?;
        Ok((transaction, Config { values, version: entry.version }))
    };
    let (written, config) = app.commit_for_operator(tenant, write, decide).await?;
    Ok(tagged(written.respond(StatusCode::OK, &config), config.version))
}

/// The writes that add a version to the history, and drop the oldest.
fn history(entry: &Entry, values: &RawValue) -> serde_json::Result<Vec<Write>> {
    let kept = Kept { values: values.to_owned(), version: entry.version };
    let oldest = version_key(entry.version.saturating_sub(VERSIONS_MAX));
    Ok(vec![
        Write::put(entry)?,
        Write::put(&kept)?,
        Write::Delete(RecordId::of::<Entry>(oldest.clone())),
        Write::Delete(RecordId::of::<Kept>(oldest)),
    ])
}
