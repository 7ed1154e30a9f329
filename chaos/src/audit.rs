//! Checks the audit export of a tenant after a fault: it verifies and has a record of every acknowledged request, and a
//! modified export does not verify.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;
use tokio::process::Command;

use crate::live::Live;
use crate::scenarios::TestTenant;

/// Number of flipped bits, each in its own copy of the export.
const FLIPS: u32 = 8;

/// Verifies exports with `skep audit verify`.
struct Judge {
    file: PathBuf,
    trust: PathBuf,
}

/// The parts of an audit export.
struct Export<'a> {
    records: Vec<&'a str>,
    checkpoint: &'a str,
}

/// Checks that the export verifies and has exactly one record of each of `requests`. Also checks that it no longer
/// verifies with a flipped bit or without its last record.
pub(crate) async fn verified(
    live: &Live,
    tenant: &TestTenant,
    requests: &[String],
    seed: u64,
) -> Result<String> {
    let text = tenant.client(live)?.export_audit().await?;
    let judge = Judge::sit(live, tenant).await?;
    let verdict = judge.verify(&text).await?;
    ensure!(verdict.0 == Some(0) && verdict.1.contains("signed by"), "audit: {verdict:?}");
    let export = Export::of(&text)?;
    let missing = export.missing(requests)?;
    ensure!(
        missing.is_empty(),
        "{} acknowledged requests are not in the audit once: {missing:?}",
        missing.len()
    );

    let mut dice = StdRng::seed_from_u64(seed);
    for _ in 0..FLIPS {
        let (seq, flipped) = export.flipped(&mut dice);
        judge.ensure_found(&flipped, seq, &["changed", "inserted"]).await?;
    }
    judge.ensure_found(&export.shortened(), export.records.len(), &["truncated"]).await?;
    Ok(format!(
        "{} audit records verify with {} acknowledged requests in them, {FLIPS} flipped bytes and a removed \
         record were found",
        export.records.len(),
        requests.len(),
    ))
}

impl<'a> Export<'a> {
    fn of(text: &'a str) -> Result<Export<'a>> {
        let mut records: Vec<_> = text.lines().collect();
        let checkpoint = records.pop().context("an empty export")?;
        ensure!(!records.is_empty(), "an audit without records");
        Ok(Export { records, checkpoint })
    }

    /// Returns the requests that do not have exactly one record.
    fn missing<'b>(&self, requests: &'b [String]) -> Result<Vec<&'b String>> {
        let mut found: BTreeMap<String, u32> = BTreeMap::new();
        for record in &self.records {
            let record: Value = serde_json::from_str(record)?;
            let request = record["request_id"].as_str().context("a record without a request")?;
            *found.entry(request.to_owned()).or_default() += 1;
        }
        Ok(requests.iter().filter(|request| found.get(*request) != Some(&1)).collect())
    }

    /// Flips one bit of a random byte in a record. Returns the number of the record and the export.
    fn flipped(&self, dice: &mut StdRng) -> (usize, Vec<u8>) {
        let number = dice.random_range(0..self.records.len());
        let before: usize = self.records[..number].iter().map(|line| line.len() + 1).sum();
        let at = before + dice.random_range(0..self.records[number].len());
        let mut bytes = self.to_bytes(self.records.len());
        // Flipping the lowest bit turns no character of JSON into a line break.
        bytes[at] ^= 1;
        (number + 1, bytes)
    }

    /// The export without its last record.
    fn shortened(&self) -> Vec<u8> {
        self.to_bytes(self.records.len() - 1)
    }

    fn to_bytes(&self, records: usize) -> Vec<u8> {
        let lines = self.records[..records].iter().chain([&self.checkpoint]);
        lines.flat_map(|line| line.bytes().chain(*b"\n")).collect()
    }
}

impl Judge {
    async fn sit(live: &Live, tenant: &TestTenant) -> Result<Judge> {
        let folder = live.directory().join("audit");
        std::fs::create_dir_all(&folder)?;
        let trust = folder.join("trust.json");
        std::fs::write(&trust, live.cluster.admin()?.trust().await?)?;
        Ok(Judge { file: folder.join(format!("{}.ndjson", tenant.id)), trust })
    }

    async fn verify(&self, export: impl AsRef<[u8]>) -> Result<(Option<i32>, String)> {
        std::fs::write(&self.file, export)?;
        let mut command = Command::new(tests::binary()?);
        command.args(["audit", "verify"]).arg(&self.file).arg("--trust").arg(&self.trust);
        let output = command.output().await?;
        let said = [output.stdout, output.stderr].concat();
        Ok((output.status.code(), String::from_utf8_lossy(&said).trim().to_owned()))
    }

    /// Checks that the verifier reports one of `faults` at record `seq`.
    async fn ensure_found(&self, export: &[u8], seq: usize, faults: &[&str]) -> Result<()> {
        let (code, said) = self.verify(export).await?;
        let found = faults.iter().any(|fault| said.contains(&format!("seq {seq}: {fault}")));
        ensure!(
            code == Some(1) && found,
            "{} is wrong at seq {seq} ({faults:?}), and found was {code:?} {said}",
            self.file.display()
        );
        Ok(())
    }
}
