//! Removals from groups in the journal. Additions are not in it, so a restore adds nobody to a group.

use protocol::TenantId;
use protocol::people::{User, UserGroupId, UserId};
use protocol::records::Transaction;
use serde::{Deserialize, Serialize};
use web::app::App;
use web::error::Problem;
use web::journal::{Journaled, Repetition, Restored};

use super::members::regrouped;

/// So many of the longest names fit into one record.
const ENTRY_USERS_MAX: usize = 100;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Removal {
    group: UserGroupId,
    users: Vec<UserId>,
}

/// Enters committed removals. `users` includes those who were no members, so that a repeated request completes an
/// interrupted one.
pub(super) async fn journal(
    app: &App,
    tenant: TenantId,
    group: &UserGroupId,
    users: &[UserId],
) -> Result<(), Problem> {
    for some in users.chunks(ENTRY_USERS_MAX) {
        let removal = Removal { group: group.clone(), users: some.to_vec() };
        let Some(write) = app.journal(&removal)? else { return Ok(()) };
        let transaction = Transaction { writes: vec![write], ..Transaction::default() };
        app.propose_transaction(tenant, transaction).await?.written()?;
    }
    if !users.is_empty() {
        app.await_journal(tenant).await;
    }
    Ok(())
}

impl Journaled for Removal {
    const KIND: &'static str = "group_removal";

    fn repeat(self, restored: &Restored<'_>) -> serde_json::Result<Repetition> {
        let Self { group, users } = self;
        let mut writes = Vec::new();
        let mut remarks = Vec::new();
        for UserId { name, created_at } in users {
            if let Some(record) = restored.get::<User>(name.clone())
                && record.created_at == created_at
                && let Some(write) = regrouped(&record, |groups| groups.retain(|it| *it != group))?
            {
                writes.push(write);
                remarks.push(format!("removal of the user {name} from the group {}", group.name));
            }
        }
        Ok(Repetition { writes, path: format!("/v1/groups/{}/members", group.name), remarks })
    }
}
