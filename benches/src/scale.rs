//! Cost of many tenants: creating them, their memory, a decision compared with one on an empty cluster, the first
//! request of a tenant, and a restart.

mod catch_up;
mod cold;
mod decisions;
pub(crate) mod memory;
mod population;
mod restart;

use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;

use crate::claims::Claims;
use crate::skep::{Limits, Skep};
use crate::table::preamble;

use decisions::Few;
use memory::Memory;
use population::Population;
use restart::Restarts;

/// The two kinds alternate among the tenants.
const KINDS: [Limits; 2] = [Limits::None, Limits::Vast];
/// The node that is killed alone.
const VICTIM: usize = 2;
/// The node that gets the requests.
const ASKED: usize = 0;

/// Options of this benchmark. The full size is `--tenants 100000 --keys-per-tenant 10`.
#[derive(Debug, Clone, Args)]
pub(crate) struct Plan {
    /// Tenants, every other one with limits
    #[arg(long, default_value_t = 10_000)]
    tenants: usize,
    /// Keys per tenant, including its first one
    #[arg(long, default_value_t = 10)]
    keys_per_tenant: usize,
    /// Connections that create them, divided among the nodes
    #[arg(long, default_value_t = 512)]
    makers: usize,
    /// Time limit in seconds for creating tenants, and again for creating keys
    #[arg(long, default_value_t = 600)]
    make_within_s: u64,
    /// Largest number of tenants of each kind that get the checks
    #[arg(long, default_value_t = 10_000)]
    warm: usize,
    /// Tenants of each kind whose first check is measured
    #[arg(long, default_value_t = 500)]
    cold: usize,
    /// Connections that send checks
    #[arg(long, default_value_t = 16)]
    conns: usize,
    /// Seconds per window of checks
    #[arg(long, default_value_t = 1.0)]
    secs: f64,
    /// Windows of each contestant, in turn; medians are reported
    #[arg(long, default_value_t = 7)]
    rounds: usize,
}

impl Plan {
    fn window(&self) -> Duration {
        Duration::from_secs_f64(self.secs)
    }

    /// Number of tenants of each kind that get warm checks. Tenants whose first check is measured are left out.
    fn spread(&self) -> usize {
        (self.tenants / KINDS.len()).saturating_sub(self.cold).min(self.warm)
    }
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("scale: what many tenants and keys cost three nodes");
    ensure!(plan.spread() >= plan.conns, "too few tenants for --cold and --conns");
    ensure!(plan.keys_per_tenant > 1, "the size of a key is that of a second one");
    let mut skep = Skep::start().await?;
    let few = Few::make(&skep).await?;
    let mut claims = Claims::default();
    let mut memory = Memory::default();
    let mut restarts = Restarts::default();

    restarts.measure("nothing", &mut skep, few.key()).await?;
    memory.measure_fresh("nothing", &skep, None).await?;
    let mut population = Population::make(plan, &skep).await?;
    memory.measure("making the tenants", &skep, Some(&population)).await?;
    restarts.measure("the tenants", &mut skep, few.key()).await?;
    memory.measure_fresh("the tenants", &skep, Some(&population)).await?;

    population.make_keys(plan, &skep).await?;
    memory.measure("making the keys", &skep, Some(&population)).await?;
    decisions::run(plan, &skep, &few, &population, &mut claims).await?;
    cold::run(plan, &skep, &population).await?;
    memory.measure("decisions", &skep, Some(&population)).await?;
    restarts.measure("tenants and keys", &mut skep, few.key()).await?;
    memory.measure_fresh("tenants and keys", &skep, Some(&population)).await?;
    restarts.report(&mut claims);
    memory.report();
    catch_up::run(plan, &mut skep, &mut population, &mut claims).await?;
    skep.stop().await?;
    claims.judge()
}
