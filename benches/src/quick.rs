//! A check for regressions in a few minutes: this build of skep beside a kept binary. Invariant: both builds get the
//! same requests, in turns, and a request that fails ends the run.

mod comparison;
mod contestant;
mod script;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use tokio::time::Instant;

use crate::programs;
use crate::skep::binary;
use crate::table::{line, preamble};
use comparison::{Comparison, Pair};
use contestant::Contestant;
use script::Script;

/// The commit that `benches/keep` builds by default.
const LAST_RELEASE: &str = "f48c0cdb";

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// The binary to compare with; by default that of the last release, which `benches/keep` builds
    #[arg(long, value_name = "PATH")]
    kept: Option<PathBuf>,
    /// Percent of further CPU time or memory above which the run fails
    #[arg(long, value_name = "PERCENT", default_value_t = 10)]
    limit: u32,
    /// Seconds for the run, which makes as many passes as fit, and at least one
    #[arg(long, default_value_t = 270)]
    secs: u64,
    /// Work of a round, in percent of the usual
    #[arg(long, value_name = "PERCENT", default_value_t = 100)]
    #[arg(value_parser = value_parser!(u16).range(1..=1000))]
    size: u16,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    let begin = Instant::now();
    let originals = Pair { kept: kept_binary(plan)?, this: binary()? };
    preamble("quick: three nodes of this build, and three of a kept one");
    line(&format!("kept: {}\nthis: {}", originals.kept.display(), originals.this.display()));
    // Copies are safe from a build during the run, and share their pages with no other process.
    let folder = tempfile::Builder::new().prefix("skep-bench-").tempdir()?;
    let binaries = Pair {
        kept: copy(&originals.kept, folder.path().join("kept"))?,
        this: copy(&originals.this, folder.path().join("this"))?,
    };
    let script = Script::new(plan.size.into())?;
    let mut comparison = Comparison::default();
    for number in 1.. {
        let since = Instant::now();
        pass(&binaries, &script, &mut comparison).await?;
        line(&format!("pass {number} ended after {} s", begin.elapsed().as_secs()));
        if begin.elapsed() + since.elapsed() > Duration::from_secs(plan.secs) {
            break;
        }
    }
    comparison.print(plan.limit);
    comparison.judge(plan.limit)
}

fn kept_binary(plan: &Plan) -> Result<PathBuf> {
    let path = match &plan.kept {
        Some(path) => path.clone(),
        None => programs::target_directory()?.join(format!("kept/skep-{LAST_RELEASE}")),
    };
    ensure!(
        path.is_file(),
        "{} is missing: build it with benches/keep, or name another binary with --kept",
        path.display()
    );
    Ok(path)
}

fn copy(from: &Path, to: PathBuf) -> Result<PathBuf> {
    std::fs::copy(from, &to).with_context(|| format!("cannot copy {}", from.display()))?;
    Ok(to)
}

/// Measures each work in the order kept, this, this, kept, which cancels a steady change in the speed of the host. The
/// clusters are new, because a process may stay a little faster than another of the same binary.
async fn pass(binaries: &Pair<PathBuf>, script: &Script, results: &mut Comparison) -> Result<()> {
    let (kept, this) = tokio::try_join!(
        Box::pin(Contestant::start("the kept build", &binaries.kept)),
        Box::pin(Contestant::start("this build", &binaries.this)),
    )?;
    results.add_memory(Pair { kept: kept.idle_mib, this: this.idle_mib });
    tokio::try_join!(Box::pin(kept.prepare(script)), Box::pin(this.prepare(script)))?;
    let [first_round, second_round] = &script.rounds;
    for step in first_round {
        let kept = kept.measure(step).await?;
        let this = this.measure(step).await?;
        results.add_work(step.work, Pair { kept, this });
    }
    for step in second_round {
        let this = this.measure(step).await?;
        let kept = kept.measure(step).await?;
        results.add_work(step.work, Pair { kept, this });
    }
    kept.stop().await?;
    this.stop().await
}

#[cfg(test)]
mod tests {
    use super::LAST_RELEASE;

    #[test]
    fn the_script_keeps_the_same_release_by_default() {
        assert!(include_str!("../keep").contains(&format!("\nlast_release={LAST_RELEASE}\n")));
    }
}
