//! `skep operator-key`: keys of operators, and `skep whoami`: the holder of a key.

use client::operators::{NewOperatorKey, OperatorKey, Whoami};

use crate::Context;
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create an operator key and show it, once
    Create {
        /// A name for people; need not be unique
        name: String,
        /// What the key may do: `monitor`, `read`, `tenants`, `cluster` or `all`; repeat or separate by commas
        #[arg(
            long,
            env = "SKEP_RIGHTS",
            value_name = "RIGHT",
            value_delimiter = ',',
            required = true
        )]
        right: Vec<String>,
        /// When the key expires, such as 2027-01-31T12:00:00Z [default: never]
        #[arg(long, env = "SKEP_EXPIRES_AT", value_name = "TIME")]
        expires_at: Option<String>,
    },
    /// All operator keys
    List,
    /// Revoke an operator key on every node
    Revoke {
        /// The key's number
        key_id: u64,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Create { name, right, expires_at } => {
            let key = NewOperatorKey { name, rights: right, expires_at };
            let created = client.create_operator_key(&key, &client::new_idempotency_key()).await?;
            if output.is_json() {
                return Ok(output.json(&created.body)?);
            }
            let secret = created.api_key.clone().unwrap_or_default();
            let rows = vec![vec![created.key_id.to_string(), secret]];
            Ok(output.table(&["KEY", "OPERATOR KEY (shown once)"], rows)?)
        }
        Command::List => print(&client.operator_keys().await?.body.data, output),
        Command::Revoke { key_id } => {
            client.revoke_operator_key(key_id).await?;
            output.note(&format!("operator key {key_id} is revoked on every node"));
            Ok(())
        }
    }
}

fn print(keys: &[OperatorKey], output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(keys.iter().try_for_each(|key| output.json(key))?);
    }
    let rows = keys.iter().map(|key| {
        let ends = key.expires_at.clone().unwrap_or_default();
        let name = key.name.clone();
        let prefix = key.key_prefix.clone();
        let rights = key.rights.join(",");
        vec![key.key_id.to_string(), name, prefix, rights, key.created_at.clone(), ends]
    });
    Ok(output.table(&["KEY", "NAME", "PREFIX", "RIGHTS", "CREATED", "ENDS"], rows.collect())?)
}

/// Prints the holder of the key.
pub async fn whoami(context: &Context) -> Result<(), Failure> {
    let caller = context.client()?.whoami().await?.body;
    if context.output.is_json() {
        return Ok(context.output.json(&caller)?);
    }
    let Whoami { kind, key_id, name, rights, scopes, tenant, expires_at } = caller;
    let tenant = tenant.map(|tenant| format!("{} ({})", tenant.name, tenant.id));
    let may = [rights, scopes].concat().join(",");
    let tenant = tenant.unwrap_or_default();
    let ends = expires_at.unwrap_or_default();
    let row = vec![kind, key_id.to_string(), name, may, tenant, ends];
    Ok(context.output.table(&["KIND", "KEY", "NAME", "MAY", "TENANT", "ENDS"], vec![row])?)
}
