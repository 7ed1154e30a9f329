//! `skep user`: the users of a tenant.

use client::users::UserRole;

use crate::Context;
use crate::failure::Failure;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a user or change the role
    Put {
        /// The user's name
        name: String,
        /// viewer, editor or admin
        role: String,
    },
    /// All users
    List,
    /// Print an access token that is valid for 15 minutes
    Token {
        /// The user's name
        name: String,
    },
    /// Delete a user; the tokens end at once
    Delete {
        /// The user's name
        name: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    let users = match command {
        Command::Put { name, role } => vec![client.put_user(&name, &role).await?.body],
        Command::List => client::all_pages(async |cursor| client.users(cursor).await).await?,
        Command::Token { name } => {
            let token = client.user_token(&name).await?.body;
            if output.is_json() {
                return Ok(output.json(&token)?);
            }
            return Ok(output.line(&token.access_token)?);
        }
        Command::Delete { name } => {
            client.delete_user(&name).await?;
            output.note("the user is deleted");
            return Ok(());
        }
    };
    if output.is_json() {
        return Ok(users.iter().try_for_each(|user| output.json(user))?);
    }
    let rows = users.into_iter().map(|user| {
        vec![user.name, UserRole::NAMES[user.role as usize].0.to_owned(), user.versioned.created_at]
    });
    Ok(output.table(&["USER", "ROLE", "CREATED"], rows.collect())?)
}
