//! The comparison for loading: Postgres with its default settings and a GIN index of English stems, through one
//! `psql`. It listens only on a socket in its private directory, because it asks for no password.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::Instant;

use crate::programs;

/// Debian has a folder for each version here, and none of them on the PATH.
const DEBIAN: &str = "/usr/lib/postgresql";
const USER: &str = "postgres";
const START_WITHIN: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(100);
/// The line that `psql` prints after the rows of each statement.
const DONE: &str = "--done--\n";
const SCHEMA: &str = "
    create table d(id int primary key, text text,
        words tsvector generated always as (to_tsvector('english', text)) stored);
    create index on d using gin(words);
    prepare search(text) as select id, text from d, plainto_tsquery('english', $1) q
        where words @@ q order by ts_rank(words, q) desc limit 10;
    prepare prepend(text, int) as update d set text = $1 || ' ' || text where id = $2;";

#[derive(Debug)]
pub(super) struct Postgres {
    psql: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// Output of the last statement.
    rows: String,
    server: Postmaster,
    directory: TempDir,
}

/// The first process of the server. SIGKILL would leave its shared memory behind, so dropping it sends SIGQUIT.
#[derive(Debug)]
struct Postmaster(Child);

/// The folder with the programs of Postgres, if it is installed.
pub(super) fn find() -> Option<PathBuf> {
    if let Some(initdb) = programs::find("initdb") {
        // It may be a link into the folder that has the other programs.
        return initdb.canonicalize().ok()?.parent().map(Path::to_owned);
    }
    let versions = std::fs::read_dir(DEBIAN).ok()?.flatten();
    versions.map(|version| version.path().join("bin")).filter(|it| it.join("initdb").exists()).max()
}

impl Postgres {
    pub(super) async fn start(programs: &Path) -> Result<Postgres> {
        let programs = std::path::absolute(programs)?;
        let directory = tempfile::Builder::new().prefix("skep-bench-postgres-").tempdir()?;
        let mut server = Postmaster::start(&programs, directory.path()).await?;
        server.wait_ready(&programs, directory.path()).await?;
        let mut command = client(&programs.join("psql"), directory.path());
        command.args(["-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut psql = command.spawn().context("psql does not start")?;
        let input = psql.stdin.take().context("psql has no input")?;
        let output = BufReader::new(psql.stdout.take().context("psql has no output")?);
        let mut postgres = Postgres { psql, input, output, rows: String::new(), server, directory };
        postgres.run(SCHEMA).await?;
        Ok(postgres)
    }

    pub(super) fn pid(&self) -> Result<u32> {
        self.server.0.id().context("PostgreSQL has ended")
    }

    /// Adds the texts in one transaction with COPY, which is the fastest way.
    pub(super) async fn add(&mut self, first: usize, texts: &[String]) -> Result<()> {
        let row = |(id, text): (usize, &String)| format!("{id}\t{text}\n");
        let rows: String = (first..).zip(texts).map(row).collect();
        self.run(&format!("copy d(id, text) from stdin;\n{rows}\\.")).await
    }

    /// Moves the pending words into the index, and gives the planner the statistics by which it uses the index.
    pub(super) async fn vacuum(&mut self) -> Result<()> {
        self.run("vacuum analyze d;").await
    }

    pub(super) async fn search(&mut self, query: &str) -> Result<()> {
        self.run(&format!("execute search('{query}');")).await
    }

    pub(super) fn rows(&self) -> Vec<String> {
        self.rows.lines().map(str::to_owned).collect()
    }

    pub(super) async fn prepend(&mut self, id: usize, word: &str) -> Result<()> {
        self.run(&format!("execute prepend('{word}', {id});")).await
    }

    pub(super) async fn stop(mut self) -> Result<()> {
        self.psql.kill().await?;
        self.server.quit();
        self.server.0.wait().await?;
        Ok(self.directory.close()?)
    }

    async fn run(&mut self, sql: &str) -> Result<()> {
        self.input.write_all(format!("{sql}\n\\echo {DONE}").as_bytes()).await?;
        self.rows.clear();
        while !self.rows.ends_with(DONE) {
            let read = self.output.read_line(&mut self.rows).await?;
            ensure!(read > 0, "psql has ended");
        }
        self.rows.truncate(self.rows.len() - DONE.len());
        Ok(())
    }
}

impl Postmaster {
    async fn start(programs: &Path, directory: &Path) -> Result<Postmaster> {
        // PostgreSQL refuses to run as root.
        let user = if geteuid().is_root() { Some(user_id().await?) } else { None };
        std::os::unix::fs::chown(directory, user, None)?;
        let command = |name: &str| {
            let mut command = Command::new(programs.join(name));
            command.arg("-D").arg(directory).current_dir(directory).stdin(Stdio::null());
            if let Some(user) = user {
                command.uid(user);
            }
            command
        };
        let mut initdb = command("initdb");
        initdb.args(["-A", "trust", "-U", USER, "-E", "UTF8", "--no-locale", "--no-sync"]);
        let made = initdb.kill_on_drop(true).output().await.context("initdb does not start")?;
        ensure!(made.status.success(), "initdb: {}", String::from_utf8_lossy(&made.stderr));
        let mut postgres = command("postgres");
        postgres.args(["-h", "", "-p", "5432", "-k"]).arg(directory).stderr(Stdio::null());
        Ok(Postmaster(postgres.spawn().context("PostgreSQL does not start")?))
    }

    async fn wait_ready(&mut self, programs: &Path, directory: &Path) -> Result<()> {
        let deadline = Instant::now() + START_WITHIN;
        let mut is_ready = client(&programs.join("pg_isready"), directory);
        while !is_ready.output().await.context("pg_isready does not start")?.status.success() {
            let ended = self.0.try_wait()?;
            ensure!(ended.is_none(), "PostgreSQL has ended: {ended:?}");
            ensure!(Instant::now() < deadline, "PostgreSQL is not ready in {START_WITHIN:?}");
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    fn quit(&self) {
        if let Some(pid) = self.0.id().and_then(|pid| Pid::from_raw(pid.cast_signed())) {
            // It may have ended already.
            let _ = kill_process(pid, Signal::QUIT);
        }
    }
}

impl Drop for Postmaster {
    fn drop(&mut self) {
        self.quit();
    }
}

/// A client of the server in `directory`. Variables such as `PGHOSTADDR` would send it to another one.
fn client(program: &Path, directory: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().args(["-U", USER, "-h"]).arg(directory).kill_on_drop(true);
    command
}

async fn user_id() -> Result<u32> {
    let id = Command::new("id").args(["-u", USER]).output().await?.stdout;
    let id = String::from_utf8_lossy(&id).trim().parse();
    id.with_context(|| format!("root needs the user {USER} to run PostgreSQL"))
}
