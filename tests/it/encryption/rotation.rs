//! The key of a tenant is rotated under load, and a node dies at each step.

use std::time::Duration;

use ::encryption::Keyring;
use anyhow::{Result, ensure};
use client::encryption::KeyRotationStatus;
use client::{Call, Client, new_idempotency_key};
use protocol::TenantId;
use serde_json::{Value, json};
use tests::{Cluster, Options, disk};
use tokio::sync::Mutex;

use crate::backup::{WITHIN, back_up, restored};
use crate::stage::{eventually, on_three_nodes, same, text, unlimited_account};

/// The id and the text of each acknowledged document.
type Written = Mutex<Vec<(String, String)>>;

/// Stores documents, and reads and finds each. It returns only with a failure.
pub(super) async fn keep_writing(client: Client, written: &Written) -> Result<()> {
    loop {
        let word = format!("w{:x}", protocol::Digest::of(new_idempotency_key()).prefix());
        let create = Call::post("/v1/documents").idempotency_key(new_idempotency_key());
        let stored: Value = client.json(create.json(&json!({"text": word}))?).await?.body;
        written.lock().await.push((text(&stored, "id")?, word.clone()));
        let search = Call::get("/v1/documents/search").query("q", Some(&word));
        let found: Value = client.json(search).await?.body;
        same("hit", &found["data"][0]["document_id"], &stored["id"])?;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(super) async fn are_readable(cluster: &Cluster, key: &str, written: &Written) -> Result<()> {
    let client = cluster.clients_of(key)?;
    let written = written.lock().await.clone();
    ensure!(!written.is_empty(), "nothing was written");
    for (id, word) in written {
        let read: Value = client
            .json(Call::get(&format!("/v1/documents/{id}")).query("text", Some(true)))
            .await?
            .body;
        same(&id, text(&read, "text")?, word)?;
    }
    Ok(())
}

#[tier::faults]
async fn a_rotation_ends_and_loses_nothing_although_a_node_dies_at_each_step() {
    on_three_nodes(Options::default(), async |cluster| {
        let tenant = unlimited_account(cluster, "rotating").await?;
        let admin = cluster.admins()?;
        let written = Written::default();
        super::send(cluster, &tenant.key, "POST /v1/documents", json!({"text": "Old."})).await?;
        for i in 0..3 {
            tests::inline::wait_packed(&cluster.data(i), "Old.").await?;
        }
        let first: Vec<_> = (0..3).map(|i| disk::keys(&cluster.data(i)).newest()).collect();
        cluster.kill(2).await?;
        admin.rotate_keys(Some(&tenant.id), &new_idempotency_key()).await?;
        for step in ["key", "states", "index", "done", "none"] {
            let failpoint = ("SKEP_FAILPOINTS".to_owned(), format!("rotate-{step}=abort"));
            cluster.launcher().set_variables(2, vec![failpoint]);
            cluster.launcher().start(2)?;
            let is_last = step == "none";
            let wanted =
                if is_last { KeyRotationStatus::Completed } else { KeyRotationStatus::Running };
            let is_reached = eventually(step, WITHIN, async || {
                same("alive", cluster.is_alive(2), is_last)?;
                same("status", admin.encryption().await?.body.rotations[0].status, wanted)
            });
            tokio::select! {
                reached = is_reached => reached?,
                failed = keep_writing(cluster.clients_of(&tenant.key)?, &written) => failed?,
            }
        }
        cluster.kill_all().await?;
        let id = TenantId::parse(&tenant.id)?.0;
        for (i, old) in first.into_iter().enumerate() {
            let mut keys = Vec::new();
            for (_, pack) in disk::files(&cluster.data(i).join("blobs")) {
                let own = disk::blobs(&pack).filter(|blob| blob.tenant == id);
                keys.extend(own.map(|blob| Keyring::key_of(&pack[blob.content.start..])));
            }
            ensure!(!keys.is_empty() && !keys.contains(&old), "node {i}: {keys:?} has {old:?}");
        }
        cluster.restart_all().await?;
        are_readable(cluster, &tenant.key, &written).await
    })
    .await;
}

#[tier::faults]
async fn a_rotation_ends_although_its_owner_dies_after_the_keys_of_the_backups() -> Result<()> {
    let to = tempfile::tempdir()?;
    let options = Options::default().set(&format!("backup.location={}", to.path().display()));
    on_three_nodes(options, async |cluster| {
        let tenant = unlimited_account(cluster, "rotating").await?;
        let admin = cluster.admins()?;
        let written = Written::default();
        super::send(cluster, &tenant.key, "POST /v1/documents", json!({"text": super::WORD}))
            .await?;
        let earlier = back_up(cluster, 0).await?;
        cluster.kill_all().await?;
        for i in 0..3 {
            let failpoint = ("SKEP_FAILPOINTS".to_owned(), "rotate-backups=abort".to_owned());
            cluster.launcher().set_variables(i, vec![failpoint]);
        }
        cluster.restart_all().await?;
        admin.rotate_keys(Some(&tenant.id), &new_idempotency_key()).await?;

        // Each node that comes to own the rotation dies once.
        let mut deaths = 0;
        let writer = cluster.clients_of(&tenant.key)?;
        let is_completed = async {
            loop {
                let dead = eventually("a death or the end", WITHIN, async || {
                    let dead = (0..3).find(|&i| !cluster.is_alive(i));
                    if dead.is_none() {
                        let status = admin.encryption().await?.body.rotations[0].status;
                        same("status", status, KeyRotationStatus::Completed)?;
                    }
                    Ok(dead)
                });
                let Some(i) = dead.await? else { return anyhow::Ok(()) };
                deaths += 1;
                cluster.launcher().set_variables(i, Vec::new());
                cluster.restart(i).await?;
            }
        };
        tokio::select! {
            completed = is_completed => completed?,
            failed = keep_writing(writer, &written) => failed?,
        }
        ensure!(deaths > 0, "no node has died");
        are_readable(cluster, &tenant.key, &written).await?;
        let home = tempfile::tempdir()?;
        restored(to.path(), Some(&earlier.id), home.path()).await?;
        let stores = super::folders_with(disk::readable(home.path()), super::WORD);
        same("restored", stores.contains("blobs"), true)
    })
    .await;
    Ok(())
}
