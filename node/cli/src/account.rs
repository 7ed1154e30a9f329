//! `skep account`: the plan, the payment method and the debts of a tenant.

use client::Client;
use client::account::{AccountChange, BillingAccount, PartyChange};

use crate::Context;
use crate::failure::{Exit, Failure};
use crate::money::{Currency, print_fields};
use crate::output::Output;
use crate::plan;
use crate::terms::{LimitValue, shown};

const ACCOUNT: &[&str] = &[
    "name",
    "status",
    "plan",
    "trial_ends_at",
    "period_ends_at",
    "next_plan",
    "cancels_at",
    "new_prices_from",
    "collect",
    "payment_method",
    "buyer.name",
    "buyer.address",
    "buyer.tax_id",
    "buyer.email",
    "tax_percent",
    "tax_note",
    "spending_cap",
    "open",
    "overdue",
    "processing",
    "prepaid",
    "next_charge_at",
    "suspends_at",
];

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The plan, the payment method and the debts
    Show,
    /// Set the address for the next invoices, or cap the spending
    Set(Set),
    /// The plans on offer
    Plans,
    /// Choose a plan: one with a higher fee at once, and another when the month ends
    Plan {
        /// A plan on offer, or the current one to take back a downgrade or a cancellation
        name: String,
    },
    /// Cancel the plan at the end of the month or of the trial
    Cancel,
    /// Print the page on which to save a payment method
    SaveMethod {
        /// A plan on offer, which is chosen when the method is saved
        #[arg(long, env = "SKEP_BOUGHT_PLAN", value_name = "NAME")]
        plan: Option<String>,
    },
    /// Remove the saved payment method
    RemoveMethod,
}

#[derive(Debug, clap::Args)]
pub struct Set {
    #[command(flatten)]
    buyer: PartyFlags,
    /// The most that the usage of a month may cost, or `unlimited`
    #[arg(long, env = "SKEP_SPENDING_CAP", value_name = "CENTS")]
    spending_cap: Option<LimitValue>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PartyFlags {
    /// The name on invoices
    #[arg(long, env = "SKEP_BILLING_NAME", value_name = "TEXT")]
    name: Option<String>,
    /// The postal address on invoices; it may have several lines
    #[arg(long, env = "SKEP_BILLING_ADDRESS", value_name = "TEXT")]
    address: Option<String>,
    /// The tax number on invoices
    #[arg(long, env = "SKEP_TAX_ID", value_name = "TEXT")]
    tax_id: Option<String>,
    /// The mail address for matters of billing
    #[arg(long, env = "SKEP_BILLING_EMAIL", value_name = "ADDRESS")]
    email: Option<String>,
}

impl PartyFlags {
    pub(crate) fn given(self) -> Option<PartyChange> {
        let Self { name, address, tax_id, email } = self;
        let change = PartyChange { name, address, tax_id, email };
        (change != PartyChange::default()).then_some(change)
    }
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    let account = match command {
        Command::Show => client.account().await?,
        Command::Set(Set { buyer, spending_cap }) => {
            let spending_cap_minor = spending_cap.map(LimitValue::limit);
            let change = AccountChange { buyer: buyer.given(), spending_cap_minor };
            if change == AccountChange::default() {
                return Err(Failure::new(Exit::Usage, "no change of the account is given"));
            }
            client.update_account(&change).await?
        }
        Command::Plans => return offers(&client, output).await,
        Command::Plan { name } => client.choose_plan(&name).await?,
        Command::Cancel => client.cancel_plan().await?,
        Command::SaveMethod { plan } => {
            let page = client.save_payment_method(plan.as_deref()).await?.body;
            // A table would break the long address.
            let printed =
                if output.is_json() { output.json(&page) } else { output.line(&page.url) };
            return Ok(printed?);
        }
        Command::RemoveMethod => client.remove_payment_method().await?,
    };
    print(&account.body, output)
}

pub(crate) fn print(account: &BillingAccount, output: Output) -> Result<(), Failure> {
    print_fields(account, ACCOUNT, output)
}

async fn offers(client: &Client, output: Output) -> Result<(), Failure> {
    let offers = client.offered_plans().await?.body.data;
    if output.is_json() {
        return Ok(offers.iter().try_for_each(|offer| output.json(offer))?);
    }
    let currency = Currency::of_cluster(client).await?;
    let rows = offers.iter().map(|offer| {
        let prices = plan::prices(&offer.pricing, &currency);
        let prices: Vec<_> = prices.iter().map(|price| price.join(": ")).collect();
        vec![
            offer.name.clone(),
            prices.join("\n"),
            currency.price(offer.unit_price_micros),
            shown(offer.limits.per_month),
            offer.trial_days.map(|days| days.to_string()).unwrap_or_default(),
        ]
    });
    Ok(output
        .table(&["PLAN", "PRICES", "UNIT PRICE", "PER MONTH", "TRIAL DAYS"], rows.collect())?)
}
