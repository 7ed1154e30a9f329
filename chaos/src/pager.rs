//! Checks that an operator would learn of a fault: from `skep cluster status`, and from a Prometheus with the shipped
//! rules.

use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use launch::{Probe, free_ports, until};
use serde_json::json;
use tests::raw::Request;
use tokio::process::{Child, Command};

use crate::live::Live;
use crate::report::Report;

/// Time from a fault until its line and its alert.
const PAGED_WITHIN: Duration = Duration::from_secs(60);
const SCRAPE_INTERVAL: &str = "5s";

/// How a fault shows.
#[derive(Debug, Clone)]
pub(crate) struct Page {
    /// The start of its line in the status.
    pub(crate) line: String,
    pub(crate) alert: &'static str,
}

impl Page {
    pub(crate) fn of_down(live: &Live, node: usize) -> Page {
        let line = format!("FAIL  nodes: {} is down", live.cluster.name(node));
        Page { line, alert: "SkepNodeDown" }
    }
}

/// Watches a cluster.
#[derive(Debug)]
pub(crate) struct Pager {
    /// The URL and the process; `None` if Prometheus is not installed.
    prometheus: Option<(String, Child)>,
}

impl Pager {
    pub(crate) fn start(live: &Live, report: Report) -> Result<Pager> {
        let address = |port: u16| format!("127.0.0.1:{port}");
        let nodes = live.cluster.state().nodes.iter();
        let targets: Vec<String> = nodes.map(|node| address(node.ports.http)).collect();
        let config = json!({
            "global": {"scrape_interval": SCRAPE_INTERVAL, "evaluation_interval": SCRAPE_INTERVAL},
            "rule_files": [tests::tree::root().join("deploy/prometheus/skep.rules.yaml")],
            "scrape_configs": [{"job_name": "skep", "static_configs": [{"targets": targets}]}],
        });
        std::fs::write(live.directory().join("prometheus.yml"), config.to_string())?;
        let own = address(free_ports(1)?[0].http);
        let mut command = Command::new("prometheus");
        command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"]);
        command.arg(format!("--web.listen-address={own}")).current_dir(live.directory());
        match command.stderr(Stdio::null()).kill_on_drop(true).spawn() {
            Ok(process) => Ok(Pager { prometheus: Some((format!("http://{own}"), process)) }),
            Err(error) => {
                report.summary(&format!("SKIPPED: alerts are not checked: prometheus: {error}"));
                Ok(Pager { prometheus: None })
            }
        }
    }

    /// Waits until an alert does not fire, so that the next fault is what starts it.
    pub(crate) async fn wait_quiet(&self, alert: &str) -> Result<()> {
        self.wait_alert(alert, false, PAGED_WITHIN).await
    }

    /// Waits for the line of a fault at a node and for its alert. Returns how long after the fault both were there.
    pub(crate) async fn expect(
        &self,
        live: &Live,
        node: usize,
        page: &Page,
        fault: Instant,
    ) -> Result<Duration> {
        let left = || PAGED_WITHIN.saturating_sub(fault.elapsed());
        until(&format!("the line `{}` in the status", page.line), left(), async || {
            Ok(match problems(live, node).await {
                Ok(lines) if lines.iter().any(|line| line.starts_with(&page.line)) => {
                    Probe::Done(())
                }
                other => Probe::NotYet(format!("{other:?}")),
            })
        })
        .await?;
        self.wait_alert(page.alert, true, left()).await?;
        Ok(fault.elapsed())
    }

    /// Waits until an alert fires, when no node is left to ask for the status.
    pub(crate) async fn expect_alert(&self, alert: &str, fault: Instant) -> Result<Duration> {
        self.wait_alert(alert, true, PAGED_WITHIN.saturating_sub(fault.elapsed())).await?;
        Ok(fault.elapsed())
    }

    async fn wait_alert(&self, alert: &str, fires: bool, within: Duration) -> Result<()> {
        let Some((url, _)) = &self.prometheus else { return Ok(()) };
        let what = format!("the {} of the alert {alert}", if fires { "start" } else { "end" });
        let waited = until(&what, within, async || {
            Ok(match firing(url).await {
                Ok(all) if all.iter().any(|name| name == alert) == fires => Probe::Done(()),
                other => Probe::NotYet(format!("{other:?}")),
            })
        });
        Ok(waited.await?)
    }

    /// Ends Prometheus, so that its files can be removed.
    pub(crate) async fn stop(self) -> Result<()> {
        let Some((_, mut process)) = self.prometheus else { return Ok(()) };
        Ok(process.kill().await?)
    }
}

async fn firing(url: &str) -> Result<Vec<String>> {
    let answer = Request::get("/api/v1/alerts").send(url).await?.json()?;
    let alerts = answer["data"]["alerts"].as_array().context("no alerts")?;
    let firing = alerts.iter().filter(|alert| alert["state"] == "firing");
    Ok(firing.filter_map(|alert| Some(alert["labels"]["alertname"].as_str()?.to_owned())).collect())
}

/// The lines with problems that `skep cluster status` prints for a node.
async fn problems(live: &Live, node: usize) -> Result<Vec<String>> {
    let key = live.cluster.state().admin_key.as_ref().context("no operator key")?;
    let mut command = Command::new(tests::binary()?);
    command.args(["cluster", "status", "-o", "table", "--node", &live.cluster.url(node)]);
    let output = command.env("SKEP_KEY", key).kill_on_drop(true).output().await?;
    let text = String::from_utf8(output.stdout)?;
    let is_problem = |line: &&str| line.starts_with("FAIL") || line.starts_with("WARN");
    Ok(text.lines().filter(is_problem).map(str::to_owned).collect())
}
