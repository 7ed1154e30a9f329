//! `skep usage`: what a tenant has used, by month and by day.

use client::Client;
use client::usage::{MeteredUsage, UsageDays};

use crate::Context;
use crate::failure::Failure;
use crate::money::Currency;
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// `current_month`, `last_month` or `ytd`
    #[arg(long, env = "SKEP_PERIOD", default_value = "current_month")]
    period: String,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Show the availability and the latency that the tenant has had
    ServiceLevel,
    /// Show the usage of each day
    Days {
        /// A month such as 2027-01 [default: the current one]
        #[arg(long, env = "SKEP_MONTH")]
        month: Option<String>,
        /// key or route: divides each day by API keys or kinds of request
        #[arg(long, env = "SKEP_BY")]
        by: Option<String>,
    },
}

pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    match args.command {
        None => print(&client.metered_usage(&args.period).await?.body, context.output),
        Some(Command::ServiceLevel) => {
            let level = client.service_level(&args.period).await?.body;
            context.output.items(&[&level], &["period", "requests", "errors", "availability"])?;
            if !context.output.is_json() {
                context.output.note("latency in milliseconds:");
                context
                    .output
                    .items(&[level.figures.latency_ms], &["mean", "p50", "p95", "p99"])?;
            }
            Ok(())
        }
        Some(Command::Days { month, by }) => {
            let days = client.usage_days(month.as_deref(), by.as_deref()).await?.body;
            print_days(&days, &client, context.output).await
        }
    }
}

fn print(usage: &MeteredUsage, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(usage)?);
    }
    let left = |left: u64| left.to_string();
    let currency = Currency(usage.cost.currency.clone());
    let row = vec![
        usage.total_calls.to_string(),
        usage.documents_scanned.to_string(),
        usage.documents_cached.to_string(),
        usage.tokens_processed.to_string(),
        currency.amount(usage.cost.amount_minor),
        usage.quota_remaining.map_or_else(|| "unlimited".to_owned(), left),
    ];
    let header = ["CALLS", "DOCUMENTS", "CACHED", "WORDS", currency.0.as_str(), "DOCUMENTS LEFT"];
    output.table(&header, vec![row])?;
    let used = usage.meters.iter().filter(|(_, count)| **count > 0);
    for (meter, count) in used {
        output.note(&format!("{meter}: {count}"));
    }
    Ok(())
}

async fn print_days(days: &UsageDays, client: &Client, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(days)?);
    }
    let currency = Currency::of_cluster(client).await?;
    let rows = days.data.iter().map(|day| {
        let key = day.key_id.map_or_else(|| "others".to_owned(), |key| key.to_string());
        let part = match days.by.as_deref() {
            Some("key") => key,
            _ => day.route.clone().unwrap_or_default(),
        };
        vec![
            day.date.clone(),
            part,
            day.calls.to_string(),
            day.documents.to_string(),
            day.cached.to_string(),
            day.refused.to_string(),
            format!("{:.2}", api::whole_units(day.cost_micros, &currency.0)),
        ]
    });
    let by = days.by.as_deref().unwrap_or_default().to_uppercase();
    let header =
        ["DATE", by.as_str(), "CALLS", "DOCUMENTS", "CACHED", "REFUSED", currency.0.as_str()];
    output.table(&header, rows.collect())?;
    output.note(&format!("counted from {}", days.counted_from));
    Ok(())
}
