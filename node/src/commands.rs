//! The command table. Commands that run nodes or work on their files are here; all others are in the crate `cli`.

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use cli::failure::Failure;
use cli::{Context, Global};
use inference::worker;

mod cluster;
mod completions;
mod config;
mod demo;
mod dev;
mod doctor;
mod help;
mod launched;
mod readmit;
mod recover;
mod regions;
mod rendering;
mod restore;
mod serve;
mod settings;
#[cfg(test)]
mod tests;
mod variables;

/// The back end of a multi-tenant document platform, in one binary.
#[derive(Debug, Parser)]
#[command(name = "skep", version, propagate_version = true, arg_required_else_help = true)]
pub struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a local cluster of real processes
    Dev(dev::Args),
    /// Run a node
    Serve(serve::Args),
    /// Run the scripts of web pages for a node
    Renderer(rendering::Args),
    #[command(flatten)]
    Client(cli::commands::Command),
    /// Look at the cluster and change it (operator)
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Check this machine, a data directory and the cluster
    Doctor(doctor::Args),
    /// Run scripted demonstrations on a temporary cluster
    #[command(subcommand)]
    Demo(demo::Command),
    /// Show or check the configuration
    #[command(subcommand)]
    Config(config::Command),
    /// Run an uploaded model; nodes start this process
    #[command(hide = true)]
    ModelWorker,
    /// Read files within limits; nodes and commands start this process
    #[command(hide = true, name = formats::process::SUBCOMMAND)]
    ParserWorker,
    /// Print a completion script
    Completions(completions::Args),
}

/// Runs the command of this process and reports how it ended.
///
/// This function is not async for its callers: the binary would compile all futures of this crate again.
#[tokio::main]
pub async fn main() -> ExitCode {
    let cli = Cli::read();
    let context = Context::new(cli.global);
    match Box::pin(dispatch(cli.command, &context)).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

async fn dispatch(command: Command, context: &Context) -> Result<(), Failure> {
    match command {
        Command::Dev(args) => dev::run(args, context.output).await,
        Command::Serve(args) => serve::run(args).await,
        Command::Renderer(args) => rendering::run(args, context).await,
        Command::Client(command) => cli::commands::run(command, context).await,
        Command::Cluster(command) => cluster::run(command, &context.for_operator()).await,
        Command::Doctor(args) => doctor::run(args, &context.for_operator()).await,
        // Blocks this thread, because the process has no other work.
        Command::ModelWorker => worker::run().map_err(|error| Failure::failed(error.to_string())),
        Command::ParserWorker => Ok(formats::worker::run()?),
        Command::Demo(command) => demo::run(command, context.output).await,
        Command::Config(command) => config::run(command, context.output),
        Command::Completions(args) => completions::run(&args, context.output),
    }
}
