//! `skep model install` with published models, and against a hub on loopback.

use std::path::Path;
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, ensure};
use axum::Router;
use axum::body::Body;
use axum::http::header::{ETAG, IF_RANGE, RANGE};
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use futures::{StreamExt as _, stream};
use serde_json::json;
use tests::{Cluster, Options};
use tokio::process::Command;

use crate::cli::Shell;
use crate::stage::{account, call, same, skipped};

/// Names a folder with the ORG/REPO folders of the models that `skep model install` knows.
const HUB: &str = "SKEP_HUB";
const CONFIG: &str = r#"{"model_type": "bert", "hidden_size": 4, "num_attention_heads": 2, "num_hidden_layers": 0,
    "hidden_act": "gelu", "max_position_embeddings": 8}"#;

/// Starts a node and installs a set of models, if this machine has their files.
pub(crate) async fn node_with(set: &str) -> Result<Option<Cluster>> {
    nodes_with(1, set).await
}

/// Starts a cluster and installs a set of models, if this machine has their files.
pub(crate) async fn nodes_with(nodes: usize, set: &str) -> Result<Option<Cluster>> {
    // Not `auto`, which would use the built-in engine without a word if the library were broken.
    let engine = if std::env::var_os("ORT_DYLIB_PATH").is_some() {
        "inference.engine=ort"
    } else {
        skipped("ONNX Runtime", "set ORT_DYLIB_PATH");
        "inference.engine=rten"
    };
    let cluster =
        Cluster::start(nodes, Options::default().set(engine).set("inference.slots=1")).await?;
    Ok(install(&cluster, set).await?.then_some(cluster))
}

/// Installs a set of models, and returns whether this machine has their files.
pub(crate) async fn install(cluster: &Cluster, set: &str) -> Result<bool> {
    install_from(cluster, set, ".").await
}

/// The same from a folder within the hub.
pub(crate) async fn install_from(cluster: &Cluster, set: &str, source: &str) -> Result<bool> {
    let Some(folder) = std::env::var_os(HUB) else {
        skipped(&format!("the models of {set}"), &format!("{HUB} names no folder"));
        return Ok(false);
    };
    let shell =
        Shell { node: &cluster.url(0), key: cluster.admin_key()?, directory: folder.as_ref() };
    shell.json(&format!("model install {set} --source {source} --quiet")).await?;
    Ok(true)
}

#[tier::models]
async fn a_job_cannot_name_a_reranker() -> Result<()> {
    let Some(cluster) = node_with("cross-encoder/ms-marco-MiniLM-L6-v2 --task reranker").await?
    else {
        return Ok(());
    };
    let home = account(&cluster, "reranks", json!({})).await?;
    let job =
        json!({"type": "scan", "model": "reranker", "documents": [{"id": "a", "content": "b"}]});
    let refused = call(&cluster, 0, &home.key, "POST", "/v1/jobs", Some(&job)).await?;
    refused.problem(422, "validation")?;
    ensure!(refused.text().contains("must name a detector"), "{}", refused.text());
    Ok(())
}

#[tier::api]
async fn a_broken_download_is_resumed() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let hub = Hub::start(CONFIG).await?;
    let stderr = hub.install(folder.path(), 0).await?;
    ensure!(stderr.contains("ms in floats; on 4 texts, the least cosine of both is"), "{stderr}");
    same("requests for the weights", hub.ranges(), vec![None, Some("bytes=100-".to_owned())])?;
    ensure!(folder.path().join("encoder.tar").is_file(), "no bundle");
    same("downloads that stay", folder.path().join("skep/models").read_dir()?.count(), 0)
}

#[tier::api]
async fn a_model_of_another_kind_is_refused_before_its_weights_are_downloaded() -> Result<()> {
    let hub = Hub::start(r#"{"model_type": "gpt2"}"#).await?;
    let stderr = hub.install(tempfile::tempdir()?.path(), 1).await?;
    ensure!(stderr.contains(r#"model_type is "gpt2", not bert"#), "{stderr}");
    same("requests for the weights", hub.ranges(), vec![])
}

/// Serves the repository `org/tiny`. A request for all of its weights breaks off.
struct Hub {
    url: String,
    /// The header `Range` of each request for the weights.
    ranges: Arc<Mutex<Vec<Option<String>>>>,
}

impl Hub {
    async fn start(config: &'static str) -> Result<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let ranges = Arc::<Mutex<Vec<_>>>::default();
        let seen = Arc::clone(&ranges);
        let answer = async move |uri: Uri, headers: HeaderMap| match uri
            .path()
            .strip_prefix("/org/tiny/resolve/main/")
        {
            Some("config.json") => config.into_response(),
            Some("vocab.txt") => "[PAD]\n[UNK]\n[CLS]\n[SEP]\nthe\n".into_response(),
            Some("model.safetensors") => {
                let range = headers.get(RANGE).and_then(|range| range.to_str().ok());
                seen.lock().expect("no panic").push(range.map(str::to_owned));
                part_of_weights(&headers)
            }
            _ => StatusCode::NOT_FOUND.into_response(),
        };
        tokio::spawn(axum::serve(listener, Router::new().fallback(answer)).into_future());
        Ok(Self { url, ranges })
    }

    /// Saves the model into a folder, which is also the cache. Returns stderr.
    async fn install(&self, folder: &Path, code: i32) -> Result<String> {
        let mut command = Command::new(tests::binary()?);
        command.env("HF_ENDPOINT", &self.url).env("XDG_CACHE_HOME", folder);
        command.args(["model", "install", "org/tiny", "--task", "encoder", "--save"]).arg(folder);
        let output = command.output().await?;
        let stderr = String::from_utf8(output.stderr)?;
        same("exit code", output.status.code(), Some(code)).context(stderr.clone())?;
        Ok(stderr)
    }

    fn ranges(&self) -> Vec<Option<String>> {
        self.ranges.lock().expect("no panic").clone()
    }
}

fn part_of_weights(headers: &HeaderMap) -> Response {
    const TAG: &str = "\"1\"";
    let mut first = weights();
    let rest = first.split_off(100);
    if headers.get(IF_RANGE).is_some_and(|tag| tag == TAG) {
        return (StatusCode::PARTIAL_CONTENT, rest).into_response();
    }
    // The server sends the first part while the body is pending.
    let failure = stream::once(async {
        tokio::task::yield_now().await;
        Err(std::io::Error::other("broken off"))
    });
    ([(ETAG, TAG)], Body::from_stream(stream::iter([Ok(first)]).chain(failure))).into_response()
}

/// The safetensors file of an encoder without layers.
fn weights() -> Vec<u8> {
    let tensors = [
        ("word_embeddings.weight", 5),
        ("position_embeddings.weight", 8),
        ("LayerNorm.weight", 1),
        ("LayerNorm.bias", 1),
    ];
    let mut header = json!({});
    let mut numbers = Vec::new();
    for (name, rows) in tensors {
        let start = numbers.len();
        numbers.extend((0..rows * 4_u8).flat_map(|number| f32::from(number).sin().to_le_bytes()));
        header[format!("embeddings.{name}")] =
            json!({"dtype": "F32", "shape": [rows, 4], "data_offsets": [start, numbers.len()]});
    }
    let header = header.to_string().into_bytes();
    [(header.len() as u64).to_le_bytes().to_vec(), header, numbers].concat()
}
