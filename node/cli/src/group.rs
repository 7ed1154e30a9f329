//! `skep group`: groups of users and their members.

use std::path::PathBuf;

use client::groups::{GroupFields, MEMBERS_MAX, MembersChanged};
use client::{Answer, ClientError, all_pages};
use serde_json::json;

use crate::failure::Failure;
use crate::output::Output;
use crate::{Context, input, user};

const GROUP: &[&str] = &["name", "provider_group", "created_at"];
const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Create a group, or change where its members come from
    Create {
        /// The name of the group
        name: String,
        /// The members are the people with this group at the identity provider
        #[arg(long, env = "SKEP_PROVIDER_GROUP", value_name = "GROUP")]
        provider_group: Option<String>,
        /// Keep the members in skep, as a new group does
        #[arg(long, env = "SKEP_GROUP_LOCAL", conflicts_with = "provider_group")]
        local: bool,
    },
    /// All groups
    List,
    /// One group with its members
    Show {
        /// The name of the group
        name: String,
    },
    /// Add members
    Add(Members),
    /// Remove members
    Remove(Members),
    /// Delete a group; its grants end at once
    Delete {
        /// The name of the group
        name: String,
    },
}

#[derive(Debug, clap::Args)]
pub struct Members {
    /// The name of the group
    name: String,
    /// Names or mail addresses
    #[arg(value_name = "USER", required_unless_present = "users_file")]
    users: Vec<String>,
    /// A file with one user in each line, or `-` for stdin
    #[arg(long, env = "SKEP_USERS_FILE", value_name = "FILE")]
    users_file: Option<PathBuf>,
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Create { name, provider_group, local } => {
            let provider_group = (local || provider_group.is_some()).then_some(provider_group);
            output.items(
                &[client.put_group(&name, &GroupFields { provider_group }).await?.body],
                GROUP,
            )?;
        }
        Command::List => {
            output.list(&all_pages(async |cursor| client.groups(cursor).await).await?, GROUP)?
        }
        Command::Show { name } => {
            let mut group = json!(client.group(&name).await?.body);
            let members =
                all_pages(async |cursor| client.group_members(&name, cursor).await).await?;
            if output.is_json() {
                group["members"] = json!(members);
                return Ok(output.json(&group)?);
            }
            output.items(&[group], GROUP)?;
            user::print(members, output)?;
        }
        Command::Add(members) => {
            members
                .change(async |users| client.add_group_members(&members.name, users).await, output)
                .await?
        }
        Command::Remove(members) => {
            members
                .change(
                    async |users| client.remove_group_members(&members.name, users).await,
                    output,
                )
                .await?
        }
        Command::Delete { name } => {
            client.delete_group(&name).await?;
            output.note("the group is deleted");
        }
    }
    Ok(())
}

impl Members {
    async fn change(
        &self,
        send: impl AsyncFn(&[String]) -> Result<Answer<MembersChanged>, ClientError>,
        output: Output,
    ) -> Result<(), Failure> {
        let mut total = MembersChanged { added: 0, removed: 0 };
        for (number, users) in self.read(output)?.chunks(MEMBERS_MAX).enumerate() {
            let changed = send(users)
                .await
                .map_err(|error| refused(error, users, number * MEMBERS_MAX))?
                .body;
            total.added += changed.added;
            total.removed += changed.removed;
        }
        Ok(output.items(&[total], &["added", "removed"])?)
    }

    fn read(&self, output: Output) -> Result<Vec<String>, Failure> {
        let mut users = self.users.clone();
        if let Some(file) = &self.users_file {
            let text = input::text(file, FILE_BYTES_MAX, output)
                .map_err(|why| input::failure(file, why))?;
            let lines = text.split(['\r', '\n', '\u{feff}']).map(str::trim);
            users.extend(lines.filter(|line| !line.is_empty()).map(str::to_owned));
        }
        Ok(users)
    }
}

/// Names the user, because the node gives only its place in one call.
fn refused(error: ClientError, users: &[String], done: usize) -> Failure {
    let mistake = error.problem().and_then(|problem| problem.errors.first());
    let place = mistake.and_then(|it| it.pointer.rsplit('/').next()?.parse::<usize>().ok());
    let failure = Failure::from(error);
    let Some(user) = place.and_then(|place| users.get(place)) else { return failure };
    failure.with_hint(format!("correct {user} and run the command again; {done} users are done"))
}
