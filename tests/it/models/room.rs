//! Several models share the memory that a node reserves for them.

use anyhow::{Context, Result, ensure};
use client::models::Alias;
use client::{ClientError, new_idempotency_key};
use serde_json::json;
use tests::{Cluster, Options};

use super::{documents, run_at, upload};
use crate::stage::{account, same, text};

fn options() -> Options {
    Options::default().set("inference.engine=rten").set("inference.slots=1")
}

/// With memory for two versions, a third one replaces a version without an alias, but not one in use.
#[tier::faults]
async fn a_new_version_replaces_one_without_an_alias_not_one_in_use() -> Result<()> {
    let (loaded, bytes) = {
        let cluster = Cluster::start(1, options()).await?;
        serve(&cluster, "mood", "small.tar").await?;
        memory(&cluster).await?
    };
    same("loaded", loaded, 1)?;
    let mib = (bytes * 5 / 2).div_ceil(1 << 20);
    let cluster =
        Cluster::start(1, options().set(&format!("inference.models_memory_mib={mib}"))).await?;
    serve(&cluster, "mood", "small.tar").await?;
    serve(&cluster, "mood", "small-2.tar").await?;
    same("both versions", memory(&cluster).await?.0, 2)?;
    serve(&cluster, "tone", "small.tar").await?;
    same("one of each", memory(&cluster).await?.0, 2)?;

    let refused = serve(&cluster, "third", "small.tar").await;
    let refused = refused.err().context("three are served in the room of two")?;
    let Some(ClientError::Problem(problem)) = refused.downcast_ref() else { return Err(refused) };
    ensure!(problem.status == 503 && problem.detail.contains("for models"), "{problem:?}");
    same("after the refusal", memory(&cluster).await?.0, 2)?;
    let home = account(&cluster, "home", json!({})).await?;
    let records = run_at(&cluster, 0, &home, "mood", &documents(3)).await?;
    for record in records.values() {
        ensure!(text(record, "model")?.starts_with("mood@2 "), "{record}");
    }
    Ok(())
}

/// Uploads a version and makes it the current one. Creates the model if it does not exist.
async fn serve(cluster: &Cluster, model: &str, file: &str) -> Result<()> {
    let admin = cluster.admin(0)?;
    if admin.model(model).await.is_err() {
        admin.create_model(model, &new_idempotency_key()).await?;
    }
    let version = upload(cluster, 0, model, file).await?;
    admin.set_model_alias(model, Alias { version, canary: None }, &new_idempotency_key()).await?;
    Ok(())
}

/// Number of loaded versions, and the memory of their processes.
async fn memory(cluster: &Cluster) -> Result<(u64, u64)> {
    let metrics = cluster.client(0)?.metrics().await?.body;
    let of = |name: &str| -> Result<u64> {
        let line = metrics.lines().find_map(|line| line.strip_prefix(name));
        Ok(line.with_context(|| format!("no {name}"))?.trim().parse()?)
    };
    Ok((of("skep_models_loaded ")?, of("skep_model_memory_bytes ")?))
}
