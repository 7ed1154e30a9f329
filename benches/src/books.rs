//! The time in which one command lists the overdue invoices of many tenants.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use client::books::TermsChange;
use client::tenants::NewTenant;
use client::{Client, new_idempotency_key};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;

use crate::cpu;
use crate::skep::{Skep, binary};
use crate::table::{line, preamble};

const PLAN: &str = "monthly";
const CONNECTIONS: usize = 32;
const ROUNDS: usize = 5;
const OVERDUE: &str = "books invoices --status overdue";

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Tenants, each with one overdue invoice
    #[arg(long, default_value_t = 10_000)]
    tenants: usize,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble(&format!("books: {} tenants with an overdue invoice, three nodes", plan.tenants));
    let skep = Skep::start().await?;
    let began = Instant::now();
    add_debtors(&skep.admin()?, plan.tenants).await?;
    line(&format!("tenants and invoices made in {:.1?}", began.elapsed()));
    cpu::settle("the nodes", &skep.pids()).await?;
    for arguments in [OVERDUE.to_owned(), format!("{OVERDUE} --csv")] {
        let mut times = Vec::new();
        for _ in 0..ROUNDS {
            times.push(list(&skep, &arguments, plan.tenants).await?);
        }
        times.sort_unstable();
        let median = times[ROUNDS / 2];
        let longest = times[ROUNDS - 1];
        line(&format!("skep {arguments}: p50 {median:.1?}, at most {longest:.1?} of {ROUNDS}"));
    }
    skep.stop().await
}

async fn add_debtors(admin: &Client, tenants: usize) -> Result<()> {
    admin.set_billing_terms(&TermsChange { due_days: Some(0), ..TermsChange::default() }).await?;
    admin.put_plan(PLAN, &json!({"base_minor": 49_900}), None, &new_idempotency_key()).await?;
    let added = stream::iter(0..tenants).map(|number| add_debtor(admin, number));
    added.buffer_unordered(CONNECTIONS).try_collect().await
}

/// Its invoice has the base fee of one day.
async fn add_debtor(admin: &Client, number: usize) -> Result<()> {
    let tenant = NewTenant {
        name: format!("debtor-{number}"),
        plan: Some(PLAN.to_owned()),
        overrides: None,
    };
    let made = admin.create_tenant(&tenant, &new_idempotency_key()).await?.body;
    admin.close_period(&made.id).await?;
    Ok(())
}

/// The time from the start of the command to its end.
async fn list(skep: &Skep, arguments: &str, tenants: usize) -> Result<Duration> {
    let mut command = tokio::process::Command::new(binary()?);
    command.args(arguments.split(' ')).kill_on_drop(true);
    command.env("SKEP_NODE", skep.urls().join(",")).env("SKEP_KEY", skep.admin_key()?);
    let began = Instant::now();
    let output = command.output().await?;
    let took = began.elapsed();
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let rows =
        String::from_utf8(output.stdout)?.lines().filter(|it| it.contains("debtor-")).count();
    ensure!(rows == tenants, "skep {arguments} has listed {rows} of {tenants} invoices");
    Ok(took)
}
