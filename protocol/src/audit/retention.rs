//! The retention of a tenant's audit records, as a record whose timer drops the old ones.

use serde::{Deserialize, Serialize};

use crate::Time;
use crate::records::timers::{Action, Timer};
use crate::records::{Collection, RecordId, RecordKey};

/// Longest retention: a hundred years.
pub const DAYS_MAX: u32 = 36_500;

/// The setting of one tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// `None` keeps all records.
    pub retention_days: Option<u32>,
}

impl Retention {
    #[must_use]
    pub fn record() -> RecordId {
        RecordId::of::<Self>(RecordKey::constant("audit"))
    }
}

impl Collection for Retention {
    const NAME: &'static str = "audit_retention";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        Self::record().key
    }

    /// It is due at once, and then sets itself again.
    fn timer(&self) -> Option<Timer> {
        Some(Timer { due: Time(0), action: Action::DropOldAudit { days: self.retention_days? } })
    }
}
