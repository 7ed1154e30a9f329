//! `skep documents access`, `share`, `unshare`, `restrict` and `unrestrict`: the rights of users on a document.

use client::Client;
use client::documents::{DocumentAccess, DocumentGrant, DocumentRole, NewAccess, NewGrant};

use crate::failure::{Exit, Failure};
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Whether a document is restricted, and the roles of users on it
    Access {
        /// The document
        id: String,
    },
    /// Give a user a role on a document, or change the role
    Share {
        /// The document
        id: String,
        /// A name or a mail address
        user: String,
        /// A viewer reads, an editor also changes, and an owner also deletes and shares
        role: Role,
    },
    /// Take a user's role on a document away
    Unshare {
        /// The document
        id: String,
        /// A name or a mail address
        user: String,
    },
    /// Hide a document from all users who have no role on it and are no admins
    Restrict {
        /// The document
        id: String,
    },
    /// Show a document to all users again
    Unrestrict {
        /// The document
        id: String,
    },
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum Role {
    Viewer,
    Editor,
    Owner,
}

impl From<Role> for DocumentRole {
    fn from(role: Role) -> Self {
        match role {
            Role::Viewer => Self::Viewer,
            Role::Editor => Self::Editor,
            Role::Owner => Self::Owner,
        }
    }
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    let (Command::Access { id }
    | Command::Share { id, .. }
    | Command::Unshare { id, .. }
    | Command::Restrict { id }
    | Command::Unrestrict { id }) = &command;
    let now = client.document_access(id).await?.body;
    let version = now.version;
    let wanted = match &command {
        Command::Access { .. } => return show(&now, output),
        Command::Share { user, role, .. } => {
            let mut wanted = without(now, user);
            wanted.grants.push(NewGrant { user: user.clone(), role: (*role).into() });
            wanted
        }
        Command::Unshare { user, .. } => {
            if !now.grants.iter().any(|grant| is_of(grant, user)) {
                return Err(Failure::new(Exit::NotFound, "the user has no role on the document"));
            }
            without(now, user)
        }
        Command::Restrict { .. } => NewAccess { restricted: true, ..now.into() },
        Command::Unrestrict { .. } => NewAccess { restricted: false, ..now.into() },
    };
    // With the version, the command does not undo a change that came in between.
    show(&client.put_document_access(id, &wanted, Some(version)).await?.body, output)
}

fn is_of(grant: &DocumentGrant, user: &str) -> bool {
    let is_address = |email: &String| email.to_lowercase() == user.to_lowercase();
    grant.user == user || grant.email.as_ref().is_some_and(is_address)
}

fn without(mut access: DocumentAccess, user: &str) -> NewAccess {
    access.grants.retain(|grant| !is_of(grant, user));
    access.into()
}

fn show(access: &DocumentAccess, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(access)?);
    }
    output.line(if access.restricted {
        "restricted: only these users, admins and API keys see the document"
    } else {
        "not restricted: all users see the document"
    })?;
    if !access.grants.is_empty() {
        output.items(&access.grants, &["user", "email", "role"])?;
    }
    Ok(())
}
