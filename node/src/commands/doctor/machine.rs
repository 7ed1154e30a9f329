//! Checks what the machine offers a node: files, memory, ports.

use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use client::{Client, Credential, Retry};
use cluster::machine::Machine;
use config::Config;
use config::certificates::Files;
use rustix::process::{Resource, getrlimit};

use super::disk::lacks;
use super::{Finding, size};
use crate::identity::NodeFile;

/// Files that a node has open besides client connections: segments, checkpoints, peers.
const OWN_FILES: u64 = 1_024;
const MEMORY_WARN: u64 = 512 << 20;
/// Three nodes with the model loaded fit into 400 MiB; each needs room for requests beside that.
const MEMORY_FAIL: u64 = 192 << 20;
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Authorities renew certificates a month before their end.
const CERTIFICATE_LEFT_MS: u64 = 14 * 24 * 3600 * 1000;

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let mut findings = vec![files(config), memory()];
    findings.extend(Files::of(&config.http.tls).map(|files| certificate(&files)));
    findings
}

/// Checks the certificate of the client port.
fn certificate(files: &Files) -> Finding {
    let check = "http.tls";
    match files.load() {
        Ok(loaded) => {
            let left = loaded.valid.end().0.saturating_sub(base::clock::wall().0);
            let verdict = lacks(left, CERTIFICATE_LEFT_MS, 1);
            Finding::new(check, verdict, format!("expires at {}", loaded.valid.end()))
                .bound("two weeks from now")
                .advice("renew it; the node reads the files again by itself")
        }
        Err(error) => Finding::fail(check, error.to_string()).advice("see http.tls.certificate"),
    }
}

fn files(config: &Config) -> Finding {
    let limit = getrlimit(Resource::Nofile);
    let soft = limit.current.unwrap_or(u64::MAX);
    let wanted = u64::from(config.http.connections_max) + OWN_FILES;
    let hard = limit.maximum.map_or_else(|| "unlimited".to_owned(), |hard| hard.to_string());
    Finding::new("open files", lacks(soft, wanted, OWN_FILES), format!("{soft}, hard {hard}"))
        .bound(format!("{wanted}, at least {OWN_FILES}"))
        .advice("raise it (ulimit -n, LimitNOFILE=) or lower http.connections_max")
}

fn memory() -> Finding {
    let check = "memory";
    let machine = Machine::default();
    let Some(available) = machine.memory_available() else {
        return Finding::skip(check, "/proc/meminfo does not say");
    };
    let limit = machine.memory_limit();
    let usable = limit.map_or(available, |limit| limit.min(available));
    let found = match limit {
        Some(limit) => format!("{} available, group limit {}", size(available), size(limit)),
        None => format!("{} available, no group limit", size(available)),
    };
    Finding::new(check, lacks(usable, MEMORY_WARN, MEMORY_FAIL), found)
        .bound(format!("{}, at least {}", size(MEMORY_WARN), size(MEMORY_FAIL)))
        .advice("states of all groups are in memory: give the machine or the group more")
}

/// Checks that the ports are free, or used by the node that the directory belongs to.
pub(super) async fn ports(config: &Config, data: Option<&Path>) -> Vec<Finding> {
    let own = data.and_then(|data| NodeFile::read(data).ok().flatten());
    let own = own.and_then(|file| file.identity()).map(|identity| identity.node.to_string());
    let http = &config.node.http;
    let peer = &config.node.peer;
    let there = node_at(http).await;
    let client_port = match (is_free(http), &there) {
        (Ok(true), _) => Finding::ok("client port", format!("{http} is free")),
        (Ok(false), Some(node)) if own.as_ref().is_none_or(|own| own == node) => {
            Finding::ok("client port", format!("{node} answers at {http}"))
        }
        (Ok(false), Some(node)) => taken("client port", &format!("{http} is {node}'s")),
        (Ok(false), None) => taken("client port", &format!("{http} is in use")),
        (Err(error), _) => Finding::fail("client port", format!("{http}: {error}"))
            .advice("node.http must be an address of this machine"),
    };
    let runs = there.is_some() && client_port.verdict == super::Verdict::Ok;
    let peer_port = match is_free(peer) {
        Ok(true) if runs => Finding::warn("peer port", format!("{peer} is free, and a node runs"))
            .advice("does it listen elsewhere? name its address with --peer"),
        Ok(true) => Finding::ok("peer port", format!("{peer} is free")),
        Ok(false) if runs => Finding::ok("peer port", format!("{peer} is in use, and a node runs")),
        Ok(false) => taken("peer port", &format!("{peer} is in use")),
        Err(error) => Finding::fail("peer port", format!("{peer}: {error}"))
            .advice("node.peer must be an address of this machine"),
    };
    vec![client_port, peer_port]
}

fn taken(check: &'static str, found: &str) -> Finding {
    Finding::fail(check, found).bound("free, or this node's").advice("name another address")
}

fn is_free(address: &str) -> std::io::Result<bool> {
    match TcpListener::bind(address) {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => Ok(false),
        Err(error) => Err(error),
    }
}

/// The id of the node that serves clients at this address.
async fn node_at(address: &str) -> Option<String> {
    // A node that listens on all interfaces is reached on loopback.
    let address = address.replace("0.0.0.0:", "127.0.0.1:").replace("[::]:", "[::1]:");
    let client = Client::new(vec![format!("http://{address}")], Credential::none()).ok()?;
    let version = client.with_retry(Retry::NO_RETRY).with_timeout(PROBE_TIMEOUT).version().await;
    let version = version.ok().filter(|version| version.body["name"] == "skep")?;
    Some(version.meta.node.unwrap_or_else(|| "a node that is starting".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::super::Verdict;
    use super::*;

    #[tokio::test]
    async fn a_port_of_another_process_is_reported() {
        let other = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = other.local_addr().unwrap().to_string();
        let mut config = config::load(&config::Sources::default()).unwrap();
        (config.node.http, config.node.peer) = ("127.0.0.1:0".to_owned(), taken.clone());
        let found = ports(&config, None).await;
        assert_eq!(
            found.iter().map(|f| f.verdict).collect::<Vec<_>>(),
            [Verdict::Ok, Verdict::Fail]
        );
        (config.node.http, config.node.peer) = (taken, "192.0.2.1:9".to_owned());
        let found = ports(&config, None).await;
        assert_eq!(found[0].verdict, Verdict::Fail, "{found:?}");
        assert_eq!(found[1].verdict, Verdict::Fail, "{found:?}");
    }
}
