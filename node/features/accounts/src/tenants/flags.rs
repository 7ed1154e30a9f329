//! The flags of a tenant: operators set them, and the programs of the tenant ask which are on for a subject.
//!
//! Invariant: the record of the flags is never deleted, so its version counts their changes.

use api::List;
use api::flags::{FlagValues, FlagVersion};
use api::records::{DeletedRecord, Resource, Versioned};
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::TenantId;
use protocol::features::{Feature, Flag, Flags};
use protocol::operators::Right;
use protocol::outbox::Event;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use protocol::webhooks::FLAG_CHANGED;
use serde::{Deserialize, Serialize};
use web::app::{App, CommittedWrite};
use web::auth::{ANY, Caller, Operator};
use web::conditions::{Conditions, tagged};
use web::error::{HttpResult, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::portable::{Exported, Kind, require};
use web::query::{
    Consistency, FromQuery, FromSegment, Page, Parameters, Query, Read, Segments, key,
};

use super::Named;
use super::settings::{self, Setting, version_key};

const ONE: &str = "/v1/tenants/{id}/features/{flag}";
/// Most flags of a tenant. With the longest names they take a third of a record.
const FLAGS_MAX: usize = 200;
const NAME_BYTES_MAX: usize = 64;
const SUBJECT_BYTES_MAX: usize = 256;
/// Changes that are kept, of all flags of a tenant together.
const CHANGES_MAX: u64 = 1_000;

/// The tenant and the flag in the request path.
type NamedFlag = Result<Segments<(TenantId, FlagName)>, Problem>;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(evaluate), Guards::READ)
        .with(handler!(list), Guards::operator(Right::Read))
        .with(handler!(get), Guards::operator(Right::Read))
        .with(handler!(put), Guards::operator(Right::Tenants))
        .with(handler!(delete), Guards::operator(Right::Tenants))
        .with(handler!(versions), Guards::operator(Right::Read))
}

/// ASCII letters, digits, `_`, `-` and `.`, beginning with a letter or a digit.
#[derive(Debug)]
struct FlagName(RecordKey);

impl FromSegment for FlagName {
    fn from_segment(segment: &str) -> Option<Self> {
        let is_valid = segment.len() <= NAME_BYTES_MAX
            && segment.starts_with(|first: char| first.is_ascii_alphanumeric())
            && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        RecordKey::parse(segment).ok().filter(|_| is_valid).map(Self)
    }
}

/// An entry in the history of the flags.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    version: u64,
    name: RecordKey,
    /// `None` for a deletion.
    flag: Option<Flag>,
    author: String,
}

impl Collection for Entry {
    const NAME: &'static str = "flag_versions";
    const IS_PERSONAL: bool = false;
    // The transaction that adds a change counts before it deletes the oldest.
    const RECORDS_MAX: u64 = CHANGES_MAX + 1;

    fn key(&self) -> RecordKey {
        version_key(self.version)
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![by_name(self.name.clone())]
    }
}

/// A flag with the name of a feature overrides the plan, so it stays in its cluster.
pub(crate) fn portable() -> [Kind; 2] {
    let flags = Kind::new(|Flags { flags, origin }: &mut Flags, import| {
        require(origin.as_deref().is_none_or(|id| TenantId::parse(id).is_ok()), "origin")?;
        // Nodes of an earlier release would choose other subjects.
        origin.take_if(|_| import.app.check_protocol(ProtocolRange::TEAMS).is_err());
        flags.retain(|name, _| Feature::ALL.iter().all(|feature| feature.name() != name));
        require(flags.len() <= FLAGS_MAX, "flags")?;
        flags.iter().try_for_each(|(name, flag)| check_flag(name, Some(*flag)))
    });
    let entries = Kind::new(|entry: &mut Entry, _| {
        settings::check_author(&entry.author)?;
        check_flag(entry.name.as_str(), entry.flag)
    });
    let flags = flags.revised(|_, viewpoint, record| {
        Box::pin(async move {
            let mut flags: Flags = record.value().map_err(internal)?;
            flags.origin.get_or_insert_with(|| viewpoint.tenant.to_string());
            Exported::of(&flags)
        })
    });
    [flags, entries]
}

fn check_flag(name: &str, flag: Option<Flag>) -> Result<(), Problem> {
    require(FlagName::from_segment(name).is_some(), "name")?;
    require(flag.and_then(|flag| flag.per_mille).is_none_or(|share| share <= 1000), "per_mille")
}

fn by_name(value: RecordKey) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("name"), value }
}

impl Resource for Entry {
    type Shown = FlagVersion;

    fn show(self, Versioned { created_at, .. }: Versioned) -> FlagVersion {
        let Self { version, flag, author, .. } = self;
        let enabled = flag.map(|flag| flag.enabled);
        let per_mille = flag.and_then(|flag| flag.per_mille);
        FlagVersion { version, enabled, per_mille, author, created_at }
    }
}

/// Body of `PUT`.
#[derive(Debug)]
struct Put(Flag);

request_schemas!(Put = "PutFlag");

impl FromShape for Put {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let enabled = object.required("enabled", |enabled| {
            enabled.about("Off for all subjects if false").boolean()
        });
        let per_mille = object.optional("per_mille", |share| {
            share.about("The share of subjects for which it is on; all if absent").integer(0..=1000)
        });
        Some(Self(Flag { enabled: enabled?, per_mille }))
    }
}

/// Query of an evaluation.
#[derive(Debug)]
struct Subject(Option<String>);

impl FromQuery for Subject {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let subject = parameters.parsed("subject", |text| match text.len() {
            1..=SUBJECT_BYTES_MAX => Ok(text.to_owned()),
            _ => Err(format!("must have 1 to {SUBJECT_BYTES_MAX} bytes")),
        });
        let about = "Any id, such as that of a customer; the name of the calling user if absent, else the tenant";
        parameters.about("subject", about);
        Some(Self(subject))
    }
}

/// Which flags of the caller's tenant are on for a subject
#[utoipa::path(get, path = "/v1/features", tag = "flags",
    operation_id = "flags_evaluate",
    params(Query<Read<Subject>>),
    responses((status = 200, description = "Every flag of the tenant", body = FlagValues)))]
async fn evaluate(
    app: App,
    caller: Caller<ANY>,
    Query(Read { query: Subject(subject), consistency }): Query<Read<Subject>>,
) -> HttpResult {
    let user = caller.user().map(|user| user.id.name.as_str());
    let subject = subject.as_deref().or(user).unwrap_or_default();
    let Setting { value, served, .. } = read(&app, caller.tenant, consistency).await?;
    let features = value.flags.iter().map(|(name, flag)| {
        // A feature is open or closed for the whole tenant, and its flag says which.
        let is_feature = Feature::ALL.iter().any(|feature| feature.name() == name);
        let is_on = flag.is_on(
            value.seed(caller.tenant, name),
            name,
            if is_feature { "" } else { subject },
        );
        (name.clone(), is_on)
    });
    let values = FlagValues { features: features.collect() };
    Ok((Extension(served), axum::Json(values)).into_response())
}

/// The flags of a tenant, by name
#[utoipa::path(get, path = "/v1/tenants/{id}/features", tag = "tenants",
    operation_id = "tenants_flags",
    params(("id" = String, Path, description = "The tenant"), Query<Read<()>>),
    responses((status = 200, description = "All of them", body = List<api::flags::Flag>)))]
async fn list(
    app: App,
    _: Operator,
    path: Named,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let Setting { value, version, served } = read(&app, key(path)?, consistency).await?;
    let rows = value.flags.iter().map(|(name, &flag)| shown(name, flag, version)).collect();
    Ok((Extension(served), axum::Json(List::new(rows, None))).into_response())
}

/// One flag of a tenant
#[utoipa::path(get, path = ONE, tag = "tenants",
    operation_id = "tenants_flag",
    params(("id" = String, Path, description = "The tenant"),
        ("flag" = String, Path, description = "The flag"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The flag", body = api::flags::Flag)))]
async fn get(
    app: App,
    _: Operator,
    path: NamedFlag,
    Query(Read { query: (), consistency }): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    let Segments((tenant, FlagName(name))) = path?;
    let Setting { value, version, served } = read(&app, tenant, consistency).await?;
    let flag = *value.flags.get(name.as_str()).ok_or_else(Problem::not_found)?;
    let flag = axum::Json(shown(name.as_str(), flag, version));
    conditions.select((Extension(served), flag).into_response(), version)
}

/// Set a flag of a tenant; one with the name of a feature overrides the plan
#[utoipa::path(put, path = ONE, tag = "tenants",
    operation_id = "tenants_put_flag",
    params(("id" = String, Path, description = "The tenant"),
        ("flag" = String, Path, description = "The flag: at most 64 letters, digits, `_`, `-` and `.`"),
        Conditions),
    responses((status = 200, description = "The flag as it is now", body = api::flags::Flag)))]
async fn put(
    app: App,
    operator: Operator,
    path: NamedFlag,
    conditions: Conditions,
    body: Json<Put>,
) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let Segments((tenant, FlagName(name))) = path?;
    let Put(flag) = body.value;
    app.check_disk(1)?;
    let (written, version) = commit(&app, tenant, &name, Some(flag), &conditions, &write).await?;
    Ok(tagged(written.respond(StatusCode::OK, &shown(name.as_str(), flag, version)), version))
}

/// Delete a flag of a tenant; its history stays
#[utoipa::path(delete, path = ONE, tag = "tenants",
    operation_id = "tenants_delete_flag",
    params(("id" = String, Path, description = "The tenant"),
        ("flag" = String, Path, description = "The flag"), Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(
    app: App,
    operator: Operator,
    path: NamedFlag,
    conditions: Conditions,
) -> HttpResult {
    let write = operator.idempotent_write(BodyDigests::of_nothing());
    let Segments((tenant, FlagName(name))) = path?;
    let (written, _) = commit(&app, tenant, &name, None, &conditions, &write).await?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: name.to_string(), deleted: true }))
}

/// The changes of a flag among the last 1,000 of all flags of the tenant, the oldest first
#[utoipa::path(get, path = "/v1/tenants/{id}/features/{flag}/versions", tag = "tenants",
    operation_id = "tenants_flag_versions",
    params(("id" = String, Path, description = "The tenant"),
        ("flag" = String, Path, description = "The flag"), Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<FlagVersion>)))]
async fn versions(
    app: App,
    _: Operator,
    path: NamedFlag,
    Query(page): Query<Read<Page>>,
) -> HttpResult {
    let Segments((tenant, FlagName(name))) = path?;
    app.list_records::<Entry>(tenant, Some(by_name(name)), page).await
}

async fn read(
    app: &App,
    tenant: TenantId,
    consistency: Consistency,
) -> Result<Setting<Flags>, Problem> {
    settings::read(app, tenant, Flags::record(), consistency, || Ok(Flags::default())).await
}

/// Sets or deletes a flag, and gives the new version of the flags.
async fn commit(
    app: &App,
    tenant: TenantId,
    name: &RecordKey,
    flag: Option<Flag>,
    conditions: &Conditions,
    write: &IdempotentWrite,
) -> Result<(CommittedWrite, u64), Problem> {
    let decide = || async {
        let found = app.find::<Flags>(tenant, Flags::record().key).await?;
        let (mut flags, read) = found.unwrap_or_default();
        let before = match flag {
            Some(flag) => flags.flags.insert(name.to_string(), flag),
            None => Some(flags.flags.remove(name.as_str()).ok_or_else(Problem::not_found)?),
        };
        if flags.flags.len() > FLAGS_MAX {
            let problem = Problem::too_large(FLAGS_MAX as u64, flags.flags.len() as u64);
            return Err(problem.detail(format!("a tenant has at most {FLAGS_MAX} flags")));
        }
        let checks = settings::unmet(conditions, Flags::record(), before.map(|_| read)).await?;
        let author = write.request_info().actor.clone();
        let entry = Entry { version: read + 1, name: name.clone(), flag, author };
        let oldest = RecordId::of::<Entry>(version_key(entry.version.saturating_sub(CHANGES_MAX)));
        let writes = vec![Write::put(&entry).map_err(internal)?, Write::Delete(oldest)];
        let mut transaction = Transaction { checks, writes, ..Transaction::default() };
        transaction.replace(&flags, read).map_err(internal)?;
        if before != flag && app.check_protocol(ProtocolRange::SITES).is_ok() {
            let event = Event::new(FLAG_CHANGED, &serde_json::json!({"name": name.as_str()}));
            transaction.writes.push(Write::Publish(event.map_err(internal)?));
        }
        Ok((transaction, entry.version))
    };
    app.commit_for_operator(tenant, write, decide).await
}

fn shown(name: &str, Flag { enabled, per_mille }: Flag, version: u64) -> api::flags::Flag {
    api::flags::Flag { name: name.to_owned(), enabled, per_mille, version }
}
