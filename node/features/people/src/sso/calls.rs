//! The requests of this node to identity providers: their limits, and a cache of discovery documents and keys.
//!
//! Invariant: a request without a credential reaches a provider only within the rates and the share of its tenant.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use base::shares::{Permit, Pool};
use fetch::outbound::Outbound;
use protocol::TenantId;
use quick_cache::sync::Cache;
use web::error::{Code, Problem};

use super::discovery::{Discovered, discover};
use super::provider::TenantProvider;
use super::unusable;

/// A key that the provider has withdrawn is trusted at most this long.
const CACHE_AGE_MAX: Duration = Duration::from_secs(10 * 60);
const CACHED_PROVIDERS_MAX: usize = 1000;
const RATES_MAX: usize = 10_000;
/// Requests that wait for providers at the same time: of all tenants, and of one.
const CALLS_MAX: usize = 64;
const TENANT_CALLS_MAX: usize = 8;
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Something whose rate is limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Rate {
    Tenant(TenantId),
    /// It is lower than that of the tenant, so one client cannot use up the sign-ins of all.
    Client(TenantId, IpAddr),
    Discovery(TenantId),
}

impl Rate {
    fn interval(self) -> Duration {
        match self {
            Self::Tenant(_) => Duration::from_millis(50),
            Self::Client(..) => Duration::from_millis(500),
            Self::Discovery(_) => Duration::from_secs(3),
        }
    }

    fn burst(self) -> u32 {
        match self {
            Self::Tenant(_) => 400,
            Self::Client(..) => 200,
            Self::Discovery(_) => 20,
        }
    }
}

#[derive(Clone, Debug)]
struct Cached {
    provider_version: u64,
    read_at: Instant,
    discovered: Arc<Discovered>,
}

/// The state of single sign-on on one node.
#[derive(Debug)]
pub struct ProviderCalls {
    cache: Cache<TenantId, Cached>,
    /// The time at which each rate has its whole burst again.
    rested_at: Cache<Rate, Arc<Mutex<Instant>>>,
    running: Pool,
}

impl Default for ProviderCalls {
    fn default() -> Self {
        Self {
            cache: Cache::new(CACHED_PROVIDERS_MAX),
            rested_at: Cache::new(RATES_MAX),
            running: Pool::new("identity_providers", CALLS_MAX, TENANT_CALLS_MAX),
        }
    }
}

impl ProviderCalls {
    /// Admits the calls of one request to the provider of a tenant.
    pub(super) async fn turn(
        &self,
        tenant: TenantId,
        client: Option<IpAddr>,
    ) -> Result<Permit, Problem> {
        if let Some(address) = client {
            self.spend(Rate::Client(tenant, address), Instant::now())?;
        }
        self.spend(Rate::Tenant(tenant), Instant::now())?;
        Ok(self.running.take(tenant, 1, WAIT_MAX).await?)
    }

    /// The endpoints and keys of a provider, if they were read a short time ago.
    pub(super) fn cached(&self, of: &TenantProvider) -> Option<Arc<Discovered>> {
        let cached = self.cache.get(&of.tenant)?;
        let is_current =
            cached.provider_version == of.version && cached.read_at.elapsed() < CACHE_AGE_MAX;
        is_current.then_some(cached.discovered)
    }

    /// The endpoints and keys of a provider. The caller has a turn.
    pub(super) async fn cached_or_read(
        &self,
        outbound: &Outbound,
        of: &TenantProvider,
    ) -> Result<Arc<Discovered>, Problem> {
        match self.cached(of) {
            Some(discovered) => Ok(discovered),
            None => self.read(outbound, of).await,
        }
    }

    /// Reads the endpoints and keys of a provider anew. The caller has a turn.
    pub(super) async fn read(
        &self,
        outbound: &Outbound,
        of: &TenantProvider,
    ) -> Result<Arc<Discovered>, Problem> {
        let read_at = Instant::now();
        self.spend(Rate::Discovery(of.tenant), read_at)?;
        let discovered = Arc::new(discover(outbound, &of.provider.issuer).await.map_err(unusable)?);
        let cached =
            Cached { provider_version: of.version, read_at, discovered: Arc::clone(&discovered) };
        self.cache.insert(of.tenant, cached);
        Ok(discovered)
    }

    fn spend(&self, rate: Rate, now: Instant) -> Result<(), Problem> {
        let rested = || Ok::<_, Problem>(Arc::new(Mutex::new(now)));
        let rested_at = self.rested_at.get_or_insert_with(&rate, rested)?;
        let mut rested_at = rested_at.lock().unwrap_or_else(PoisonError::into_inner);
        let next = now.max(*rested_at) + rate.interval();
        let wait = (next - now).saturating_sub(rate.interval() * rate.burst());
        if !wait.is_zero() {
            let problem = Problem::new(Code::RateLimited);
            let problem = problem.detail("too many requests to the identity provider");
            return Err(problem.retry_after_ms(wait.as_millis() as u64 + 1));
        }
        *rested_at = next;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_admits_its_burst_and_then_one_request_in_each_interval() {
        let calls = ProviderCalls::default();
        let start = Instant::now();
        let admitted = |after_s| {
            let now = start + Duration::from_secs(after_s);
            (0..100).filter(|_| calls.spend(Rate::Discovery(TenantId(1)), now).is_ok()).count()
        };
        assert_eq!([0, 2, 3, 9, 1000].map(admitted), [20, 0, 1, 2, 20]);
    }
}
