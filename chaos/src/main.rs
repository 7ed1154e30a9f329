//! Fault injection for real clusters: kills, partitions and damages nodes under load, then checks that all acknowledged
//! writes are there. A failed check ends the run and keeps its logs.

mod audit;
mod checks;
mod disks;
mod fake_clocks;
mod history;
mod live;
mod pager;
mod proxies;
mod report;
mod scenarios;
mod sites;
mod trace;
mod workloads;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, anyhow};
use clap::{Parser, Subcommand};
use launch::signals::stop_requested;

use report::Report;
use scenarios::{
    Run, concurrency, crash_all, crash_one, damage, events, fair, fsync_order, give_way, greedy,
    grow, job_owner, lasting, month, move_kills, nights, once, partition, power_cut, rate, regions,
    restart_all, revoke, rolling, uneven,
};

/// Number of rounds for CI, which has only minutes.
const SHORT: Rounds = Rounds {
    crash_one: 6,
    crash_all: 2,
    restart_all: 5,
    damage: 1,
    partition: 2,
    one_way: 1,
    bad_disk: 1,
    power_cut: 1,
    lasting: lasting::Size { failed_starts: 0, clock_faults: 1, wrong_s: 0 },
    job_owner: 1,
    rate_s: 8,
    month_units: 1_000,
    revoke: 40,
    once: 10,
    concurrency_s: 6,
    events: 10,
    uneven_s: 20,
    fair: Fair { tasks: 4_000, secs: 20 },
    // Left out: it takes minutes, and its time limits need an optimised build.
    members: None,
};
/// Seconds of load after each change of the number of nodes.
const GROW_S: u64 = 60;
/// Load of the fairness scenario.
const FAIR: Fair = Fair { tasks: 100_000, secs: 60 };
/// Number of replica moves in which nodes are killed.
const MOVE_KILLS: u32 = move_kills::ROUNDS;
/// Number of promotions after a region was cut off.
const REGION_ROUNDS: u32 = 20;
/// Number of rounds that a release must pass.
const FULL: Rounds = Rounds {
    crash_one: 100,
    crash_all: 20,
    restart_all: 200,
    damage: 20,
    partition: 20,
    one_way: give_way::CUTS,
    bad_disk: give_way::DISKS,
    power_cut: 10,
    lasting: lasting::Size {
        failed_starts: 1_000,
        clock_faults: lasting::CLOCK_FAULTS,
        wrong_s: 600,
    },
    job_owner: 20,
    rate_s: 60,
    month_units: 10_000,
    revoke: 2_000,
    once: 500,
    concurrency_s: 60,
    events: 100,
    uneven_s: 30,
    fair: FAIR,
    members: Some(Members { grow_s: GROW_S, move_kills: MOVE_KILLS }),
};

/// Kill nodes, then check that all acknowledged writes are there
#[derive(Debug, Parser)]
#[command(name = "chaos", arg_required_else_help = true)]
struct Arguments {
    /// Seed for victims, times and writes; the same seed repeats a run
    #[arg(long, global = true)]
    seed: Option<u64>,
    /// Print only summaries
    #[arg(short, long, global = true)]
    quiet: bool,
    /// Keep the directory of the cluster even if all checks passed
    #[arg(long, global = true)]
    keep: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Clone, Subcommand)]
enum Command {
    /// Kill -9 of a random node during writes on all shards
    CrashOne {
        #[arg(long, default_value_t = FULL.crash_one)]
        rounds: u32,
    },
    /// Kill -9 of all nodes at once during writes on all shards
    CrashAll {
        #[arg(long, default_value_t = FULL.crash_all)]
        rounds: u32,
    },
    /// Kill -9 of all nodes, each started again while its old process is still ending
    RestartAll {
        #[arg(long, default_value_t = FULL.restart_all)]
        rounds: u32,
    },
    /// Damage the logs of all nodes one by one, each as soon as the previous node is ready
    Damage {
        #[arg(long, default_value_t = FULL.damage)]
        rounds: u32,
    },
    /// Partition a random node from its peers during writes on all shards through every node
    Partition {
        #[arg(long, default_value_t = FULL.partition)]
        rounds: u32,
    },
    /// Cut the connections that one node opens to another: the owners give way within ten seconds
    OneWay {
        #[arg(long, default_value_t = FULL.one_way)]
        cuts: usize,
    },
    /// Stall the disk of a node, and slow one down: the owner gives way within ten seconds
    BadDisk,
    /// Cut the power of one node and of all, which drops their unsynced writes; needs root
    PowerCut {
        #[arg(long, default_value_t = FULL.power_cut)]
        rounds: u32,
    },
    /// Set clocks a year off, let starts fail, and stop for a week: documents, keys, invoices and backups stay right
    Lasting {
        #[arg(long, default_value_t = FULL.lasting.failed_starts)]
        failed_starts: u32,
        #[arg(long, default_value_t = FULL.lasting.clock_faults)]
        clock_faults: usize,
        /// Seconds for which the clocks stay wrong
        #[arg(long, default_value_t = FULL.lasting.wrong_s)]
        secs: u64,
    },
    /// Kill -9 of the owner of a job of 1,000 documents
    JobOwner {
        #[arg(long, default_value_t = FULL.job_owner)]
        rounds: u32,
    },
    /// Exceed a rate limit on all nodes during a fault: no interval may admit too many requests
    Rate {
        /// The fault to inject; all of them by default
        #[arg(long)]
        fault: Option<rate::Fault>,
        #[arg(long, default_value_t = FULL.rate_s)]
        secs: u64,
    },
    /// Spend a monthly quota and budget with 50 clients while nodes are killed: neither is exceeded
    #[command(name = "quota", alias = "month")]
    Month {
        #[arg(long, default_value_t = FULL.month_units)]
        units: u64,
    },
    /// Revoke keys, suspend and resume tenants: every node follows an acknowledged change
    Revoke {
        #[arg(long)]
        fault: Option<revoke::Fault>,
        #[arg(long, default_value_t = FULL.revoke)]
        rounds: u32,
    },
    /// Repeat requests with their Idempotency-Key after the owner was killed: each has one effect
    #[command(name = "idempotency", alias = "once")]
    Once {
        #[arg(long, default_value_t = FULL.once)]
        rounds: u32,
        /// Requests in flight at each kill
        #[arg(long, default_value_t = once::AT_ONCE)]
        at_once: u32,
    },
    /// Scan with many clients while nodes are killed: the concurrency limit of the tenant holds
    Concurrency {
        #[arg(long, default_value_t = FULL.concurrency_s)]
        secs: u64,
    },
    /// Cut event streams and resume them at other nodes while jobs run and nodes die
    Events {
        #[arg(long, default_value_t = FULL.events)]
        cuts: u32,
    },
    /// Slow down a node ten times: it gets less work; a node that hangs or dies stops no other
    #[command(name = "slow-node", alias = "uneven")]
    Uneven {
        #[arg(long, default_value_t = FULL.uneven_s)]
        secs: u64,
    },
    /// Compare a tenant with one task per second to one with a long queue: both get their share
    Fair {
        #[arg(long, default_value_t = FAIR.tasks)]
        tasks: u64,
        #[arg(long, default_value_t = FAIR.secs)]
        secs: u64,
    },
    /// Send every route its largest input as one tenant: no node ends, and a second tenant is not disturbed
    Greedy {
        #[arg(long, default_value = "quick")]
        size: greedy::Size,
    },
    /// Run 1, 3, 5 and again 3 nodes under a steady load of clients that retry once
    Grow {
        #[arg(long, default_value_t = GROW_S)]
        secs: u64,
    },
    /// Restart all nodes one by one under the same load
    Rolling,
    /// Kill nodes at every step of a replica's move
    #[command(name = "kill-during-move", alias = "move-kills")]
    MoveKills {
        #[arg(long, default_value_t = MOVE_KILLS)]
        rounds: u32,
        /// First round to run; its number selects the victim and the step
        #[arg(long, default_value_t = 0)]
        from: u32,
    },
    /// Cut off or kill a region, 80 ms from the others, and promote its standby; each round has the next seed
    Regions {
        #[arg(long, default_value = "cut")]
        fault: regions::Fault,
        #[arg(long, default_value_t = REGION_ROUNDS)]
        rounds: u32,
        /// Documents that the tenant has before the first round
        #[arg(long, default_value_t = 0)]
        documents: u32,
    },
    /// Write with and without a standby, 80 ms away; check that other regions keep nothing
    Standby,
    /// Crawl a changing site each night through outages, retries and kills: the collection follows it
    Nights {
        /// A folder whose HTML files with a `main` element are the site; a generated one by default
        #[arg(long, value_name = "FOLDER")]
        site: Option<PathBuf>,
        #[arg(long, default_value_t = nights::NIGHTS)]
        nights: u32,
    },
    /// Check with strace that a write is acknowledged only after its log records are synced
    FsyncOrder,
    /// Run the scenarios that look for lost writes, briefly
    Gate,
    /// Run the scenarios that judge rates, fairness, clocks and reaction times, briefly; they need a quiet machine
    Timing,
    /// Run both `gate` and `timing`
    Short,
    /// Run the scenarios on loopback with the number of rounds that a release must pass
    Full,
}

/// Size of each scenario in a run of all scenarios. Fields that end in `_s` are durations in seconds.
struct Rounds {
    crash_one: u32,
    crash_all: u32,
    restart_all: u32,
    damage: u32,
    partition: u32,
    one_way: usize,
    bad_disk: usize,
    power_cut: u32,
    lasting: lasting::Size,
    job_owner: u32,
    rate_s: u64,
    month_units: u64,
    revoke: u32,
    once: u32,
    concurrency_s: u64,
    events: u32,
    uneven_s: u64,
    fair: Fair,
    members: Option<Members>,
}

/// Load of the fairness scenario.
struct Fair {
    /// Queued tasks of the busy tenant.
    tasks: u64,
    /// Duration in seconds; also the number of jobs of the other tenant.
    secs: u64,
}

/// Rounds of the scenarios that add, drain and remove nodes.
struct Members {
    /// Seconds of load after each change.
    grow_s: u64,
    move_kills: u32,
}

#[tokio::main]
async fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let report = Report::new(arguments.quiet);
    let seed = arguments.seed.unwrap_or_else(rand::random);
    report.summary(&format!("seed {seed}"));
    let run = Run { seed, report, keep: arguments.keep };
    let outcome = tokio::select! {
        outcome = run_scenario(&run, arguments.command) => outcome,
        // Dropping the scenario ends the processes that it started.
        signal = stop_requested() => match signal {
            Ok(signal) => Err(anyhow!("ended by {signal}")),
            Err(error) => Err(error.into()),
        },
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report.summary(&format!("FAILED (seed {seed}): {error:#}"));
            ExitCode::FAILURE
        }
    }
}

async fn run_scenario(run: &Run, command: Command) -> Result<()> {
    match command {
        Command::CrashOne { rounds } => crash_one::run(run, rounds).await,
        Command::CrashAll { rounds } => crash_all::run(run, rounds).await,
        Command::RestartAll { rounds } => restart_all::run(run, rounds).await,
        Command::Damage { rounds } => damage::run(run, rounds).await,
        Command::Partition { rounds } => partition::run(run, rounds).await,
        Command::OneWay { cuts } => give_way::run_cuts(run, cuts).await,
        Command::BadDisk => give_way::run_disks(run, FULL.bad_disk).await,
        Command::PowerCut { rounds } => power_cut::run(run, rounds).await,
        Command::Lasting { failed_starts, clock_faults, secs } => {
            lasting::run(run, lasting::Size { failed_starts, clock_faults, wrong_s: secs }).await
        }
        Command::JobOwner { rounds } => job_owner::run(run, rounds).await,
        Command::Rate { fault, secs } => rate::run(run, fault, secs).await,
        Command::Month { units } => month::run(run, units).await,
        Command::Revoke { fault, rounds } => revoke::run(run, fault, rounds).await,
        Command::Once { rounds, at_once } => once::run(run, rounds, at_once).await,
        Command::Concurrency { secs } => concurrency::run(run, secs).await,
        Command::Events { cuts } => events::run(run, cuts).await,
        Command::Uneven { secs } => uneven::run(run, secs).await,
        Command::Fair { tasks, secs } => fair::run(run, tasks, secs).await,
        Command::Greedy { size } => greedy::run(run, size).await,
        Command::Grow { secs } => grow::run(run, secs).await,
        Command::Rolling => rolling::run(run).await,
        Command::MoveKills { rounds, from } => move_kills::run(run, from..from + rounds).await,
        Command::Regions { fault, rounds, documents } => {
            regions::run(run, fault, rounds, documents).await
        }
        Command::Standby => regions::standby::run(run).await,
        Command::Nights { site, nights } => {
            Box::pin(nights::run(run, site.as_deref(), nights)).await
        }
        Command::FsyncOrder => fsync_order::run(run).await,
        Command::Gate => lost_writes(run, &SHORT).await,
        Command::Timing | Command::Short => {
            if matches!(command, Command::Short) {
                lost_writes(run, &SHORT).await?;
            }
            timing(run, &SHORT).await?;
            lasting::run(run, SHORT.lasting).await
        }
        // The clocks stay wrong for an hour in all, so the other scenarios run meanwhile.
        Command::Full => {
            let lasting = Box::pin(lasting::run(run, FULL.lasting));
            let others = Box::pin(async {
                lost_writes(run, &FULL).await?;
                timing(run, &FULL).await
            });
            tokio::try_join!(lasting, others).map(drop)
        }
    }
}

/// The scenarios that look for lost writes.
async fn lost_writes(run: &Run, rounds: &Rounds) -> Result<()> {
    crash_one::run(run, rounds.crash_one).await?;
    crash_all::run(run, rounds.crash_all).await?;
    restart_all::run(run, rounds.restart_all).await?;
    damage::run(run, rounds.damage).await?;
    partition::run(run, rounds.partition).await?;
    power_cut::run(run, rounds.power_cut).await?;
    job_owner::run(run, rounds.job_owner).await?;
    once::run(run, rounds.once, once::AT_ONCE).await?;
    fsync_order::run(run).await
}

/// The other scenarios on loopback, but for `lasting`.
async fn timing(run: &Run, rounds: &Rounds) -> Result<()> {
    give_way::run_cuts(run, rounds.one_way).await?;
    give_way::run_disks(run, rounds.bad_disk).await?;
    rate::run(run, None, rounds.rate_s).await?;
    month::run(run, rounds.month_units).await?;
    revoke::run(run, None, rounds.revoke).await?;
    concurrency::run(run, rounds.concurrency_s).await?;
    events::run(run, rounds.events).await?;
    uneven::run(run, rounds.uneven_s).await?;
    fair::run(run, rounds.fair.tasks, rounds.fair.secs).await?;
    if let Some(Members { grow_s, move_kills }) = rounds.members {
        grow::run(run, grow_s).await?;
        rolling::run(run).await?;
        move_kills::run(run, 0..move_kills).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::Arguments;

    #[test]
    fn a_renamed_scenario_runs_under_its_earlier_name() {
        for (earlier, name) in [
            ("month", "quota"),
            ("move-kills", "kill-during-move"),
            ("once", "idempotency"),
            ("uneven", "slow-node"),
        ] {
            let matches = Arguments::command().try_get_matches_from(["chaos", earlier]).unwrap();
            assert_eq!(matches.subcommand_name(), Some(name));
        }
    }
}
