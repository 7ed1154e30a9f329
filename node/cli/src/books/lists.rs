//! The lists of `skep books`, as tables, lines of JSON or CSV.

use std::io::{self, BufWriter, Write as _};

use client::books::BooksFilter;
use client::{Client, all_pages};
use serde::Serialize;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::money::print_rows;
use crate::output::Output;

const INVOICES: Columns = Columns {
    table: &[
        "tenant_id",
        "tenant_name",
        "number",
        "period",
        "status",
        "due_at",
        "subtotal",
        "tax",
        "due",
    ],
    csv: "tenant_id,tenant_name,currency,id,number,period,status,overdue,issued_at,due_at,paid_at,plan,\
        buyer_name,buyer_tax_id,subtotal_minor,tax_percent,tax_minor,paid_minor,granted_minor,\
        refunded_minor,due_minor",
};
const PAYMENTS: Columns = Columns {
    table: &[
        "tenant_id",
        "tenant_name",
        "id",
        "source",
        "status",
        "amount",
        "refunded",
        "failure",
        "dispute",
    ],
    csv: "tenant_id,tenant_name,currency,id,source,status,created_at,confirmed_at,order_id,invoice,plan,\
        provider_id,failure,dispute,amount_minor,refunded_minor,lost_minor",
};
const ENTRIES: Columns = Columns {
    table: &["tenant_name", "number", "at", "type", "amount", "note"],
    csv: "tenant_id,tenant_name,currency,number,at,type,amount_minor,invoice,payment,note",
};
const CUSTOMERS: Columns = Columns {
    table: &[
        "tenant_id",
        "tenant_name",
        "revenue",
        "open",
        "overdue",
        "prepaid",
        "suspended",
        "deleted",
    ],
    csv: "tenant_id,tenant_name,currency,invoiced_minor,paid_minor,credited_minor,open_minor,\
        revenue_minor,received_minor,returned_minor,overdue_minor,processing_minor,prepaid_minor,\
        suspended,deleted",
};

struct Columns {
    table: &'static [&'static str],
    /// The first line of the file.
    csv: &'static str,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// The invoices of all customers
    Invoices {
        /// `open`, `overdue`, `paid` or `void`
        #[arg(long, env = "SKEP_INVOICE_STATUS")]
        status: Option<String>,
        #[command(flatten)]
        list: DatedList,
    },
    /// The payments of all customers
    Payments {
        /// `pending`, `processing`, `confirmed`, `failed` or `expired`
        #[arg(long, env = "SKEP_PAYMENT_STATUS")]
        status: Option<String>,
        #[command(flatten)]
        list: DatedList,
    },
    /// All that has happened to the money and the plans of customers
    Entries(DatedList),
    /// The sums of each customer, also of deleted ones
    Customers(List),
}

#[derive(Debug, clap::Args)]
pub struct List {
    /// Only this tenant
    #[arg(long, env = "SKEP_BOOKS_CUSTOMER", value_name = "ID")]
    customer: Option<String>,
    /// Print CSV, with amounts in cents
    #[arg(long, env = "SKEP_BOOKS_CSV")]
    csv: bool,
}

#[derive(Debug, clap::Args)]
pub struct DatedList {
    /// Only from this time on, such as 2027-01-01T00:00:00Z
    #[arg(long, env = "SKEP_SINCE", value_name = "TIME")]
    since: Option<String>,
    /// Only before this time
    #[arg(long, env = "SKEP_BEFORE", value_name = "TIME")]
    before: Option<String>,
    #[command(flatten)]
    rows: List,
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    match command {
        Command::Invoices { status, list } => {
            let filter = list.filter(status);
            let all =
                all_pages(async |cursor| client.books_invoices(&filter, cursor).await).await?;
            list.rows.print(&all, &INVOICES, output)
        }
        Command::Payments { status, list } => {
            let filter = list.filter(status);
            let all =
                all_pages(async |cursor| client.books_payments(&filter, cursor).await).await?;
            list.rows.print(&all, &PAYMENTS, output)
        }
        Command::Entries(list) => {
            let filter = list.filter(None);
            let all = all_pages(async |cursor| client.books_entries(&filter, cursor).await).await?;
            list.rows.print(&all, &ENTRIES, output)
        }
        Command::Customers(list) => {
            let filter = BooksFilter { customer: list.customer.clone(), ..BooksFilter::default() };
            let all =
                all_pages(async |cursor| client.books_customers(&filter, cursor).await).await?;
            list.print(&all, &CUSTOMERS, output)
        }
    }
}

impl DatedList {
    fn filter(&self, status: Option<String>) -> BooksFilter {
        BooksFilter {
            customer: self.rows.customer.clone(),
            since: self.since.clone(),
            before: self.before.clone(),
            status,
        }
    }
}

impl List {
    fn print(
        &self,
        rows: &[impl Serialize],
        columns: &Columns,
        output: Output,
    ) -> Result<(), Failure> {
        if !self.csv {
            return print_rows(rows, columns.table, output);
        }
        let mut file = BufWriter::new(io::stdout().lock());
        write!(file, "{}\r\n", columns.csv)?;
        for row in rows {
            write!(file, "{}\r\n", csv_line(&json!(row), columns.csv))?;
        }
        Ok(file.flush()?)
    }
}

fn csv_line(row: &Value, header: &str) -> String {
    let fields = header.split(',').map(|name| match row[name].as_str() {
        Some(text) => api::csv::quoted(text),
        None if row[name].is_null() => String::new(),
        None => row[name].to_string(),
    });
    fields.collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_customer_does_not_become_a_formula() {
        let row = json!({"name": " =A1,\"b\"", "due_minor": 5, "paid_at": null});
        assert_eq!(csv_line(&row, "name,paid_at,due_minor"), r#""' =A1,""b""",,5"#);
    }
}
