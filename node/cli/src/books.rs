//! `skep books`: the operator's terms, and the money of all customers.

use client::Client;
use serde_json::json;

use crate::failure::Failure;
use crate::money::{print_fields, print_rows};
use crate::output::Output;
use crate::{Context, billing};

mod corrections;
mod lists;
mod settings;

const SUMMARY: &[&str] = &[
    "customers",
    "suspended",
    "revenue",
    "invoiced",
    "paid",
    "credited",
    "open",
    "overdue",
    "overdue_invoices",
    "received",
    "returned",
    "processing",
    "prepaid",
];
const MONTH: &[&str] = &["period", "revenue", "invoiced", "open", "received", "returned"];
const DIFFERENCE: &[&str] = &["tenant_id", "payment", "provider_id", "books", "provider", "reason"];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The revenue and the debts of all customers
    Summary,
    /// Show or set the seller, the currency, and the rules by which invoices are collected
    Terms(Box<settings::Terms>),
    #[command(flatten)]
    List(lists::Command),
    /// One invoice with its lines
    Invoice {
        /// The tenant
        id: String,
        /// The id or the number of the invoice
        invoice: String,
        /// Print it as a page that can be sent
        #[arg(long, env = "SKEP_INVOICE_HTML")]
        html: bool,
    },
    /// Show the account of a customer, or set its tax rate and its address
    Customer(Box<settings::Customer>),
    #[command(flatten)]
    Correct(corrections::Command),
    /// Compare the payments with those at Stripe; exit code 1 if they differ
    Compare {
        /// Only from this time on, such as 2027-01-01T00:00:00Z
        #[arg(long, env = "SKEP_SINCE", value_name = "TIME")]
        since: Option<String>,
        /// Only before this time
        #[arg(long, env = "SKEP_BEFORE", value_name = "TIME")]
        before: Option<String>,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Summary => summary(&client, output).await,
        Command::Terms(flags) => settings::terms(*flags, &client, output).await,
        Command::List(command) => lists::run(command, &client, output).await,
        Command::Invoice { id, invoice, html: true } => {
            Ok(output.bytes(&client.books_invoice_html(&id, &invoice).await?.body)?)
        }
        Command::Invoice { id, invoice, html: false } => {
            billing::print(&client.books_invoice(&id, &invoice).await?.body, output)
        }
        Command::Customer(flags) => settings::customer(*flags, &client, output).await,
        Command::Correct(command) => corrections::run(command, &client, output).await,
        Command::Compare { since, before } => {
            compare(since.as_deref(), before.as_deref(), &client, output).await
        }
    }
}

async fn summary(client: &Client, output: Output) -> Result<(), Failure> {
    let summary = client.books_summary().await?.body;
    print_fields(&summary, SUMMARY, output)?;
    print_parts(&summary.months, MONTH, &summary.currency, output)
}

async fn compare(
    since: Option<&str>,
    before: Option<&str>,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let comparison = client.compare_books(since, before).await?.body;
    print_fields(&comparison, &["payments", "books", "provider"], output)?;
    print_parts(&comparison.differences, DIFFERENCE, &comparison.currency, output)?;
    let count = comparison.differences.len();
    if count > 0 {
        return Err(Failure::failed(format!("payments that differ at Stripe: {count}")));
    }
    output.note("the books agree with Stripe");
    Ok(())
}

/// Prints a list inside of a response as a second table. The JSON of the response has it already.
fn print_parts(
    parts: &[impl serde::Serialize],
    columns: &[&str],
    currency: &str,
    output: Output,
) -> Result<(), Failure> {
    if output.is_json() || parts.is_empty() {
        return Ok(());
    }
    let rows = parts.iter().map(|part| {
        let mut row = json!(part);
        row["currency"] = currency.into();
        row
    });
    print_rows(&rows.collect::<Vec<_>>(), columns, output)
}
