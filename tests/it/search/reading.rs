//! Tests of searches and answers with a reranker and a reader.

use anyhow::{Context, Result, ensure};
use client::search::{CitedAnswer, Question, Search};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tests::Cluster;

use crate::documents::{create, kill_owner};
use crate::models::hub::{node_with, nodes_with};
use crate::shares::{send_as, store};
use crate::stage::{NODES, account, on_shared_nodes, same, text};

const FOUNDED: &str = "Mara Lind started the Elm Bakery in 1987.";
const LEASE_DE: &str = "Die Wohnung liegt im dritten Stock. Die Kaution ist am ersten Mai fällig.";

async fn ask(cluster: &Cluster, question: &str) -> Result<CitedAnswer> {
    let question = Question { question: question.to_owned(), ..Question::default() };
    Ok(cluster.clients()?.ask(&question).await?.body)
}

#[tier::models]
async fn a_search_that_cannot_be_reranked_says_why() {
    on_shared_nodes(async |cluster| {
        let key = account(cluster, "rerank", json!({})).await?.key;
        let search = async |limit: usize| {
            let body = json!({"query": "rent", "rerank": true, "limit": limit});
            send_as(cluster, &key, "POST /v1/search", body).await
        };
        let detail = text(&search(50).await?.ok(409)?, "detail")?;
        ensure!(detail.contains("`skep model install answers`"), "{detail}");
        let refusal = search(51).await?.ok(422)?.to_string();
        ensure!(refusal.contains("at most 50"), "{refusal}");
        Ok(())
    })
    .await;
}

/// The steps share one installation, which takes longer than all of them.
#[tier::models]
async fn the_english_models_rerank_hits_and_read_answers() -> Result<()> {
    let Some(cluster) = nodes_with(NODES, "answers").await? else { return Ok(()) };
    the_reranker_puts_the_answer_first(&cluster).await.context("rerank")?;
    the_reader_answers_and_refuses(&cluster).await.context("read")?;
    the_words_answer_in_another_language(&cluster).await.context("German")?;
    the_words_answer_while_the_models_hang(&cluster).await.context("busy")?;
    the_reader_answers_after_a_kill_of_the_owner(&cluster).await.context("kill")
}

async fn the_reranker_puts_the_answer_first(cluster: &Cluster) -> Result<()> {
    let client = cluster.clients()?;
    let by_words = create(&client, "People live, and people of Berlin like live music.").await?;
    let by_meaning = create(&client, "Berlin has a population of 3,520,031 inhabitants.").await?;
    let query = "How many people live in Berlin?".to_owned();
    let search = Search { query, limit: Some(1), ..Search::default() };
    let found = [client.search(&search).await?, client.search_reranked(&search).await?];
    let ids = found.map(|hits| Vec::from_iter(hits.body.data.into_iter().map(|it| it.document_id)));
    same("hits", ids, [vec![by_words], vec![by_meaning]])
}

async fn the_reader_answers_and_refuses(cluster: &Cluster) -> Result<()> {
    let text = format!("🥖 The shop is small. {FOUNDED} It sells bread and cakes.");
    store(cluster, json!({"title": "Läden", "text": text})).await?;
    for (question, wanted) in [
        ("Who founded the Elm Bakery?", FOUNDED),
        ("Who founded the Oak Bakery?", "The documents do not say."),
        ("When did the Elm Bakery close?", "The documents do not say."),
    ] {
        let answer = ask(cluster, question).await?;
        same(question, [answer.answer.as_str(), &answer.answered_by], [wanted, "reader"])?;
    }
    Ok(())
}

async fn the_words_answer_in_another_language(cluster: &Cluster) -> Result<()> {
    create(&cluster.clients()?, LEASE_DE).await?;
    let answer = ask(cluster, "Wann ist die Kaution fällig?").await?;
    same("answered by", answer.answered_by.as_str(), "extractive")?;
    let reason = answer.fallback.context("no fallback")?;
    ensure!(reason.contains("`skep model install multilingual`"), "{reason}");
    Ok(())
}

async fn the_words_answer_while_the_models_hang(cluster: &Cluster) -> Result<()> {
    let mut workers = Vec::new();
    for node in 0..cluster.len() {
        workers.extend(children(cluster.pid(node).context("a node has ended")?)?);
    }
    let signal = |signal| workers.iter().try_for_each(|&pid| kill_process(pid, signal));
    signal(Signal::STOP)?;
    let answer = ask(cluster, "Who started the Elm Bakery?").await;
    signal(Signal::CONT)?;
    let CitedAnswer { answer, answered_by, fallback, .. } = answer?;
    same("the answer", [answer.as_str(), &answered_by], [FOUNDED, "extractive"])?;
    same("fallback", fallback.as_deref(), Some("the reranker or the reader is busy"))
}

/// Each node gets a question of its own, so that the result cache cannot answer in the place of the models.
async fn the_reader_answers_after_a_kill_of_the_owner(cluster: &Cluster) -> Result<()> {
    kill_owner(cluster).await?;
    let survivors = (0..cluster.len()).filter(|&node| cluster.is_alive(node));
    let questions = ["When was the Elm Bakery started?", "What did Mara Lind start in 1987?"];
    for (node, question) in survivors.zip(questions) {
        let asked = Question { question: question.to_owned(), ..Question::default() };
        let answer = cluster.client(node)?.ask(&asked).await?.body;
        same(question, [answer.answer.as_str(), &answer.answered_by], [FOUNDED, "reader"])?;
    }
    Ok(())
}

/// The processes that a node has started.
fn children(node: u32) -> Result<Vec<Pid>> {
    let parent = format!("PPid:\t{node}\n");
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc")? {
        let entry = entry?;
        let status = std::fs::read_to_string(entry.path().join("status")).unwrap_or_default();
        if status.contains(&parent) {
            found.extend(entry.file_name().to_string_lossy().parse().ok().and_then(Pid::from_raw));
        }
    }
    Ok(found)
}

#[tier::models]
async fn the_multilingual_reranker_chooses_the_sentence_and_refuses() -> Result<()> {
    let Some(cluster) = node_with("multilingual").await? else { return Ok(()) };
    create(&cluster.clients()?, LEASE_DE).await?;
    for (question, wanted) in [
        ("Wann ist die Kaution fällig?", "Die Kaution ist am ersten Mai fällig."),
        ("Wer hat die Monde des Mars entdeckt?", "The documents do not say."),
    ] {
        let answer = ask(&cluster, question).await?;
        same(question, [answer.answer.as_str(), &answer.answered_by], [wanted, "reranker"])?;
    }
    Ok(())
}
