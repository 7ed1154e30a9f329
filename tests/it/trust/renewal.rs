//! Certificates are renewed under load, and a node can return after its certificate has expired.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::keys::NewKey;
use client::new_idempotency_key;
use tests::raw::Request;
use tests::{Cluster, Options};

use crate::stage::on_three_nodes;

/// Long enough to renew the certificate of each node twice.
const TRAFFIC_FOR: Duration = Duration::from_secs(15);
/// On a busy host, the traffic goes on until it has more reads, and more writes, than this.
const REQUESTS: u32 = 100;
const TRAFFIC_MAX: Duration = Duration::from_secs(90);
const CERTIFICATE: &str = "node.certificate_ttl_s=6";
const CERTIFICATE_TERM: Duration = Duration::from_secs(6);

#[tier::faults]
async fn certificates_are_renewed_under_traffic_without_a_failed_request() {
    on_three_nodes(Options::default().set(CERTIFICATE), async |cluster| {
        traffic(cluster).await.context("traffic")?;
        cluster.kill(2).await?;
        let dead = Instant::now();
        while dead.elapsed() < CERTIFICATE_TERM + Duration::from_secs(2) {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        cluster.restart(2).await.context("a node that slept longer than its certificate")?;
        cluster.digests().await.context("digests")?;
        Ok(())
    })
    .await;
}

async fn traffic(cluster: &Cluster) -> Result<()> {
    let begun = Instant::now();
    let (mut reads, mut writes) = (0, 0);
    while begun.elapsed() < TRAFFIC_FOR || reads <= REQUESTS || writes <= REQUESTS {
        ensure!(begun.elapsed() < TRAFFIC_MAX, "only {reads} reads and {writes} writes");
        for i in 0..cluster.len() {
            let key = &cluster.tenant()?.api_key;
            Request::get("/v1/me").bearer(key).send(&cluster.url(i)).await?.ok(200)?;
            reads += 1;
            let new = NewKey { name: format!("key {writes}"), ..NewKey::default() };
            let client = cluster.client(i)?.with_retry(client::Retry::NO_RETRY);
            if writes < 500 {
                client.create_key(&new, &new_idempotency_key()).await.context("a write")?;
                writes += 1;
            }
            let left = left(cluster, i).await?;
            ensure!((1..=6).contains(&left), "node {i} shows a certificate for {left} s more");
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for i in 0..cluster.len() {
        let log = std::fs::read_to_string(cluster.data(i).join("log/skep.log"))?;
        let renewed = log.matches("certificate renewed").count();
        ensure!(renewed >= 3, "node {i} renewed {renewed} times");
        ensure!(!log.contains("peer down"), "node {i} lost a peer");
    }
    Ok(())
}

async fn left(cluster: &Cluster, i: usize) -> Result<u64> {
    let text = Request::get("/metrics").send(&cluster.url(i)).await?;
    let text = String::from_utf8(text.body)?;
    let name = "skep_certificate_expiry_seconds ";
    let value = text.lines().find_map(|line| line.strip_prefix(name));
    Ok(value.context("no such metric")?.parse()?)
}
