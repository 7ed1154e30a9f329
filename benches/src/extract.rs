//! Quality and speed of the extraction beside trafilatura, on the article extraction benchmark of Zyte. Both run as
//! libraries on one thread. The time of skep includes metadata, links and token counts.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, anyhow, ensure};
use formats::page::{self, Options, Page, overlap};
use serde::Deserialize;

use crate::claims::Claims;
use crate::cpu::used_ms;
use crate::sample::median;
use crate::table::{Table, line, preamble};

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// A tar archive with ground-truth.json and html/ of scrapinghub/article-extraction-benchmark
    archive: PathBuf,
    /// A Python that has trafilatura
    #[arg(long, default_value = "python3")]
    python: PathBuf,
    /// Alternating rounds
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
}

/// The output of a run of trafilatura.
#[derive(Default, Deserialize)]
struct Reference {
    version: String,
    cpu_s: f64,
    pages: Vec<Sample>,
}

/// A page, its expected text (`truth`), and the text that trafilatura extracted (`reference`).
#[derive(Deserialize)]
struct Sample {
    html: String,
    url: String,
    truth: String,
    reference: String,
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    preamble("extraction of articles");
    let (mut reference, mut pages, mut rounds) = (Reference::default(), Vec::new(), Vec::new());
    for _ in 0..plan.rounds {
        reference = trafilatura(plan)?;
        let (plain, full) = (skep(&reference.pages, false)?, skep(&reference.pages, true)?);
        rounds.push([reference.cpu_s, plain.0, full.0, plain.0 - counting_s(&reference.pages)?]);
        pages = full.1;
    }
    let samples = &reference.pages;
    let theirs = scores(samples.iter().map(|sample| (sample, &sample.reference)));
    let ours = scores(samples.iter().zip(pages.iter().map(|page| &page.content)));
    let ratio = |arm: usize| median(rounds.iter().map(|cpu_s| cpu_s[0] / cpu_s[arm]).collect());
    let mut table = Table::new(&["", "F1", "precision", "recall", "pages/CPU-s", "ratio"]);
    let name = format!("trafilatura {}", reference.version);
    let arms = [
        (&*name, theirs),
        ("skep", ours),
        ("skep with confidence", ours),
        ("skep less the token count of the HTML", ours),
    ];
    for (arm, (name, scores)) in arms.into_iter().enumerate() {
        let rate = samples.len() as f64 / median(rounds.iter().map(|cpu_s| cpu_s[arm]).collect());
        let mut row = vec![name.to_owned()];
        row.extend(scores.map(|score| format!("{score:.3}")));
        row.extend([rate, ratio(arm)].map(|figure| format!("{figure:.1}")));
        table.row(row);
    }
    table.print();
    print_confidence(samples, &pages);
    let (mut claims, gap, ratio) = (Claims::default(), ours[0] - theirs[0], ratio(1));
    claims.hold("F1 within 0.01 of trafilatura", gap >= -0.01, &format!("{gap:+.3}"));
    claims.hold("five times its pages per CPU-second", ratio >= 5.0, &format!("{ratio:.1}"));
    claims.judge()
}

fn trafilatura(plan: &Plan) -> Result<Reference> {
    let script = include_str!("extract/reference.py");
    let output = Command::new(&plan.python).args(["-c", script]).arg(&plan.archive).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// The CPU-seconds and the pages of one round.
fn skep(samples: &[Sample], confidence: bool) -> Result<(f64, Vec<Page>)> {
    let extract = |sample: &Sample| {
        let options = Options { url: Some(sample.url.clone()), confidence, ..Options::default() };
        formats::extract(sample.html.as_bytes(), "text/html; charset=utf-8", &options)
    };
    // The first page loads the vocabulary.
    samples.first().map(extract).transpose()?;
    let (cpu_s, pages) = timed(|| samples.iter().map(extract).collect::<Result<Vec<_>, _>>())?;
    Ok((cpu_s, pages?))
}

/// The CPU-seconds for counting the tokens of all pages, which trafilatura does not do.
fn counting_s(samples: &[Sample]) -> Result<f64> {
    Ok(timed(|| samples.iter().map(|sample| page::count_tokens(&sample.html)).sum::<u64>())?.0)
}

/// Works on a new thread, which has no cached token counts of earlier rounds.
fn timed<T: Send>(work: impl FnOnce() -> T + Send) -> Result<(f64, T)> {
    let began = used_ms(&[std::process::id()])?;
    let done =
        std::thread::scope(|scope| scope.spawn(work).join()).map_err(|_| anyhow!("a panic"))?;
    Ok(((used_ms(&[std::process::id()])? - began) / 1_000.0, done))
}

/// F1, precision and recall as the benchmark defines them: of shingles of four words, with equal weight for each page.
fn scores<'a>(texts: impl Iterator<Item = (&'a Sample, &'a String)>) -> [f64; 3] {
    let counts: Vec<_> = texts.map(|(sample, text)| overlap(text, &sample.truth)).collect();
    let [precision, recall] = [1, 2].map(|side| {
        let defined = counts.iter().filter(|counts| counts[side] > 0);
        let shares = defined.clone().map(|counts| counts[0] as f64 / counts[side] as f64);
        shares.sum::<f64>() / defined.count() as f64
    });
    [2.0 * precision * recall / (precision + recall), precision, recall]
}

fn print_confidence(samples: &[Sample], pages: &[Page]) {
    let mut table = Table::new(&["confidence from", "pages", "F1", "pages with F1 from 0.9"]);
    for band in [0.95..2.0, 0.8..0.95, 0.0..0.8] {
        let is_in = |page: &Page| page.confidence.is_some_and(|value| band.contains(&value));
        let texts = samples.iter().zip(pages).filter(|(_, page)| is_in(page));
        let texts = texts.map(|(sample, page)| (sample, &page.content));
        let good = texts.clone().filter(|&one| scores([one].into_iter())[0] >= 0.9).count();
        let (count, f1) = (texts.clone().count(), format!("{:.3}", scores(texts)[0]));
        table.row(vec![band.start.to_string(), count.to_string(), f1, good.to_string()]);
    }
    table.print();
    let kept = pages.iter().map(|page| page.tokens_extracted as f64 / page.tokens_original as f64);
    line(&format!("median reduction of tokens: {:.3}", 1.0 - median(kept.collect())));
}
