//! Durable writes of 512 new bytes on three nodes, beside puts on three members of etcd. The CPU time of a write
//! includes the work that follows its response, such as running its job or indexing its document.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};

use crate::cpu;
use crate::etcd::{self, Etcd};
use crate::load::{Cycle, Loop, STAMP, request};
use crate::sample::{HEAD, Medians, Sample};
use crate::skep::{Limits, Skep, Tenant};
use crate::table::{Table, line, preamble};
use crate::texts::{ENGLISH_BYTES, English};

/// Different texts that the requests carry, each after a new first word.
const TEXTS: usize = 100;
/// The first job of each node occupies its only slot for an hour, so all others stay queued.
const NO_WORKERS: [&str; 2] = ["inference.slots=1", "inference.delay_ms=3600000"];
const WARM_UP: Duration = Duration::from_millis(300);

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// A text file, or a folder of them, with English prose; by default model-written prose
    #[arg(long, value_name = "PATH")]
    english: Option<PathBuf>,
    /// Seconds per cell
    #[arg(long, default_value_t = 1.0)]
    secs: f64,
    /// Clients, each a closed loop
    #[arg(long, value_delimiter = ',', default_values_t = [1, 16, 64])]
    clients: Vec<usize>,
    /// Rounds, contestants in turn; medians are reported
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The writes that are measured
    #[arg(long, value_delimiter = ',', default_value = "put,submission,job,document,scan")]
    only: Vec<Write>,
    /// The etcd program; by default the one on the PATH
    #[arg(long)]
    etcd: Option<PathBuf>,
    /// Further settings of the nodes, `key=value`
    #[arg(long = "set")]
    settings: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Write {
    /// A put of etcd, with a new key
    Put,
    /// A job of one document that stays queued
    Submission,
    /// A job of one document, submitted and run
    Job,
    /// A new document, stored and indexed
    Document,
    /// A scan of one new text
    Scan,
}

/// One kind of write with its own servers, so that its background work is charged to no other.
struct Contestant {
    write: Write,
    servers: Servers,
    address: String,
    pids: Vec<u32>,
    requests: Cycle,
}

enum Servers {
    Etcd(Etcd),
    Skep(Box<Skep>, Tenant),
}

/// The rounds of one contestant with one number of clients.
#[derive(Default)]
struct Rounds {
    samples: Vec<Sample>,
    /// CPU time of this process, which competes with the servers for the cores.
    load_cpu_ms: f64,
    /// Context switches of the servers, in the same time as their CPU time.
    switches: u64,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("writes: 512 new bytes, sent to the leader of three processes");
    let english = English::open(plan.english.as_deref())?;
    let mut contestants = Vec::new();
    for &write in &plan.only {
        let Some(contestant) = Contestant::start(write, plan, &english).await? else { continue };
        line(&format!("{}: processes {:?}", write.name(), contestant.pids));
        contestant.measure(1, WARM_UP, &mut Rounds::default()).await?;
        contestants.push(contestant);
    }
    let head = [&["write", "clients"], HEAD.as_slice(), &["CPU-ms/op of the load", "switches/op"]]
        .concat();
    let mut table = Table::new(&head);
    let mut notes = Vec::new();
    for &clients in &plan.clients {
        let rounds = in_turns(&contestants, clients, plan).await?;
        let mut medians = Vec::new();
        for (contestant, rounds) in contestants.iter().zip(&rounds) {
            let name = contestant.write.name();
            table.row([vec![name.to_owned(), clients.to_string()], rounds.cells()].concat());
            medians.push((contestant.write, Medians::of(&rounds.samples)));
            let complaint = rounds.samples.iter().find_map(Sample::complaint);
            notes.extend(complaint.map(|text| format!("{clients} clients: {name}: {text}")));
        }
        notes.extend(ratios(&medians).iter().map(|ratio| format!("{clients} clients: {ratio}")));
    }
    table.print();
    notes.iter().for_each(|note| line(note));
    for contestant in contestants {
        contestant.stop().await?;
    }
    Ok(())
}

async fn in_turns(contestants: &[Contestant], clients: usize, plan: &Plan) -> Result<Vec<Rounds>> {
    let time = Duration::from_secs_f64(plan.secs);
    let mut all: Vec<Rounds> = contestants.iter().map(|_| Rounds::default()).collect();
    for _ in 0..plan.rounds {
        for (contestant, rounds) in contestants.iter().zip(&mut all) {
            contestant.measure(clients, time, rounds).await.context(contestant.write.name())?;
        }
    }
    Ok(all)
}

fn ratios(medians: &[(Write, Medians)]) -> Vec<String> {
    let of = |wanted: Write| medians.iter().find(|(write, _)| *write == wanted);
    let ratio = |(ours, other): (Write, Write)| {
        let ratio = of(ours)?.1.ratio(&of(other)?.1);
        Some(format!("{}: {ratio} of {}", ours.name(), other.name()))
    };
    let pairs = [
        (Write::Submission, Write::Put),
        (Write::Job, Write::Submission),
        (Write::Document, Write::Put),
    ];
    pairs.into_iter().filter_map(ratio).collect()
}

impl Write {
    fn name(self) -> &'static str {
        match self {
            Write::Put => "etcd's put",
            Write::Submission => "a submission",
            Write::Job => "a job that runs",
            Write::Document => "a new document",
            Write::Scan => "a scan",
        }
    }
}

impl Rounds {
    fn cells(&self) -> Vec<String> {
        let ops: u64 = self.samples.iter().map(|sample| sample.ops).sum();
        let mut cells = Medians::of(&self.samples).cells().to_vec();
        cells.push(format!("{:.3}", self.load_cpu_ms / ops as f64));
        cells.push(format!("{:.1}", self.switches as f64 / ops as f64));
        cells
    }
}

impl Contestant {
    /// Starts the servers of a write, or returns `None` if they are not installed.
    async fn start(write: Write, plan: &Plan, english: &English) -> Result<Option<Contestant>> {
        if write != Write::Put {
            return Self::start_skep(write, plan, english).await.map(Some);
        }
        let Some(program) = plan.etcd.clone().or_else(etcd::find) else {
            line("SKIPPED etcd: not installed (apt-get install etcd-server)");
            return Ok(None);
        };
        let etcd = Etcd::start(&program).await?;
        let address = etcd.leader().to_owned();
        let requests = Cycle::from([etcd::put(&address, STAMP, ENGLISH_BYTES)]);
        let pids = etcd.pids();
        Ok(Some(Contestant { write, servers: Servers::Etcd(etcd), address, pids, requests }))
    }

    async fn start_skep(write: Write, plan: &Plan, english: &English) -> Result<Contestant> {
        let mut settings = plan.settings.clone();
        if write == Write::Submission {
            settings.extend(NO_WORKERS.map(str::to_owned));
        }
        let skep = Skep::start_with(3, &settings).await?;
        let tenant = skep.tenant("bench", Limits::None).await?;
        let address = skep.address(tenant.leader);
        let one = |number: usize| {
            let text = english.text(STAMP, number);
            let (route, body) = if write == Write::Document {
                ("POST /v1/documents", format!(r#"{{"text":"{text}"}}"#))
            } else if write == Write::Scan {
                ("POST /v1/scan", format!(r#"{{"docs":[{{"id":"d1","content":"{text}"}}]}}"#))
            } else {
                let document = format!(r#"{{"id":"d1","content":"{text}"}}"#);
                ("POST /v1/jobs", format!(r#"{{"type":"scan","documents":[{document}]}}"#))
            };
            request(route, &address, Some(&tenant.key), Some(&body))
        };
        let requests = (0..TEXTS).map(one).collect();
        let pids = skep.pids();
        let servers = Servers::Skep(Box::new(skep), tenant);
        Ok(Contestant { write, servers, address, pids, requests })
    }

    /// Adds one round.
    async fn measure(&self, clients: usize, time: Duration, rounds: &mut Rounds) -> Result<()> {
        let this = [std::process::id()];
        let queued_before = self.queued().await?;
        let switches_before = cpu::Switches::read(&self.pids)?;
        let servers_before = cpu::used_ms(&self.pids)?;
        let load_before = cpu::used_ms(&this)?;
        let cycles = vec![self.requests.clone(); clients];
        let lead_in = Duration::ZERO;
        let load = Loop { address: &self.address, cycles, lead_in, time, pids: &self.pids };
        let mut sample = load.run_stamped().await?;
        rounds.load_cpu_ms += cpu::used_ms(&this)? - load_before;
        match self.write {
            Write::Put | Write::Submission | Write::Scan => {}
            Write::Job => self.wait_for_jobs().await?,
            Write::Document => tokio::time::sleep(cpu::INDEX_COMMIT).await,
        }
        cpu::wait_quiet(|| cpu::used_ms(&self.pids)).await?;
        sample.cpu_ms = cpu::used_ms(&self.pids)? - servers_before;
        rounds.switches += cpu::Switches::read(&self.pids)?.since(&switches_before);
        if self.write == Write::Submission {
            let queued = self.queued().await?.saturating_sub(queued_before);
            ensure!(queued >= sample.ops, "only {queued} of {} jobs stayed queued", sample.ops);
        }
        rounds.samples.push(sample);
        Ok(())
    }

    /// Documents of jobs that have no result yet.
    async fn queued(&self) -> Result<u64> {
        let Servers::Skep(skep, tenant) = &self.servers else { return Ok(0) };
        Ok(skep.client(tenant)?.queue().await?.body.documents_waiting)
    }

    async fn wait_for_jobs(&self) -> Result<()> {
        let Servers::Skep(skep, tenant) = &self.servers else { return Ok(()) };
        skep.wait_for_jobs(tenant).await
    }

    async fn stop(self) -> Result<()> {
        match self.servers {
            Servers::Etcd(etcd) => {
                if !etcd.still_leads().await {
                    line("WARNING: etcd changed its leader meanwhile");
                }
                etcd.stop().await
            }
            Servers::Skep(skep, tenant) => {
                skep.warn_if_moved(&tenant).await?;
                skep.stop().await
            }
        }
    }
}
