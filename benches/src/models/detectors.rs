//! Benchmarks jobs of short texts in many languages with the built-in and the thorough detector, and the latter also on
//! bare onnxruntime.

use std::path::Path;

use anyhow::Result;
use client::Client;
use client::scan::Document;
use protocol::models::{BUILT_IN, THOROUGH};

use super::{Plan, bare_loop, job, serve};
use crate::claims::Claims;
use crate::sample::median;
use crate::skep::Skep;

const TEXTS: &str = include_str!("../../../deploy/models/texts/trade.jsonl");
const FAST_DOCUMENTS: usize = 10_000;
const THOROUGH_DOCUMENTS: usize = 400;

pub(super) async fn run(
    plan: &Plan,
    bundle: &Path,
    skep: &Skep,
    client: &Client,
    admin: &Client,
) -> Result<()> {
    serve(admin, THOROUGH, std::fs::read(bundle)?.into()).await?;
    let texts: Vec<String> =
        inference::evaluate::parse(TEXTS)?.into_iter().map(|one| one.text).collect();
    let file = tempfile::NamedTempFile::new()?;
    let (mut fast, mut thorough, mut ratios) = (Vec::new(), Vec::new(), Vec::new());
    for round in 0..plan.rounds {
        // Numbered, so that the result cache has none of them.
        let new = (0..)
            .zip(texts.iter().cycle())
            .map(|(n, text)| Document::new(format!("d{n}"), format!("{round}.{n} {text}")));
        let documents: Vec<_> = new
            .filter(|one| inference::windows(&one.content).len() == 1)
            .take(FAST_DOCUMENTS)
            .collect();
        fast.push(job(skep, client, BUILT_IN, &documents).await?.rate);
        let documents = &documents[..THOROUGH_DOCUMENTS];
        thorough.push(job(skep, client, THOROUGH, documents).await?.rate);
        std::fs::write(&file, serde_json::to_vec(documents)?)?;
        let arguments = [file.path().display().to_string()];
        ratios.push(
            thorough[round]
                / bare_loop(&plan.python, include_str!("detectors.py"), bundle, &arguments)?,
        );
    }
    let [fast, thorough, ratio] = [fast, thorough, ratios].map(median);
    let mut claims = Claims::default();
    claims.hold("fast: 1,000 texts per CPU-second", fast >= 1_000.0, &format!("{fast:.0}"));
    let seen = format!("{ratio:.2}, {thorough:.1} texts per CPU-second");
    claims.hold("thorough: 0.9 of the bare engine", ratio >= 0.9, &seen);
    claims.judge()
}
