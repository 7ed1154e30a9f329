//! An encoder at the operator's endpoint: a server of the test with the faults of real ones, and `llama-server`.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use anyhow::{Result, ensure};
use axum::Json;
use axum::http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options, free_ports};
use tokio::process::Command;

use super::derived::{ask, index};
use super::{WAIT, embedded};
use crate::cli::Shell;
use crate::documents::create;
use crate::stage::{eventually, listen, on_nodes, same, skipped};

const KEY: &str = "key-of-the-endpoint";
const TOPICS: [&str; 3] = ["rent", "pets", "keys"];

/// Takes at most 5 texts of at most 600 bytes, returns them last first, and answers everything with `status` if that is
/// not 200. A vector counts the topics of its text.
async fn server(status: Arc<AtomicU16>) -> Result<String> {
    let answer = async move |headers: HeaderMap, Json(body): Json<Value>| {
        let texts = Vec::from_iter(
            body["input"].as_array().into_iter().flatten().filter_map(Value::as_str),
        );
        let status = match status.load(Ordering::Relaxed) {
            _ if headers.get("authorization").is_none_or(|it| *it != format!("Bearer {KEY}")) => {
                401
            }
            _ if body["model"] != "topics" => 404,
            200 if texts.len() > 5 => 422,
            200 if texts.iter().any(|text| text.len() > 600) => 500,
            status => status,
        };
        let vector = |(index, text): (usize, &&str)| json!({"index": index, "embedding": TOPICS.map(|topic| text.matches(topic).count() as f32 + 0.01)});
        let data: Value = texts.iter().enumerate().rev().map(vector).collect();
        (StatusCode::from_u16(status).unwrap(), Json(json!({"data": data})))
    };
    let listener = listen().await?;
    let url = format!("http://{}/v1", listener.local_addr()?);
    let router = axum::Router::new().route("/v1/embeddings", axum::routing::post(answer));
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(url)
}

async fn install(cluster: &Cluster, model: &str, dimensions: usize) -> Result<Vec<Value>> {
    let shell = Shell { node: &cluster.url(0), key: cluster.admin_key()?, directory: ".".as_ref() };
    shell.json(&format!("model install {model} --endpoint --dimensions {dimensions}")).await
}

async fn best(cluster: &Cluster, query: &str, mode: &str) -> Result<Value> {
    let mut found = ask(cluster, "POST /v1/search", json!({"query": query, "mode": mode})).await?;
    Ok(found["data"][0]["document_id"].take())
}

#[tier::faults]
async fn limits_and_outages_of_the_endpoint_leave_no_passage_without_its_vector() {
    let status = Arc::new(AtomicU16::new(200));
    let url = server(Arc::clone(&status)).await.unwrap();
    let options = Options::default().set(&format!("inference.embeddings_endpoint={url}"));
    on_nodes(1, options.set(&format!("inference.embeddings_key={KEY}")), async |cluster| {
        for (model, dimensions, why) in
            [("topics", 4, "returned 3 dimensions"), ("other", 3, "status 404")]
        {
            let refused = format!("{:#}", install(cluster, model, dimensions).await.unwrap_err());
            ensure!(refused.contains(why) && !refused.contains(KEY), "{refused}");
        }
        let client = cluster.clients()?;
        for number in 0..12 {
            create(&client, &format!("The rent of flat {number} is due.")).await?;
        }
        let long = create(&client, &format!("No pets. {}", "So it is agreed. ".repeat(45))).await?;
        install(cluster, "topics", 3).await?;
        same("passages", embedded(&client, 1).await?.passages, 13)?;
        same("the nearest", best(cluster, "pets", "vector").await?, json!(long))?;

        status.store(500, Ordering::Relaxed);
        let late = create(&client, "The keys are at the desk.").await?;
        eventually("the failure", WAIT, async || {
            let shown = index(cluster, "vector").await?;
            ensure!(
                shown.pending == 1 && shown.resting.as_ref().is_some_and(|it| it.contains("fails")),
                "{shown:?}"
            );
            Ok(())
        })
        .await?;
        same("by words", best(cluster, "desk", "hybrid").await?, json!(late))?;
        status.store(200, Ordering::Relaxed);
        same("passages", embedded(&client, 1).await?.passages, 14)?;
        same("the nearest", best(cluster, "keys", "vector").await?, json!(late))
    })
    .await;
}

#[tier::models]
async fn llama_server_computes_vectors() -> Result<()> {
    let [Some(server), Some(model)] =
        ["SKEP_LLAMA_SERVER", "SKEP_LLAMA_ENCODER"].map(std::env::var_os)
    else {
        skipped(
            "vectors by a real server",
            "set SKEP_LLAMA_SERVER, and SKEP_LLAMA_ENCODER to all-MiniLM-L6-v2 as GGUF",
        );
        return Ok(());
    };
    let port = free_ports(1)?[0].http.to_string();
    let mut command = Command::new(server);
    command.arg("--model").arg(model).args([
        "--host",
        "127.0.0.1",
        "--port",
        &port,
        "--api-key",
        KEY,
    ]);
    // A long passage exceeds this batch, as it does the default one with other models.
    command.args(
        "--embeddings --pooling mean --threads 1 --batch-size 128 --ubatch-size 128".split(' '),
    );
    let _server = command.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn()?;
    let url = format!("http://127.0.0.1:{port}");
    eventually("llama-server", WAIT, async || {
        same("status", Request::get("/health").send(&url).await?.status, 200)
    })
    .await?;
    let options = Options::default().set(&format!("inference.embeddings_endpoint={url}/v1"));
    let cluster =
        Cluster::start(1, options.set(&format!("inference.embeddings_key={KEY}"))).await?;
    install(&cluster, "minilm", 384).await?;
    let client = cluster.clients()?;
    let pets = create(&client, &"Dogs and cats are not allowed in the flat. ".repeat(19)).await?;
    let rent = create(&client, "The tenant pays 700 euros each month.").await?;
    same("passages", embedded(&client, 1).await?.passages, 2)?;
    same("pets", best(&cluster, "May I keep an animal?", "vector").await?, json!(pets))?;
    same("rent", best(&cluster, "How much does it cost?", "vector").await?, json!(rent))
}
