//! Names the documents that a stored answer quotes, so that it can be hidden together with them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The ids of the documents whose words a stored answer may contain.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Quoted(pub BTreeSet<String>);

impl Quoted {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
