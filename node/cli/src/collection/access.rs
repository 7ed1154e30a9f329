//! `skep collection access`, `share`, `unshare`, `restrict` and `open`: the rights of users on a collection.

use client::Client;
use client::documents::AccessOf;

use crate::access::{self, Action, Grantee, Role};
use crate::failure::Failure;
use crate::output::Output;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Whether a collection is restricted, and the roles of users on it
    Access {
        /// The collection
        name: String,
    },
    /// Give a user or a group a role on a collection, or change the role
    Share {
        /// The collection
        name: String,
        #[command(flatten)]
        grantee: Grantee,
        /// A viewer reads, a commenter suggests, an editor changes, an owner deletes and shares
        role: Role,
    },
    /// Take the role of a user or a group on a collection away
    Unshare {
        /// The collection
        name: String,
        #[command(flatten)]
        grantee: Grantee,
    },
    /// Hide a collection from all users who have no role on it and are no admins
    Restrict {
        /// The collection
        name: String,
    },
    /// Show a collection to all users again
    #[command(alias = "unrestrict")]
    Open {
        /// The collection
        name: String,
    },
}

pub(super) async fn run(command: Command, client: &Client, output: Output) -> Result<(), Failure> {
    let (name, action) = match command {
        Command::Access { name } => (name, Action::Show),
        Command::Share { name, grantee, role } => (name, Action::Share(grantee, role)),
        Command::Unshare { name, grantee } => (name, Action::Unshare(grantee)),
        Command::Restrict { name } => (name, Action::Restrict),
        Command::Open { name } => (name, Action::Open),
    };
    access::run(AccessOf::Collection(&name), action, client, output).await
}
