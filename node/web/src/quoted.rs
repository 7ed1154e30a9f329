//! Names the documents that a stored answer quotes, so that it can be hidden and erased together with them.

use std::collections::BTreeSet;

use protocol::documents::Document;
use protocol::people::{User, UserId};
use protocol::records::{Check, RecordId, RecordKey};
use serde::{Deserialize, Serialize};

/// The ids of the documents whose words a stored answer may contain.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Quoted(pub BTreeSet<String>);

impl Quoted {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The checks of a transaction that stores an answer for a user. With them, an answer that was computed before a
    /// deletion cannot be stored after the sweep for it.
    #[must_use]
    pub fn checks(&self, user: Option<&UserId>) -> Vec<(RecordId, Check)> {
        let keys = self.0.iter().filter_map(|id| RecordKey::parse(id).ok());
        let user = user.map(|user| RecordId::of::<User>(user.name.clone()));
        keys.map(RecordId::of::<Document>).chain(user).map(|id| (id, Check::Exists)).collect()
    }
}
