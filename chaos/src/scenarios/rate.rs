//! Clients exceed a rate limit on all nodes during faults: owners die, stop, are partitioned, or get another clock or
//! plan. No interval admits more than `burst + rate * time`, and no minute and no day more than its quota.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use client::keys::NewKey;
use client::limits::Check;
use client::{Call, Client, Credential, Retry};
use serde_json::json;

use super::{Run, TestTenant, put_plan};
use crate::fake_clocks;
use crate::live::{Live, READY_WITHIN};
use crate::proxies::LinkFault;
use crate::workloads::hammer::{LoadResult, RateLoad};

const NODES: usize = 3;
const CLIENTS: usize = 10;
const RATE: u64 = 100;
const BURST: u64 = 100;
/// The two plans that are switched, with their rates; the burst equals the rate.
const PLANS: [(&str, u64); 2] = [("rate-high", RATE), ("rate-low", LOWER)];
const LOWER: u64 = 50;
/// Pause of a client between two requests. Together the clients send 20 times the rate.
const HAMMERING: Duration = Duration::from_millis(5);
/// Pause of a client if all clients together should send twice the rate.
const OFFERING: Duration = Duration::from_millis(CLIENTS as u64 * 1000 / (2 * RATE));
/// Share of the possible requests that must be admitted without faults.
const SHARE_MIN: f64 = 0.95;
const KILL_EVERY: Duration = Duration::from_secs(3);
const FREEZE_FOR: Duration = Duration::from_secs(10);
const SWITCH_EVERY: Duration = Duration::from_millis(700);

const ONE: Check<'static> = Check { units: 1, policy: None };
const MINUTE: Duration = Duration::from_secs(60);
const CUT_FOR: Duration = Duration::from_secs(8);
/// A node may use a quota batch for two seconds; then its lease has expired.
const LEASE_OVER_AFTER: Duration = Duration::from_secs(3);
const ALONE_TIMEOUT: Duration = Duration::from_secs(2);
const HOUR_S: i64 = 3_600;
const SET_FOR: Duration = Duration::from_secs(2);
/// Allowed clock error on a host that runs all nodes and their clients.
const CLOCK_S: i64 = 5;

/// The fault to inject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Fault {
    /// No fault: the limit is kept and also fully used
    None,
    /// Kill -9 of the owner every 3 s
    Kill,
    /// SIGSTOP of the owner for 10 s
    Stop,
    /// Switch between two plans
    Plans,
    /// Kill -9 of the owner every 3 s, for a tenant with quotas per minute and day and no rate limit
    Quotas,
    /// Partition the owner or another node from its peers for 8 s; clients still reach it
    Cut,
    /// Set the owner's wall clock an hour ahead and back, again and again
    Clock,
}

impl Fault {
    /// Faults that work without proxies and fake clocks.
    const PLAIN: [Self; 5] = [Self::None, Self::Kill, Self::Stop, Self::Plans, Self::Quotas];
}

pub(crate) async fn run(run: &Run, fault: Option<Fault>, secs: u64) -> Result<()> {
    let time = Duration::from_secs(secs);
    let wanted = |other: Fault| fault.is_none_or(|fault| fault == other);
    let plain: Vec<_> = Fault::PLAIN.into_iter().filter(|&fault| wanted(fault)).collect();
    if !plain.is_empty() {
        act(run, Live::start(NODES, &[]).await?, &plain, time).await?;
    }
    if wanted(Fault::Cut) {
        act(run, Live::start_wired(NODES).await?, &[Fault::Cut], time).await?;
    }
    if wanted(Fault::Clock) {
        match fake_clocks::library() {
            Ok(library) => {
                let live = Live::start_walled(NODES, &[], library).await?;
                act(run, live, &[Fault::Clock], time).await?;
            }
            Err(error) => run.report.summary(&format!("SKIPPED: rate, Clock: {error}")),
        }
    }
    Ok(())
}

async fn act(run: &Run, mut live: Live, faults: &[Fault], time: Duration) -> Result<()> {
    let done = Box::pin(play(run, &mut live, faults, time)).await;
    live.end(done, run.keep, run.report).await
}

async fn play(run: &Run, live: &mut Live, faults: &[Fault], time: Duration) -> Result<()> {
    for &fault in faults {
        let quotas = Quotas::of(time);
        let tenant = create(live, fault, &quotas).await?;
        let calm = matches!(fault, Fault::None | Fault::Quotas);
        let pause = if calm { OFFERING } else { HAMMERING };
        let urls = live.cluster.urls();
        let hammer = RateLoad::begin(&urls, &tenant.key, CLIENTS, pause, run.seed)?;
        let mut lowered = Vec::new();
        let faults = trouble(live, &tenant, fault, time, &mut lowered).await;
        let taken = hammer.end().await?;
        let faults = faults.with_context(|| format!("{fault:?}"))?;
        live.restart_all().await?;
        if fault == Fault::Quotas {
            quotas.report(run, faults, &taken)?;
        } else {
            report(run, fault, faults, &taken)?;
        }
        for (from, to) in lowered {
            let summary = taken.between(from, to).ensure_within(LOWER, LOWER);
            summary.context("after a lower plan was acknowledged")?;
        }
        let books = tenant.settle(live, &taken.billed, run.seed).await;
        let books = books.with_context(|| format!("{fault:?}"))?;
        run.report.summary(&format!("rate, {fault:?}: {books}"));
    }
    live.ensure_equal().await
}

/// Quotas of a tenant without a rate limit. The minute has room for half of the requests.
struct Quotas {
    per_minute: u64,
    per_day: u64,
}

impl Quotas {
    fn of(time: Duration) -> Quotas {
        let per_minute = RATE * time.as_secs().min(60);
        Quotas { per_minute, per_day: per_minute * 3 / 2 }
    }

    fn report(&self, run: &Run, faults: u32, taken: &LoadResult) -> Result<()> {
        let Quotas { per_minute, per_day } = *self;
        let (minute, day) = (taken.most_in(MINUTE), taken.most_in(MINUTE * 60 * 24));
        ensure!(minute <= per_minute, "{minute} of {per_minute} were admitted in one minute");
        ensure!(day <= per_day, "{day} of {per_day} were admitted in one day");
        run.report.summary(&format!(
            "rate, {faults} times {:?}: {} admitted, {} denied, {} unknown; {minute} of {per_minute} in the \
             fullest minute, {day} of {per_day} in the day",
            Fault::Quotas,
            taken.admitted.len(),
            taken.denied,
            taken.unknown,
        ));
        Ok(())
    }
}

async fn create(live: &Live, fault: Fault, quotas: &Quotas) -> Result<TestTenant> {
    match fault {
        Fault::None | Fault::Kill | Fault::Stop | Fault::Cut | Fault::Clock => {
            TestTenant::create(live, "rate", &[("rate", RATE), ("burst", BURST)]).await
        }
        Fault::Quotas => {
            let limits = [("per_minute", quotas.per_minute), ("per_day", quotas.per_day)];
            TestTenant::create(live, "quotas", &limits).await
        }
        Fault::Plans => {
            let [high, low] =
                PLANS.map(|(name, most)| (name, json!({"rate": most, "burst": most})));
            put_plan(live, low.0, &low.1).await?;
            TestTenant::create_on(live, high.0, &high.1).await
        }
    }
}

fn report(run: &Run, fault: Fault, faults: u32, taken: &LoadResult) -> Result<()> {
    let room = taken.ensure_within(RATE, BURST).with_context(|| format!("{fault:?}"))?;
    let share = taken.share(RATE, BURST);
    run.report.summary(&format!(
        "rate, {faults} times {fault:?}: in {:.0} s {} admitted ({:.1} % of the most there could be), {} denied, \
         {} unknown; the fullest interval had room for {room} more",
        taken.took.as_secs_f64(),
        taken.admitted.len(),
        share * 100.0,
        taken.denied,
        taken.unknown,
    ));
    ensure!(
        fault != Fault::None || share >= SHARE_MIN,
        "only {share:.3} of the rate was given out"
    );
    Ok(())
}

/// Injects the fault until the time is over and returns how often. `lowered` gets the times from the acknowledgement of
/// the lower plan to the request for the higher one.
async fn trouble(
    live: &mut Live,
    tenant: &TestTenant,
    fault: Fault,
    time: Duration,
    lowered: &mut Vec<(Instant, Instant)>,
) -> Result<u32> {
    let began = Instant::now();
    let mut times = 0;
    while began.elapsed() < time {
        match fault {
            Fault::None => rest(time).await,
            Fault::Kill | Fault::Quotas => {
                rest(KILL_EVERY).await;
                let owner = tenant.owner(live).await?;
                live.cluster.kill(owner).await?;
                live.cluster.start(owner)?;
                live.cluster.wait_ready(owner, READY_WITHIN).await?;
                times += 1;
            }
            Fault::Stop => {
                rest(KILL_EVERY).await;
                let owner = tenant.owner(live).await?;
                live.cluster.freeze(owner);
                rest(FREEZE_FOR.min(time)).await;
                live.cluster.thaw(owner);
                times += 1;
            }
            Fault::Plans => {
                switch(live, tenant, PLANS[1].0).await?;
                let from = Instant::now();
                rest(SWITCH_EVERY).await;
                lowered.push((from, Instant::now()));
                switch(live, tenant, PLANS[0].0).await?;
                rest(SWITCH_EVERY).await;
                times += 2;
            }
            Fault::Cut => {
                rest(KILL_EVERY.min(time / 4)).await;
                cut(live, tenant, times, CUT_FOR.min(time * 3 / 4)).await?;
                times += 1;
            }
            Fault::Clock => {
                let owner = tenant.owner(live).await?;
                let offset_s = if times % 2 == 0 { HOUR_S } else { -HOUR_S };
                // An owner with a wrong clock gives way, so this may be another one than before.
                for node in (0..NODES).filter(|&node| node != owner) {
                    live.clocks()?.set(&live.cluster, node, 0).await?;
                }
                live.clocks()?.set(&live.cluster, owner, offset_s).await?;
                rest(SET_FOR).await;
                ensure_dated(live, tenant).await?;
                times += 1;
            }
        }
    }
    Ok(times)
}

async fn switch(live: &Live, tenant: &TestTenant, plan: &str) -> Result<()> {
    let body = json!({ "plan": plan });
    let call = Call::put("/v1/tenants").segment(&tenant.id).segment("plan").json(&body)?;
    let call = call.idempotency_key(client::new_idempotency_key());
    let _: client::Answer<serde_json::Value> =
        live.cluster.admin()?.with_retry(Retry::DEFAULT).json(call).await?;
    Ok(())
}

/// Partitions the owner and another node by turns, with broken connections and with silent ones.
async fn cut(live: &Live, tenant: &TestTenant, times: u32, time: Duration) -> Result<()> {
    let owner = tenant.owner(live).await?;
    let victim = (owner + (times % 2) as usize) % NODES;
    let kind = [LinkFault::Silent, LinkFault::Broken][(times / 2 % 2) as usize];
    let proxies = live.proxies()?;
    let began = Instant::now();
    proxies.cut(victim, kind);
    rest(LEASE_OVER_AFTER).await;
    let alone = Client::new(vec![live.cluster.url(victim)], Credential::key(&tenant.key))?;
    let alone = alone.with_retry(Retry::NO_RETRY).with_timeout(ALONE_TIMEOUT);
    if let Ok(admitted) = alone.check_limits(ONE, None).await {
        bail!("node {victim}, {kind:?} cut from owner {owner} and others, admits {admitted:?}");
    }
    rest(time.saturating_sub(began.elapsed())).await;
    proxies.heal(victim)?;
    Ok(())
}

/// Checks that the owner writes today's date into new records.
async fn ensure_dated(live: &Live, tenant: &TestTenant) -> Result<()> {
    let earliest = fake_clocks::offset_text(-CLOCK_S);
    let wanted = NewKey { name: "dated".to_owned(), ..NewKey::default() };
    let made = tenant.client(live)?.create_key(&wanted, &client::new_idempotency_key()).await?.body;
    let dated = made.created_at.context("a new key came without its date")?;
    let latest = fake_clocks::offset_text(CLOCK_S);
    ensure!(earliest <= dated && dated <= latest, "dated {dated} between {earliest} and {latest}");
    Ok(())
}

/// Waits for the length of a fault, or between two faults.
async fn rest(time: Duration) {
    tokio::time::sleep(time).await;
}
