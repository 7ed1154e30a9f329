//! `skep tenant flag`: the flags of a tenant and their history, for operators.

use std::str::FromStr;

use client::flags::{Flag, FlagFields, FlagVersion};
use client::{Client, ClientError};

use crate::failure::Failure;
use crate::output::Output;

/// Attempts to change a flag while others change the flags of its tenant, which share one version.
const ATTEMPTS_MAX: usize = 5;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// All flags of a tenant
    List {
        /// The tenant's id
        id: String,
    },
    /// One flag
    Get(Named),
    /// Turn a flag on or off; one with the name of a feature overrides the plan
    Set {
        #[command(flatten)]
        flag: Named,
        /// Whether the flag is enabled
        state: State,
        /// The share of subjects for which it is on, 0 to 1000, or `all` [default: as it is; all for a new flag]
        #[arg(long, env = "SKEP_PER_MILLE", value_name = "N")]
        per_mille: Option<Share>,
        /// Change it only if this is its current version; 0 if it must be new
        #[arg(long, env = "SKEP_IF_VERSION", value_name = "N")]
        if_version: Option<u64>,
    },
    /// Delete a flag; its history stays
    Delete(Named),
    /// List the changes of a flag, with author and time
    History(Named),
    /// Show which flags are on for a subject
    Check {
        /// The tenant's id
        id: String,
        /// Any id, such as the name of a user [default: the tenant]
        subject: Option<String>,
    },
}

#[derive(Debug, clap::Args)]
pub struct Named {
    /// The tenant's id
    id: String,
    /// The name of the flag
    name: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum State {
    On,
    Off,
}

/// The value of `--per-mille`; `None` is all subjects.
#[derive(Debug, Clone, Copy)]
pub struct Share(Option<u16>);

impl FromStr for Share {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "all" {
            return Ok(Self(None));
        }
        text.parse().map(|share| Self(Some(share))).map_err(|_| "must be 0 to 1000, or `all`")
    }
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    match command {
        Command::List { id } => print(&client.tenant_flags(&id).await?.body.data, output),
        Command::Get(Named { id, name }) => {
            print(&[client.tenant_flag(&id, &name).await?.body], output)
        }
        Command::Set { flag: Named { id, name }, state, per_mille, if_version } => {
            let enabled = state == State::On;
            let flag = match per_mille {
                Some(Share(per_mille)) => {
                    let fields = FlagFields { enabled, per_mille };
                    client.put_tenant_flag(&id, &name, fields, if_version).await?.body
                }
                None => switch(client, &Named { id, name }, enabled, if_version).await?,
            };
            print(&[flag], output)
        }
        Command::Delete(Named { id, name }) => {
            client.delete_tenant_flag(&id, &name).await?;
            output.note("the flag is deleted");
            Ok(())
        }
        Command::History(Named { id, name }) => {
            let page =
                async |cursor: Option<&str>| client.tenant_flag_versions(&id, &name, cursor).await;
            print_history(client::all_pages(page).await?, output)
        }
        Command::Check { id, subject } => {
            let values = client.clone().for_tenant(&id)?.features(subject.as_deref()).await?.body;
            if output.is_json() {
                return Ok(output.json(&values)?);
            }
            let rows = values.features.into_iter().map(|(name, is_on)| vec![name, state(is_on)]);
            Ok(output.table(&["FLAG", "STATE"], rows.collect())?)
        }
    }
}

/// Turns a flag on or off, and keeps its share. The write is bound to the version from which the share was read.
async fn switch(
    client: &Client,
    Named { id, name }: &Named,
    enabled: bool,
    if_version: Option<u64>,
) -> Result<Flag, ClientError> {
    let mut attempts_left = if if_version.is_some() { 1 } else { ATTEMPTS_MAX };
    loop {
        let current = match client.tenant_flag(id, name).await {
            Ok(flag) => Some(flag.body),
            Err(error) if error.status() == Some(404) => None,
            Err(error) => return Err(error),
        };
        let per_mille = current.as_ref().and_then(|flag| flag.per_mille);
        let version = if_version.unwrap_or_else(|| current.map_or(0, |flag| flag.version));
        let fields = FlagFields { enabled, per_mille };
        attempts_left -= 1;
        match client.put_tenant_flag(id, name, fields, Some(version)).await {
            Err(error) if error.status() == Some(412) && attempts_left > 0 => {}
            outcome => return Ok(outcome?.body),
        }
    }
}

fn print(flags: &[Flag], output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(flags.iter().try_for_each(|flag| output.json(flag))?);
    }
    let rows = flags.iter().map(|flag| {
        vec![
            flag.name.clone(),
            state(flag.enabled),
            share(flag.per_mille),
            flag.version.to_string(),
        ]
    });
    Ok(output.table(&["FLAG", "STATE", "PER MILLE", "VERSION"], rows.collect())?)
}

fn print_history(versions: Vec<FlagVersion>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(versions.iter().try_for_each(|version| output.json(version))?);
    }
    let rows = versions.into_iter().map(|entry| {
        let FlagVersion { version, enabled, per_mille, author, created_at } = entry;
        let state = enabled.map_or_else(|| "deleted".to_owned(), state);
        vec![version.to_string(), created_at, author, state, share(per_mille)]
    });
    Ok(output.table(&["VERSION", "TIME", "AUTHOR", "STATE", "PER MILLE"], rows.collect())?)
}

fn state(is_on: bool) -> String {
    if is_on { "on" } else { "off" }.to_owned()
}

fn share(per_mille: Option<u16>) -> String {
    per_mille.map(|share| share.to_string()).unwrap_or_default()
}
