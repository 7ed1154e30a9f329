//! The cost of a change: writes, scans, searches and limit checks in this build, beside an earlier one.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use launch::corpus;
use serde_json::json;

use crate::limits;
use crate::load::{Connection, Loop, request};
use crate::sample::{HEAD, Medians, Sample};
use crate::skep::{Limits, Skep, binary};
use crate::table::{Table, line, preamble};

const CONNECTIONS: usize = 8;
/// Requests of one connection in one round. They differ, so that no blob is known and no verdict cached.
const REQUESTS: usize = 2_000;
/// Texts that make one document, of about 1 kB.
const TEXTS: usize = 8;
const WORK: [&str; 4] = ["POST /v1/documents", "POST /v1/scan", "POST /v1/search", limits::LINE];

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// The binary of the earlier build, with the same profile
    #[arg(long)]
    before: PathBuf,
    /// Documents that are searched
    #[arg(long, default_value_t = 2_000)]
    documents: usize,
    /// Seconds per cell
    #[arg(long, default_value_t = 2.0)]
    secs: f64,
    /// Rounds, contestants in turn; medians are reported
    #[arg(long, default_value_t = 5)]
    rounds: usize,
}

/// A cluster with a tenant that writes, and one that searches.
struct Contestant {
    skep: Skep,
    writer: String,
    reader: String,
    samples: [Vec<Sample>; WORK.len()],
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("earlier: three nodes of this build, and three of an earlier one");
    let all: Vec<String> = corpus::samples(1, 1_000, 0).into_iter().map(|it| it.content).collect();
    let mut contestants = Vec::new();
    for binary in [plan.before.clone(), binary()?] {
        contestants.push(Contestant::start(binary, plan, &all).await?);
    }
    for round in 0..plan.rounds {
        for work in 0..WORK.len() {
            for contestant in &mut contestants {
                contestant.measure(work, round, plan, &all).await?;
            }
        }
    }
    let mut table = Table::new(&[&["request", "build"], HEAD.as_slice()].concat());
    let mut ratios = Vec::new();
    for (work, name) in WORK.iter().enumerate() {
        let medians = [0, 1].map(|at| Medians::of(&contestants[at].samples[work]));
        for (build, medians) in ["before", "this"].iter().zip(&medians) {
            table.row([&[(*name).to_owned(), (*build).to_owned()], &medians.cells()[..]].concat());
        }
        ratios.push(format!("{name}: {} of the earlier build", medians[1].ratio(&medians[0])));
    }
    table.print();
    ratios.iter().for_each(|ratio| line(ratio));
    for contestant in contestants {
        contestant.skep.stop().await?;
    }
    Ok(())
}

fn document(number: usize, all: &[String]) -> String {
    let texts = (1..=TEXTS).map(|part| all[(number * part + part) % all.len()].as_str());
    format!("Note {number}. {}", Vec::from_iter(texts).join(" "))
}

impl Contestant {
    async fn start(binary: PathBuf, plan: &Plan, all: &[String]) -> Result<Self> {
        let skep = Skep::start_binary(binary, 3, &[]).await?;
        // The same path for both builds: through the owner.
        let writer = skep.tenant_led(Limits::None, |leader| leader == 0).await?.key;
        let reader = skep.tenant_led(Limits::None, |leader| leader == 0).await?.key;
        let address = skep.address(0);
        let mut connection = Connection::open(&address).await?;
        for first in (0..plan.documents).step_by(100) {
            let batch = (first..first + 100).map(|number| json!({"text": document(number, all)}));
            let body = json!({"documents": Vec::from_iter(batch)}).to_string();
            let asked = request("POST /v1/documents/batch", &address, Some(&reader), Some(&body));
            anyhow::ensure!(connection.ask(&asked).await? < 300, "{}", connection.text());
        }
        Ok(Self { skep, writer, reader, samples: Default::default() })
    }

    async fn measure(
        &mut self,
        work: usize,
        round: usize,
        plan: &Plan,
        all: &[String],
    ) -> Result<()> {
        let address = self.skep.address(0);
        let one = |number: usize| {
            let (key, body) = match work {
                0 => (&self.writer, json!({"text": document(number, all)})),
                1 => (&self.writer, json!({"docs": [{"content": document(number, all)}]})),
                2 => (
                    &self.reader,
                    json!({"query": all[number % all.len()].chars().take(40).collect::<String>()}),
                ),
                _ => (&self.reader, json!({})),
            };
            request(WORK[work], &address, Some(key), Some(&body.to_string()))
        };
        let firsts = (0..CONNECTIONS).map(|at| (round * CONNECTIONS + at) * REQUESTS);
        let cycles = firsts.map(|first| (first..first + REQUESTS).map(one).collect()).collect();
        let time = Duration::from_secs_f64(plan.secs);
        let pids = &self.skep.pids();
        let measured = Loop { address: &address, cycles, lead_in: Duration::ZERO, time, pids };
        self.samples[work].push(measured.run().await?);
        // The nodes index the new documents meanwhile, and not during the next cell.
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok(())
    }
}
