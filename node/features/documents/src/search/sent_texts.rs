//! Runs an encoder or the reranker on texts that a request brings, instead of stored passages.

use std::sync::Arc;
use std::time::Duration;

use actors::indexes::IndexError;
use actors::slots::SlotError;
use actors::texts::words;
use axum::http::StatusCode;
use base::grant::Grant;
use protocol::Name;
use protocol::documents::search::{DEFAULT_ENCODER, Encoder};
use protocol::prices::Meter;
use protocol::records::Write;
use protocol::usage::{Cached, Command};
use search::answer::reading::probability;
use tracing::warn;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, SCAN};
use web::error::{Code, Outcome, Problem};
use web::idempotency::IdempotentWrite;
use web::{boxed, model_choice};

use super::pairs::{self, Pairs};

mod long_texts;

/// Texts that an inference slot gets at a time. Other tenants wait for the batch that a slot has begun.
const BATCH_TEXTS_MAX: usize = 8;
/// Longest time for the vectors of one request. Soon after it the request loses its concurrency slot.
const TIME_MAX: Duration = Duration::from_secs(45);

/// The encoder of this name, if the tenant may use it, or else the one of the search. 404 for an unknown name.
#[boxed]
pub async fn encoder(
    app: &App,
    caller: &Caller<SCAN>,
    name: Option<&Name>,
) -> Result<Encoder, Problem> {
    let Some(name) = name.filter(|name| name.as_str() != DEFAULT_ENCODER) else {
        if app.map()?.models.encoder(DEFAULT_ENCODER).is_none() {
            // An operator may have just installed it through another node.
            app.sync_map().await?;
        }
        return app.map()?.models.encoder(DEFAULT_ENCODER).ok_or_else(crate::scopes::no_encoder);
    };
    if !app.map()?.models.models.contains_key(name) {
        app.sync_map().await?;
        if !app.map()?.models.models.contains_key(name) {
            return Err(Problem::not_found());
        }
    }
    model_choice::usable(app, caller.key().map(|key| &key.tenant), name, "/model").await?;
    let encoder = app.map()?.models.encoder(name.as_str());
    encoder.ok_or_else(|| Problem::invalid("/model", "must name an encoder"))
}

/// Charges each text as a document, and returns its vector. The request holds a concurrency slot meanwhile.
#[boxed]
pub async fn embed(
    app: &App,
    caller: &Caller<SCAN>,
    write: &IdempotentWrite,
    grant: Grant,
    encoder: Encoder,
    texts: &[String],
) -> Result<(CommittedWrite, Vec<Arc<[f32]>>), Problem> {
    let (billing, _held) = caller.billing(app);
    let documents = texts.len() as u32;
    let tokens = texts.iter().map(|text| words(text)).sum();
    let command = Command::Scan { documents, cached: Cached::default(), tokens, billing };
    let command = protocol::Command::Usage(caller.tenant, command);
    let written =
        app.propose(caller.tenant, command, write, None, StatusCode::OK).await?.written()?;
    let vectors = tokio::time::timeout(TIME_MAX, vectors(app, grant, encoder, texts)).await;
    let late = "the texts took too long: send fewer at a time";
    let vectors = vectors.unwrap_or_else(|_| Err(Problem::new(Code::Deadline).detail(late)));
    Ok((written, vectors.map_err(|problem| problem.outcome(Outcome::Unknown))?))
}

async fn vectors(
    app: &App,
    grant: Grant,
    encoder: Encoder,
    texts: &[String],
) -> Result<Vec<Arc<[f32]>>, Problem> {
    let parts = Vec::from_iter(texts.iter().map(|text| long_texts::parts(text)));
    let all = parts.concat();
    let mut of_parts = in_batches(app, grant, encoder, &all).await?.into_iter();
    let mut vectors = Vec::with_capacity(texts.len());
    for (at, parts) in parts.iter().enumerate() {
        let own = Vec::from_iter(of_parts.by_ref().take(parts.len()));
        if own.iter().any(|vector| vector.is_empty()) {
            return Err(Problem::invalid(
                format!("/input/{at}"),
                "the encoder cannot read this text",
            ));
        }
        vectors.push(long_texts::mean(parts, &own));
    }
    Ok(vectors)
}

async fn in_batches(
    app: &App,
    grant: Grant,
    encoder: Encoder,
    texts: &[&str],
) -> Result<Vec<Arc<[f32]>>, Problem> {
    let mut vectors = Vec::with_capacity(texts.len());
    for batch in texts.chunks(BATCH_TEXTS_MAX) {
        match app.system.indexes.encoders.embed(grant, encoder, batch).await {
            Ok(made) => vectors.extend(made),
            Err(IndexError::Slot(SlotError::Overloaded)) => return Err(Code::Overloaded.into()),
            Err(error) => {
                warn!(model = %encoder.0, %error, "an encoder failed");
                return Err(Problem::new(Code::NotReady).detail("the encoder failed"));
            }
        }
    }
    Ok(vectors)
}

/// How well each text fits a question, from 0 to 1. It counts as a search if it succeeds.
#[boxed]
pub async fn rerank(
    app: &App,
    caller: &Caller<SCAN>,
    write: &IdempotentWrite,
    grant: Grant,
    question: &str,
    texts: &[String],
) -> Result<(CommittedWrite, Vec<f32>), Problem> {
    let reranker = pairs::reranker(app).await?;
    let logits = Pairs::new(app, grant).rank(reranker, question, texts).await?;
    let written =
        app.transact(caller, Vec::new(), vec![Write::Meter(Meter::Searches, 1)], write).await?;
    Ok((written, logits.into_iter().map(probability).collect()))
}
