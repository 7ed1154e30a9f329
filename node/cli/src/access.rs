//! Shows and changes the access of a document or a collection.

use client::Client;
use client::documents::{
    AccessChange, AccessOf, DocumentAccess, DocumentGrant, DocumentGroupGrant, DocumentRole,
    NewGrant,
};

use crate::failure::{Exit, Failure};
use crate::output::Output;

#[derive(Debug, clap::Args)]
pub struct Grantee {
    /// The name or the mail address of a user, or with --group the name of a group
    who: String,
    /// WHO is a group
    #[arg(long, env = "SKEP_IS_GROUP")]
    group: bool,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub enum Role {
    Viewer,
    Commenter,
    Editor,
    Owner,
}

impl From<Role> for DocumentRole {
    fn from(role: Role) -> Self {
        match role {
            Role::Viewer => Self::Viewer,
            Role::Commenter => Self::Commenter,
            Role::Editor => Self::Editor,
            Role::Owner => Self::Owner,
        }
    }
}

pub(crate) enum Action {
    Show,
    Share(Grantee, Role),
    ShareAndNotify(Grantee, Role),
    Unshare(Grantee),
    Restrict,
    Open,
}

pub(crate) async fn run(
    of: AccessOf<'_>,
    action: Action,
    client: &Client,
    output: Output,
) -> Result<(), Failure> {
    let noun = noun(of);
    let now = client.access(of).await?.body;
    let mut wanted = AccessChange { access: now.clone().into(), groups: None };
    let notifies = matches!(action, Action::ShareAndNotify(..));
    match action {
        Action::Show => return show(&now, of, output),
        Action::Share(grantee, role) | Action::ShareAndNotify(grantee, role) => {
            grantee.remove(&now, &mut wanted);
            grantee.add(role.into(), &mut wanted);
        }
        Action::Unshare(grantee) => {
            if !grantee.remove(&now, &mut wanted) {
                let kind = if grantee.group { "group" } else { "user" };
                return Err(Failure::new(
                    Exit::NotFound,
                    format!("the {kind} has no role on the {noun}"),
                ));
            }
        }
        Action::Restrict => wanted.access.restricted = true,
        Action::Open => wanted.access.restricted = false,
    }
    // With the version, the command does not undo a change that came in between.
    let version = Some(now.version);
    let changed = match of {
        AccessOf::Document(id) if notifies => {
            client.put_access_and_notify(id, &wanted, version).await?
        }
        AccessOf::Document(_) | AccessOf::Collection(_) => {
            client.put_access(of, &wanted, version).await?
        }
    };
    show(&changed.body, of, output)
}

impl Grantee {
    /// Returns whether there was a grant.
    fn remove(&self, now: &DocumentAccess, wanted: &mut AccessChange) -> bool {
        if self.group {
            let groups = wanted.groups.insert(now.groups.clone());
            groups.retain(|grant| grant.group != self.who);
            return groups.len() < now.groups.len();
        }
        let is_name = now.grants.iter().any(|grant| grant.user == self.who);
        let is_own = |grant: &&DocumentGrant| {
            if is_name {
                return grant.user == self.who;
            }
            grant
                .email
                .as_ref()
                .is_some_and(|email| email.to_lowercase() == self.who.to_lowercase())
        };
        for own in now.grants.iter().filter(is_own) {
            wanted.access.grants.retain(|grant| grant.user != own.user);
        }
        wanted.access.grants.len() < now.grants.len()
    }

    fn add(self, role: DocumentRole, wanted: &mut AccessChange) {
        if self.group {
            wanted
                .groups
                .get_or_insert_default()
                .push(DocumentGroupGrant { group: self.who, role });
        } else {
            wanted.access.grants.push(NewGrant { user: self.who, role });
        }
    }
}

fn show(access: &DocumentAccess, of: AccessOf<'_>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(access)?);
    }
    let unless = match of {
        AccessOf::Document(_) => ", unless its collection is restricted",
        AccessOf::Collection(_) => "",
    };
    let noun = noun(of);
    output.line(&if access.restricted {
        format!("restricted: only these users, admins and API keys see the {noun}")
    } else {
        format!("not restricted: all users see the {noun}{unless}")
    })?;
    if !access.grants.is_empty() {
        output.items(&access.grants, &["user", "email", "role", "display_name"])?;
    }
    if !access.groups.is_empty() {
        output.items(&access.groups, &["group", "role"])?;
    }
    if let Some(count) = access.notified {
        output.line(&format!("users who get a mail: {count}"))?;
    }
    Ok(())
}

fn noun(of: AccessOf<'_>) -> &'static str {
    match of {
        AccessOf::Document(_) => "document",
        AccessOf::Collection(_) => "collection",
    }
}
