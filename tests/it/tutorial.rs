//! Follows the tutorial, the guides and the example of the README as a reader does: `skep dev` runs in an empty folder, and one
//! bash runs the commands of the page there.
//!
//! A block `sh` has commands. A block `text` after it has what they print on stdout and stderr, which is compared line
//! by line. Blank lines and the width of spaces do not count, and `…` stands for any text within a line. A block `bash`
//! needs a download, and is not run.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tests::tree::{read, root};
use tests::{Cluster, Probe, READY_WITHIN, free_ports, until};

use crate::stage::{NODES, listen, on_shared_nodes, skipped};

mod application;
mod production;

const WILDCARD: char = '…';
/// The port of the first node, as the pages name it.
const SHOWN_PORT: u16 = 7700;
/// The shell prints this line after each block.
const BLOCK_END: &str = "-- end of block --\n";
/// For all commands of a page. Some of them download packages.
const COMMANDS_WITHIN: Duration = Duration::from_secs(300);
const PORT_ATTEMPTS_MAX: usize = 100;

#[tier::programs]
async fn the_commands_of_the_tutorial_print_what_it_shows() -> Result<()> {
    check_with_tools("node/docs/tutorial.md").await
}

#[tier::programs]
async fn the_commands_of_the_guide_to_guardrails_print_what_it_shows() -> Result<()> {
    check_with_tools("node/docs/guides/guardrail.md").await
}

#[tier::programs]
async fn the_commands_of_the_guide_to_archives_print_what_it_shows() -> Result<()> {
    let page = "node/docs/guides/archive.md";
    if let Err(error) = Command::new("tesseract").arg("--version").output() {
        skipped(page, &format!("tesseract: {error}"));
        return Ok(());
    }
    check_with_tools(page).await
}

#[tier::faults]
async fn the_commands_of_the_guide_to_answers_print_what_it_shows() -> Result<()> {
    check_with_tools("node/docs/guides/answers.md").await
}

#[tier::faults]
async fn the_commands_of_the_guide_to_leaving_print_what_it_shows() -> Result<()> {
    check_with_tools("node/docs/guides/leaving.md").await
}

#[tier::faults]
async fn the_commands_of_the_guide_to_moving_in_print_what_it_shows() -> Result<()> {
    check_with_tools("node/docs/guides/moving-in.md").await
}

#[tier::faults]
async fn the_commands_of_the_guide_to_single_sign_on_print_what_it_shows() -> Result<()> {
    let page = "node/docs/guides/single-sign-on.md";
    if lacks_tools(page) {
        return Ok(());
    }
    let provider = crate::sso::provider::Provider::start().await?;
    let page = read(&root().join(page)).replace("https://id.example/", &provider.issuer());
    let directory = tempfile::tempdir()?;
    let reader = Reader { settings: "fetch.allow=127.0.0.1", ..Reader::new(directory.path())? };
    fs::write(reader.folder.join("secret.txt"), "a secret")?;
    reader.follow(&page).await
}

#[tier::faults]
async fn the_commands_of_the_guide_to_billing_print_what_it_shows() -> Result<()> {
    let page = "node/docs/guides/billing.md";
    if lacks_tools(page) {
        return Ok(());
    }
    let settings =
        "payments.provider=signed\npayments.webhook_secret=example-secret\npayments.plans=pro";
    let directory = tempfile::tempdir()?;
    let reader = Reader { settings, ..Reader::new(directory.path())? };
    reader.follow(&read(&root().join(page))).await
}

#[tier::api]
async fn the_commands_of_the_guide_to_logs_print_what_it_shows() {
    on_shared_nodes(async |cluster| {
        let page = "node/docs/guides/logs.md";
        if lacks_tools(page) {
            return Ok(());
        }
        follow_on(cluster, &read(&root().join(page))).await
    })
    .await;
}

#[tier::api]
async fn the_commands_of_the_guide_to_sites_print_what_it_shows() {
    on_shared_nodes(async |cluster| {
        let page = "node/docs/guides/site.md";
        if lacks_tools(page) {
            return Ok(());
        }
        let free = listen().await?.local_addr()?;
        let page = read(&root().join(page)).replace("127.0.0.1", &free.ip().to_string());
        follow_on(cluster, &page.replace("9000", &free.port().to_string())).await
    })
    .await;
}

#[tier::api]
async fn the_commands_of_the_guide_to_contracts_print_what_it_shows() {
    on_shared_nodes(async |cluster| {
        let page = "node/docs/guides/contract.md";
        if lacks_tools(page) {
            return Ok(());
        }
        follow_on(cluster, &read(&root().join(page))).await
    })
    .await;
}

async fn follow_on(cluster: &Cluster, page: &str) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let http_port = cluster.url(0).rsplit(':').next().context("a port")?.parse()?;
    let reader = Reader { http_port, ..Reader::new(directory.path())? };
    // The shared nodes stand in for `skep dev`.
    let dev = serde_json::json!({"tenant": {"api_key": cluster.tenant()?.api_key}});
    fs::create_dir(reader.folder.join(".skep"))?;
    fs::write(reader.folder.join(".skep/dev.json"), dev.to_string())?;
    let steps = steps(page)?;
    compare(&steps, &reader.run(&steps, COMMANDS_WITHIN).await?)
}

async fn check_with_tools(page: &str) -> Result<()> {
    if lacks_tools(page) {
        return Ok(());
    }
    check(page).await
}

fn lacks_tools(page: &str) -> bool {
    for tool in ["curl", "jq"] {
        if let Err(error) = Command::new(tool).arg("--version").output() {
            skipped(page, &format!("{tool}: {error}"));
            return true;
        }
    }
    false
}

#[tier::faults(default)]
async fn the_example_of_the_readme_prints_what_it_shows() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let reader = Reader { flags: &["--samples"], ..Reader::new(directory.path())? };
    reader.follow(&read(&root().join("README.md"))).await
}

#[tier::faults]
async fn a_second_start_stores_only_the_samples_that_are_gone() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let reader = Reader { flags: &["--samples", "--nodes=1"], ..Reader::new(directory.path())? };
    let starts = [
        ("skep documents move 'Trailer manual' other; skep documents delete 'Travel policy'", "2"),
        ("true", "3"),
    ];
    for (changes, documents) in starts {
        let commands = format!(
            "export SKEP_KEY_FILE=.skep/dev.json
            ({changes}) > /dev/null 2>&1
            skep documents list -o json | wc -l
            rm .skep/dev.json\n"
        );
        let steps = [Step { commands, shown: documents.to_owned() }];
        let _dev = reader.start_dev().await?;
        compare(&steps, &reader.run(&steps, COMMANDS_WITHIN).await?)?;
    }
    Ok(())
}

#[tier::api]
fn a_wildcard_stands_for_any_text_within_a_line() {
    assert!(is_shown("doc_…  2 …s\n", " doc_7 2 60 days\n\n"));
    assert!(!is_shown("doc_… 2", "doc_7 3"));
    assert!(!is_shown("doc_7", "doc_7 2"));
    assert!(!is_shown("doc_…", "doc_7\ndoc_8"));
    assert!(!is_shown("", "a warning"));
}

async fn check(page: &str) -> Result<()> {
    let directory = tempfile::tempdir()?;
    Reader::new(directory.path())?.follow(&read(&root().join(page))).await
}

/// The folders and ports of a person who follows a page.
struct Reader {
    /// Has the link `skep` to the binary under test.
    bin: PathBuf,
    /// The commands run here.
    folder: PathBuf,
    /// The first of the ports for clients. Those for peers follow them.
    http_port: u16,
    /// `SKEP_SET` of `skep dev`.
    settings: &'static str,
    /// Further flags of `skep dev`.
    flags: &'static [&'static str],
}

impl Reader {
    fn new(directory: &Path) -> Result<Reader> {
        let bin = directory.join("bin");
        let folder = directory.join("reader");
        fs::create_dir(&bin)?;
        fs::create_dir(&folder)?;
        std::os::unix::fs::symlink(tests::binary()?, bin.join("skep"))?;
        Ok(Reader { bin, folder, http_port: adjacent_ports()?, settings: "", flags: &[] })
    }

    async fn follow(&self, page: &str) -> Result<()> {
        let mut page = page.to_owned();
        for i in 0..NODES as u16 {
            let shown = format!("127.0.0.1:{}", SHOWN_PORT + i);
            page = page.replace(&shown, &format!("127.0.0.1:{}", self.http_port + i));
        }
        let steps = steps(&page)?;
        let _dev = self.start_dev().await?;
        compare(&steps, &self.run(&steps, COMMANDS_WITHIN).await?)
    }

    /// Starts `skep dev` and waits until it has written its file, which it does when all nodes are ready.
    async fn start_dev(&self) -> Result<Dev> {
        let log_path = self.folder.join("dev.log");
        let log = File::create(&log_path)?;
        let peer_port = self.http_port + NODES as u16;
        let mut command = self.command(&self.bin.join("skep"));
        command.args(["dev", "--http-port", &self.http_port.to_string()]);
        command.args(["--peer-port", &peer_port.to_string()]);
        command.args(self.flags).env("SKEP_SET", self.settings);
        command.stdout(log.try_clone()?).stderr(log);
        let dev = Dev(command.spawn()?);
        let ready_file = self.folder.join(".skep/dev.json");
        let probe = async || {
            if ready_file.exists() {
                return Ok(Probe::Done(()));
            }
            Ok(Probe::NotYet(format!("it printed {:?}", read(&log_path))))
        };
        until("the start of skep dev", READY_WITHIN, probe).await?;
        Ok(dev)
    }

    /// Runs all steps in one shell, which ends at the first command that fails, and returns what it printed.
    async fn run(&self, steps: &[Step], within: Duration) -> Result<String> {
        let mut script = "exec 2>&1\n".to_owned();
        for step in steps {
            script.push_str(&step.commands);
            script.push_str(&format!("printf %s '{BLOCK_END}'\n"));
        }
        let mut bash = tokio::process::Command::from(self.command(Path::new("bash")));
        bash.env("SKEP_NODE", format!("http://127.0.0.1:{}", self.http_port));
        bash.env("MANUAL", root().join("node/docs"));
        // The reader has a terminal, where tables are the default.
        bash.env("SKEP_OUTPUT", "table");
        bash.arg("-ec").arg(script).kill_on_drop(true);
        let ended = tokio::time::timeout(within, bash.output()).await;
        let output = ended.context("the commands take too long")??;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// A program in the reader's folder. It inherits no keys, settings or proxies from the caller of the tests.
    fn command(&self, program: &Path) -> Command {
        let inherited = std::env::var("PATH").unwrap_or_default();
        let mut command = Command::new(program);
        command.current_dir(&self.folder).stdin(Stdio::null()).env_clear();
        command.env("PATH", format!("{}:{inherited}", self.bin.display()));
        command.env("TMPDIR", &self.folder);
        command
    }
}

/// A running `skep dev`. Dropping it ends the process and its nodes.
struct Dev(Child);

impl Drop for Dev {
    fn drop(&mut self) {
        // SIGKILL would leave the nodes running. An error means that the process has ended already.
        let _ = kill_process(Pid::from_child(&self.0), Signal::TERM);
        let _ = self.0.wait();
    }
}

/// The first of two free ports for each node, all in a row, because `skep dev` counts its ports up.
fn adjacent_ports() -> Result<u16> {
    for _ in 0..PORT_ATTEMPTS_MAX {
        let ports = free_ports(NODES)?;
        let first = ports[0].http;
        if usize::from(ports[NODES - 1].peer) + 1 == usize::from(first) + 2 * NODES {
            return Ok(first);
        }
    }
    bail!("no free ports in a row")
}

/// A block of commands, and the output that the page shows for it.
struct Step {
    commands: String,
    shown: String,
}

/// The steps of a page, without the start of `skep dev`, which has a terminal of its own.
fn steps(page: &str) -> Result<Vec<Step>> {
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        match block.split_once('\n') {
            Some(("sh", "skep dev\n") | ("bash", _)) => {}
            // The tests of the SDKs run these.
            Some(("python" | "typescript" | "output", _)) => {}
            Some(("sh", commands)) => {
                steps.push(Step { commands: commands.to_owned(), shown: String::new() });
            }
            Some(("text", shown)) => {
                let step = steps.last_mut().context("output precedes the first command")?;
                step.shown.push_str(shown);
            }
            Some(_) | None => bail!("this block is neither sh nor text:\n{block}"),
        }
    }
    ensure!(steps.iter().any(|step| !step.shown.is_empty()), "the page shows no output");
    Ok(steps)
}

/// Checks that each step has run and printed what the page shows.
fn compare(steps: &[Step], transcript: &str) -> Result<()> {
    let mut rest = transcript;
    for Step { commands, shown } in steps {
        let Some((printed, later)) = rest.split_once(BLOCK_END) else {
            bail!("these commands failed:\n{commands}\nThey printed:\n{rest}");
        };
        ensure!(
            is_shown(shown, printed),
            "these commands:\n{commands}\nprinted:\n{printed}\nbut the page shows:\n{shown}"
        );
        rest = later;
    }
    Ok(())
}

pub(crate) fn is_shown(shown: &str, printed: &str) -> bool {
    let patterns = lines(shown);
    let printed = lines(printed);
    patterns.len() == printed.len()
        && patterns.iter().zip(&printed).all(|(pattern, line)| fits(pattern, line))
}

/// The lines that are not blank, with one space between their words.
fn lines(text: &str) -> Vec<String> {
    let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    lines.filter(|line| !line.is_empty()).collect()
}

fn fits(pattern: &str, line: &str) -> bool {
    let Some((literal, later)) = pattern.split_once(WILDCARD) else { return pattern == line };
    let Some(rest) = line.strip_prefix(literal) else { return false };
    (0..=rest.len()).filter_map(|start| rest.get(start..)).any(|end| fits(later, end))
}
