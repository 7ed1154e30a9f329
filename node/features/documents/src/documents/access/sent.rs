//! The limits of the mails about shared documents. Each tenant has one record with its mails of the last 24 hours.

use protocol::Time;
use protocol::records::timers::Timer;
use protocol::records::{Collection, RecordId, RecordKey};
use serde::{Deserialize, Serialize};

pub(super) const DAY_MS: u64 = 24 * 3_600_000;
/// They must fit into one record.
const TENANT_MAILS_MAX: usize = 500;
const ADDRESS_MAILS_MAX: usize = 20;

/// The recent mails of a tenant, the oldest first.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SentMails {
    mails: Vec<SentMail>,
}

/// The time of a mail, and keyed digests of its address, its document and the request that has caused it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct SentMail {
    pub(super) at: Time,
    pub(super) address: u64,
    pub(super) document: u64,
    pub(super) request: u64,
}

impl Collection for SentMails {
    const NAME: &'static str = "share_mails";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        RecordKey::constant("recent")
    }

    fn timer(&self) -> Option<Timer> {
        let last = self.mails.last()?;
        Some(RecordId::of::<Self>(self.key()).expiry(last.at.plus_ms(DAY_MS)))
    }
}

impl SentMails {
    /// Records a mail and returns `true`, unless it repeats another or exceeds a limit.
    pub(super) fn admit(&mut self, mail: SentMail) -> bool {
        self.mails.retain(|earlier| mail.at < earlier.at.plus_ms(DAY_MS));
        let received = Vec::from_iter(self.mails.iter().filter(|it| it.address == mail.address));
        let is_admitted = self.mails.len() < TENANT_MAILS_MAX
            && received.len() < ADDRESS_MAILS_MAX
            && received.iter().all(|earlier| earlier.document != mail.document);
        if is_admitted {
            self.mails.push(mail);
        }
        is_admitted
    }

    pub(super) fn count_of(&self, request: u64) -> usize {
        self.mails.iter().filter(|mail| mail.request == request).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAIL: SentMail = SentMail {
        at: Time(1_800_000_000_000),
        address: u64::MAX,
        document: u64::MAX,
        request: u64::MAX,
    };

    #[test]
    fn an_address_gets_one_mail_a_day_for_a_document() {
        let mut sent = SentMails::default();
        let admitted = [0, DAY_MS - 1, DAY_MS]
            .map(|ms| sent.admit(SentMail { at: MAIL.at.plus_ms(ms), ..MAIL }));
        assert_eq!(admitted, [true, false, true]);
    }

    #[test]
    fn an_address_at_its_limit_leaves_room_for_others() {
        let mut sent = SentMails::default();
        let admitted = (0..1_000).filter(|&document| sent.admit(SentMail { document, ..MAIL }));
        assert_eq!(admitted.count(), ADDRESS_MAILS_MAX);
        assert!(sent.admit(SentMail { address: 1, ..MAIL }));
    }

    #[test]
    fn the_mails_of_a_tenant_fit_into_a_record() {
        let mut sent = SentMails::default();
        for number in 0..1_000 {
            sent.admit(SentMail { address: u64::MAX - number, ..MAIL });
        }
        assert_eq!(sent.count_of(MAIL.request), TENANT_MAILS_MAX);
        assert!(serde_json::to_vec(&sent).unwrap().len() < 60_000);
    }
}
