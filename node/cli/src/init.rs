//! `skep init`: the first operator key of a cluster. The cluster shows it once, so every path prints or stores it.

use std::path::PathBuf;

use client::ClientError;

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;
use crate::secret_file::SecretFile;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// A new file for the key, which only you can read; no file is overwritten [default: stdout]
    #[arg(long, env = "SKEP_OUT", value_name = "FILE")]
    out: Option<PathBuf>,
}

pub async fn run(args: Args, context: &Context) -> Result<(), Failure> {
    let output = context.output;
    let Some(path) = &args.out else {
        let key = request(context).await?;
        print(&key, output).map_err(|failure| with_key(&failure, &key))?;
        output.note("This key is shown once. Keep it in a file that only you can read.");
        return Ok(());
    };
    let if_exists = "it may hold the only operator key of a cluster: keep it, or name another file";
    let file = SecretFile::create(path, if_exists.to_owned())?;
    let key = request(context).await?;
    file.write(&key).map_err(|failure| with_key(&failure, &key))?;
    output.note(&format!("The operator key is in {}. Keep a copy of it.", path.display()));
    Ok(())
}

async fn request(context: &Context) -> Result<String, Failure> {
    Ok(context.anonymous()?.init().await.map_err(refused)?.body)
}

fn refused(error: ClientError) -> Failure {
    let status = error.status();
    let mut failure = Failure::from(error);
    if status == Some(409) {
        "the cluster has its first operator key already (409 conflict)"
            .clone_into(&mut failure.message);
        return failure.with_hint("with that key, `skep operator-key create` makes more");
    }
    if status == Some(401) {
        return failure.with_hint("run this on the machine of a node, with 127.0.0.1 in --node");
    }
    failure
}

fn print(key: &str, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(&serde_json::json!({ "api_key": key }))?);
    }
    Ok(output.line(key)?)
}

/// Puts the key on stderr, which is the last place left for it.
fn with_key(failure: &Failure, key: &str) -> Failure {
    let why = if failure.message.is_empty() { "stdout is closed" } else { &failure.message };
    Failure::failed(format!("the key was made but not stored: {why}"))
        .with_hint(format!("copy it now, because it is shown once: {key}"))
}
