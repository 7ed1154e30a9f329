//! The entries of the books: all that has happened to the money and the plan of a customer. None ever changes.

use serde::{Deserialize, Serialize};

use crate::Time;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Counted from 1 for each customer.
    pub number: u64,
    pub at: Time,
    pub kind: Kind,
    pub amount_minor: u64,
    /// The number of its period.
    pub invoice: Option<u64>,
    pub payment: Option<String>,
    /// A reason, or the name of a plan.
    pub note: String,
}

/// A new kind goes to the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    Invoiced,
    Paid,
    Received,
    PlanChanged,
    Voided,
    Overdue,
    /// A credit of the operator or a refund has lowered an invoice.
    Credited,
    /// A lost dispute has taken its money.
    Reopened,
    Granted,
    Failed,
    Refunded,
    Disputed,
    Won,
    Lost,
    /// A refund has failed, or a lost dispute was won after all.
    Recovered,
    Suspended,
    Resumed,
    /// A downgrade or a cancellation waits for the end of the month, or was taken back.
    Scheduled,
    Cancelled,
    Repriced,
    TrialEnding,
}

impl Kind {
    /// The kinds whose events came with the books.
    pub const NEW: [Self; 17] = [
        Self::Voided,
        Self::Overdue,
        Self::Credited,
        Self::Reopened,
        Self::Granted,
        Self::Failed,
        Self::Refunded,
        Self::Disputed,
        Self::Won,
        Self::Lost,
        Self::Recovered,
        Self::Suspended,
        Self::Resumed,
        Self::Scheduled,
        Self::Cancelled,
        Self::Repriced,
        Self::TrialEnding,
    ];

    /// The name in the API, and the type of its event.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Invoiced => "invoice.created",
            Self::Paid => "invoice.paid",
            Self::Received => "payment.confirmed",
            Self::PlanChanged => "plan.changed",
            Self::Voided => "invoice.voided",
            Self::Overdue => "invoice.overdue",
            Self::Credited => "invoice.credited",
            Self::Reopened => "invoice.reopened",
            Self::Granted => "credit.granted",
            Self::Failed => "payment.failed",
            Self::Refunded => "payment.refunded",
            Self::Disputed => "dispute.opened",
            Self::Won => "dispute.won",
            Self::Lost => "dispute.lost",
            Self::Recovered => "payment.recovered",
            Self::Suspended => "billing.suspended",
            Self::Resumed => "billing.resumed",
            Self::Scheduled => "plan.scheduled",
            Self::Cancelled => "plan.cancelled",
            Self::Repriced => "plan.repriced",
            Self::TrialEnding => "trial.ending",
        }
    }

    /// An entry that the books have yet to number and date.
    #[must_use]
    pub fn entry(self, amount_minor: u64, note: &str) -> Entry {
        Entry {
            number: 0,
            at: Time(0),
            kind: self,
            amount_minor,
            invoice: None,
            payment: None,
            note: note.to_owned(),
        }
    }
}
