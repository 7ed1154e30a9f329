//! `skep key`: the keys of a tenant.

use std::path::PathBuf;

use client::keys::{Key, NewKey, WithAddresses, WithMaker};

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;
use crate::terms::LimitValue;

mod import;

const PAGE: u32 = 1_000;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a key and show it, once
    Create {
        /// A name for people; need not be unique
        name: String,
        /// What the key may do; repeat or separate by commas [default: what the caller may]
        #[arg(long, env = "SKEP_SCOPES", value_name = "SCOPE", value_delimiter = ',')]
        scope: Vec<String>,
        /// When the key expires, such as 2027-01-31T12:00:00Z [default: never]
        #[arg(long, env = "SKEP_EXPIRES_AT", value_name = "TIME")]
        expires_at: Option<String>,
        /// An address or range from which the key works; repeat or separate by commas [default: the caller's]
        #[arg(long, env = "SKEP_IP_ALLOW", value_name = "RANGE", value_delimiter = ',')]
        ip_allow: Vec<String>,
        /// The cents that the key may spend in a calendar month [default: no budget of its own]
        #[arg(long, env = "SKEP_KEY_BUDGET", value_name = "CENTS")]
        budget: Option<u64>,
    },
    /// All keys
    List,
    /// Replace a key by a new one with its name, scopes, limits and addresses, and show that, once
    Rotate {
        /// The key's number
        key_id: u64,
        /// How long the old key works beside the new one, in seconds; 0 ends it now, on every node
        #[arg(long, env = "SKEP_OVERLAP", value_name = "SECONDS", default_value_t = 0)]
        overlap: u64,
    },
    /// Import the keys of another system, as an operator; those imported before stay as they are
    Import {
        /// One JSON object a line, with `tenant`, `name`, and `api_key` or `sha256`; `-` for stdin
        file: PathBuf,
    },
    /// Change the money that a key may spend in a calendar month
    Budget(Budget),
    /// Revoke a key on every node
    Revoke {
        /// The key's number
        key_id: u64,
    },
}

#[derive(Debug, clap::Args)]
pub struct Budget {
    /// The key's number
    key_id: u64,
    /// The amount in cents, or `unlimited`
    cents: LimitValue,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let is_import = matches!(command, Command::Import { .. });
    let client = if is_import { context.for_operator().client()? } else { context.client()? };
    match command {
        Command::Create { name, scope, expires_at, ip_allow, budget } => {
            let scopes = (!scope.is_empty()).then_some(scope);
            let key = WithAddresses { key: NewKey { name, scopes, expires_at }, ip_allow };
            let once = client::new_idempotency_key();
            let created = match budget {
                Some(cents) => client.create_key_with_budget(&key, cents, &once).await?.body,
                None => client.create_key_with_addresses(&key, &once).await?.body,
            };
            if context.output.is_json() {
                return Ok(context.output.json(&created)?);
            }
            print_new(&created.key, context.output)
        }
        Command::List => {
            let keys =
                client::all_pages(async |cursor| client.keys_with_makers(Some(PAGE), cursor).await)
                    .await?;
            print(&keys, context.output)
        }
        Command::Rotate { key_id, overlap } => {
            let new =
                client.rotate_key(key_id, overlap, &client::new_idempotency_key()).await?.body;
            print_new(&new, context.output)?;
            context.output.note(&match overlap {
                0 => format!("key {key_id} is revoked on every node"),
                _ => format!("key {key_id} ends in {overlap} s"),
            });
            Ok(())
        }
        Command::Import { file } => import::run(&client, &file, context.output).await,
        Command::Budget(Budget { key_id, cents }) => {
            let budget = client.set_key_budget(key_id, cents.limit()).await?.body;
            Ok(context.output.items(&[budget], &["key_id", "budget"])?)
        }
        Command::Revoke { key_id } => {
            client.revoke_key(key_id).await?;
            context.output.note(&format!("key {key_id} is revoked on every node"));
            Ok(())
        }
    }
}

fn print_new(key: &Key, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(key)?);
    }
    let secret = key.api_key.as_deref().unwrap_or("-");
    let rows = vec![vec![key.key_id.to_string(), secret.to_owned()]];
    Ok(output.table(&["KEY", "API KEY (shown once)"], rows)?)
}

fn print(keys: &[WithMaker], output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(keys.iter().try_for_each(|key| output.json(key))?);
    }
    let rows =
        keys.iter().map(|WithMaker { key: WithAddresses { key, ip_allow }, made_by, blocked }| {
            let text = |value: &Option<String>| value.clone().unwrap_or_default();
            let name = text(&key.name);
            let created = text(&key.created_at);
            let ends = text(&key.expires_at);
            let used = text(&key.last_used_at);
            let prefix = key.key_prefix.clone();
            let scopes = key.scopes.join(",");
            vec![
                key.key_id.to_string(),
                name,
                prefix,
                scopes,
                created,
                ends,
                used,
                ip_allow.join(","),
                text(made_by) + if *blocked { " (blocked)" } else { "" },
            ]
        });
    Ok(output.list_table(
        &[
            "KEY",
            "NAME",
            "PREFIX",
            "SCOPES",
            "CREATED",
            "ENDS",
            "LAST USED",
            "ADDRESSES",
            "MADE BY",
        ],
        rows.collect(),
    )?)
}
