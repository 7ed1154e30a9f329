//! `skep role`: the roles of a tenant.

use crate::Context;
use crate::failure::Failure;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Define a role or change its scopes
    Put {
        /// The role's name
        name: String,
        /// Its scopes, separated by commas; without any, its users have only their grants on documents
        #[arg(long, env = "SKEP_SCOPES", value_name = "SCOPE", value_delimiter = ',')]
        scope: Vec<String>,
    },
    /// The fixed roles and those of the tenant
    List,
    /// One role
    Show {
        /// The role's name
        name: String,
    },
    /// Delete a role that no user has
    Delete {
        /// The role's name
        name: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let roles = match command {
        Command::Put { name, scope } => {
            let scopes: Vec<&str> = scope.iter().map(String::as_str).collect();
            vec![client.put_role(&name, &scopes).await?.body]
        }
        Command::List => client.roles().await?.body.data,
        Command::Show { name } => vec![client.role(&name).await?.body],
        Command::Delete { name } => {
            client.delete_role(&name).await?;
            context.output.note("the role is deleted");
            return Ok(());
        }
    };
    Ok(context.output.items(&roles, &["name", "scopes", "fixed"])?)
}
