//! `skep cluster readmit`: lets a node in again whose `node.json` has dropped the start that the cluster knows.

use std::path::PathBuf;

use cli::failure::{Exit, Failure};
use cli::output::Output;

use super::recover::{confirm, node_file};

const WARNING: &str = "This directory becomes the node again. If another copy of it has run since, this one lacks \
    votes and entries that the cluster counts on, and acknowledged writes may be lost.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The data directory of the stopped node. On an old copy of it, acknowledged writes may be lost
    #[arg(long, env = "SKEP_DATA", value_name = "DIR")]
    data: PathBuf,
    /// Do not ask for confirmation
    #[arg(long, env = "SKEP_YES")]
    yes: bool,
}

pub(super) async fn run(Args { data, yes }: Args, output: Output) -> Result<(), Failure> {
    let mut file = node_file(&data)?;
    let saved = raft::node::saved_directory(&data).await;
    let saved = saved.map_err(|error| Failure::failed(error.to_string()))?;
    let Some(dropped) = file.dropped_start(&saved) else {
        let why = format!("{} is not locked out by failed starts", data.display());
        let hint = "if its start is refused, it is a copy or an old state: remove the node, and join a new one";
        return Err(Failure::new(Exit::Refused, why).with_hint(hint));
    };
    confirm(WARNING, yes, output)?;
    file.readmit(dropped);
    file.write(&data).map_err(|error| Failure::failed(error.to_string()))?;
    if output.is_json() {
        return Ok(output.json(&serde_json::json!({"readmitted": true}))?);
    }
    Ok(output.line("readmitted: start the node")?)
}
