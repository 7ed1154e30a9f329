//! `skep sso`: the identity provider of a tenant.

use std::path::{Path, PathBuf};

use client::sso::{IdentityProvider, IdentityProviderFields};

use crate::failure::Failure;
use crate::output::Output;
use crate::{Context, input};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Set the identity provider, or replace all its fields
    Set {
        /// The issuer, exactly as the provider's discovery document has it
        issuer: String,
        /// The id of skep's client at the provider
        #[arg(long, env = "SKEP_CLIENT_ID", value_name = "ID")]
        client_id: String,
        /// A file with the secret of that client; - is stdin
        #[arg(long, env = "SKEP_CLIENT_SECRET_FILE", value_name = "FILE")]
        client_secret_file: PathBuf,
        /// Give a role to a group of the provider; may be repeated
        #[arg(long, env = "SKEP_GROUP_ROLE", value_name = "GROUP=ROLE", value_parser = group_role)]
        group: Vec<(String, String)>,
        /// The role of people in none of these groups [default: they are refused]
        #[arg(long, env = "SKEP_DEFAULT_ROLE", value_name = "ROLE")]
        default_role: Option<String>,
    },
    /// Show the identity provider, and the URL to register there
    Show,
    /// Delete the identity provider; the sessions that began through it end
    Delete,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let provider = match command {
        Command::Set { issuer, client_id, client_secret_file, group, default_role } => {
            let client_secret = secret(&client_secret_file)?;
            let roles = group.into_iter().collect();
            let fields =
                IdentityProviderFields { issuer, client_id, client_secret, roles, default_role };
            client.put_identity_provider(&fields).await?.body
        }
        Command::Show => client.identity_provider().await?.body,
        Command::Delete => {
            client.delete_identity_provider().await?;
            context.output.note("the identity provider is deleted");
            return Ok(());
        }
    };
    print(provider, context.output)
}

/// Splits at the last `=`, because a group may be a name like `cn=staff,dc=example`.
fn group_role(text: &str) -> Result<(String, String), &'static str> {
    let (group, role) = text.rsplit_once('=').ok_or("must be GROUP=ROLE")?;
    Ok((group.to_owned(), role.to_owned()))
}

fn secret(path: &Path) -> Result<String, Failure> {
    let text = String::from_utf8(input::bytes(path)?);
    Ok(text.map_err(|_| input::failure(path, "is not UTF-8"))?.trim().to_owned())
}

fn print(provider: IdentityProvider, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(&provider)?);
    }
    // A table would shorten the URLs, which are here to be copied.
    let default_role = provider.default_role.as_deref().unwrap_or("none");
    let mut lines = vec![
        format!("issuer        {}", provider.issuer),
        format!("client id     {}", provider.client_id),
        format!("redirect URI  {}", provider.redirect_uri),
        format!("start URL     {}", provider.start_url),
        format!("default role  {default_role}"),
    ];
    lines
        .extend(provider.roles.iter().map(|(group, role)| format!("group         {group}={role}")));
    Ok(lines.iter().try_for_each(|line| output.line(line))?)
}
