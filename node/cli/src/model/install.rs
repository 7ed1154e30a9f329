//! `skep model install`: downloads the sentence encoder all-MiniLM-L6-v2 (Apache-2.0, by the Sentence Transformers
//! project), and puts it into use. Its files are pinned by their SHA-256, so any mirror or folder will do.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use client::models::{Alias, Model};
use client::new_idempotency_key;
use inference::bundle;
use protocol::Digest;
use protocol::documents::search::DEFAULT_ENCODER;
use protocol::models::ARTEFACT_BYTES_MAX;

use crate::Context;
use crate::failure::{Exit, Failure};

const HUB: &str = "https://huggingface.co/Xenova/all-MiniLM-L6-v2/resolve/751bff37182d3f1213fa05d7196b954e230abad9";
/// The name of each file in the bundle, its path at the source, and its SHA-256.
const FILES: [(&str, &str, &str); 2] = [
    (
        bundle::TOKENIZER,
        "tokenizer.json",
        "da0e79933b9ed51798a3ae27893d3c5fa4a201126cef75586296df9b4d2c62a0",
    ),
    (
        bundle::MODEL,
        "onnx/model.onnx",
        "759c3cd2b7fe7e93933ad23c4c9181b7396442a2ed746ec7c1d46192c469c46e",
    ),
];
const MANIFEST: &str = r#"{"task": "encoder", "precision": "fp32",
 "tokenizer": {"kind": "tokenizer_json"}, "tokens_max": 256,
 "inputs": {"ids": "input_ids", "mask": "attention_mask", "types": "token_type_ids"},
 "output": "last_hidden_state", "pooling": "mean"}"#;
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(3_600);

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The model to install
    #[arg(value_parser = [DEFAULT_ENCODER])]
    name: String,
    /// A URL or a folder with tokenizer.json and onnx/model.onnx
    #[arg(long, env = "SKEP_SOURCE", default_value = HUB)]
    source: String,
}

/// Does the steps that are missing, so it can be repeated after a failure.
pub(super) async fn run(Args { name, source }: Args, context: &Context) -> Result<Model, Failure> {
    let client = context.client()?;
    // A wrong key or node fails here, before the download.
    let known = client.models().await?.body.data.into_iter().find(|model| model.name == name);
    let tar = bundle_from(&source, context).await?;
    let digest = Digest::of(&tar).to_string();
    let model = match known {
        Some(model) => model,
        None => client.create_model(&name, &new_idempotency_key()).await?.body,
    };
    let version = match model.versions.iter().find(|version| version.sha256 == digest) {
        Some(uploaded) => uploaded.version,
        None => {
            client.upload_model(&name, tar, &digest, &new_idempotency_key()).await?.body.version
        }
    };
    let alias = Alias { version, canary: None };
    if model.alias == Some(alias) {
        return Ok(model);
    }
    Ok(client.set_model_alias(&name, alias, &new_idempotency_key()).await?.body)
}

async fn bundle_from(source: &str, context: &Context) -> Result<Bytes, Failure> {
    let mut files = vec![(bundle::MANIFEST, Bytes::from(MANIFEST))];
    for (name, path, sha256) in FILES {
        let bytes = if source.contains("://") {
            context.output.note(&format!("downloading {path}"));
            download(&format!("{}/{path}", source.trim_end_matches('/'))).await?
        } else {
            super::read(&Path::new(source).join(path))?
        };
        if Digest::of(&bytes).to_string() != sha256 {
            return Err(Failure::failed(format!("{path} does not have the SHA-256 {sha256}")));
        }
        files.push((name, bytes));
    }
    Ok(bundle::pack(&files)?.into())
}

async fn download(url: &str) -> Result<Bytes, Failure> {
    let failed = |error: reqwest::Error| {
        // The URL of a mirror may have a password.
        let error = error.without_url();
        let mut cause: &dyn std::error::Error = &error;
        while let Some(inner) = cause.source() {
            cause = inner;
        }
        Failure::new(Exit::Unavailable, format!("download failed: {cause}"))
            .with_hint("--source takes a mirror or a folder")
    };
    // An error means that a provider is installed already.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let http = reqwest::Client::builder().read_timeout(READ_TIMEOUT).timeout(DOWNLOAD_TIMEOUT);
    let response = http.build().map_err(failed)?.get(url).send().await;
    let mut response = response.and_then(reqwest::Response::error_for_status).map_err(failed)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        body.extend_from_slice(&chunk);
        if body.len() as u64 > ARTEFACT_BYTES_MAX {
            return Err(Failure::failed(format!(
                "the download has more than {ARTEFACT_BYTES_MAX} bytes"
            )));
        }
    }
    Ok(body.into())
}
