//! Reads and conditions that the configuration and the flags of a tenant share. Each is one record, which counts as
//! empty before its first write.

use protocol::TenantId;
use protocol::records::{Check, RecordId, RecordKey};
use serde::de::DeserializeOwned;
use web::app::App;
use web::conditions::Conditions;
use web::error::{Code, Problem, internal};
use web::portable::{is_line, require};
use web::query::Consistency;
use web::reads;
use web::served::Served;

/// The value of such a record, with its version; 0 before the first write.
#[derive(Debug)]
pub(super) struct Setting<T> {
    pub(super) value: T,
    pub(super) version: u64,
    pub(super) served: Served,
}

/// Reads a record, or else its empty value; 404 if there is no such tenant.
pub(super) async fn read<T: DeserializeOwned>(
    app: &App,
    tenant: TenantId,
    id: RecordId,
    consistency: Consistency,
    empty: impl FnOnce() -> Result<T, Problem>,
) -> Result<Setting<T>, Problem> {
    match app.record(tenant, id, consistency).await {
        Ok((record, served)) => {
            let value = record.value().map_err(internal)?;
            Ok(Setting { value, version: record.version, served })
        }
        Err(problem) if problem.code() == Code::NotFound => {
            let served = app.fetch_with(reads::tenant(tenant), consistency).await?.served;
            Ok(Setting { value: empty()?, version: 0, served })
        }
        Err(problem) => Err(problem),
    }
}

/// A check that fails with 412 if the conditions do not hold for a version that was read. The state machine refuses, and
/// not this node, so that a repeated request gets its first response.
pub(super) async fn unmet(
    conditions: &Conditions,
    id: RecordId,
    version: Option<u64>,
) -> Result<Vec<(RecordId, Check)>, Problem> {
    let bound = conditions.bind(async { Ok(version) }).await?;
    let is_unmet = bound.is_some_and(|bound| bound != version.unwrap_or(0));
    Ok(Vec::from_iter(is_unmet.then_some((id, Check::Version(u64::MAX)))))
}

/// The key of an entry in a history. Keys sort as the versions do.
pub(super) fn version_key(version: u64) -> RecordKey {
    RecordKey::of_id(format_args!("{version:012}"))
}

/// Checks the author of an imported entry in a history.
pub(super) fn check_author(author: &str) -> Result<(), Problem> {
    const CHARS_MAX: usize = 255;
    require(is_line(Some(author), CHARS_MAX), "author")
}
