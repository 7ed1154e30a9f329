//! `skep books terms` and `skep books customer`. Without flags they only read, which needs fewer rights.

use std::num::ParseIntError;

use client::Client;
use client::books::{CustomerChange, TermsChange};

use crate::account::{self, PartyFlags};
use crate::failure::Failure;
use crate::money::print_fields;
use crate::output::Output;

const NONE: &str = "none";
const TERMS: &[&str] = &[
    "currency",
    "seller.name",
    "seller.address",
    "seller.tax_id",
    "seller.email",
    "footer",
    "collect",
    "due_days",
    "grace_days",
    "retry_days",
    "notice_days",
    "minimum",
    "events_tenant",
];

#[derive(Debug, clap::Args)]
pub struct Terms {
    /// A code such as EUR. It stays once the books have an amount
    #[arg(long, env = "SKEP_CURRENCY", value_name = "CODE")]
    currency: Option<String>,
    #[command(flatten)]
    seller: PartyFlags,
    /// The end of each invoice, such as your bank account
    #[arg(long, env = "SKEP_FOOTER", value_name = "TEXT")]
    footer: Option<String>,
    /// Charge, remind and suspend for the invoices from now on
    #[arg(long, env = "SKEP_COLLECT", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    collect: Option<bool>,
    /// The days from an invoice to its due date
    #[arg(long, env = "SKEP_DUE_DAYS", value_name = "N")]
    due_days: Option<u16>,
    /// The days from the reminder to the suspension
    #[arg(long, env = "SKEP_GRACE_DAYS", value_name = "N")]
    grace_days: Option<u16>,
    /// The pause after each declined charge, separated by commas; or `none`
    #[arg(long, env = "SKEP_RETRY_DAYS", value_name = "DAYS", value_parser = pauses)]
    retry_days: Option<Pauses>,
    /// The least notice of new prices
    #[arg(long, env = "SKEP_NOTICE_DAYS", value_name = "N")]
    notice_days: Option<u16>,
    /// A smaller debt is carried forward
    #[arg(long, env = "SKEP_MINIMUM", value_name = "CENTS")]
    minimum: Option<u64>,
    /// Your own tenant, whose feed gets all entries; or `none`
    #[arg(long, env = "SKEP_EVENTS_TENANT", value_name = "ID")]
    events_tenant: Option<String>,
}

#[derive(Debug, clap::Args)]
pub struct Customer {
    /// The tenant
    id: String,
    #[command(flatten)]
    buyer: PartyFlags,
    /// The tax rate of its next invoices
    #[arg(long, env = "SKEP_TAX_PERCENT", value_name = "N", value_parser = percent)]
    tax_percent: Option<f64>,
    /// A text beside the tax
    #[arg(long, env = "SKEP_TAX_NOTE", value_name = "TEXT")]
    tax_note: Option<String>,
    /// `false` exempts it from charges and suspensions
    #[arg(long, env = "SKEP_COLLECT_CUSTOMER", value_name = "BOOL")]
    collect: Option<bool>,
}

/// In days.
#[derive(Debug, Clone)]
struct Pauses(Vec<u16>);

pub(super) async fn terms(flags: Terms, client: &Client, output: Output) -> Result<(), Failure> {
    let change = TermsChange {
        currency: flags.currency,
        seller: flags.seller.given(),
        footer: flags.footer,
        collect: flags.collect,
        due_days: flags.due_days,
        grace_days: flags.grace_days,
        retry_days: flags.retry_days.map(|pauses| pauses.0),
        notice_days: flags.notice_days,
        minimum_minor: flags.minimum,
        events_tenant: flags.events_tenant.map(|id| (id != NONE).then_some(id)),
    };
    let terms = if change == TermsChange::default() {
        client.billing_terms().await?
    } else {
        client.set_billing_terms(&change).await?
    };
    print_fields(&terms.body, TERMS, output)
}

pub(super) async fn customer(
    flags: Customer,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let Customer { id, buyer, tax_percent, tax_note, collect } = flags;
    let change = CustomerChange { buyer: buyer.given(), tax_percent, tax_note, collect };
    let customer = if change == CustomerChange::default() {
        client.books_customer(&id).await?
    } else {
        client.update_customer(&id, &change).await?
    };
    account::print(&customer.body, output)
}

fn pauses(text: &str) -> Result<Pauses, ParseIntError> {
    if text == NONE {
        return Ok(Pauses(Vec::new()));
    }
    text.split(',').map(str::parse::<u16>).collect::<Result<_, _>>().map(Pauses)
}

/// The API cannot refuse `NaN`, which JSON would send as `null`.
fn percent(text: &str) -> Result<f64, &'static str> {
    let number = text.parse::<f64>().ok();
    number.filter(|number| (0.0..=100.0).contains(number)).ok_or("must be a number from 0 to 100")
}
