//! The records that a key cache depends on. The owner of a shard invalidates the caches when one of them changes.

use crate::documents::Policy;
use crate::features::Flags;
use crate::people::{Role, Session, SignInRules, User};
use crate::records::{Check, Collection as _, RecordId, Transaction, Write};

/// Whether a transaction may change what a key cache holds. Signing in, refreshing and creating a user do not.
#[must_use]
pub fn changes_rights(transaction: &Transaction) -> bool {
    let is_new = |id: &RecordId| {
        let demands_absence = |(checked, check): &(RecordId, Check)| {
            checked == id && matches!(check, Check::Absent | Check::Unchanged(0))
        };
        transaction.checks.iter().any(demands_absence)
    };
    transaction.writes.iter().any(|write| match write {
        Write::Put { id, .. } => match id.collection.as_str() {
            User::NAME => !is_new(id),
            collection => {
                [Role::NAME, Flags::NAME, Policy::NAME, SignInRules::NAME].contains(&collection)
            }
        },
        Write::Delete(id) => {
            [User::NAME, Role::NAME, Session::NAME, Flags::NAME].contains(&id.collection.as_str())
        }
        // Also a change that only files: the end of a month changes plans in any entry, and wakes their customers.
        Write::Book(_) => true,
        Write::Send(_)
        | Write::Publish(_)
        | Write::Backdate(..)
        | Write::Meter(..)
        | Write::Deposit(_) => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::RecordKey;

    #[test]
    fn a_change_of_a_user_invalidates_and_a_creation_does_not() {
        let user = User::new(RecordKey::constant("first"), RecordKey::constant("viewer"), 0);
        let changes = |read| {
            let mut transaction = Transaction::default();
            transaction.replace(&user, read).unwrap();
            changes_rights(&transaction)
        };
        assert_eq!([0, 1].map(changes), [false, true]);
    }
}
