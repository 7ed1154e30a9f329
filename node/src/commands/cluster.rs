//! `skep cluster`: the commands of the crate `cli`, those for regions, and those that work on the files of stopped nodes.

use cli::Context;
use cli::failure::Failure;

use super::{readmit, recover, regions, restore};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    #[command(flatten)]
    Online(cli::cluster::Command),
    #[command(flatten)]
    Regions(regions::Command),
    /// Restore a backup into the data directory of the first node of a new cluster, or one tenant from it.
    Restore(restore::Args),
    /// Recover shards that have lost most of their replicas for good, on stopped nodes. Offline.
    Recover(recover::Args),
    /// Let a node in again that the cluster refuses after many failed starts. Offline.
    Readmit(readmit::Args),
}

pub(super) async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    match command {
        Command::Online(command) => cli::cluster::run(command, context).await,
        Command::Regions(command) => regions::run(command, context).await,
        Command::Restore(args) => Box::pin(restore::run(args, context)).await,
        Command::Recover(args) => recover::run(args, context.output).await,
        Command::Readmit(args) => readmit::run(args, context.output).await,
    }
}
