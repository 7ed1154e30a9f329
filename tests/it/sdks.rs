//! Runs with each SDK the examples of its README, single calls, the tutorial of the manual and one scenario. A test is
//! skipped, with a message, if the tools of the language are missing.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::tree::{read, root};
use tests::{Cluster, Options};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;

use crate::stage::{on_three_nodes, skipped, unlimited_account};

/// Each document takes so long that the job still runs when its first event arrives.
const DELAY: &str = "inference.delay_ms=40";
/// The programs receive webhooks on ports that the system chooses.
const RECEIVERS: &str = "fetch.allow=127.0.0.1";
const TOOLS_WITHIN: Duration = Duration::from_secs(60);

/// An SDK, and commands for a shell in the directory of the programs. `$SDK` is the path of the package.
struct Sdk {
    language: &'static str,
    ending: &'static str,
    scenario: &'static str,
    /// The file in `tests/fixtures/sdk` that tests single calls.
    calls: &'static str,
    /// Installs what the package needs. If this fails, the test is skipped.
    tools: &'static str,
    /// Installs the package and checks the types of the programs.
    install: &'static str,
    run: &'static str,
}

#[tier::programs]
async fn a_python_program_goes_on_when_its_node_is_killed() {
    check(Sdk {
        language: "python",
        ending: "py",
        scenario: include_str!("../fixtures/sdk.py"),
        calls: "calls.py",
        tools: "python3 -m venv venv && venv/bin/pip install -q flit_core httpx mypy",
        install: "venv/bin/pip install -q --no-build-isolation --no-deps $SDK && \
            venv/bin/mypy --strict -p skep --exclude 'skep/(langchain|llama_index)' && \
            venv/bin/mypy --strict scenario.py example.py tutorial.py calls.py guide.py",
        run: "venv/bin/python",
    })
    .await;
}

#[tier::programs]
async fn a_typescript_program_goes_on_when_its_node_is_killed() {
    check(Sdk {
        language: "typescript",
        ending: "ts",
        scenario: include_str!("../fixtures/sdk.ts"),
        calls: "calls.mjs",
        tools: "node --version && npx --yes --package=typescript@7 tsc --version",
        install: "mkdir sdk && cp -r $SDK/*.json $SDK/*.mjs $SDK/src sdk && \
            echo '{\"type\": \"module\"}' > package.json && npm install --loglevel error ./sdk && \
            npx --yes --package=typescript@7 tsc --strict --module nodenext --target es2022 \
                --types '' scenario.ts example.ts tutorial.ts guide.ts",
        run: "node",
    })
    .await;
}

async fn check(sdk: Sdk) {
    let home = tempfile::tempdir().expect("a temporary directory");
    let tools = shell(&sdk, sdk.tools, home.path()).output();
    let reason = match tokio::time::timeout(TOOLS_WITHIN, tools).await {
        Ok(Ok(output)) if output.status.success() => None,
        Ok(Ok(output)) => Some(String::from_utf8_lossy(&output.stderr).trim().to_owned()),
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some(format!("its tools are not installed after {TOOLS_WITHIN:?}")),
    };
    if let Some(reason) = reason {
        return skipped(&format!("SDK for {}", sdk.language), &reason);
    }
    on_three_nodes(Options::default().set(DELAY).set(RECEIVERS), async |cluster| {
        write_programs(&sdk, home.path())?;
        let installed = shell(&sdk, sdk.install, home.path()).output().await?;
        let output = [installed.stdout, installed.stderr].concat();
        ensure!(installed.status.success(), "{}", String::from_utf8_lossy(&output));
        let ending = if sdk.ending == "ts" { "js" } else { sdk.ending };
        let of_tenants =
            [format!("example.{ending}"), sdk.calls.to_owned(), format!("tutorial.{ending}")];
        for program in of_tenants {
            let key = unlimited_account(cluster, &program).await?.key;
            run(cluster, &sdk, &program, &key, home.path()).await.context(program)?;
        }
        follow_guide(cluster, &sdk, &format!("guide.{ending}"), home.path()).await?;
        let key = cluster.admin_key()?.to_owned();
        let scenario = format!("scenario.{ending}");
        run(cluster, &sdk, &scenario, &key, home.path()).await.context(scenario)
    })
    .await;
}

/// Stores the folder of the guide to answers, and compares what its program prints.
async fn follow_guide(cluster: &Cluster, sdk: &Sdk, program: &str, home: &Path) -> Result<()> {
    let script = format!(
        "cp -r $FOLDER office && $BIN documents import -r office --collection office >&2 && {} {program}",
        sdk.run
    );
    let mut command = shell(sdk, &script, home);
    command.env("FOLDER", root().join("node/docs/guides/answers")).env("BIN", tests::binary()?);
    command
        .env("SKEP_NODE", cluster.url(0))
        .env("SKEP_KEY", unlimited_account(cluster, "guide").await?.key);
    let output = command.output().await?;
    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(crate::tutorial::is_shown(&block_of_guide("output")?, &printed), "{output:?}");
    Ok(())
}

fn block_of_guide(language: &str) -> Result<String> {
    let page = read(&root().join("node/docs/guides/answers.md"));
    let rest = page.split(&format!("```{language}\n")).nth(1).context("the guide lacks a block")?;
    Ok(rest.split("```").next().unwrap_or(rest).to_owned())
}

/// Writes the programs. The examples of the README continue each other, so they are one program.
fn write_programs(sdk: &Sdk, home: &Path) -> Result<()> {
    let readme = read(&root().join("protocol/sdk").join(sdk.language).join("README.md"));
    let begin = format!("```{}\n", sdk.language);
    let examples = readme.split(&begin).skip(1).filter_map(|rest| rest.split("```").next());
    let example: String = examples.collect();
    ensure!(!example.is_empty(), "the README has no example");
    std::fs::write(home.join(format!("example.{}", sdk.ending)), example)?;
    std::fs::write(home.join(format!("guide.{}", sdk.ending)), block_of_guide(sdk.language)?)?;
    std::fs::write(home.join(format!("scenario.{}", sdk.ending)), sdk.scenario)?;
    for name in [sdk.calls, &format!("tutorial.{}", sdk.ending)] {
        std::fs::copy(root().join("tests/fixtures/sdk").join(name), home.join(name))?;
    }
    Ok(())
}

/// Runs a program. When it prints `kill`, the first node is killed. When it prints `kill the owner`, the owner of its
/// tenant is killed, the program gets a line, and the node starts again after the program has ended.
async fn run(
    cluster: &mut Cluster,
    sdk: &Sdk,
    program: &str,
    key: &str,
    home: &Path,
) -> Result<()> {
    let urls: Vec<String> = (0..cluster.len()).map(|i| cluster.url(i)).collect();
    let mut running = shell(sdk, &format!("{} {program}", sdk.run), home)
        .env("SKEP_KEY", key)
        .env("SKEP_NODE", urls.join(","))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;
    let mut input = running.stdin.take().context("its input")?;
    let output = running.stdout.take().context("its output")?;
    let mut lines = BufReader::new(output).lines();
    let mut printed = Vec::new();
    let mut dead_owner = None;
    while let Some(line) = lines.next_line().await? {
        if line == "kill" {
            cluster.kill(0).await?;
        } else if line == "kill the owner" {
            let owner = cluster.clients_of(key)?.usage().await?.meta.owner;
            let owner = owner.and_then(|id| cluster.index_of(&id)).context("no owner")?;
            cluster.kill(owner).await?;
            dead_owner = Some(owner);
            input.write_all(b"\n").await?;
        }
        printed.push(line);
    }
    let status = running.wait().await?;
    ensure!(status.success(), "it ended with {status}:\n{}", printed.join("\n"));
    if let Some(owner) = dead_owner {
        cluster.restart(owner).await?;
    }
    Ok(())
}

fn shell(sdk: &Sdk, command: &str, home: &Path) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-ec", command]).current_dir(home).kill_on_drop(true);
    shell.env("SDK", root().join("protocol/sdk").join(sdk.language));
    // A proxy that the environment sets cannot reach the nodes, only the package index.
    shell.env("NO_PROXY", "127.0.0.1");
    shell
}
