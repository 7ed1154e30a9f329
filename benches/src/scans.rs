//! CPU time of the built-in detector for English texts that no result cache has, in scans on one node.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Args;
use tokio::time::Instant;

use crate::cpu;
use crate::load::{Connection, request};
use crate::sample::median;
use crate::skep::{Limits, Skep};
use crate::table::{Table, line, preamble};
use crate::texts::{English, stamp};

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// A text file, or a folder of them, with English prose; by default model-written prose
    #[arg(long, value_name = "PATH")]
    english: Option<PathBuf>,
    /// Texts per call
    #[arg(long, default_value_t = 100)]
    texts: usize,
    /// Calls per round, one after the other
    #[arg(long, default_value_t = 30)]
    calls: usize,
    /// Rounds; the median is reported
    #[arg(long, default_value_t = 5)]
    rounds: usize,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("scans: new English texts of 512 bytes, on one node");
    let skep = Skep::start_with(1, &[]).await?;
    let tenant = skep.tenant("bench", Limits::None).await?;
    let address = skep.address(0);
    let pids = skep.pids();
    let english = English::open(plan.english.as_deref())?;
    let call = |number: usize| {
        let body = body(&english, number * plan.texts, plan.texts);
        request("POST /v1/scan", &address, Some(&tenant.key), Some(&body))
    };
    let mut connection = Connection::open(&address).await?;
    // The first call compiles the rules.
    scan(&mut connection, &call(0)).await?;
    let texts = (plan.calls * plan.texts) as f64;
    let mut table = Table::new(&["round", "texts/s", "CPU-ms a text"]);
    let mut costs = Vec::new();
    for round in 0..plan.rounds {
        let calls: Vec<_> = (1..=plan.calls).map(|at| call(round * plan.calls + at)).collect();
        let before = cpu::used_ms(&pids)?;
        let begin = Instant::now();
        for call in &calls {
            scan(&mut connection, call).await?;
        }
        let rate = texts / begin.elapsed().as_secs_f64();
        let cost = (cpu::used_ms(&pids)? - before) / texts;
        table.row(vec![(round + 1).to_string(), format!("{rate:.0}"), format!("{cost:.3}")]);
        costs.push(cost);
    }
    table.print();
    line(&format!("median: {:.3} CPU-ms a text, {} a call", median(costs), plan.texts));
    skep.stop().await
}

fn body(english: &English, first: usize, count: usize) -> String {
    let document = |number: usize| {
        let text = english.text(&stamp(number as u64), number);
        format!(r#"{{"id":"d{number}","content":"{text}"}}"#)
    };
    let documents: Vec<String> = (first..first + count).map(document).collect();
    format!(r#"{{"docs":[{}]}}"#, documents.join(","))
}

async fn scan(connection: &mut Connection, request: &[u8]) -> Result<()> {
    connection.succeed(request).await?;
    ensure!(!connection.text().contains(r#""cached":true"#), "a text was in the result cache");
    Ok(())
}
