//! Measures the ranking of searches as nDCG@10 on the Cranfield collection. A document has the rank of its best
//! passage.

use std::collections::BTreeSet;

use anyhow::Result;
use client::search::Search;
use search::best;
use search::vectors::cosine;
use tantivy::collector::TopDocs;
use tantivy::query::QueryParser;
use tantivy::schema::{IndexRecordOption, Schema, TextFieldIndexing, TextOptions};
use tantivy::{Index, Searcher, doc};

use super::{Data, cranfield, embedded, serve_encoder, store, tenant};
use crate::claims::Claims;
use crate::skep::Skep;
use crate::table::{line, preamble};

pub(super) async fn run(skep: &Skep, data: &Data) -> Result<()> {
    preamble("ranking: nDCG@10 on Cranfield");
    let [texts, queries] = cranfield(&data.cranfield)?;
    let client = tenant(skep).await?;
    let mut relevant = vec![BTreeSet::new(); queries.len()];
    for row in std::fs::read_to_string(data.cranfield.join("cranqrel.trec.txt"))?.lines() {
        if let [query, _, document, 1..=4] =
            row.split_whitespace().flat_map(str::parse).collect::<Vec<usize>>()[..]
        {
            relevant[query - 1].insert(document - 1);
        }
    }
    let report = |name: &str, rankings: Vec<Vec<usize>>| {
        let mean = rankings.iter().zip(&relevant).map(ndcg).sum::<f64>() / relevant.len() as f64;
        line(&format!("{mean:.3} {name}"));
        mean
    };
    serve_encoder(skep, &data.encoder).await?;
    let ids = store(&client, &texts).await?;

    let tantivy = Tantivy::of(texts.iter().cloned())?;
    let plain = queries
        .iter()
        .map(|query| tantivy.best(&query.replace(|sign: char| !sign.is_alphanumeric(), " ")));
    report("tantivy with English stems", plain.collect::<Result<_>>()?);
    let mut encode = data.bare_encoder()?;
    let vectors = encode(&texts)?;
    let nearest = |query: &Vec<f32>| {
        best(vectors.iter().map(|own| cosine(query, own)).enumerate().collect(), 10)
            .iter()
            .map(|hit| hit.0)
            .collect()
    };
    report("the bare encoder", encode(&queries)?.iter().map(nearest).collect());

    embedded(&client).await?;
    let (mut means, mut claims) = (Vec::new(), Claims::default());
    for mode in ["text", "vector", "hybrid"] {
        let mut rankings = Vec::new();
        for query in queries.iter().cloned() {
            let search =
                Search { query, mode: Some(mode.to_owned()), limit: Some(40), ..Search::default() };
            let (hits, mut seen) = (client.search(&search).await?.body.data, BTreeSet::new());
            let documents =
                hits.iter().filter_map(|hit| ids.iter().position(|id| *id == hit.document_id));
            rankings.push(documents.filter(|&document| seen.insert(document)).collect());
        }
        means.push(report(&format!("skep, {mode}"), rankings));
    }
    claims.hold("hybrid beats both", means[2] > means[0].max(means[1]), &format!("{means:.3?}"));
    claims.judge()
}

fn ndcg((ranking, relevant): (&Vec<usize>, &BTreeSet<usize>)) -> f64 {
    let gain = |rank: usize| (rank as f64 + 2.0).log2().recip();
    let found = (0..ranking.len().min(10)).filter(|&rank| relevant.contains(&ranking[rank]));
    found.map(gain).sum::<f64>() / (0..relevant.len().clamp(1, 10)).map(gain).sum::<f64>()
}

/// Texts in one segment of tantivy, so that their addresses are their numbers.
pub(super) struct Tantivy(Searcher, QueryParser);

impl Tantivy {
    pub(super) fn of(texts: impl Iterator<Item = String>) -> Result<Self> {
        let stems = TextFieldIndexing::default()
            .set_tokenizer("en_stem")
            .set_index_option(IndexRecordOption::WithFreqs);
        let mut schema = Schema::builder();
        let field =
            schema.add_text_field("text", TextOptions::default().set_indexing_options(stems));
        let index = Index::create_in_ram(schema.build());
        let mut writer = index.writer_with_num_threads(1, 2 << 30)?;
        for text in texts {
            writer.add_document(doc!(field => text))?;
        }
        writer.commit()?;
        Ok(Self(index.reader()?.searcher(), QueryParser::for_index(&index, vec![field])))
    }

    pub(super) fn best(&self, query: &str) -> Result<Vec<usize>> {
        let hits = self
            .0
            .search(&self.1.parse_query(query)?, &TopDocs::with_limit(10).order_by_score())?;
        Ok(hits.iter().map(|(_, address)| address.doc_id as usize).collect())
    }
}
