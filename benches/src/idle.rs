//! Cost of idle nodes: CPU time, memory with the model loaded, and the time from the start of a node until it is ready.

use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use formats::process::memory;
use tokio::time::Instant;

use crate::claims::Claims;
use crate::cpu;
use crate::sample::median;
use crate::skep::{Skep, binary};
use crate::table::{Table, line, preamble};

/// Limit for all nodes together, in milliseconds per second: 3 % of one core.
const CPU_MS_MAX: f64 = 30.0;
const PSS_MIB_MAX: f64 = 400.0;
const START_S_MAX: f64 = 0.3;
/// After this time the checkpoints contain everything that was written when the cluster was formed.
const SETTLES: Duration = Duration::from_secs(75);
const READY_WITHIN: Duration = Duration::from_secs(30);

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Seconds of each of three measurements of the CPU time
    #[arg(long, default_value_t = 20)]
    secs: u64,
    /// Starts of a node after a clean stop
    #[arg(long, default_value_t = 7)]
    starts: usize,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("idle: three nodes that nobody asks anything of");
    line(&format!("the binary: {} MB", binary()?.metadata()?.len() / 1_000_000));
    let mut skep = Skep::start().await?;
    tokio::time::sleep(SETTLES).await;
    let mut table = Table::new(&["look", "CPU-ms a second", "PSS MiB"]);
    let (mut times, mut sizes) = (Vec::new(), Vec::new());
    for look in 1..=3 {
        let (pids, begin) = (skep.pids(), Instant::now());
        let before = cpu::used_ms(&pids)?;
        tokio::time::sleep(Duration::from_secs(plan.secs)).await;
        times.push((cpu::used_ms(&pids)? - before) / begin.elapsed().as_secs_f64());
        sizes.push(pss_mib(&pids)?);
        let figures = [times[look - 1], sizes[look - 1]].map(|figure| format!("{figure:.1}"));
        table.row([vec![look.to_string()], figures.to_vec()].concat());
    }
    table.print();
    let mut resident = 0_u64;
    for pid in skep.pids() {
        resident += memory(pid, "VmRSS:")?;
    }
    line(&format!("resident, with shared pages in each node: {} MB", resident / 1_000_000));
    let starts = starts(&mut skep, plan.starts).await?;
    line(&format!(
        "seconds from each start of a node to its first answer that it is ready: {starts:.3?}"
    ));

    let mut claims = Claims::default();
    let (time, size, start) = (median(times), median(sizes), median(starts));
    claims.hold("at most 3 % of one core", time <= CPU_MS_MAX, &format!("{:.2} %", time / 10.0));
    claims.hold("at most 400 MiB", size <= PSS_MIB_MAX, &format!("{size:.0} MiB"));
    claims.hold("serves 0.3 s after its start", start <= START_S_MAX, &format!("{start:.3} s"));
    skep.stop().await?;
    claims.judge()
}

/// Stops and starts the nodes in turn, while the others run.
async fn starts(skep: &mut Skep, count: usize) -> Result<Vec<f64>> {
    let mut times = Vec::new();
    for start in 0..count {
        let node = start % skep.nodes();
        skep.end(node).await?;
        skep.wait_led().await?;
        cpu::settle("the others", &skep.pids()).await?;
        let begin = Instant::now();
        skep.start_again(node)?;
        skep.wait_ready(node, READY_WITHIN).await?;
        times.push(begin.elapsed().as_secs_f64());
        skep.wait_spread().await?;
    }
    Ok(times)
}

/// Memory of the processes. Pages that several of them share count once.
pub(crate) fn pss_mib(pids: &[u32]) -> Result<f64> {
    let mut kib = 0;
    for pid in pids {
        let path = format!("/proc/{pid}/smaps_rollup");
        let sizes =
            std::fs::read_to_string(&path).with_context(|| format!("{path}: has it ended?"))?;
        kib += pss_kib(&sizes).with_context(|| format!("{path} has no Pss"))?;
    }
    Ok(kib as f64 / 1024.0)
}

fn pss_kib(sizes: &str) -> Option<u64> {
    let line = sizes.lines().find_map(|line| line.strip_prefix("Pss:"))?;
    line.trim().strip_suffix("kB")?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::pss_kib;

    #[test]
    fn the_share_of_a_process_is_read_in_kib() {
        assert_eq!(pss_kib("Rss:    9 kB\nPss:     1234 kB\nPss_Dirty: 1 kB\n"), Some(1234));
        assert_eq!(pss_kib("Rss:    9 kB\n"), None);
    }
}
