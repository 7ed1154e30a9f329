//! `skep tenant config`: the configuration of a tenant and its history, for operators.

use std::path::PathBuf;

use client::Client;
use client::flags::{Config, ConfigVersion};
use serde_json::value::RawValue;

use crate::failure::{Exit, Failure};
use crate::input;
use crate::output::Output;

/// Largest file with values; it may have many more spaces than the API keeps.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Print the values as JSON; with `-o json`, together with their version
    Get {
        /// The tenant's id
        id: String,
        /// A version in the history [default: the current one]
        #[arg(long, env = "SKEP_CONFIG_AT", value_name = "VERSION")]
        at: Option<u64>,
    },
    /// Replace all values
    Set {
        /// The tenant's id
        id: String,
        /// A JSON object with the values, `-` for stdin
        file: PathBuf,
        /// Change it only if this is its current version
        #[arg(long, env = "SKEP_IF_VERSION", value_name = "N")]
        if_version: Option<u64>,
    },
    /// List the versions that are kept, with author and time
    History {
        /// The tenant's id
        id: String,
    },
    /// Make the values of an earlier version the new version
    Restore {
        /// The tenant's id
        id: String,
        /// One of `skep tenant config history`
        #[arg(value_name = "VERSION")]
        earlier: u64,
        /// Change it only if this is its current version
        #[arg(long, env = "SKEP_IF_VERSION", value_name = "N")]
        if_version: Option<u64>,
    },
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    match command {
        Command::Get { id, at } => {
            let config = client.tenant_config(&id, at).await?.body;
            if output.is_json() {
                return Ok(output.json(&config)?);
            }
            Ok(output.json(&config.values)?)
        }
        Command::Set { id, file, if_version } => {
            let text = input::text(&file, FILE_BYTES_MAX, output);
            let text = text.map_err(|error| input::failure(&file, error))?;
            // The text is not parsed into numbers, so that long ones keep their digits.
            let values = RawValue::from_string(text).map_err(|error| {
                Failure::new(Exit::Usage, format!("the values are not JSON: {error}"))
            })?;
            print_new(&client.put_tenant_config(&id, &values, if_version).await?.body, output)
        }
        Command::History { id } => {
            let all =
                client::all_pages(async |cursor| client.tenant_config_versions(&id, cursor).await);
            print_history(all.await?, output)
        }
        Command::Restore { id, earlier, if_version } => {
            print_new(&client.restore_tenant_config(&id, earlier, if_version).await?.body, output)
        }
    }
}

fn print_new(config: &Config, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(config)?);
    }
    Ok(output.line(&format!("version {}", config.version))?)
}

fn print_history(versions: Vec<ConfigVersion>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(versions.iter().try_for_each(|version| output.json(version))?);
    }
    let rows = versions.into_iter().map(|entry| {
        let ConfigVersion { version, author, restored_from, bytes, created_at } = entry;
        let restored = restored_from.map(|from| from.to_string()).unwrap_or_default();
        vec![version.to_string(), created_at, author, bytes.to_string(), restored]
    });
    Ok(output.table(&["VERSION", "TIME", "AUTHOR", "BYTES", "RESTORED FROM"], rows.collect())?)
}
