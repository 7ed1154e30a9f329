//! Sends every operation of the API document as every kind of caller, and compares the response with the right that
//! `rights/operations.txt` states for it. An operation without a stated right fails the test.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use futures::stream::{self, StreamExt as _};
use protocol::keys::Scope;
use serde_json::json;
use tests::raw::Request;

use crate::openapi::{Operation, all_operations};
use crate::stage::{on_shared_nodes, same, text};

mod callers;
mod documents;
mod doors;
mod guards;

use callers::{Caller, Holder, Tenant};
use documents::DocumentRight;

/// Operations that are checked at a time.
const AT_ONCE: usize = 4;

/// The credential that an operation needs.
#[derive(Debug, Clone, Copy)]
enum Right {
    Open,
    /// The URL must be signed; no credential replaces that.
    Signature,
    AnyCredential,
    Operator,
    /// A key or user of a tenant with this scope, or an operator who names the tenant.
    Tenant(Option<Scope>),
    /// Every user, for the own records. An API key needs this scope.
    Own(Scope),
    Document(DocumentRight),
}

impl Right {
    fn parse(heading: &str) -> Result<Self> {
        let scope = |name| Scope::of_name(name).with_context(|| format!("no right {heading}"));
        Ok(match heading.split_once(' ').unwrap_or((heading, "")) {
            ("open", _) => Self::Open,
            ("signature", _) => Self::Signature,
            ("any", "credential") => Self::AnyCredential,
            ("operator", _) => Self::Operator,
            ("tenant", _) => Self::Tenant(None),
            ("own", name) => Self::Own(scope(name)?),
            ("document", name) => Self::Document(DocumentRight::parse(name)?),
            (name, _) => Self::Tenant(Some(scope(name)?)),
        })
    }

    /// The status with which a caller is refused; `None` if it is admitted.
    fn refusal(self, caller: &Caller) -> Option<u16> {
        let is_admitted = match (self, caller.holder) {
            (Self::Open, _) => true,
            (Self::Signature, _) => false,
            (_, Holder::None) => return Some(401),
            (Self::AnyCredential, _) | (_, Holder::Operator) => true,
            (Self::Operator, _) => false,
            (Self::Tenant(None), _) | (Self::Own(_), Holder::User(_)) => true,
            (Self::Tenant(Some(scope)) | Self::Own(scope), _) => caller.scopes.has(scope),
            (Self::Document(right), _) => return right.refusal(caller),
        };
        (!is_admitted).then_some(403)
    }
}

/// The rights by the ids of their operations.
fn stated() -> Result<BTreeMap<&'static str, Right>> {
    let mut rights = BTreeMap::new();
    for section in include_str!("rights/operations.txt").split("\n[").skip(1) {
        let (heading, ids) = section.split_once(']').context("a heading without an end")?;
        for id in ids.split_whitespace() {
            ensure!(rights.insert(id, Right::parse(heading)?).is_none(), "{id} has two rights");
        }
    }
    Ok(rights)
}

/// A request that changes nothing. Its path names nothing, and its query has a mistake, which the server reports after
/// it has admitted the caller.
fn probe(operation: &Operation, right: Right) -> Request {
    let segments =
        operation.path.split('/').map(|part| if part.starts_with('{') { "0" } else { part });
    let path = segments.collect::<Vec<_>>().join("/");
    // The own records depend on the query, so the server reads it first.
    let query = if matches!(right, Right::Own(_)) { "" } else { "?surprise=%ff" };
    Request::new(&operation.method, &format!("{path}{query}"))
}

async fn check(tenant: &Tenant<'_>, operation: &Operation, right: Right) -> Result<()> {
    let is_described_as_open = operation.described["security"] == json!([]);
    same(
        "described as open",
        is_described_as_open,
        matches!(right, Right::Open | Right::Signature),
    )?;
    if let Right::Document(right) = right {
        return right.check(tenant, operation).await;
    }
    for caller in &tenant.callers {
        let response = tenant.send(caller, probe(operation, right)).await?;
        let status = response.status;
        ensure!(status < 500, "{}: {}", caller.name, response.text());
        let refusal = [401, 403].contains(&status).then_some(status);
        same(&format!("the refusal of {}", caller.name), refusal, right.refusal(caller))?;
    }
    Ok(())
}

#[tier::api]
async fn every_operation_admits_exactly_the_callers_with_its_right() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::on(cluster).await?;
        let document = Request::get("/openapi.json").send(&cluster.url(0)).await?.ok(200)?;
        let mut rights = stated()?;
        let mut checks = Vec::new();
        for operation in all_operations(&document)? {
            let id = text(&operation.described, "operationId")?;
            let Some(right) = rights.remove(id.as_str()) else {
                bail!("{id} has no right in rights/operations.txt");
            };
            let tenant = &tenant;
            checks.push(async move {
                let checked = check(tenant, &operation, right).await;
                checked.err().map(|error| format!("{id}: {error:#}"))
            });
        }
        ensure!(rights.is_empty(), "no such operations: {:?}", rights.keys());
        let faults: Vec<_> = stream::iter(checks).buffer_unordered(AT_ONCE).collect().await;
        let faults: Vec<_> = faults.into_iter().flatten().collect();
        ensure!(faults.is_empty(), "{}", faults.join("\n"));
        Ok(())
    })
    .await;
}
