//! The domains of tenants. The directory has a claim for each domain, which is made before the tenant changes.
//!
//! A claim is only a hint, because the tenant is in another shard: it counts while its tenant has the domain, or while
//! the change that gives it the domain may still commit. Invariant: the claims that count are of one tenant, or of
//! attempts at one request, of which only one is carried out.

use base::host_names::parse;
use protocol::records::{Check, Collection, RecordId, RecordKey, Transaction, Write};
use protocol::{Digest, Name, TenantId, Time};
use raft::boxed;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::app::{App, CommittedWrite, Proposed};
use crate::error::{Code, Outcome, Problem, internal};
use crate::idempotency::IdempotentWrite;
use crate::optimistic::{ATTEMPTS_MAX, contended};
use crate::reads;

/// How long a change with an unknown outcome keeps its claim. It is far beyond the deadline of a proposal.
const PENDING_MS: u64 = 60_000;

/// The tenant that has a domain.
#[boxed]
pub async fn find(app: &App, domain: &str) -> Result<Option<TenantId>, Problem> {
    let Some(domain) = Domain::of(app, domain)? else { return Ok(None) };
    for claim in domain.read().await?.0 {
        if domain.is_of(claim.tenant).await? {
            return Ok(Some(claim.tenant));
        }
    }
    Ok(None)
}

/// Makes [`find`] lead to a tenant that has the domain already, as an earlier release has stored it. 409 if another
/// tenant has claimed it. A stored domain that is no host name is left alone.
#[boxed]
pub async fn claim(app: &App, tenant: TenantId, domain: &Name) -> Result<(), Problem> {
    let Some(domain) = Domain::of(app, domain.as_str())? else { return Ok(()) };
    domain.update(None, Some(Claim { tenant, pending: None })).await
}

/// Claims a domain, if there is one, and then runs the proposal that gives it to the tenant. 409 if another tenant has
/// the domain, unless the request is a repeated one.
pub async fn assign(
    app: &App,
    tenant: TenantId,
    domain: Option<&Name>,
    write: &IdempotentWrite,
    proposal: impl Future<Output = Result<Proposed, Problem>>,
) -> Result<CommittedWrite, Problem> {
    let Some(domain) = Domain::of(app, domain.map_or("", Name::as_str))? else {
        return proposal.await?.written();
    };
    let until = base::clock::now().plus_ms(PENDING_MS);
    let request = app.idempotency_record(write, None)?.map(|record| record.key);
    let claim = Claim { tenant, pending: Some(Pending { until, request }) };
    if let Err(problem) = domain.update(None, Some(claim)).await {
        let first = app.replay_or(problem.outcome(Outcome::NotApplied), tenant, write).await;
        // The look-up of the first response finds no tenant if the request would create it.
        return first.map_err(|other| if other.code() == Code::NotFound { taken() } else { other });
    }
    let proposed = proposal.await;
    let is_known = |problem: &Problem| problem.known_outcome() == Some(Outcome::NotApplied);
    if proposed.as_ref().err().is_none_or(is_known)
        && let Err(problem) = domain.update(Some(claim), None).await
    {
        warn!(%tenant, code = ?problem.code(), "the claim of a domain stays pending until it expires");
    }
    proposed?.written()
}

fn taken() -> Problem {
    Problem::new(Code::Conflict).detail("the domain belongs to another tenant")
}

/// The record of a domain in the directory.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Claims {
    /// The keyed hash of the domain.
    key: RecordKey,
    claims: Vec<Claim>,
}

impl Collection for Claims {
    const NAME: &'static str = "directory_domains";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Claim {
    tenant: TenantId,
    pending: Option<Pending>,
}

/// A change of the tenant that is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Pending {
    until: Time,
    /// The digest of its Idempotency-Key. Each attempt at a creation proposes another id for the tenant.
    request: Option<Digest>,
}

impl Claim {
    fn is_of_the_request_of(&self, other: &Self) -> bool {
        let request = |claim: &Self| claim.pending.and_then(|pending| pending.request);
        request(self).is_some() && request(self) == request(other)
    }
}

/// A host name and its place in the directory.
struct Domain<'a> {
    app: &'a App,
    host: Name,
    directory: TenantId,
    key: RecordKey,
}

impl<'a> Domain<'a> {
    /// `None` for a text that is no host name.
    fn of(app: &'a App, text: &str) -> Result<Option<Self>, Problem> {
        let Ok(host) = parse(text) else { return Ok(None) };
        let digest = app.digest("domain", &[host.as_str().as_bytes()])?;
        let directory = TenantId::directory_of(&digest);
        Ok(Some(Self { app, host, directory, key: RecordKey::of_id(digest) }))
    }

    /// The claims, and the version of their record.
    async fn read(&self) -> Result<(Vec<Claim>, u64), Problem> {
        let found = self.app.find::<Claims>(self.directory, self.key.clone()).await?;
        Ok(found.map(|(record, version)| (record.claims, version)).unwrap_or_default())
    }

    async fn is_of(&self, tenant: TenantId) -> Result<bool, Problem> {
        let domain = match self.app.fetch(reads::tenant(tenant)).await {
            Ok(fetched) => fetched.value.0.domain,
            Err(problem) if problem.code() == Code::NotFound => None,
            Err(problem) => return Err(problem),
        };
        Ok(domain.is_some_and(|domain| parse(domain.as_str()).as_ref() == Ok(&self.host)))
    }

    /// Ends the pending state of one claim, adds another, and drops those that no longer count.
    async fn update(&self, ended: Option<Claim>, new: Option<Claim>) -> Result<(), Problem> {
        for _ in 0..ATTEMPTS_MAX {
            let (mut claims, version) = self.read().await?;
            if let Some(claim) = claims.iter_mut().find(|claim| Some(**claim) == ended) {
                claim.pending = None;
            }
            let mut claims = self.counting(claims).await?;
            if let Some(new) = new {
                let agrees =
                    |old: &Claim| old.tenant == new.tenant || old.is_of_the_request_of(&new);
                if !claims.iter().all(agrees) {
                    return Err(taken());
                }
                claims.push(new);
            }
            let transaction = self.replacing(claims, version)?;
            let proposed = self.app.propose_transaction(self.directory, transaction).await?;
            if !proposed.is_changed() {
                return proposed.outcome().map(drop).map_err(crate::app::refused);
            }
        }
        Err(contended())
    }

    /// The claims that count. The time is taken first, so a claim that has expired has no change after the read of its
    /// tenant.
    async fn counting(&self, claims: Vec<Claim>) -> Result<Vec<Claim>, Problem> {
        let now = base::clock::now();
        let mut counting = Vec::new();
        for claim in claims {
            let settled = Claim { pending: None, ..claim };
            if claim.pending.is_some_and(|pending| pending.until > now) {
                counting.push(claim);
            } else if !counting.contains(&settled) && self.is_of(claim.tenant).await? {
                counting.push(settled);
            }
        }
        Ok(counting)
    }

    fn replacing(&self, claims: Vec<Claim>, version: u64) -> Result<Transaction, Problem> {
        let id = RecordId::of::<Claims>(self.key.clone());
        let write = if claims.is_empty() {
            Write::Delete(id.clone())
        } else {
            Write::put(&Claims { key: self.key.clone(), claims }).map_err(internal)?
        };
        let checks = vec![(id, Check::Unchanged(version))];
        Ok(Transaction { checks, writes: vec![write], ..Transaction::default() })
    }
}
