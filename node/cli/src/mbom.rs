//! `skep mbom`: sign the manifest of an approved batch, and verify one offline.

use std::path::{Path, PathBuf};

use api::mbom::Mbom;
use protocol::Digest;
use protocol::audit::is_signed;
use serde_json::Value;

use crate::audit::signature_of;
use crate::failure::{Exit, Failure};
use crate::{Context, input};

const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Approve results and print their signed manifest
    Create {
        /// The JSON output of `skep scan` or `skep job results`, `-` for stdin
        file: PathBuf,
        /// The person or system that approves
        #[arg(long, env = "SKEP_APPROVED_BY", value_name = "NAME")]
        approved_by: String,
        /// A name for the batch, such as the id of its job
        #[arg(long, env = "SKEP_BATCH_ID", value_name = "ID")]
        batch_id: Option<String>,
    },
    /// Print the public key that verifies the manifests of the tenant
    Key,
    /// Verify a manifest offline; exits with 1 if it was changed or signed with another key
    Verify {
        /// The manifest, `-` for stdin
        file: PathBuf,
        /// The output of `skep mbom key`
        #[arg(long, env = "SKEP_PUBLIC_KEY", value_name = "HEX")]
        public_key: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let output = context.output;
    let read = |file: &Path| {
        input::text(file, FILE_BYTES_MAX, output).map_err(|why| input::failure(file, why))
    };
    match command {
        Command::Create { file, approved_by, batch_id } => {
            let results: Result<Vec<Value>, _> =
                serde_json::Deserializer::from_str(&read(&file)?).into_iter().collect();
            let results = results.map_err(|why| input::failure(&file, why))?;
            let (client, key) = (context.client()?, client::new_idempotency_key());
            let manifest =
                client.create_mbom(&approved_by, batch_id.as_deref(), &results, &key).await?;
            Ok(output.json(&manifest.body)?)
        }
        Command::Key => Ok(output.line(&context.client()?.mbom_key().await?.body.public_key)?),
        Command::Verify { file, public_key } => {
            let Ok(Digest(key)) = Digest::parse(&public_key.trim().to_lowercase()) else {
                return Err(Failure::new(Exit::Usage, "the public key must be 64 hex digits"));
            };
            let manifest: Mbom =
                serde_json::from_str(&read(&file)?).map_err(|why| input::failure(&file, why))?;
            let signed = manifest.signed().map_err(|why| input::failure(&file, why))?;
            if !signature_of(&manifest.signature).is_some_and(|sig| is_signed(&key, &signed, &sig))
            {
                return Err(input::failure(
                    &file,
                    "the manifest was changed, or signed with another key",
                ));
            }
            let Mbom { results, approved_by, timestamp, .. } = manifest;
            let partly_read = match results.iter().filter(|one| !one.unread.is_empty()).count() {
                0 => String::new(),
                count => format!(", {count} partly read"),
            };
            Ok(output.line(&format!(
                "{} results{partly_read}, approved by {approved_by} at {timestamp}",
                results.len()
            ))?)
        }
    }
}
