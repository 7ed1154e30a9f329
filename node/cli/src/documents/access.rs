//! `skep documents access`, `people`, `share`, `unshare`, `restrict` and `unrestrict`: the rights of users on a document.

use client::Client;
use client::documents::AccessOf;

use crate::access::{self, Action, Grantee, Role};
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Whether a document is restricted, and the roles of users on it
    Access {
        /// The document: its id, title or path
        id: String,
    },
    /// Give a user or a group a role on a document, or change the role
    Share {
        /// The document: its id, title or path
        id: String,
        #[command(flatten)]
        grantee: Grantee,
        /// A viewer reads, a commenter suggests, an editor changes, an owner deletes and shares
        role: Role,
        /// Mail a link to the user, unless it already has a role
        #[arg(long, env = "SKEP_NOTIFY", conflicts_with = "group")]
        notify: bool,
    },
    /// Find users and groups to share a document with
    People {
        /// The document: its id, title or path
        id: String,
        /// Part of a name or a mail address
        text: String,
    },
    /// Take the role of a user or a group on a document away
    Unshare {
        /// The document: its id, title or path
        id: String,
        #[command(flatten)]
        grantee: Grantee,
    },
    /// Hide a document from all users who have no role on it and are no admins
    Restrict {
        /// The document: its id, title or path
        id: String,
    },
    /// Show a document to all users again
    #[command(alias = "open")]
    Unrestrict {
        /// The document: its id, title or path
        id: String,
    },
}

impl Command {
    /// The argument that names the document.
    pub(super) fn document(&mut self) -> &mut String {
        match self {
            Self::Access { id }
            | Self::Restrict { id }
            | Self::Unrestrict { id }
            | Self::Share { id, .. }
            | Self::People { id, .. }
            | Self::Unshare { id, .. } => id,
        }
    }
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    let (id, action) = match command {
        Command::Access { id } => (id, Action::Show),
        Command::People { id, text } => {
            let found = client.document_people(&id, &text).await?.body.data;
            return Ok(output.items(&found, &["kind", "name", "email", "display_name"])?);
        }
        Command::Share { id, grantee, role, notify: true } => {
            (id, Action::ShareAndNotify(grantee, role))
        }
        Command::Share { id, grantee, role, notify: false } => (id, Action::Share(grantee, role)),
        Command::Unshare { id, grantee } => (id, Action::Unshare(grantee)),
        Command::Restrict { id } => (id, Action::Restrict),
        Command::Unrestrict { id } => (id, Action::Open),
    };
    access::run(AccessOf::Document(&id), action, client, output).await
}
