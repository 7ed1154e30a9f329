//! `skep dev`: a local cluster of real processes with a demo tenant. It does not restart nodes that end, and its
//! nodes continue to run after it has ended.

use std::path::{Path, PathBuf};

use cli::failure::{Exit, Failure};
use cli::output::Output;
use client::Credential;
use launch::signals::stop_requested;
use launch::{
    Cluster, LocalCertificate, Ports, Spec, TenantKey, from_environment, remove_if_there,
    take_secrets, write_private,
};
use serde::Serialize;

use crate::commands::launched::not_launched;
use crate::commands::settings::shard_count;

mod samples;
mod welcome;

const NODES_MAX: u16 = 32;
const TENANT: &str = "demo";
/// Names only the files of the cluster, because `--data` may be a directory with other files.
const IGNORED: &str = "# Keys and data of `skep dev`.\n/.gitignore\n/dev.*\n/node-[0-9]*/\n/tls/\n";
const WATCH_PAUSE: std::time::Duration = std::time::Duration::from_millis(200);

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Number of nodes
    #[arg(long, env = "SKEP_NODES", default_value_t = 3)]
    nodes: u16,
    /// Number of shards of a new cluster, 16 to 256
    #[arg(long, env = "SKEP_SHARDS", value_name = "N", value_parser = shard_count())]
    shards: Option<u32>,
    /// Directory of the cluster; a second run with it resumes with the same keys and ports
    #[arg(long, env = "SKEP_DATA", value_name = "DIR", default_value = ".skep")]
    data: PathBuf,
    /// Node i listens for clients on this port + i
    #[arg(long, env = "SKEP_HTTP_PORT", default_value_t = 7700)]
    http_port: u16,
    /// Node i listens for other nodes on this port + i
    #[arg(long, env = "SKEP_PEER_PORT", default_value_t = 7800)]
    peer_port: u16,
    /// Use HTTPS, with a certificate that is made for this machine
    #[arg(long, env = "SKEP_TLS")]
    tls: bool,
    /// Store three sample documents; the link to the console then shows an answer from them
    #[arg(long, env = "SKEP_SAMPLES")]
    samples: bool,
}

/// The choices and files of one run.
struct Start<'a> {
    /// The authority that clients must trust, if the nodes use HTTPS.
    authority: Option<&'a Path>,
    ready_file: &'a Path,
    has_samples: bool,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let certificate = args.tls.then(|| LocalCertificate::in_directory(&args.data.join("tls")));
    let certificate = certificate.transpose().map_err(not_launched)?;
    let authority = certificate.as_ref().map(|made| made.authority.as_path());
    let has_samples = args.samples;
    let mut spec = spec(args, certificate.as_ref())?;
    let secrets = take_secrets(&mut spec.settings);
    let mut cluster = Cluster::open(spec).map_err(not_launched)?;
    for i in 0..cluster.len() {
        cluster.set_variables(i, secrets.clone());
    }
    hide_from_git(cluster.directory())?;
    let ready_file = cluster.directory().join("dev.json");
    remove_if_there(&ready_file).map_err(not_launched)?;
    let start = Start { authority, ready_file: &ready_file, has_samples };
    let done = tokio::select! {
        done = live(&mut cluster, &start, output) => done,
        signal = stop_requested() => signal
            .map(|signal| output.note(&format!("{signal}: stopping")))
            .map_err(Failure::from),
    };
    cluster.stop_all().await.map_err(not_launched)?;
    done
}

/// Writes a `.gitignore`, unless the directory has one.
fn hide_from_git(directory: &Path) -> Result<(), Failure> {
    let file = directory.join(".gitignore");
    if file.exists() {
        return Ok(());
    }
    std::fs::write(&file, IGNORED).map_err(|error| Failure::of_file(&file, &error))
}

/// Forms the cluster and watches it. Returns only if the cluster cannot be formed.
async fn live(cluster: &mut Cluster, start: &Start<'_>, output: Output) -> Result<(), Failure> {
    let resumed = cluster.state().is_formed();
    let spinner = output.spinner(if resumed { "resuming" } else { "forming" });
    let formed = form(cluster).await;
    spinner.finish_and_clear();
    let tenant = formed?;
    if start.has_samples {
        let client = cluster.client(cluster.urls(), Credential::key(&tenant.api_key))?;
        // A resumed cluster must start even if its tenant was suspended or its key revoked.
        if let Err(error) = Box::pin(samples::store(&client)).await {
            output.note(&format!("the samples are not stored: {error}"));
        }
    }
    let dev = DevFile::of(cluster, start.authority, &tenant);
    write_private(start.ready_file, &dev).map_err(not_launched)?;
    welcome::print(&dev, start, output)?;
    watch(cluster, output).await
}

async fn form(cluster: &mut Cluster) -> Result<TenantKey, Failure> {
    cluster.form().await.map_err(not_launched)?;
    cluster.ensure_tenant(TENANT).await.map_err(not_launched)
}

/// Reports when a node ends, and continues.
async fn watch(cluster: &Cluster, output: Output) -> Result<(), Failure> {
    let mut alive = vec![true; cluster.len()];
    loop {
        for (i, was_alive) in alive.iter_mut().enumerate() {
            if *was_alive && !cluster.is_alive(i) {
                *was_alive = false;
                let status = cluster.exit_status(i);
                let how = status.map_or_else(|| "ended".to_owned(), |status| status.to_string());
                let id = cluster.state().nodes[i].id.as_deref().unwrap_or_default();
                let running = (0..cluster.len()).filter(|node| cluster.is_alive(*node)).count();
                output.note(&format!("node {id}: {how}; {running} of {} still run", cluster.len()));
            }
        }
        tokio::time::sleep(WATCH_PAUSE).await;
    }
}

fn spec(args: Args, certificate: Option<&LocalCertificate>) -> Result<Spec, Failure> {
    let usage = |message: &str| Failure::new(Exit::Usage, message);
    if args.nodes == 0 || args.nodes > NODES_MAX {
        return Err(usage(&format!("--nodes is 1 to {NODES_MAX}")));
    }
    let ports = (0..args.nodes).map(|i| {
        let http = args.http_port.checked_add(i)?;
        Some(Ports { http, peer: args.peer_port.checked_add(i)? })
    });
    let ports: Option<Vec<_>> = ports.collect();
    // A developer's cluster is often off for days.
    let mut settings = vec!["cluster.clock_jump_max_s=0".to_owned()];
    settings.extend(from_environment(super::variables::of_flags()));
    settings.extend(args.shards.map(|shards| format!("cluster.shards={shards}")));
    settings.extend(certificate.map(LocalCertificate::setting));
    Ok(Spec {
        binary: std::env::current_exe()?,
        directory: args.data,
        ports: ports.ok_or_else(|| usage("the ports go beyond 65535"))?,
        settings,
        arguments: Vec::new(),
        hosts: Vec::new(),
        flag_variables: super::variables::of_flags(),
        own_groups: true,
        outlive: true,
    })
}

/// The contents of `dev.json`.
#[derive(Serialize)]
struct DevFile<'a> {
    cluster_id: &'a str,
    admin_key: &'a str,
    tenant: &'a TenantKey,
    /// The authority that clients must trust, if the nodes use HTTPS.
    #[serde(skip_serializing_if = "Option::is_none")]
    ca: Option<&'a Path>,
    nodes: Vec<DevNode<'a>>,
}

/// A node as `dev.json` lists it.
#[derive(Serialize)]
struct DevNode<'a> {
    id: &'a str,
    pid: Option<u32>,
    http: String,
    peer: String,
    data: PathBuf,
    log: PathBuf,
    command: &'a [String],
}

impl<'a> DevFile<'a> {
    fn of(cluster: &'a Cluster, ca: Option<&'a Path>, tenant: &'a TenantKey) -> DevFile<'a> {
        let state = cluster.state();
        let nodes = state.nodes.iter().enumerate().map(|(i, node)| DevNode {
            id: node.id.as_deref().unwrap_or_default(),
            pid: cluster.pid(i),
            http: cluster.url(i),
            peer: format!("127.0.0.1:{}", node.ports.peer),
            data: cluster.data(i),
            log: cluster.data(i).join("log/skep.log"),
            command: &node.command,
        });
        DevFile {
            cluster_id: state.cluster_id.as_deref().unwrap_or_default(),
            admin_key: state.admin_key.as_deref().unwrap_or_default(),
            tenant,
            ca,
            nodes: nodes.collect(),
        }
    }
}
