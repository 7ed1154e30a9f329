//! Sites: network namespaces with a delay between them. Invariant: they are joined to no namespace that this program has
//! not made, because a scenario first runs itself again in one of its own.

use std::net::Ipv4Addr;
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use launch::Host;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, Command};

/// Half of the round trip between two sites.
const ONE_WAY_MS: u32 = 40;
const ISOLATED: &str = "CHAOS_ISOLATED";

/// Whether this process is the one that [`run_isolated`] has started.
pub(crate) fn is_isolated() -> bool {
    std::env::var_os(ISOLATED).is_some() && std::process::id() == 1
}

/// Runs this program with other arguments in new namespaces. All its processes end with it.
pub(crate) async fn run_isolated(arguments: &[String]) -> Result<()> {
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    command.arg(std::env::current_exe()?).args(arguments).env(ISOLATED, "1").kill_on_drop(true);
    let status = command.status().await.context("unshare, of util-linux")?;
    ensure!(status.success(), "the scenario in its namespaces ended with {status}");
    Ok(())
}

/// The process that carries the packets between the sites.
#[derive(Debug)]
pub(crate) struct Sites {
    namespaces: Vec<String>,
    orders: ChildStdin,
    _hub: Child,
}

impl Sites {
    pub(crate) async fn start(count: usize) -> Result<Self> {
        let mut command = Command::new("python3");
        command.args(["-c", include_str!("hub.py"), &count.to_string(), &ONE_WAY_MS.to_string()]);
        let mut hub = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("python3")?;
        let orders = hub.stdin.take().context("no input")?;
        let mut output = BufReader::new(hub.stdout.take().context("no output")?).lines();
        let paths = output.next_line().await?.context("the sites were not made")?;
        Ok(Self { namespaces: paths.split(' ').map(str::to_owned).collect(), orders, _hub: hub })
    }

    pub(crate) fn host(&self, site: usize) -> Host {
        let enter = vec!["nsenter".to_owned(), format!("--net={}", self.namespaces[site])];
        Host { address: Ipv4Addr::new(10, 77, 0, site as u8 + 2), enter }
    }

    /// Drops all packets between one site and the others; clients still reach it. `None` ends the cut.
    pub(crate) async fn cut(&mut self, site: Option<usize>) -> Result<()> {
        let order = format!("{}\n", site.map_or(0, |site| site + 1));
        Ok(self.orders.write_all(order.as_bytes()).await?)
    }
}
