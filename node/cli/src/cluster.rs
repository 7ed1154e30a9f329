//! `skep cluster`: show and change the cluster, through one of its nodes.

use client::cluster::{NodeChange, Plan};
use futures::future::LocalBoxFuture;

use crate::Context;
use crate::failure::{Exit, Failure};
use crate::output::Output;

mod backup;
mod certificates;
mod encryption;
mod events;
pub mod problems;
mod rolling;
mod status;
mod token;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show problems, then nodes and shards with their leaders, replicas and moves
    Status,
    /// Show the newest events: nodes that went down or came back, shards that changed owners, replicas that moved
    Events(events::Args),
    /// Make a token with which one more node can join
    Token(token::Args),
    /// Drain a node: move leadership and new work away from it; its replicas stay
    Drain {
        /// The node, such as n2
        #[arg(id = "which", value_name = "NODE")]
        node: String,
    },
    /// End the drain of a node
    Undrain {
        /// The node, such as n2
        #[arg(id = "which", value_name = "NODE")]
        node: String,
    },
    /// Move all replicas away from a node, then remove it from the cluster; its process ends
    Remove {
        /// The node, such as n2
        #[arg(id = "which", value_name = "NODE")]
        node: String,
    },
    /// Transfer the leadership of a shard to another node
    Transfer {
        /// The shard; 0 is the meta group
        shard: String,
        /// The new leader, such as n2
        #[arg(long, env = "SKEP_TO", value_name = "NODE")]
        to: String,
    },
    /// Balance replicas and leaders over the nodes, and forget manual transfers
    Rebalance {
        /// Only show the changes
        #[arg(long, env = "SKEP_DRY_RUN")]
        dry_run: bool,
    },
    /// Back up the whole cluster to the location in its settings
    Backup(backup::Args),
    /// List the newest backups
    Backups,
    /// Let a restored cluster send webhooks and run schedules, and confirm a jump of the clocks
    Resume,
    /// Show the root key of each node, its unencrypted bytes and its last periodic erasing
    Encryption,
    /// Encrypt the data of a tenant with a new key, or wrap all keys with the root key again
    RotateKeys(encryption::Args),
    /// Give every node a new TLS key and the cluster a new certificate authority
    RotateCertificates(certificates::Args),
    /// Show the newest rotation of the certificates
    Certificates,
    /// Restart the nodes gracefully, each with its own command
    Restart {
        /// One after the other, each when the whole cluster is healthy again
        #[arg(long, env = "SKEP_ROLLING", required = true)]
        rolling: bool,
    },
}

/// Runs a command. The future is boxed here, because the binary would otherwise compile it.
pub fn run(command: Command, context: &Context) -> LocalBoxFuture<'_, Result<(), Failure>> {
    Box::pin(dispatch(command, context))
}

async fn dispatch(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Status => {
            let view = client.json(client::Call::get("/admin/v1/cluster")).await?;
            output.detail(&format!("{:?}", view.meta));
            status::show(&view.body, &client, output).await
        }
        Command::Events(args) => events::run(args, &client, output).await,
        Command::Token(args) => token::run(&args, context).await,
        Command::Drain { node } => changed(&client.drain_node(&node).await?.body, output),
        Command::Undrain { node } => changed(&client.undrain_node(&node).await?.body, output),
        Command::Remove { node } => changed(&client.remove_node(&node).await?.body, output),
        Command::Transfer { shard, to } => {
            let transfer = client.transfer_shard(&shard, &to).await?.body;
            if output.is_json() {
                return Ok(output.json(&transfer)?);
            }
            Ok(output.line(&format!("shard {} goes to {}", transfer.shard, transfer.to))?)
        }
        Command::Rebalance { dry_run: true } => {
            planned(&client.plan_of_placement().await?.body, output)
        }
        Command::Rebalance { dry_run: false } => planned(&client.rebalance().await?.body, output),
        Command::Backup(args) => backup::begin(&args, &client, output).await,
        Command::Backups => backup::list(&client, output).await,
        Command::Resume => backup::resume(&client, output).await,
        Command::Encryption => encryption::show(&client, output).await,
        Command::RotateKeys(args) => encryption::rotate(&args, &client, output).await,
        Command::RotateCertificates(args) => certificates::rotate(&args, &client, output).await,
        Command::Certificates => certificates::show(&client, output).await,
        Command::Restart { rolling: true } => rolling::run(context).await,
        Command::Restart { rolling: false } => {
            Err(Failure::new(Exit::Usage, "only a rolling restart keeps the cluster available"))
        }
    }
}

fn changed(change: &NodeChange, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(change)?);
    }
    Ok(output.line(&format!("{} is {}", change.id, change.state))?)
}

fn planned(plan: &Plan, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(plan)?);
    }
    if plan.changes.is_empty() {
        return Ok(output.line("nothing to do")?);
    }
    let row = |change: &client::cluster::PlannedChange| {
        vec![change.shard.clone().unwrap_or_default(), change.change.clone(), change.node.clone()]
    };
    Ok(output.table(&["SHARD", "CHANGE", "NODE"], plan.changes.iter().map(row).collect())?)
}
