//! `skep invoice`, `skep credit`, `skep payment` and `skep billing`: the money of a tenant.

use client::billing::{Invoice, NewCredit, NewPayment};
use client::{Client, all_pages, new_idempotency_key};

use crate::Context;
use crate::failure::Failure;
use crate::money::Currency;
use crate::output::Output;

const DAY: &[&str] = &["date", "meter", "key_id", "quantity", "amount_micros"];
const CREDIT: &[&str] =
    &["id", "status", "amount_minor", "remaining_minor", "expires_at", "reason"];
const PAYMENT: &[&str] = &["id", "status", "amount_minor", "order_id", "url"];
const COSTS: &[&str] =
    &["cpu_ms", "request_bytes", "response_bytes", "usage_minor", "invoiced_minor", "paid_minor"];

#[derive(Debug, clap::Subcommand)]
pub enum InvoiceCommand {
    /// All invoices
    List,
    /// One invoice with its lines
    Get {
        /// The invoice
        id: String,
    },
    /// The invoice of the running period
    Upcoming {
        /// Show its usage at the prices of this plan
        #[arg(long, env = "SKEP_PREVIEW_PLAN", value_name = "NAME")]
        plan: Option<String>,
    },
    /// The usage behind an invoice by day
    Usage {
        /// The invoice, or `upcoming`
        id: String,
        /// Only this line, counted from 0, and divided by keys
        #[arg(long, env = "SKEP_LINE", value_name = "N")]
        line: Option<u32>,
    },
    /// Close the running period of a tenant now; for operators
    Close {
        /// The tenant
        id: String,
    },
}

#[derive(Debug, clap::Subcommand)]
pub enum CreditCommand {
    /// The credits and their balance
    List,
    /// Give a tenant a credit; for operators
    Grant {
        /// The tenant
        id: String,
        /// The amount in cents
        cents: u64,
        /// The reason, which the tenant sees
        #[arg(long, env = "SKEP_CREDIT_REASON", value_name = "TEXT")]
        reason: String,
        /// When it expires, such as 2027-01-31T12:00:00Z [default: never]
        #[arg(long, env = "SKEP_EXPIRES_AT", value_name = "TIME")]
        expires_at: Option<String>,
    },
}

#[derive(Debug, clap::Subcommand)]
pub enum PaymentCommand {
    /// Begin a payment, and print the page on which to pay
    Create {
        /// The amount in cents
        cents: u64,
        /// A reference of your choice
        #[arg(long, env = "SKEP_ORDER_ID", value_name = "TEXT")]
        order_id: String,
        /// The invoice that it pays [default: it becomes a credit]
        #[arg(long, env = "SKEP_INVOICE", value_name = "ID")]
        invoice: Option<String>,
        /// The plan that it buys
        #[arg(long, env = "SKEP_BOUGHT_PLAN", value_name = "NAME")]
        plan: Option<String>,
    },
    /// One payment
    Get {
        /// The payment
        id: String,
    },
    /// All payments
    List,
}

#[derive(Debug, clap::Subcommand)]
pub enum BillingCommand {
    /// The CPU time and bytes of a tenant, beside its money
    Costs {
        /// The tenant
        id: String,
        /// `current_month`, `last_month` or `ytd`
        #[arg(long, env = "SKEP_PERIOD", default_value = "current_month")]
        period: String,
    },
    /// Show or set the export of a tenant's meters to Stripe
    Export {
        /// The tenant
        id: String,
        /// Its customer at Stripe
        #[arg(long, env = "SKEP_CUSTOMER", value_name = "ID", requires = "meters")]
        customer: Option<String>,
        /// The meters, separated by commas
        #[arg(
            long,
            env = "SKEP_METERS",
            value_name = "METER",
            value_delimiter = ',',
            requires = "customer"
        )]
        meters: Vec<String>,
    },
    /// End the export of a tenant's meters
    EndExport {
        /// The tenant
        id: String,
    },
}

pub async fn invoice(command: InvoiceCommand, context: &Context) -> Result<(), Failure> {
    let is_closing = matches!(command, InvoiceCommand::Close { .. });
    let client = if is_closing { context.for_operator().client()? } else { context.client()? };
    let output = context.output;
    let invoice = match command {
        InvoiceCommand::List => {
            return list(&client, output).await;
        }
        InvoiceCommand::Usage { id, line } => {
            return Ok(output.items(&client.invoice_usage(&id, line).await?.body.data, DAY)?);
        }
        InvoiceCommand::Get { id } => client.invoice(&id).await?,
        InvoiceCommand::Upcoming { plan } => client.upcoming_invoice(plan.as_deref()).await?,
        InvoiceCommand::Close { id } => client.close_period(&id).await?,
    };
    print(&invoice.body, output)
}

pub async fn credit(command: CreditCommand, context: &Context) -> Result<(), Failure> {
    let output = context.output;
    if let CreditCommand::Grant { id, cents, reason, expires_at } = command {
        let client = context.for_operator().client()?;
        let credit = NewCredit { amount_minor: cents, reason, expires_at };
        let granted = client.grant_credit(&id, &credit, &new_idempotency_key()).await?.body;
        return Ok(output.items(&[granted], CREDIT)?);
    }
    let client = context.client()?;
    let credits = client.credits().await?.body;
    if output.is_json() {
        return Ok(output.json(&credits)?);
    }
    output.items(&credits.data, CREDIT)?;
    let currency = Currency::of_cluster(&client).await?;
    output.note(&format!("the balance is {}", currency.named(credits.balance_minor)));
    Ok(())
}

pub async fn payment(command: PaymentCommand, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let payments = match command {
        PaymentCommand::Create { cents, order_id, invoice, plan } => {
            let payment = NewPayment { amount_minor: cents, order_id, invoice, plan };
            vec![client.create_payment(&payment, &new_idempotency_key()).await?.body]
        }
        PaymentCommand::Get { id } => vec![client.payment(&id).await?.body],
        PaymentCommand::List => all_pages(async |cursor| client.payments(cursor).await).await?,
    };
    Ok(context.output.list(&payments, PAYMENT)?)
}

pub async fn run(command: BillingCommand, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    let export = match command {
        BillingCommand::Costs { id, period } => {
            return Ok(output.items(&[client.tenant_costs(&id, &period).await?.body], COSTS)?);
        }
        BillingCommand::EndExport { id } => {
            client.delete_meter_export(&id).await?;
            output.note("the export has ended");
            return Ok(());
        }
        BillingCommand::Export { id, customer: None, .. } => client.meter_export(&id).await?.body,
        BillingCommand::Export { id, customer: Some(customer), meters } => {
            client.put_meter_export(&id, &customer, &meters).await?.body
        }
    };
    if output.is_json() {
        return Ok(output.json(&export)?);
    }
    let counts = export.sent.iter().zip(export.unsent.values());
    let rows = counts
        .map(|((meter, sent), unsent)| vec![meter.clone(), sent.to_string(), unsent.to_string()]);
    output.table(&["METER", "SENT", "UNSENT"], rows.collect())?;
    output.note(&export.error.unwrap_or_else(|| format!("exported to {}", export.customer)));
    Ok(())
}

async fn list(client: &Client, output: Output) -> Result<(), Failure> {
    let invoices = all_pages(async |cursor| client.invoices(cursor).await).await?;
    if output.is_json() {
        return Ok(invoices.iter().try_for_each(|invoice| output.json(invoice))?);
    }
    let currency = Currency::of_cluster(client).await?;
    let rows = invoices.iter().map(|it| {
        vec![
            it.id.clone(),
            it.period.clone(),
            it.status.clone(),
            currency.amount(it.total.amount_minor),
            currency.amount(it.tax_minor),
            currency.amount(due_minor(it)),
            it.number.clone().unwrap_or_default(),
        ]
    });
    let header = ["ID", "PERIOD", "STATUS", currency.0.as_str(), "TAX", "DUE", "NUMBER"];
    Ok(output.table(&header, rows.collect())?)
}

pub(crate) fn print(invoice: &Invoice, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(invoice)?);
    }
    let currency = Currency(invoice.total.currency.clone());
    let lines = invoice.lines.iter().enumerate().map(|(number, line)| {
        vec![
            number.to_string(),
            line.meter.clone(),
            line.quantity.to_string(),
            currency.amount(line.amount_minor),
        ]
    });
    let sum = |name: &str, minor| {
        vec![String::new(), name.to_owned(), String::new(), currency.amount(minor)]
    };
    let mut rows: Vec<_> = lines.collect();
    if invoice.tax_percent > 0.0 {
        rows.push(sum(&format!("tax {} %", invoice.tax_percent), invoice.tax_minor));
    }
    rows.push(sum("paid by credits", invoice.credit_minor));
    rows.push(sum("total", invoice.total.amount_minor));
    if invoice.status != "draft" {
        rows.push(sum("due", due_minor(invoice)));
    }
    output.table(&["LINE", "METER", "QUANTITY", currency.0.as_str()], rows)?;
    output.note(&format!("{} for {} is {}", invoice.id, invoice.period, invoice.status));
    if let Some(number) = &invoice.number {
        let due = invoice.due_at.as_ref().map(|at| format!(", and its due date {at}"));
        output.note(&format!("its number is {number}{}", due.unwrap_or_default()));
    }
    Ok(())
}

/// Nodes of earlier releases send no `due_minor`. Their open invoices are due in full.
fn due_minor(invoice: &Invoice) -> u64 {
    if invoice.status == "open" && invoice.due_minor == 0 {
        invoice.total.amount_minor
    } else {
        invoice.due_minor
    }
}
