//! Full-text search beside a writer, with a tenth of the documents and with all, and after a crash. Texts have 1 kB of
//! made-up words in a Zipf distribution. Queries take their words from the texts, so frequent words are frequent.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use client::documents::Redline;
use client::{Call, Client};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::ranking::Tantivy;
use super::{crash, latency, resident_mib, store, tenant};
use crate::claims::Claims;
use crate::skep::Skep;
use crate::table::{line, preamble};

const VOCABULARY: f64 = 50_000.0;
const KINDS: [&str; 5] = ["word", "two words", "phrase", "prefix", "fuzzy"];

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    #[arg(long, default_value_t = 50_000)]
    documents: usize,
    #[arg(long, default_value_t = 100)]
    tenants: usize,
}

pub(super) async fn run(skep: &mut Skep, plan: &Plan) -> Result<()> {
    preamble("words: ten hits with context, p50 and p99 in ms");
    let (mut claims, mut clients, mut p99s) = (Claims::default(), Vec::new(), Vec::new());
    for _ in 0..plan.tenants {
        clients.push(tenant(skep).await?);
    }
    let each = plan.documents / plan.tenants;
    for part in [0..each / 10, each / 10..each] {
        let began = Instant::now();
        for (number, client) in clients.iter().enumerate() {
            store(
                client,
                &part.clone().map(|own| text(own * plan.tenants + number)).collect::<Vec<_>>(),
            )
            .await?;
            client.indexes().await?;
        }
        line(&format!(
            "{} documents after {:.1?}, {} MiB",
            part.end * plan.tenants,
            began.elapsed(),
            resident_mib(skep)?
        ));
        for (kind, name) in KINDS.iter().enumerate() {
            line(&format!(
                "  {name}: {:.2?}",
                latency(500, async |n| find(&clients, n, kind).await.map(drop)).await?
            ));
        }
        let mixed = tokio::select! {
            mixed = latency(5_000, async |n| find(&clients, n / 5, n % 5).await.map(drop)) => mixed?,
            failed = write(&clients) => return failed,
        };
        line(&format!("  all kinds beside a writer that finds each new document: {mixed:.2?}"));
        p99s.push(mixed[1]);
    }
    claims.hold("p99 is under 50 ms", p99s[1] < 50.0, &format!("{:.1} ms", p99s[1]));
    claims.hold(
        "ten times the documents add less than half",
        p99s[1] < 1.5 * p99s[0],
        &format!("{p99s:.1?} ms"),
    );
    let tantivy = Tantivy::of(
        (0..plan.documents).map(|number| format!("t{} {}", number % plan.tenants, text(number))),
    )?;
    let alone = latency(500, async |n| {
        tantivy.best(&format!("+t{} +{}", n % plan.tenants, query(n, 0))).map(drop)
    });
    line(&format!(
        "tantivy alone in memory, a word, ten ids without context: {:.2?}",
        alone.await?
    ));

    let all = async || {
        futures::future::try_join_all((0..plan.tenants).map(|n| find(&clients, n, n % 5))).await
    };
    let (before, began) = (all().await?, Instant::now());
    crash(skep).await?;
    claims.hold(
        "all tenants get the same hits after kill -9",
        all().await? == before,
        &format!("{:.1?}", began.elapsed()),
    );

    let id = store(&clients[0], &[(0..1_000).map(text).collect::<String>() + "§"]).await?.remove(0);
    let redline = async |_| {
        Ok(clients[0].redline(&[Redline::replace(&id, "§", 1, "a §")]).await.map(drop)?)
    };
    line(&format!("redline at the end of 1 MB: {:.2?}", latency(200, redline).await?));
    claims.judge()
}

async fn find(clients: &[Client], document: usize, kind: usize) -> Result<Value> {
    let call = Call::get("/v1/documents/search")
        .query("q", Some(query(document, kind)))
        .query("limit", Some(10));
    let hits = clients[document % clients.len()].json::<Value>(call).await?.body["data"].take();
    ensure!(hits[0].is_object(), "{} was not found", query(document, kind));
    Ok(hits)
}

async fn write(clients: &[Client]) -> Result<()> {
    for (number, client) in clients.iter().cycle().enumerate() {
        let word = format!("new{}", rand::random::<u64>());
        store(client, &[text(number) + &word]).await?;
        ensure!(
            client.find_words(&word, None, None).await?.data.len() == 1,
            "a new document was not found"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

fn query(document: usize, kind: usize) -> String {
    let words: Vec<_> = words(document).take(2).collect();
    match (kind, &words[0], &words[1]) {
        (0, a, _) => a.clone(),
        (1, a, b) => format!("{a} {b}"),
        (2, a, b) => format!("\"{a} {b}\""),
        (3, a, _) => format!("{}*", &a[..3]),
        (_, a, _) => format!("{a}x~1"),
    }
}

fn text(document: usize) -> String {
    words(document).take(143).map(|word| word + " ").collect()
}

fn words(document: usize) -> impl Iterator<Item = String> {
    let mut random = StdRng::seed_from_u64(document as u64);
    std::iter::repeat_with(move || {
        let bits = (VOCABULARY.powf(random.random()) as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        bits.to_be_bytes()[..4 + bits as usize % 5]
            .iter()
            .map(|byte| char::from(b'a' + byte % 26))
            .collect()
    })
}
