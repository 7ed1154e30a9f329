//! `skep user`: the users of a tenant.

mod leave;

use std::path::PathBuf;

use client::Client;
use client::people::{NewUser, User, UserChange, UserOptions};
use serde_json::json;

use crate::failure::{Exit, Failure};
use crate::output::Output;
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
        /// The name that people read
        #[arg(long, env = "SKEP_DISPLAY_NAME", value_name = "TEXT")]
        display_name: Option<String>,
        /// Print the link of the invitation, and mail nothing
        #[arg(long, env = "SKEP_LINK", conflicts_with_all = ["password_file", "no_invitation"])]
        link: bool,
        /// Mail nothing, as for a person who will use single sign-on
        #[arg(long, env = "SKEP_NO_INVITATION")]
        no_invitation: bool,
    },
    /// Change the role of a user, or create one without an address
    Put {
        /// The user's name or mail address
        name: String,
        /// viewer, editor, admin or a role of the tenant
        role: String,
    },
    /// Change the display name or the address of a user
    #[command(group = clap::ArgGroup::new("changes").required(true).multiple(true))]
    Change {
        /// The user's name or mail address
        name: String,
        /// The name that people read; '' removes it
        #[arg(long, env = "SKEP_DISPLAY_NAME", value_name = "TEXT", group = "changes")]
        display_name: Option<String>,
        /// The new address
        #[arg(long, env = "SKEP_NEW_EMAIL", value_name = "ADDRESS", group = "changes")]
        email: Option<String>,
        /// Free the user for a password, or for another provider
        #[arg(long, env = "SKEP_UNLINK_SSO", group = "changes")]
        unlink_sso: bool,
    },
    /// Print a link with which a user chooses a password
    Link {
        /// The user's name or mail address
        name: String,
    },
    /// End the sessions of a user, and block sign-ins, tokens and API keys
    Suspend {
        /// The user's name or mail address
        name: String,
    },
    /// End the suspension of a user
    Resume {
        /// The user's name or mail address
        name: String,
    },
    /// Lift the locks after wrong passwords and codes
    Unlock {
        /// The user's name or mail address
        name: String,
    },
    /// Remove the second factor of a user who has lost it
    ResetSecondFactor {
        /// The user's name or mail address
        name: String,
    },
    /// Suspend a user, revoke the API keys, and hand all that the user owns to another
    Leave(leave::Args),
    /// All users
    List,
    /// One user
    Show {
        /// The user's name or mail address
        name: String,
    },
    /// Print an access token that is valid for 15 minutes
    Token {
        /// The user's name or mail address
        name: String,
    },
    /// Delete a user; the sessions and tokens end at once
    Delete {
        /// The user's name or mail address
        name: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    let none = UserChange::default();
    let user = match command {
        Command::Create { email, role, password_file, name, display_name, link, no_invitation } => {
            let password = password_file.map(|file| password::read(&file, context)).transpose()?;
            let options = UserOptions {
                display_name,
                send_invitation: (link || no_invitation).then_some(false),
            };
            let user = client
                .create_user_with(&NewUser { email, role, password, name }, &options)
                .await?
                .body;
            if link {
                let hint = "the user is created, without a link";
                return print_link(&client, &user.name, output)
                    .await
                    .map_err(|it| it.with_hint(hint));
            }
            user
        }
        Command::Put { name, role } => {
            let name = find(&client, &name).await?.unwrap_or(name);
            client.give_role(&name, &role).await?.body
        }
        Command::Change { name, display_name, email, unlink_sso } => {
            let display_name = display_name.map(|text| (!text.is_empty()).then_some(text));
            change(&client, &name, UserChange { display_name, email, unlink_sso, ..none }).await?
        }
        Command::Suspend { name } => {
            output.note("a suspension pauses no schedule, watch or webhook of the user");
            change(&client, &name, UserChange { suspended: Some(true), ..none }).await?
        }
        Command::Resume { name } => {
            change(&client, &name, UserChange { suspended: Some(false), ..none }).await?
        }
        Command::Unlock { name } => {
            change(&client, &name, UserChange { unlock: true, ..none }).await?
        }
        Command::ResetSecondFactor { name } => {
            change(&client, &name, UserChange { reset_second_factor: true, ..none }).await?
        }
        Command::Link { name } => {
            return print_link(&client, &resolve(&client, &name).await?, output).await;
        }
        Command::Leave(args) => return leave::run(args, &client, output).await,
        Command::List => {
            return print(
                client::all_pages(async |cursor| client.people(cursor).await).await?,
                output,
            );
        }
        Command::Show { name } => client.user(&resolve(&client, &name).await?).await?.body,
        Command::Token { name } => {
            let token = client.user_token(&resolve(&client, &name).await?).await?.body;
            if output.is_json() {
                return Ok(output.json(&token)?);
            }
            return Ok(output.line(&token.access_token)?);
        }
        Command::Delete { name } => {
            client.delete_user(&resolve(&client, &name).await?).await?;
            output.note("the user is deleted");
            return Ok(());
        }
    };
    print(vec![user], output)
}

/// The name of the user with this name or address. The audit keeps paths, so an address must not get into one.
pub(crate) async fn resolve(client: &Client, text: &str) -> Result<String, Failure> {
    find(client, text).await?.ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("no user has the name or the address {text}"))
    })
}

async fn find(client: &Client, text: &str) -> Result<Option<String>, Failure> {
    if !text.contains('@') {
        return Ok(Some(text.to_owned()));
    }
    let mut found = match client.users_with_email(text).await {
        // A caller without `keys:read`, or at a node of an earlier release, can only use names.
        Err(error) if matches!(error.status(), Some(400 | 403 | 422)) => {
            return Ok(Some(text.to_owned()));
        }
        found => found?.body.data,
    };
    if is_name(client, text).await? {
        return Ok(Some(text.to_owned()));
    }
    if found.len() > 1 {
        let names = Vec::from_iter(found.into_iter().map(|user| user.name)).join(", ");
        return Err(Failure::new(Exit::Usage, format!("several users have the address {text}"))
            .with_hint(format!("name one of {names}")));
    }
    Ok(found.pop().map(|user| user.name))
}

/// Reads the list, which is ordered by name, up to the place of the text.
async fn is_name(client: &Client, text: &str) -> Result<bool, Failure> {
    let mut cursor: Option<String> = None;
    loop {
        let page = client.people(cursor.as_deref()).await?.body;
        if let Some(user) = page.data.iter().find(|user| user.name.as_str() >= text) {
            return Ok(user.name == text);
        }
        cursor = page.next_cursor;
        if cursor.is_none() {
            return Ok(false);
        }
    }
}

async fn change(client: &Client, user: &str, change: UserChange) -> Result<User, Failure> {
    Ok(client.change_user(&resolve(client, user).await?, &change).await?.body)
}

async fn print_link(client: &Client, name: &str, output: Output) -> Result<(), Failure> {
    let link = client.create_invitation(name).await?.body;
    if output.is_json() {
        return Ok(
            output.json(&json!({"name": name, "url": link.url, "expires_at": link.expires_at}))?
        );
    }
    output.line(&link.url)?;
    output.note(&format!("the link works once, until {}", link.expires_at));
    Ok(())
}

/// Scripts read the first five columns by their places.
pub(crate) fn print(users: Vec<User>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(users.iter().try_for_each(|user| output.json(user))?);
    }
    let rows = users.into_iter().map(|user| {
        let sign_in = format!("{:?}", user.sign_in).to_lowercase();
        let email = user.email.unwrap_or_default();
        let states = [
            (user.suspended, "suspended"),
            (user.email_verified, "verified"),
            (user.second_factor, "second-factor"),
        ];
        let state =
            Vec::from_iter(states.into_iter().filter_map(|(is_on, name)| is_on.then_some(name)));
        vec![
            user.name,
            user.role,
            user.versioned.created_at,
            email,
            sign_in,
            user.display_name.unwrap_or_default(),
            user.groups.join(","),
            state.join(","),
        ]
    });
    Ok(output.list_table(
        &["USER", "ROLE", "CREATED", "EMAIL", "SIGN-IN", "NAME", "GROUPS", "STATE"],
        rows.collect(),
    )?)
}
