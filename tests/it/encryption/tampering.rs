//! Ciphertexts are changed or exchanged by an attacker who also corrects the checksums.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::inline::too_long;
use tests::{Options, damage, disk};

use super::send;
use crate::backup::WITHIN;
use crate::stage::{call, eventually, on_three_nodes, same, text};

/// Exchanges the contents of two blobs of equal length.
fn exchange_blobs(data: &Path, texts: [&str; 2]) -> Result<()> {
    let keys = disk::keys(data);
    let mut packs = disk::files(&data.join("blobs"));
    packs.retain(|(path, _)| path.extension().is_some_and(|it| it == "pack"));
    let (path, old) = packs.pop().context("no pack")?;
    let find =
        |text: &str| disk::blobs(&old).find(|it| it.decrypt(&keys, &old) == Some(text.into()));
    let [one, other] = texts.map(find);
    let blobs = [one.context("no blob")?, other.context("no blob")?];
    let mut pack = old.clone();
    for (to, from) in blobs.iter().zip(blobs.iter().rev()) {
        let content = &old[from.content.clone()];
        pack[to.content.clone()].copy_from_slice(content);
        let head = &mut pack[to.head.clone()];
        head[8..12].copy_from_slice(&crc32c::crc32c(content).to_le_bytes());
        let sum = crc32c::crc32c(&head[4..]);
        head[..4].copy_from_slice(&sum.to_le_bytes());
    }
    Ok(std::fs::write(path, pack)?)
}

/// Changes a bit in the last entry of a shard.
fn change_entry(data: &Path, shard: u32) -> Result<()> {
    let path = damage::segments(data)?.into_iter().next().context("no segment")?;
    let mut segment = std::fs::read(&path)?;
    let is_of_shard = |&at: &usize| segment[at + 12..at + 16] == shard.to_le_bytes();
    let mut heads = memchr::memmem::rfind_iter(&segment, b"\xF5sk\x01").map(|at| at - 40);
    let at = heads.find(is_of_shard).context("no entry")?;
    let length = u32::from_le_bytes(segment[at..at + 4].try_into()?) as usize;
    segment[at + 40 + length - 1] ^= 1;
    let record = &segment[at..at + (40 + length).next_multiple_of(8)];
    let summed =
        [&segment[16..32], &(at as u32).to_le_bytes(), &record[..4], &record[8..]].concat();
    segment[at + 4..at + 8].copy_from_slice(&crc32c::crc32c(&summed).to_le_bytes());
    Ok(std::fs::write(path, segment)?)
}

#[tier::faults]
async fn exchanged_blobs_and_a_changed_entry_are_healed_and_never_served() {
    on_three_nodes(Options::default(), async |cluster| {
        let key = &cluster.tenant()?.api_key.clone();
        // The log would heal short texts before a read.
        let long = ["Pay 100 euros.", "Pay 900 euros."].map(too_long);
        let texts = long.each_ref().map(String::as_str);
        let mut targets = Vec::new();
        for content in texts {
            let stored = send(cluster, key, "POST /v1/documents", json!({"text": content})).await?;
            targets.push(format!("/v1/documents/{}?text=true", text(&stored, "id")?));
        }
        let me = send(cluster, key, "GET /v1/me", Value::Null).await?;
        let shard = me["tenant"]["shard"].as_u64().context("no shard")? as u32;
        cluster.digests().await?;
        eventually("the blobs", WITHIN, async || {
            let all = disk::readable(&cluster.data(2));
            same("stored", super::folders_with(all, texts[1]).contains("blobs"), true)
        })
        .await?;
        cluster.kill(2).await?;
        exchange_blobs(&cluster.data(2), texts)?;
        change_entry(&cluster.data(2), shard)?;
        cluster.restart(2).await?;
        for (target, wanted) in targets.iter().zip(texts) {
            let read = call(cluster, 2, key, "GET", target, None).await?.ok(200)?;
            same("text", text(&read, "text")?.as_str(), wanted)?;
        }
        let metrics = cluster.admin(2)?.metrics().await?.body;
        let counted = metrics.lines().filter(|line| line.starts_with("skep_storage_corruptions"));
        let counted: u64 =
            counted.filter_map(|it| it.rsplit(' ').next()?.parse::<u64>().ok()).sum();
        ensure!(counted >= 3, "{counted} corruptions");
        cluster.wait_whole().await?;
        cluster.digests().await.map(drop)
    })
    .await;
}
