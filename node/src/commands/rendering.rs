//! `skep renderer`: the service that runs the scripts of web pages for a node.

use std::path::PathBuf;
use std::time::Duration;

use cli::Context;
use cli::failure::Failure;
use renderer::{Service, Settings, StartError};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The Unix socket to listen on; its group may connect
    #[arg(long, env = "SKEP_RENDERER_SOCKET", value_name = "PATH")]
    socket: PathBuf,
    /// The browser
    #[arg(long, env = "SKEP_RENDERER_CHROMIUM", value_name = "PATH", default_value = "chromium")]
    chromium: PathBuf,
    /// Time limit of one page, from 1 to 60
    #[arg(long, env = "SKEP_RENDERER_TIME_LIMIT_S", value_name = "SECONDS", default_value_t = 15)]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=60))]
    time_limit_s: u64,
    /// Memory limit of one page, with its browser
    #[arg(long, env = "SKEP_RENDERER_MEMORY_MIB", value_name = "MIB", default_value_t = 1024)]
    memory_mib: u32,
    /// Make no network namespace; only for a container that has no network
    #[arg(long, env = "SKEP_RENDERER_NO_NETWORK_NAMESPACE")]
    no_network_namespace: bool,
    /// Turn off Chromium's own sandbox
    #[arg(long, env = "SKEP_RENDERER_NO_SANDBOX")]
    no_sandbox: bool,
}

pub(super) async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let settings = Settings {
        chromium: args.chromium,
        time_limit: Duration::from_secs(args.time_limit_s),
        memory_mib: args.memory_mib,
        has_network_namespace: !args.no_network_namespace,
        has_sandbox: !args.no_sandbox,
    };
    let mut terminate = signal(SignalKind::terminate())?;
    let service = Service::start(&args.socket, settings).await.map_err(failure)?;
    context.output.note(&format!("listening on {}", args.socket.display()));
    tokio::select! {
        ended = service.run() => Ok(ended?),
        _ = terminate.recv() => Ok(()),
        _ = tokio::signal::ctrl_c() => Ok(()),
    }
}

fn failure(error: StartError) -> Failure {
    let hint = match error {
        StartError::Browser => "install chromium and unshare, and allow user namespaces",
        StartError::Io(_) => "check that the folder is writable and no other renderer runs",
    };
    Failure::failed(error.to_string()).with_hint(hint)
}
