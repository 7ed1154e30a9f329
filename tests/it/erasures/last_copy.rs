//! A lost node returns with the last copies of a shard that it has left, while an erasure waits for it.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use client::cluster::ClusterView;
use serde_json::json;
use tests::{Cluster, Options};

use crate::backup::{job_ends, results, submit};
use crate::stage::{call, eventually, on_nodes, operator, same, text};

const WITHIN: Duration = Duration::from_secs(120);
/// After this time, replicas look for missing blobs only once a minute, so the erasure comes first.
const SELDOM_AFTER: Duration = Duration::from_secs(40);

fn holders(view: &ClusterView, shard: &str) -> Vec<String> {
    let replicas = view.shards.iter().filter(|it| it.id == shard).flat_map(|it| &it.replicas);
    replicas.map(|replica| replica.node.clone()).collect()
}

#[tier::faults]
async fn an_erasure_deletes_no_last_copy_of_other_content() {
    let options = Options::default().set("cluster.replace_after_s=8");
    let weight = |weight: &str| vec![("SKEP_NODE_WEIGHT".to_owned(), weight.to_owned())];
    let options = Options { variables: weight("100"), ..options };
    on_nodes(4, options, async |cluster| {
        let key = cluster.tenant()?.api_key.clone();
        let send = async |cluster: &Cluster, node, method, target: &str, body| {
            call(cluster, node, &key, method, target, Some(&body)).await
        };
        let stored =
            send(cluster, 0, "POST", "/v1/documents", json!({"text": "Erase me."})).await?;
        let tenant = format!("/v1/tenants/{}", cluster.tenant()?.id);
        let shard = operator(cluster, 0, "GET", &tenant, None).await?.ok(200)?["shard"].to_string();
        // The log brings small results back, but no upload.
        let files = [("kept.txt", b"Keep the marzipan.".to_vec())];
        let upload = crate::uploads::upload(&cluster.client(0)?, &files).await?;
        let job = submit(cluster, 1).await?;
        job_ends(cluster, &job).await?;
        let before = results(cluster, 0, &job).await?;
        let view = cluster.admin(0)?.cluster().await?.body;
        let name = holders(&view, &shard).into_iter().max().context("no replica")?;
        let lost = cluster.index_of(&name).context("no node")?;
        // Every replica has the blobs of what it has applied.
        eventually("the blobs on that node", WITHIN, async || cluster.digests().await).await?;
        tests::inline::wait_packed(&cluster.data(lost), "marzipan").await?;

        cluster.kill_all().await?;
        for node in (0..4).filter(|&node| node != lost) {
            std::fs::remove_dir_all(cluster.data(node).join("blobs"))?;
            cluster.launcher().start(node)?;
        }
        eventually("other replicas", WITHIN, async || {
            let view = cluster.admin(0)?.cluster().await?.body;
            ensure!(!holders(&view, &shard).contains(&name), "{:?}", view.moves);
            Ok(())
        })
        .await?;
        tokio::time::sleep(SELDOM_AFTER).await;
        let documents = json!({"documents": [text(&stored.ok(201)?, "id")?]});
        let erasure = send(cluster, 0, "POST", "/v1/erasures", documents).await?.ok(202)?;
        let erasure = format!("/v1/erasures/{}", text(&erasure, "id")?);

        // With this weight the shard does not move back.
        cluster.launcher().set_variables(lost, weight("1"));
        cluster.launcher().start(lost)?;
        eventually("the erasure", WITHIN, async || {
            let now = call(cluster, 0, &key, "GET", &erasure, None).await?.ok(200)?;
            same("the status", &now["status"], &json!("completed"))
        })
        .await?;
        cluster.kill(lost).await?;
        let file = json!({"file_id": upload.upload_urls[0].file_id});
        let page = eventually("the upload", WITHIN, async || {
            call(cluster, 0, &key, "POST", "/v1/extract", Some(&file)).await?.ok(200)
        });
        same("the text of the upload", page.await?.to_string().contains("marzipan"), true)?;
        let after = eventually("the results", WITHIN, async || results(cluster, 0, &job).await);
        same("the results of another job", after.await?, before)
    })
    .await;
}
