//! `skep cluster token`: makes a token with which one more node can join.

use std::path::{Path, PathBuf};

use protocol::nodes::{JoinToken, TOKEN_TTL_MAX_S};

use crate::Context;
use crate::failure::Failure;
use crate::output::Format;
use crate::secret_file::SecretFile;
use crate::shell::{CommandLine, quoted};

/// A longer file is no token.
const TOKEN_BYTES_MAX: u64 = 1 << 10;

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
    let file = args.out.as_deref().map(create).transpose()?;
    let made = context.client()?.create_join_token(args.ttl).await?.body;
    match file {
        Some(file) => file.write(&made.token)?,
        // JSON only on request: a node reads the plain token from a pipe.
        None if context.global.output == Some(Format::Json) => context.output.json(&made)?,
        None => context.output.line(&made.token)?,
    }
    let join = made.join.as_str().unwrap_or_default();
    context.output.note(&format!("good for one node until {}:\n  {join}", made.expires_at));
    Ok(())
}

/// An existing file may hold the token of a node that is yet to join.
fn create(path: &Path) -> Result<SecretFile<'_>, Failure> {
    SecretFile::create(path, if_exists(path))
}

/// The hint suggests `rm` only for a token, because another file may hold the only operator key.
fn if_exists(path: &Path) -> String {
    let text = path.is_file().then(|| formats::text::read(path, TOKEN_BYTES_MAX).ok()).flatten();
    if text.is_none_or(|text| JoinToken::parse(text.content.trim()).is_err()) {
        return "name another file".to_owned();
    }
    let file = quoted(&path.display().to_string());
    let again = CommandLine::of_process().same();
    let advice = "each node needs a token of its own: name another file, or replace this one";
    format!("{advice}:\nrm {file} && {again}")
}
