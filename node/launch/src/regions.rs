//! Regions in a local cluster.

use std::time::{Duration, Instant};

use client::regions::{Region, RegionState};
use client::tenants::{NewTenant, NewTenantDetails, unlimited};
use client::{Client, Retry};

use crate::{LaunchError, Probe, TenantKey, until};

/// Time until shards have moved and their copies follow.
const SETTLED_WITHIN: Duration = Duration::from_secs(120);
/// A copy with a smaller lag counts as following.
const LAG_MS_MAX: u64 = 1_000;

/// The arguments that put a node into a region.
pub fn arguments(region: &str) -> Vec<String> {
    vec!["--set".to_owned(), format!("node.labels=region={region}")]
}

/// Waits until a region is served in `serving`.
pub async fn served(admin: &Client, name: &str, serving: &str) -> Result<Region, LaunchError> {
    ready(admin, name, serving, |_| true).await
}

/// Like [`served`], and waits until the copies follow closely.
pub async fn settled(admin: &Client, name: &str, serving: &str) -> Result<Region, LaunchError> {
    ready(admin, name, serving, |region| region.lag_ms.is_some_and(|ms| ms < LAG_MS_MAX)).await
}

async fn ready(
    admin: &Client,
    name: &str,
    serving: &str,
    also: impl Fn(&Region) -> bool,
) -> Result<Region, LaunchError> {
    let admin = admin.clone().with_retry(Retry::NO_RETRY);
    let is_ready = |it: &&Region| {
        it.name == name && it.serving == serving && it.state == RegionState::Ready && also(it)
    };
    until(&format!("{name} served in {serving}"), SETTLED_WITHIN, async || {
        Ok(match admin.regions().await {
            Ok(all) => all
                .data
                .iter()
                .find(is_ready)
                .cloned()
                .map_or_else(|| Probe::NotYet(format!("{:?}", all.data)), Probe::Done),
            Err(error) => Probe::NotYet(error.to_string()),
        })
    })
    .await
}

/// Waits until a promotion of `standby` would let its copies take over. Returns the moment until which they have all
/// writes, by their reported lag.
pub async fn lost(admin: &Client, standby: &str) -> Result<Instant, LaunchError> {
    let admin = admin.clone().with_retry(Retry::NO_RETRY);
    until(&format!("the loss of the region that {standby} follows"), SETTLED_WITHIN, async || {
        let asked = Instant::now();
        let promotion = admin.promotion(standby, None).await;
        let lag_ms = promotion.as_ref().ok().and_then(|it| it.regions.first()?.lag_ms);
        let complete_until = lag_ms.and_then(|ms| asked.checked_sub(Duration::from_millis(ms)));
        Ok(complete_until.map_or_else(|| Probe::NotYet(format!("{promotion:?}")), Probe::Done))
    })
    .await
}

/// Creates a tenant without limits in a region.
pub async fn create_tenant(
    admin: &Client,
    name: &str,
    region: &str,
) -> Result<TenantKey, LaunchError> {
    let mut new = NewTenantDetails::default();
    let plan = Some("enterprise".to_owned());
    new.tenant = NewTenant { name: name.to_owned(), plan, overrides: Some(unlimited()) };
    new.region = Some(region.to_owned());
    let made =
        admin.create_tenant_with_details(&new, &client::new_idempotency_key()).await?.body.tenant;
    let no_key = || LaunchError::Refused("the new tenant came without a key".to_owned());
    Ok(TenantKey { id: made.id, api_key: made.api_key.ok_or_else(no_key)? })
}
