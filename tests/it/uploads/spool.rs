//! A large file passes through the cache directory only in encrypted form.

use anyhow::{Context, Result, ensure};
use memchr::memmem;
use tests::{Cluster, Options};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::{BAD, GOOD, WITHIN, announcement, results, upload};
use crate::stage::{eventually, same};

#[tier::faults]
async fn a_crash_leaves_only_ciphertext_of_an_upload_and_the_next_start_removes_it() -> Result<()> {
    let mut cluster = Cluster::start(1, Options::default()).await?;
    let line = |text: &str| format!("{{\"text\": \"{text}\", \"unused\": \"{:9000}\"}}\n", "");
    let content = (line(GOOD).repeat(60) + &line(BAD)).into_bytes();
    let files = [("deliveries.jsonl", content.clone())];
    let announced = cluster.client(0)?.create_upload(&announcement(&files)).await?.body;
    let url = &announced.upload_urls[0].upload_url;
    let (node, target) = url.split_at(url.find("/signed/").context("another URL")?);
    let mut stream = TcpStream::connect(node.trim_start_matches("http://")).await?;
    let length = content.len();
    let head = format!("PUT {target} HTTP/1.1\r\nHost: skep\r\nContent-Length: {length}\r\n\r\n");
    stream.write_all(&[head.as_bytes(), &content[..length - 1]].concat()).await?;

    let dir = cluster.data(0).join("cache/uploads");
    let path = eventually("the temporary file", WITHIN, async || {
        let file = std::fs::read_dir(&dir)?.next().context("no file")??;
        ensure!(file.metadata()?.len() > 256 << 10, "it is short");
        Ok(file.path())
    })
    .await?;
    cluster.kill(0).await?;
    let left = std::fs::read(&path)?;
    ensure!(memmem::find(&left, GOOD.as_bytes()).is_none(), "the file has plain text");
    cluster.restart(0).await?;
    ensure!(!path.exists(), "the file is still there");

    let client = cluster.client(0)?;
    let uploaded = upload(&client, &files).await?;
    client.scan_upload(&uploaded).await?;
    let results = results(&client, &uploaded.job_id).await?;
    same("documents that the parser read", results.len(), 61)
}
