//! The collections of modules that transactions themselves depend on.

use super::timers::Timer;
use super::{Collection, RecordId, RecordKey};
use crate::billing::payments::Payment;
use crate::features::Flags;

/// A payment that was never confirmed is deleted after this time. Until then a late confirmation counts.
const UNCONFIRMED_KEPT_DAYS: u16 = 400;

impl Collection for Payment {
    const NAME: &'static str = "payments";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        RecordKey::of_id(&self.id)
    }

    fn timer(&self) -> Option<Timer> {
        let end = self.created_at.plus_days(UNCONFIRMED_KEPT_DAYS);
        self.confirmed_at.is_none().then(|| RecordId::of::<Self>(self.key()).expiry(end))
    }
}

impl Flags {
    #[must_use]
    pub fn record() -> RecordId {
        RecordId::of::<Self>(RecordKey::constant("all"))
    }
}

impl Collection for Flags {
    const NAME: &'static str = "flags";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        Self::record().key
    }
}
