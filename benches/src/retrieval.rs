//! Benchmarks of documents, search and answers, all through HTTP, and the parts that they share.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use client::documents::NewDocument;
use client::{Client, Credential};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use inference::process::{Launch, Process};
use launch::{Probe, until};
use protocol::documents::search::DEFAULT_ENCODER;

use crate::scale::memory::resident_kib;
use crate::skep::{Limits, Skep};
use crate::table::line;

mod answers;
pub(crate) mod derived;
mod questions;
mod ranking;
mod vectors;
mod words;

pub(crate) use questions::weights;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Full-text search in the documents of many tenants beside tantivy alone, and redlines
    Words(words::Plan),
    /// Recall and latency of the search in up to a million vectors
    Vectors {
        #[command(flatten)]
        data: Data,
        #[arg(long, value_delimiter = ',', default_value = "1000,100000,1000000")]
        sizes: Vec<usize>,
    },
    /// Quality of text, vector and hybrid search, beside tantivy and the bare encoder
    Ranking(Data),
    /// Citations and refusals of answers, on planted facts and on public questions
    Answers(answers::Plan),
    /// Citations, refusals, calibration and CPU time of answers, with or without a reranker and a reader
    Questions(questions::Plan),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Data {
    /// The Cranfield collection in TREC format: cran.all.1400.xml, cran.qry.xml, cranqrel.trec.txt
    cranfield: PathBuf,
    /// The bundle of an encoder
    encoder: PathBuf,
}

pub(crate) async fn run(command: Command) -> Result<()> {
    let mut skep = Skep::start_with(1, &[]).await?;
    let outcome = match command {
        Command::Words(plan) => words::run(&mut skep, &plan).await,
        Command::Vectors { data, sizes } => vectors::run(&mut skep, &data, &sizes).await,
        Command::Ranking(data) => ranking::run(&skep, &data).await,
        Command::Answers(plan) => answers::run(&skep, &plan).await,
        Command::Questions(plan) => Box::pin(questions::run(&skep, &plan)).await,
    };
    skep.stop().await.and(outcome)
}

/// The abstracts and the queries.
fn cranfield(folder: &Path) -> Result<[Vec<String>; 2]> {
    let elements = |file: &str, tag: &str| {
        let xml = std::fs::read_to_string(folder.join(file)).context(file.to_owned())?;
        let texts = xml.split(tag).skip(1).filter_map(|rest| rest.split("</").next());
        anyhow::Ok(
            texts.map(|text| text.split_whitespace().collect::<Vec<_>>().join(" ")).collect(),
        )
    };
    Ok([elements("cran.all.1400.xml", "<text>")?, elements("cran.qry.xml", "<title>")?])
}

impl Data {
    /// The encoder without a node: a function from texts to vectors of the length 1.
    fn bare_encoder(&self) -> Result<impl FnMut(&[String]) -> Result<Vec<Vec<f32>>> + use<>> {
        let dir = tempfile::tempdir()?;
        tar::Archive::new(std::fs::File::open(&self.encoder)?).unpack(&dir)?;
        let command = vec![crate::skep::binary()?.into(), "model-worker".into()];
        let (engine, batch_limit) = (inference::EngineChoice::Auto, Duration::from_secs(600));
        let launch = Launch { command, engine, library: None, batch_limit, batch_bytes: 2 << 30 };
        let mut process = Process::start(&launch, dir.path()).map_err(anyhow::Error::msg)?;
        Ok(move |texts: &[String]| {
            let mut vectors = Vec::new();
            for some in texts.iter().map(String::as_str).collect::<Vec<_>>().chunks(256) {
                vectors.extend(process.score(some).map_err(|error| anyhow::anyhow!("{error:?}"))?);
            }
            Ok(vectors)
        })
    }
}

async fn tenant(skep: &Skep) -> Result<Client> {
    Ok(Client::new(skep.urls(), Credential::key(skep.tenant("bench", Limits::None).await?.key))?)
}

/// Stores texts and returns their ids.
async fn store(client: &Client, texts: &[String]) -> Result<Vec<String>> {
    let create = async |text| Ok(client.create_document(&NewDocument::of(text)).await?.body.id);
    stream::iter(texts).map(create).buffered(32).try_collect().await
}

async fn serve(skep: &Skep, name: &str, bundle: &Path) -> Result<()> {
    let admin = Client::new(skep.urls(), Credential::key(skep.admin_key()?))?;
    crate::models::serve(&admin, name, std::fs::read(bundle)?.into()).await
}

async fn serve_encoder(skep: &Skep, bundle: &Path) -> Result<()> {
    serve(skep, DEFAULT_ENCODER, bundle).await
}

/// Waits until all documents have vectors.
async fn embedded(client: &Client) -> Result<()> {
    let began = Instant::now();
    let passages = until("vectors", Duration::from_secs(3600), async || {
        Ok(match client.indexes().await.map(|all| all.body.data.into_iter().nth(1)) {
            Ok(Some(index)) if index.pending == 0 => Probe::Done(index.passages),
            other => Probe::NotYet(format!("{other:?}")),
        })
    });
    line(&format!("{} vectors are ready after {:.1?}", passages.await?, began.elapsed()));
    Ok(())
}

async fn crash(skep: &mut Skep) -> Result<()> {
    skep.kill(0).await?;
    skep.start_again(0)?;
    skep.wait_ready(0, Duration::from_secs(120)).await
}

fn resident_mib(skep: &Skep) -> Result<u64> {
    Ok(resident_kib(skep.pids().pop().context("the node has ended")?)? >> 10)
}

/// Runs calls one after the other, and returns the median and the 99th percentile in milliseconds.
async fn latency(calls: usize, mut call: impl AsyncFnMut(usize) -> Result<()>) -> Result<[f64; 2]> {
    let mut times = Vec::new();
    for number in 0..calls {
        let began = Instant::now();
        call(number).await?;
        times.push(began.elapsed().as_secs_f64() * 1e3);
    }
    times.sort_by(f64::total_cmp);
    Ok([times[calls / 2], times[calls * 99 / 100]])
}
