//! `skep user`: the users of a tenant.

use std::path::PathBuf;

use client::people::NewUser;

use crate::failure::Failure;
use crate::{Context, password};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a user with a password, or invite one by mail
    Create {
        /// The user's mail address
        email: String,
        /// viewer, editor, admin or a role of the tenant
        role: String,
        /// A file with the password, or `-` for stdin; without it an invitation is mailed
        #[arg(long, env = "SKEP_PASSWORD_FILE", value_name = "FILE")]
        password_file: Option<PathBuf>,
        /// The name in paths and in the audit [default: a random one]
        #[arg(long, env = "SKEP_NAME")]
        name: Option<String>,
    },
    /// Change the role of a user, or create one without an address
    Put {
        /// The user's name
        name: String,
        /// viewer, editor, admin or a role of the tenant
        role: String,
    },
    /// All users
    List,
    /// One user
    Show {
        /// The user's name
        name: String,
    },
    /// Print an access token that is valid for 15 minutes
    Token {
        /// The user's name
        name: String,
    },
    /// Delete a user; the sessions and tokens end at once
    Delete {
        /// The user's name
        name: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    let users = match command {
        Command::Create { email, role, password_file, name } => {
            let password = password_file.map(|file| password::read(&file, context)).transpose()?;
            vec![client.create_user(&NewUser { email, role, password, name }).await?.body]
        }
        Command::Put { name, role } => vec![client.give_role(&name, &role).await?.body],
        Command::List => client::all_pages(async |cursor| client.people(cursor).await).await?,
        Command::Show { name } => vec![client.user(&name).await?.body],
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
        let sign_in = format!("{:?}", user.sign_in).to_lowercase();
        let email = user.email.unwrap_or_default();
        vec![user.name, user.role, user.versioned.created_at, email, sign_in]
    });
    Ok(output.table(&["USER", "ROLE", "CREATED", "EMAIL", "SIGN-IN"], rows.collect())?)
}
