//! Vector search of one tenant against an exact scan of the encoder's floats. A passage is two random runs of words
//! of the Cranfield abstracts. A million need a quick encoder, such as that of
//! `skep model install sentence-transformers/all-MiniLM-L6-v2 --task encoder --layers 0 --save DIR`.

use std::time::Duration;

use anyhow::Result;
use client::search::Search;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use search::best;

use super::{
    Data, cranfield, crash, embedded, latency, resident_mib, serve_encoder, store, tenant,
};
use crate::claims::Claims;
use crate::skep::Skep;
use crate::table::{line, preamble};

const PASSAGES_PER_DOCUMENT: usize = 100;
const QUERIES: usize = 100;

pub(super) async fn run(skep: &mut Skep, data: &Data, sizes: &[usize]) -> Result<()> {
    preamble("vectors: POST /v1/search while another tenant stores documents");
    let [abstracts, queries] = cranfield(&data.cranfield)?;
    let mut claims = Claims::default();
    let (client, other, mut encode) =
        (tenant(skep).await?, tenant(skep).await?, data.bare_encoder()?);
    serve_encoder(skep, &data.encoder).await?;
    let (mut passages, wanted) = (passages(&abstracts), encode(&queries[..QUERIES])?);
    let find = async |number: usize| {
        let (query, mode) = (queries[number % QUERIES].clone(), Some("vector".to_owned()));
        anyhow::Ok(client.search(&Search { query, mode, ..Search::default() }).await?.body.data)
    };
    let (mut texts, mut exact) = (Vec::<String>::new(), vec![Vec::new(); QUERIES]);
    let recall = async |texts: &[String], exact: &[Vec<(usize, f32)>]| {
        let mut found = 0;
        for (number, exact) in exact.iter().enumerate() {
            found += find(number)
                .await?
                .iter()
                .filter(|hit| exact.iter().any(|it| texts[it.0] == hit.text))
                .count();
        }
        anyhow::Ok(found as f64 / (10 * QUERIES) as f64)
    };
    for &size in sizes {
        while texts.len() < size {
            let new: Vec<_> = passages.by_ref().take(1_000).collect();
            store(
                &client,
                &new.chunks(PASSAGES_PER_DOCUMENT).map(|own| own.join("\n\n")).collect::<Vec<_>>(),
            )
            .await?;
            let vectors = encode(&new)?;
            for (exact, query) in exact.iter_mut().zip(&wanted) {
                let scores =
                    vectors.iter().map(|own| own.iter().zip(query).map(|(a, b)| a * b).sum());
                *exact = best(exact.drain(..).chain((texts.len()..).zip(scores)).collect(), 10);
            }
            texts.extend(new);
        }
        embedded(&client).await?;
        let write = async {
            for text in abstracts.chunks(1).cycle() {
                store(&other, text).await?;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Ok(())
        };
        let recall = recall(&texts, &exact).await?;
        let [p50, p99] = tokio::select! {
            times = latency(1_000, async |number| find(number).await.map(drop)) => times?,
            failed = write => return failed,
        };
        let seen = format!(
            "recall {recall:.3}, p50 {p50:.1} ms, p99 {p99:.1} ms, {} MiB",
            resident_mib(skep)?
        );
        claims.hold(
            &format!("{size}: recall 0.97, p99 under 30 ms"),
            recall >= 0.97 && p99 < 30.0,
            &seen,
        );
    }
    crash(skep).await?;
    embedded(&client).await?;
    line(&format!(
        "after kill -9: recall {:.3}, {} MiB",
        recall(&texts, &exact).await?,
        resident_mib(skep)?
    ));
    claims.judge()
}

fn passages(abstracts: &[String]) -> impl Iterator<Item = String> {
    let words: Vec<_> =
        abstracts.iter().flat_map(|text| text.split(' ')).filter(|word| word.len() > 1).collect();
    let mut random = StdRng::seed_from_u64(1);
    let mut run = move || words[random.random_range(0..words.len() - 12)..][..12].join(" ");
    // A shorter paragraph would be joined to the next one.
    std::iter::repeat_with(move || format!("{} {}", run(), run())).filter(|text| text.len() >= 120)
}
