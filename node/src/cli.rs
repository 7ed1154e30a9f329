//! The command line: one binary with subcommands. This file lists them; each one has a file of its own.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use client::{Client, Credential, Tls};
use inference::worker;

pub mod config;
pub mod demo;
mod documents;
pub mod failure;
pub mod launch;
pub mod output;
mod search;
pub mod serve;
pub mod signals;

mod analysis;
mod audit;
mod cluster;
mod completions;
mod dataset;
mod dev;
mod doctor;
mod extract;
mod file;
mod init;
mod input;
mod job;
mod key;
mod limits;
mod mbom;
mod model;
mod operator_key;
mod outbox;
mod plan;
mod quarantine;
mod scan;
mod schedule;
mod settings;
mod tenant;
mod terms;
#[cfg(test)]
mod tests;
mod usage;
mod user;
pub(crate) mod variables;
mod watch;
mod webhook;
mod windows;

use failure::{Exit, Failure};
use output::{Format, Output};

/// The node that commands talk to by default.
const NODE: &str = "http://127.0.0.1:7700";

/// The longest file with a key.
const KEY_BYTES_MAX: u64 = 64 << 10;

/// The longest file with certificates: the authorities of a system take a quarter of it.
const CERTIFICATES_BYTES_MAX: u64 = 1 << 20;

/// A document firewall as one binary: tenants, jobs, inference, usage, replicated.
#[derive(Debug, Parser)]
#[command(name = "skep", version, propagate_version = true, arg_required_else_help = true)]
pub struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Args)]
struct Global {
    /// How results are printed [default: a table on a terminal, else JSON]
    #[arg(short, long, global = true, env = "SKEP_OUTPUT", value_name = "FORMAT")]
    output: Option<Format>,
    /// A node to talk to, `http://127.0.0.1:7700` if none is named; several, separated by commas,
    /// are tried in turn
    #[arg(
        long,
        global = true,
        visible_alias = "url",
        env = "SKEP_NODE",
        value_name = "URL",
        value_delimiter = ','
    )]
    node: Vec<String>,
    /// A file that holds the key, `-` for stdin; without it the variable `SKEP_KEY` is used
    #[arg(long, global = true, env = "SKEP_KEY_FILE", value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// A PEM file with the authorities that sign certificates of nodes [default: those of the system]
    #[arg(long, global = true, env = "SKEP_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// A PEM file with a client certificate and its key, for nodes that need one
    #[arg(long, global = true, env = "SKEP_CLIENT_CERT", value_name = "FILE")]
    client_cert: Option<PathBuf>,
    /// The tenant that an operator's key acts for
    #[arg(long, global = true, env = "SKEP_TENANT", value_name = "ID")]
    tenant: Option<String>,
    /// Print results only
    #[arg(short, long, global = true, env = "SKEP_QUIET")]
    quiet: bool,
    /// Print more details on stderr
    #[arg(short, long, global = true, env = "SKEP_VERBOSE", overrides_with = "verbose")]
    verbose: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a local cluster of real processes
    Dev(dev::Args),
    /// Run a node
    Serve(serve::Args),
    /// Make the first operator key, once, on the node's own machine
    Init,
    /// Scan files or stdin
    Scan(scan::Args),
    /// Upload files, list and delete them
    #[command(subcommand)]
    File(file::Command),
    /// Review the quarantined documents of a job
    #[command(subcommand)]
    Quarantine(quarantine::Command),
    /// Submit jobs and read their results
    #[command(subcommand)]
    Job(job::Command),
    /// List and retry callbacks that have not been delivered
    #[command(subcommand)]
    Outbox(outbox::Command),
    /// Print the main content of a page or a file
    Extract(extract::ExtractArgs),
    /// Crawl a site, as a job
    Crawl(extract::CrawlArgs),
    /// Find anomalies in numbers and threats in events
    #[command(subcommand)]
    Analysis(analysis::Command),
    /// Submit jobs by a cron expression or at an interval
    #[command(subcommand)]
    Schedule(schedule::Command),
    /// Watch pages for changes
    #[command(subcommand)]
    Watch(watch::Command),
    /// Manage webhooks and their deliveries
    #[command(subcommand)]
    Webhook(webhook::Command),
    /// Manage the catalogue of data sets
    #[command(subcommand)]
    Dataset(dataset::Command),
    /// Import, read, change and search documents
    #[command(subcommand, alias = "document")]
    Documents(documents::Command),
    #[command(flatten)]
    Search(search::Command),
    /// Sign and verify manifests of approved batches
    #[command(subcommand)]
    Mbom(mbom::Command),
    /// Manage tenants (operator)
    #[command(subcommand)]
    Tenant(tenant::Command),
    /// Manage users and issue their tokens
    #[command(subcommand)]
    User(user::Command),
    /// Manage keys
    #[command(subcommand)]
    Key(key::Command),
    /// Manage operator keys and their rights (operator)
    #[command(subcommand)]
    OperatorKey(operator_key::Command),
    /// Show whose key this is and what it may do
    Whoami,
    /// Manage plans (operator)
    #[command(subcommand)]
    Plan(plan::Command),
    /// Show the limits of a key, and explain them
    Limits(limits::Args),
    /// Show the usage of a tenant
    Usage(usage::Args),
    /// List, export and verify the audit of a tenant or of the cluster
    #[command(subcommand)]
    Audit(audit::Command),
    /// Look at the cluster and change it (operator)
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Check this machine, a data directory and the cluster
    Doctor(doctor::Args),
    /// Manage models (operator), and evaluate detectors
    #[command(subcommand)]
    Model(model::Command),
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

/// The global flags and the output, for every command.
pub(crate) struct Context {
    global: Global,
    output: Output,
}

/// Runs the command of this process and reports how it ended.
///
/// This function is not async for its callers: the binary would compile all futures of this crate again.
#[tokio::main]
pub async fn main() -> ExitCode {
    let cli = Cli::read();
    let Global { output, quiet, verbose, .. } = cli.global;
    let output = Output::new(output, quiet, verbose);
    let context = Context { global: cli.global, output };
    match dispatch(cli.command, &context).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

async fn dispatch(command: Command, context: &Context) -> Result<(), Failure> {
    match command {
        Command::Dev(args) => dev::run(args, context.output).await,
        Command::Serve(args) => serve::run(args).await,
        Command::Init => init::run(context).await,
        Command::Scan(args) => scan::run(args, context).await,
        Command::File(command) => file::run(command, context).await,
        Command::Quarantine(command) => quarantine::run(command, context).await,
        Command::Job(command) => job::run(command, context).await,
        Command::Extract(args) => extract::extract(args, context).await,
        Command::Crawl(args) => extract::crawl(args, context).await,
        Command::Dataset(command) => dataset::run(command, context).await,
        Command::Outbox(command) => outbox::run(command, context).await,
        Command::Analysis(command) => analysis::run(command, context).await,
        Command::Schedule(command) => schedule::run(command, context).await,
        Command::Watch(command) => watch::run(command, context).await,
        Command::Webhook(command) => webhook::run(command, context).await,
        Command::User(command) => user::run(command, context).await,
        Command::Documents(command) => documents::run(command, context).await,
        Command::Search(command) => search::run(command, context).await,
        Command::Mbom(command) => mbom::run(command, context).await,
        Command::Tenant(command) => tenant::run(command, context).await,
        Command::Key(command) => key::run(command, context).await,
        Command::OperatorKey(command) => operator_key::run(command, context).await,
        Command::Whoami => operator_key::whoami(context).await,
        Command::Plan(command) => plan::run(command, context).await,
        Command::Limits(args) => limits::run(args, context).await,
        Command::Usage(args) => usage::run(args, context).await,
        Command::Audit(command) => audit::run(command, context).await,
        Command::Cluster(command) => cluster::run(command, context).await,
        Command::Doctor(args) => doctor::run(args, context).await,
        Command::Model(command) => model::run(command, context).await,
        // Blocks this thread, because the process has no other work.
        Command::ModelWorker => worker::run().map_err(|error| Failure::failed(error.to_string())),
        Command::ParserWorker => Ok(formats::worker::run()?),
        Command::Demo(command) => demo::run(command, context.output).await,
        Command::Config(command) => config::run(command, context.output),
        Command::Completions(args) => completions::run(&args, context.output),
    }
}

impl Context {
    /// Whether the caller has named nodes to talk to.
    fn names_nodes(&self) -> bool {
        !self.global.node.is_empty()
    }

    fn nodes(&self) -> Vec<String> {
        if self.names_nodes() { self.global.node.clone() } else { vec![NODE.to_owned()] }
    }

    /// A client with the key of the caller.
    fn client(&self) -> Result<Client, Failure> {
        let key = self.key()?.ok_or_else(|| {
            Failure::new(Exit::Authentication, "no key is given")
                .with_hint("give a key with SKEP_KEY or --key-file")
        })?;
        let client = self.connect(self.nodes(), Credential::key(key))?;
        match &self.global.tenant {
            Some(tenant) => Ok(client.for_tenant(tenant)?),
            None => Ok(client),
        }
    }

    /// A client of one node with the key of the caller.
    fn client_of(&self, url: &str) -> Result<Client, Failure> {
        let key = self.key()?.map_or_else(Credential::none, Credential::key);
        self.connect(vec![url.to_owned()], key)
    }

    /// A client for the routes that take no key.
    fn anonymous(&self) -> Result<Client, Failure> {
        self.connect(self.nodes(), Credential::none())
    }

    fn connect(&self, nodes: Vec<String>, credential: Credential) -> Result<Client, Failure> {
        let read = |file: &Option<PathBuf>| {
            let Some(file) = file else { return Ok(None) };
            let failed = |error| format!("{}: {error}", file.display());
            let text = input::text(file, CERTIFICATES_BYTES_MAX, self.output).map_err(failed);
            text.map(Some).map_err(|message| Failure::new(Exit::Usage, message))
        };
        let mut tls = Tls::default();
        if let Some(pem) = read(&self.global.ca)? {
            tls = tls.with_authorities(pem);
        }
        if let Some(pem) = read(&self.global.client_cert)? {
            tls = tls.with_certificate(pem);
        }
        Ok(Client::with_tls(nodes, credential, &tls)?)
    }

    /// The key of the caller. It is never an argument, because every user of a machine can read the command line.
    fn key(&self) -> Result<Option<String>, Failure> {
        let text = match &self.global.key_file {
            Some(path) => Some(input::text(path, KEY_BYTES_MAX, self.output).map_err(|error| {
                let message = format!("key file {}: {error}", path.display());
                Failure::new(Exit::Authentication, message)
            })?),
            None => std::env::var("SKEP_KEY").ok(),
        };
        Ok(text.map(|text| text.trim().to_owned()).filter(|key| !key.is_empty()))
    }
}
