//! Keeps tenants in their regions: where a new one is stored, and where its requests may run.

use protocol::{Name, TenantId};
use raft::boxed;

use super::App;
use crate::error::{Code, Outcome, Problem};

impl App {
    /// Turns a random id into that of a new tenant, on a shard of its region or on one without a region.
    #[boxed]
    pub async fn place_tenant(
        &self,
        random: TenantId,
        region: Option<&Name>,
    ) -> Result<TenantId, Problem> {
        if self.map()?.nodes.values().any(|node| node.region().is_some()) {
            // A region may have just been defined through another node.
            self.sync_map().await?;
        }
        let map = self.map()?;
        let Some(tenant) = map.tenant_id_in(region.filter(|_| map.has_regions()), random) else {
            let names: Vec<_> = map.regions().into_keys().map(Name::as_str).collect();
            let detail = format!("must be one of the defined regions: {}", names.join(", "));
            return Err(match region {
                Some(_) => Problem::invalid("/region", detail),
                None => Problem::new(Code::Conflict)
                    .detail("every shard has a region, so a tenant needs one too"),
            });
        };
        let shard = map.shard_of(tenant);
        let has_arrived = map.groups[&shard].serving().any(|(_, node)| map.may_vote(shard, node));
        if has_arrived && map.is_resident(shard) {
            Ok(tenant)
        } else {
            Err(not_yet("its shards have not moved there yet"))
        }
    }

    /// 503 if a request has reached a node outside the region of its tenant without being relayed.
    pub(crate) fn check_residence(&self, tenant: TenantId) -> Result<(), Problem> {
        let map = self.system.host.map();
        let map = map.borrow();
        let Some(map) = map.as_ref().filter(|_| tenant != TenantId::CLUSTER) else { return Ok(()) };
        let shard = map.shard_of(tenant);
        let me = self.system.host.node();
        let is_allowed = map.may_store(shard, me) || map.may_serve(shard, me);
        if is_allowed { Ok(()) } else { Err(not_yet("this node is not in it")) }
    }
}

fn not_yet(why: &str) -> Problem {
    Problem::new(Code::NotReady)
        .detail(format!("the tenant has a region, and {why}"))
        .outcome(Outcome::NotApplied)
}
