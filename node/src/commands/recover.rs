//! `skep cluster recover`: recovers shards that have lost most of their replicas for good.

use std::io::{BufRead as _, IsTerminal as _};
use std::path::{Path, PathBuf};

use base::node_keys::NodeKeys;
use cli::failure::{Exit, Failure};
use cli::output::Output;
use protocol::GroupId;
use raft::recovery::{Copy, Recovery, RecoveryError};
use raft::wal::OpenError;
use serde::Serialize;

use crate::commands::settings::Settings;
use crate::identity::NodeFile;

/// Warning before the copy of one node becomes the shard.
const TAKE_OVER: &str = "The copies here become these shards. Entries that only other nodes have are lost for good, \
    acknowledged ones too. If a majority of a shard still runs elsewhere, the cluster will have two of it: stop all \
    nodes first, and use the copy with the greatest TERM, then LAST.";
/// Warning before a node gives up its copy.
const GIVE_UP: &str = "The copies here are given up, and the node asks the cluster for new ones. Another node must have \
    made its copy the shard before.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The data directory of the stopped node
    #[arg(long, env = "SKEP_DATA", value_name = "DIR")]
    data: PathBuf,
    #[command(flatten)]
    settings: Settings,
    /// The shards to recover; 0 is the meta group. Without any, the copies in the directory are listed
    #[arg(long = "shard", env = "SKEP_SHARD", value_name = "N", value_delimiter = ',')]
    shards: Vec<u32>,
    /// Give up the copies here, because another node has made its copy the shard
    #[arg(long, env = "SKEP_GIVE_UP", requires = "shards")]
    give_up: bool,
    /// Do not ask for confirmation
    #[arg(long, env = "SKEP_YES")]
    yes: bool,
}

/// The copy of a shard on the node.
#[derive(Debug, Serialize)]
struct Row {
    shard: u32,
    replica: u64,
    term: u64,
    last: u64,
    voters: Vec<String>,
}

impl From<Copy> for Row {
    fn from(copy: Copy) -> Self {
        let Copy { group, replica, last: (term, last), voters, .. } = copy;
        let voters = voters.iter().map(|(replica, node)| format!("{replica}@{node}")).collect();
        Self { shard: group.0, replica: replica.0, term, last, voters }
    }
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let Args { data, settings, mut shards, give_up, yes } = args;
    let file = node_file(&data)?;
    let recovery = open(&data, &settings).await?;
    if shards.is_empty() {
        let copies = recovery.copies().map_err(failure)?;
        return show(copies.into_iter().map(Row::from).collect(), output);
    }
    shards.sort_unstable();
    shards.dedup();
    confirm(if give_up { GIVE_UP } else { TAKE_OVER }, yes, output)?;
    let mut done = Vec::new();
    for shard in shards {
        let group = GroupId(shard);
        let copy = if give_up {
            recovery.give_up(group, file.incarnation()).await
        } else {
            recovery.take_over(group).await
        };
        done.push(Row::from(copy.map_err(failure)?));
    }
    output.note(if give_up { "given up:" } else { "these copies are the shards now:" });
    show(done, output)
}

pub(super) fn node_file(data: &Path) -> Result<NodeFile, Failure> {
    let refused = |why: String| Failure::new(Exit::Refused, why);
    let file = NodeFile::read(data).map_err(|error| refused(error.to_string()))?;
    file.ok_or_else(|| refused(format!("{} is no data directory of a node", data.display())))
}

async fn open(data: &Path, settings: &Settings) -> Result<Recovery, Failure> {
    let keys = NodeKeys::open(data, &settings.root_keys()?).await;
    let keys = keys.map_err(|error| Failure::new(Exit::Refused, error.to_string()))?;
    let keys = keys.map(|keys| keys.keyring().clone()).unwrap_or_default();
    let data = data.to_owned();
    let opened = tokio::task::spawn_blocking(move || Recovery::open(&data, keys)).await;
    opened.map_err(|error| Failure::failed(error.to_string()))?.map_err(failure)
}

pub(super) fn confirm(warning: &str, yes: bool, output: Output) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    let stdin = std::io::stdin();
    if !stdin.is_terminal() {
        let what =
            "there is no terminal to ask at: read what may be lost in --help, then use --yes";
        return Err(Failure::new(Exit::Usage, what));
    }
    output.line(&format!("{warning}\nGo on? Type yes:"))?;
    let mut answer = String::new();
    stdin.lock().read_line(&mut answer)?;
    if answer.trim() == "yes" {
        return Ok(());
    }
    Err(Failure::new(Exit::Refused, "nothing was changed"))
}

fn failure(error: RecoveryError) -> Failure {
    let exit = match error {
        RecoveryError::Open(OpenError::Locked(_)) | RecoveryError::NoMember { .. } => Exit::Refused,
        RecoveryError::NoReplica { .. } => Exit::NotFound,
        RecoveryError::Open(_)
        | RecoveryError::Log(_)
        | RecoveryError::Checkpoint(_)
        | RecoveryError::Codec(_)
        | RecoveryError::Io(_) => Exit::Failed,
    };
    Failure::new(exit, error.to_string())
}

fn show(rows: Vec<Row>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(&serde_json::json!({"shards": rows}))?);
    }
    let row = |row: &Row| {
        let Row { shard, replica, term, last, voters } = row;
        let numbers = [u64::from(*shard), *replica, *term, *last].map(|number| number.to_string());
        numbers.into_iter().chain([voters.join(" ")]).collect()
    };
    let header = ["SHARD", "REPLICA", "TERM", "LAST", "VOTERS"];
    Ok(output.table(&header, rows.iter().map(row).collect())?)
}
