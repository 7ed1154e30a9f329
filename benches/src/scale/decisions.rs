//! Measures the cost of a limit check in three setups (arms): a cluster with few tenants, one with many tenants of
//! which few are in use, and one with many in use. Two clusters run side by side and are measured in turn, because the
//! speed of the host changes from one minute to the next by more than the expected differences.

mod arm;

use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use tokio::time::Instant;

use super::catch_up;
use super::population::Population;
use super::{ASKED, KINDS, Plan};
use crate::bare::Bare;
use crate::claims::Claims;
use crate::cpu;
use crate::figures::NodeCounters;
use crate::limits::{BODY, LEAD_IN, LINE};
use crate::load::{Connection, request};
use crate::sample::{HEAD, Medians, Sample, median};
use crate::skep::{Limits, Skep};
use crate::table::{Table, line};

use arm::Arm;

/// Number of tenants per kind of limit that are created before all others.
const FEW: usize = 10;
/// Number of arms per kind of limit.
const ARMS: usize = 3;
/// Largest relative difference that counts as equal.
const FLAT: f64 = 0.10;
/// Time until unused quota batches are returned. Nodes look for them twice a second.
const BATCHES_RETURNED_WITHIN: Duration = Duration::from_millis(1_800);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(200);
const MINUTE: Duration = Duration::from_secs(60);
/// Time limit for sending two requests with every key.
const WARM_WITHIN: Duration = Duration::from_secs(20);
/// Largest number of proposals between two samples while no quota batches are returned.
const QUIET: u64 = 20;
const QUIET_WITHIN: Duration = Duration::from_secs(30);

/// API keys of the first [`FEW`] tenants of each kind of limit.
#[derive(Debug)]
pub(super) struct Few {
    keys: Vec<(Limits, Vec<String>)>,
}

impl Few {
    pub(super) async fn make(skep: &Skep) -> Result<Few> {
        let mut keys = Vec::new();
        for kind in KINDS {
            let mut of_kind = Vec::new();
            for i in 0..FEW {
                of_kind.push(skep.tenant(&format!("few {i}"), kind).await?.key);
            }
            keys.push((kind, of_kind));
        }
        Ok(Few { keys })
    }

    /// One of the keys.
    pub(super) fn key(&self) -> &str {
        &self.keys[0].1[0]
    }

    /// Body of one response.
    pub(super) async fn body(&self, skep: &Skep) -> Result<String> {
        let address = skep.address(ASKED);
        let mut connection = Connection::open(&address).await?;
        let request = request(LINE, &address, Some(self.key()), Some(BODY));
        let status = connection.ask(&request).await?;
        ensure!(status == 200, "{status} {}", connection.text());
        Ok(connection.text())
    }
}

/// Compares bare axum, few tenants in an empty cluster, and few and many tenants in the full cluster.
pub(super) async fn run(
    plan: &Plan,
    skep: &Skep,
    few: &Few,
    population: &Population,
    claims: &mut Claims,
) -> Result<()> {
    let empty = Skep::start().await?;
    let alone = Few::make(&empty).await?;
    let bare = Bare::start(&alone.body(&empty).await?).await?;
    let mut arms = vec![Arm::axum(plan, &bare)];
    for ((kind, alone), (_, few)) in alone.keys.iter().zip(&few.keys) {
        let [alone, few] =
            [alone, few].map(|keys| keys.iter().map(String::as_str).collect::<Vec<_>>());
        let mut many = population.first_keys(*kind);
        many.truncate(plan.spread());
        arms.push(Arm::of_skep(plan, &empty, *kind, &alone, FEW * KINDS.len()));
        for keys in [few, many] {
            arms.push(Arm::of_skep(plan, skep, *kind, &keys, population.tenants()));
        }
    }
    measure(plan, &[&empty, skep], &mut arms).await?;
    for ((kind, _), arms) in few.keys.iter().zip(arms[1..].chunks(ARMS)) {
        let [alone, asked, spread] = arms else { continue };
        let held = in_turn(asked, alone);
        flat(claims, &format!("{}, few asked: many held beside none", kind.name()), held);
        let spread = in_turn(spread, asked);
        let what = format!("{}, many held: checks spread beside few asked", kind.name());
        flat(claims, &what, spread);
    }
    for arm in arms.iter().filter(|arm| arm.uses_batches).skip(1) {
        let proposals = arm.proposals(skep, plan.window()).await?;
        quiet(skep).await?;
        line(&format!("proposals a check: {proposals:.4}, {}", arm.name));
    }
    empty.stop().await?;
    if let Some(complaint) = arms.iter().find_map(Arm::complaint) {
        claims.hold("every check is answered with 200", false, &complaint);
    }
    Ok(())
}

async fn measure(plan: &Plan, clusters: &[&Skep], arms: &mut [Arm]) -> Result<()> {
    for arm in arms.iter() {
        arm.warm_up(plan.window()).await?;
    }
    for skep in clusters {
        quiet(skep).await?;
        catch_up::wait_checkpointed(skep).await?;
        cpu::settle("skep before the windows", &skep.pids()).await?;
    }
    // Tenants with quota batches come last, because their changes are written to checkpoints for a minute.
    for arms in arms.chunk_by_mut(|a, b| a.uses_batches == b.uses_batches) {
        for _ in 0..plan.rounds {
            round(plan, clusters, arms).await?;
        }
    }
    let mut table = Table::new(&[&["decisions"], HEAD.as_slice(), &["of axum"]].concat());
    let axum = arms[0].medians();
    for arm in arms.iter() {
        let medians = arm.medians();
        let (rate, cpu) = beside(&medians, &axum);
        let ratio = vec![format!("{rate:.3}x, CPU {cpu:.2}x")];
        table.row([vec![arm.name.clone()], medians.cells().to_vec(), ratio].concat());
    }
    table.print();
    Ok(())
}

/// Measures each arm for one time window, one after another.
async fn round(plan: &Plan, clusters: &[&Skep], arms: &mut [Arm]) -> Result<()> {
    let use_batches = arms.iter().any(|arm| arm.uses_batches);
    if use_batches {
        // One wait for all windows, so that the compared ones follow each other directly.
        minute_with(WARM_WITHIN + (LEAD_IN + plan.window()) * arms.len() as u32).await;
    }
    for arm in arms {
        // Nodes drop unused keys from their caches while the other arms are measured.
        arm.warm_up(plan.window()).await?;
        let sample = arm.window(LEAD_IN, plan.window()).await?;
        arm.windows.push(sample);
    }
    if use_batches {
        for skep in clusters {
            quiet(skep).await?;
        }
    }
    Ok(())
}

/// Waits until the current minute has this much time left. Quota batches expire with it, and each new one needs a
/// proposal.
async fn minute_with(time: Duration) {
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let left = MINUTE.saturating_sub(Duration::from_secs(since_epoch.as_secs() % MINUTE.as_secs()));
    if left < time {
        tokio::time::sleep(left).await;
    }
}

/// Waits until unused quota batches are returned. That happens after a second, with a proposal for each, which the next
/// window should not include.
async fn quiet(skep: &Skep) -> Result<()> {
    let deadline = Instant::now() + QUIET_WITHIN;
    tokio::time::sleep(BATCHES_RETURNED_WITHIN).await;
    let mut before = NodeCounters::read(skep, ASKED).await?;
    loop {
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let now = NodeCounters::read(skep, ASKED).await?;
        let proposals = now.since(&before).proposals;
        if proposals <= QUIET {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "{proposals} proposals in {SAMPLE_INTERVAL:?}, unasked");
        before = now;
    }
}

/// Ratios of the rate and of the CPU time per operation between two arms.
fn beside(ours: &Medians, other: &Medians) -> (f64, f64) {
    (ours.per_second / other.per_second, ours.cpu_ms_per_op / other.cpu_ms_per_op)
}

/// Median over the rounds of the ratios between two arms. Windows of the same round are compared, because other load on
/// the host affects them alike.
fn in_turn(ours: &Arm, other: &Arm) -> (f64, f64) {
    let rounds = ours.windows.iter().zip(&other.windows);
    let ratios = rounds.map(|(ours, other)| beside(&one(ours), &one(other)));
    let (rates, cpu): (Vec<f64>, Vec<f64>) = ratios.unzip();
    (median(rates), median(cpu))
}

fn one(window: &Sample) -> Medians {
    Medians::of(std::slice::from_ref(window))
}

/// Records whether the rate and the CPU time are at most [`FLAT`] worse.
fn flat(claims: &mut Claims, what: &str, (rate, cpu): (f64, f64)) {
    let flat = rate >= 1.0 - FLAT && cpu <= 1.0 + FLAT;
    let seen = format!("{rate:.3}x the rate, {cpu:.3}x the CPU");
    claims.hold(&format!("{what}: flat within 10 %"), flat, &seen);
}
