//! Uploads go straight to a bucket, are checked when they are completed, and leave no objects.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::Cluster;

use super::{BUCKET, Setting, WITHIN};
use crate::stage::{eventually, same};
use crate::uploads::{announcement, results, upload};

#[tier::faults]
async fn files_pass_through_the_bucket_and_leave_no_objects() -> Result<()> {
    let setting = Setting::new().await?;
    let options =
        || setting.options("backups").set(&format!("uploads.location=s3://{BUCKET}/in=coming"));
    let cluster = Cluster::start(1, options()).await?;
    let (client, server) = (cluster.clients()?, &setting.server);
    let files = [("a.txt", b"The delivery was on time.".to_vec())];
    let sent = upload(&client, &files).await?;
    let url = &sent.upload_urls[0];
    let name = format!("in=coming/{}/{}", cluster.tenant()?.id, url.file_id);
    let mut unbound = url.clone();
    unbound.headers.clear();
    ensure!(client.put_file(&unbound, "other".into()).await.is_err(), "the hash is not signed");

    // Some services do not compare the checksum.
    let content = server.swap(&name, None).context("no object")?;
    for (object, status) in [(None, "409"), (Some(content.to_ascii_uppercase().into()), "422")] {
        server.swap(&name, object);
        let error = client.complete_file(&url.file_id).await.err().context("completed")?;
        ensure!(error.to_string().contains(status), "{error}");
    }
    client.put_file(url, content).await?;
    client.scan_upload(&sent).await?;
    same(
        "text",
        &results(&client, &sent.job_id).await?[0]["sha256"],
        &json!(announcement(&files).sha256[0]),
    )?;
    eventually("the removal", WITHIN, async || same("objects", server.names().len(), 0)).await?;

    // The service says that all objects are old.
    for name in [&*name, "in=coming/other/object"] {
        server.swap(name, Some("abandoned".into()));
    }
    let _sweeper = Cluster::start(1, options().set("storage.blob_gc_interval_s=1")).await?;
    eventually("the sweep", WITHIN, async || {
        same("objects", &*server.names().concat(), "in=coming/other/object")
    })
    .await
}
