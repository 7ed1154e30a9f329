//! The table of the commands in this crate. The binary adds it to its own.

use futures::TryFutureExt as _;
use futures::future::LocalBoxFuture;

use crate::failure::Failure;
use crate::{
    Context, account, analysis, anonymize, audit, billing, books, collection, dataset, documents,
    email, erasure, events, export, extract, feedback, file, group, incident, init, job, key,
    limits, mbom, mcp, model, operator_key, outbox, password, pipeline, plan, proxy, quarantine,
    role, scan, schedule, search, second_factor, session, sign_in_rules, sso, tenant, usage, user,
    watch, webhook,
};

// A doc comment here would replace the description of the binary.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Make the first operator key, once, on the node's own machine
    Init(init::Args),
    /// Scan files or stdin
    Scan(scan::Args),
    /// Replace personal data and secrets in files or stdin
    Anonymize(anonymize::Args),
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
    /// Review the incidents that analyses have found
    #[command(subcommand)]
    Incident(incident::Command),
    /// Define pipelines, and start their runs
    #[command(subcommand)]
    Pipeline(pipeline::Command),
    /// Follow, retry and cancel the runs of pipelines
    #[command(subcommand)]
    Run(pipeline::RunCommand),
    /// Read the feed of events
    #[command(subcommand)]
    Events(events::Command),
    /// Save a table as Parquet, CSV or NDJSON
    Export(export::Args),
    /// Submit jobs by a cron expression or at an interval
    #[command(subcommand)]
    Schedule(schedule::Command),
    /// Watch pages for changes
    #[command(subcommand)]
    Watch(watch::Command),
    /// Manage webhooks and their deliveries
    #[command(subcommand)]
    Webhook(webhook::Command),
    /// Set the access, the retention and the legal hold of collections
    #[command(subcommand)]
    Collection(collection::Command),
    /// Erase documents or a user from all nodes, with a certificate
    #[command(subcommand)]
    Erasure(erasure::Command),
    /// Choose a plan, save a payment method, and show the debts
    #[command(subcommand)]
    Account(account::Command),
    /// Keep the books of all customers (operator)
    #[command(subcommand)]
    Books(books::Command),
    /// Show invoices and the usage behind them
    #[command(subcommand)]
    Invoice(billing::InvoiceCommand),
    /// Show and give credits
    #[command(subcommand)]
    Credit(billing::CreditCommand),
    /// Pay an invoice, buy a plan or add a credit
    #[command(subcommand)]
    Payment(billing::PaymentCommand),
    /// Show the costs of a tenant, and export its meters to Stripe
    #[command(subcommand)]
    Billing(billing::BillingCommand),
    /// Manage the catalogue of data sets
    #[command(subcommand)]
    Dataset(dataset::Command),
    /// Import, read, change and search documents
    #[command(subcommand, alias = "document")]
    Documents(documents::Command),
    #[command(flatten)]
    Search(search::Command),
    /// Rate answers, and list the ratings
    #[command(subcommand)]
    Feedback(feedback::Command),
    /// Sign and verify manifests of approved batches
    #[command(subcommand)]
    Mbom(mbom::Command),
    /// Serve the tools of the Model Context Protocol over stdin and stdout
    Mcp,
    /// Add the key for clients that cannot send one, on loopback
    Proxy(proxy::Args),
    /// Manage tenants (operator)
    #[command(subcommand)]
    Tenant(tenant::Command),
    /// Manage users and issue their tokens
    #[command(subcommand)]
    User(user::Command),
    /// Define roles as sets of scopes
    #[command(subcommand)]
    Role(role::Command),
    /// Sign in as a user, and print tokens for --key-file
    Login(session::LoginArgs),
    /// End the session of --key-file
    Logout,
    /// Create a trial tenant, if the operator allows it
    Signup(session::SignupArgs),
    /// List, refresh and end the sessions of users
    #[command(subcommand)]
    Session(session::Command),
    /// Change or reset a password
    #[command(subcommand)]
    Password(password::Command),
    /// Manage single sign-on through an identity provider
    #[command(subcommand)]
    Sso(sso::Command),
    /// Manage groups of users
    #[command(subcommand)]
    Group(group::Command),
    /// Verify or change the own mail address
    #[command(subcommand)]
    Email(email::Command),
    /// Set up or remove an authenticator app
    #[command(subcommand)]
    SecondFactor(second_factor::Command),
    /// Demand single sign-on or a second factor, and limit sessions
    #[command(subcommand)]
    SignInRules(sign_in_rules::Command),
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
    /// Manage models (operator), and evaluate detectors
    #[command(subcommand)]
    Model(model::Command),
}

/// Runs a command. The future is boxed here, because the binary would otherwise compile it.
pub fn run(command: Command, context: &Context) -> LocalBoxFuture<'_, Result<(), Failure>> {
    Box::pin(dispatch(command, context).map_err(|failure| context.fitted(failure)))
}

async fn dispatch(command: Command, context: &Context) -> Result<(), Failure> {
    match command {
        Command::Init(args) => init::run(args, context).await,
        Command::Scan(args) => scan::run(args, context).await,
        Command::Anonymize(args) => anonymize::run(args, context).await,
        Command::File(command) => file::run(command, context).await,
        Command::Quarantine(command) => quarantine::run(command, context).await,
        Command::Job(command) => job::run(command, context).await,
        Command::Outbox(command) => outbox::run(command, context).await,
        Command::Extract(args) => extract::extract(args, context).await,
        Command::Crawl(args) => extract::crawl(args, context).await,
        Command::Analysis(command) => analysis::run(command, context).await,
        Command::Incident(command) => incident::run(command, context).await,
        Command::Pipeline(command) => pipeline::define(command, context).await,
        Command::Run(command) => pipeline::run(command, context).await,
        Command::Events(command) => events::run(command, context).await,
        Command::Export(args) => export::run(args, context).await,
        Command::Schedule(command) => schedule::run(command, context).await,
        Command::Watch(command) => watch::run(command, context).await,
        Command::Webhook(command) => webhook::run(command, context).await,
        Command::Collection(command) => collection::run(command, context).await,
        Command::Erasure(command) => erasure::run(command, context).await,
        Command::Account(command) => account::run(command, context).await,
        Command::Books(command) => books::run(command, &context.for_operator()).await,
        Command::Invoice(command) => billing::invoice(command, context).await,
        Command::Credit(command) => billing::credit(command, context).await,
        Command::Payment(command) => billing::payment(command, context).await,
        Command::Billing(command) => billing::run(command, &context.for_operator()).await,
        Command::Dataset(command) => dataset::run(command, context).await,
        Command::Documents(command) => documents::run(command, context).await,
        Command::Search(command) => search::run(command, context).await,
        Command::Feedback(command) => feedback::run(command, context).await,
        Command::Mbom(command) => mbom::run(command, context).await,
        Command::Mcp => mcp::run(context).await,
        Command::Proxy(args) => proxy::run(args, context).await,
        Command::Tenant(command) => tenant::run(command, context).await,
        Command::User(command) => user::run(command, context).await,
        Command::Role(command) => role::run(command, context).await,
        Command::Login(args) => session::login(args, context).await,
        Command::Logout => session::logout(context).await,
        Command::Signup(args) => session::signup(args, context).await,
        Command::Session(command) => session::run(command, context).await,
        Command::Password(command) => password::run(command, context).await,
        Command::Sso(command) => sso::run(command, context).await,
        Command::Group(command) => group::run(command, context).await,
        Command::Email(command) => email::run(command, context).await,
        Command::SecondFactor(command) => second_factor::run(command, context).await,
        Command::SignInRules(command) => sign_in_rules::run(command, context).await,
        Command::Key(command) => key::run(command, context).await,
        Command::OperatorKey(command) => operator_key::run(command, &context.for_operator()).await,
        Command::Whoami => operator_key::whoami(context).await,
        Command::Plan(command) => plan::run(command, &context.for_operator()).await,
        Command::Limits(args) => limits::run(args, context).await,
        Command::Usage(args) => usage::run(args, context).await,
        Command::Audit(command) => audit::run(command, context).await,
        Command::Model(command) => model::run(command, &context.for_operator()).await,
    }
}
