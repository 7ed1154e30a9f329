//! Readers of values whose content the client chooses freely.

use super::Item;
use crate::json::tree::Value;

impl Item<'_, '_> {
    /// Any value, which is only passed on. The API document gives it no type, so the caller must accept all.
    pub fn json(self) -> Option<serde_json::Value> {
        if let Some(draft) = self.draft {
            return draft.json();
        }
        Some(self.value.into_json())
    }

    /// An object with any fields that is stored, and must come back as it was sent.
    pub fn exact_object(self) -> Option<serde_json::Value> {
        if let Some(draft) = self.draft {
            return draft.any_object();
        }
        if !matches!(self.value, Value::Object(_)) {
            return self.expected("an object");
        }
        if self.value.has_long_integer() {
            return self
                .wrong("must have no integer beyond 64 bits: send such a number as a string");
        }
        self.json()
    }
}
