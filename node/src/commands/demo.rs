//! `skep demo`: scripted demonstrations on a temporary cluster of real processes. Each step checks its
//! result and prints a figure; the first failure ends the run.

mod failover;
mod final_steps;
mod progress;
mod regions;
mod steps;
mod tour;

use std::io;
use std::path::PathBuf;

use cli::failure::{Exit, Failure};
use cli::output::Output;
use launch::signals::stop_requested;
use launch::{Cluster, LocalCertificate, Spec, free_ports};

use crate::commands::launched::not_launched;
use progress::StepPrinter;
use steps::Stage;

const NODES: usize = 3;
// With 3 nodes, a job of 1,000 documents then takes about 7 s on any machine, long enough to kill its owner in the
// middle.
const SLOTS: u32 = 2;
const DELAY_MS: u32 = 40;

#[derive(Debug, Clone, Copy, clap::Subcommand)]
pub(super) enum Command {
    /// All steps: tenant, scans, a job, the loss of its owner, restarts
    Tour(Args),
    /// Only the failover: kill the owner of a job and check that nothing is lost or billed twice
    Failover(Args),
    /// A tenant in a region with a standby: kill the region, promote the standby, and return
    Regions(Args),
}

#[derive(Debug, Clone, Copy, clap::Args)]
pub(super) struct Args {
    /// Use HTTPS, with a certificate that is made for this machine
    #[arg(long, env = "SKEP_TLS")]
    tls: bool,
}

pub(super) async fn run(command: Command, output: Output) -> Result<(), Failure> {
    let directory = directory();
    let (Command::Tour(args) | Command::Failover(args) | Command::Regions(args)) = command;
    let mut spec = spec(directory.clone())?;
    if matches!(command, Command::Regions(_)) {
        spec.ports = free_ports(regions::LAYOUT.len()).map_err(not_launched)?;
        spec.arguments = regions::LAYOUT.map(launch::regions::arguments).to_vec();
    }
    if args.tls {
        spec.settings.push(
            LocalCertificate::in_directory(&directory.join("tls")).map_err(not_launched)?.setting(),
        );
    }
    let mut stage = Stage::new(Cluster::open(spec).map_err(not_launched)?);
    let mut steps = StepPrinter::new(output);
    let done = tokio::select! {
        done = run_story(command, &mut steps, &mut stage) => done,
        signal = stop_requested() => Err(stopped(signal)),
    };
    stage.cluster.kill_all().await.map_err(not_launched)?;
    match done {
        Ok(()) => {
            steps.close()?;
            Ok(std::fs::remove_dir_all(&directory)?)
        }
        Err(failure) => {
            output.note(&format!("logs are kept in {}", directory.display()));
            Err(failure)
        }
    }
}

async fn run_story(
    command: Command,
    steps: &mut StepPrinter,
    stage: &mut Stage,
) -> Result<(), Failure> {
    match command {
        Command::Tour(_) => tour::run(steps, stage).await,
        Command::Failover(_) => failover::run(steps, stage).await,
        Command::Regions(_) => regions::run(steps, stage).await,
    }
}

fn stopped(signal: io::Result<&'static str>) -> Failure {
    match signal {
        Ok(signal) => Failure::new(Exit::Failed, format!("stopped by {signal}")),
        Err(error) => error.into(),
    }
}

fn directory() -> PathBuf {
    std::env::temp_dir().join(format!("skep-demo-{}", client::new_idempotency_key()))
}

fn spec(directory: PathBuf) -> Result<Spec, Failure> {
    Ok(Spec {
        binary: std::env::current_exe()?,
        directory,
        ports: free_ports(NODES).map_err(not_launched)?,
        settings: vec![
            format!("inference.slots={SLOTS}"),
            format!("inference.delay_ms={DELAY_MS}"),
        ],
        arguments: Vec::new(),
        hosts: Vec::new(),
        flag_variables: super::variables::of_flags(),
        own_groups: true,
        outlive: false,
    })
}
