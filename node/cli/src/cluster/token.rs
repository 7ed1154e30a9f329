//! `skep cluster token`: makes a token with which one more node can join.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use protocol::nodes::TOKEN_TTL_MAX_S;

use crate::Context;
use crate::failure::{Exit, Failure};
use crate::output::Format;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Lifetime of the token in seconds
    #[arg(long, env = "SKEP_TTL", value_name = "SECONDS", default_value_t = TOKEN_TTL_MAX_S as u32)]
    ttl: u32,
    /// A new file for the token, which only you can read [default: stdout]
    #[arg(long, env = "SKEP_OUT", value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(super) async fn run(args: &Args, context: &Context) -> Result<(), Failure> {
    if let Some(path) = args.out.as_deref().filter(|path| path.exists()) {
        return Err(unwritten(path, &io::ErrorKind::AlreadyExists.into()));
    }
    let made = context.client()?.create_join_token(args.ttl).await?.body;
    match &args.out {
        Some(path) => write(path, &made.token).map_err(|error| unwritten(path, &error))?,
        // JSON only on request: a node reads the plain token from a pipe.
        None if context.global.output == Some(Format::Json) => context.output.json(&made)?,
        None => context.output.line(&made.token)?,
    }
    let join = made.join.as_str().unwrap_or_default();
    context.output.note(&format!("good for one node until {}:\n  {join}", made.expires_at));
    Ok(())
}

/// Writes the token to a new file. An existing file may hold the token of a node that is yet to join.
fn write(path: &Path, token: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().create_new(true).write(true).mode(0o600).open(path)?;
    writeln!(file, "{token}")
}

fn unwritten(path: &Path, error: &io::Error) -> Failure {
    let there = error.kind() == io::ErrorKind::AlreadyExists;
    let exit = if there { Exit::Refused } else { Exit::Failed };
    Failure::new(exit, format!("{}: {error}", path.display()))
}
