//! The names of an export's meters. A price at Stripe has one meter, so a priority with a surcharge needs its own.

use protocol::prices::{Meter, Urgency};
use serde::{Deserialize, Serialize};

/// Only jobs have a priority.
const OF_JOBS: [Meter; 3] = [Meter::Documents, Meter::Pages, Meter::Analyses];

/// A meter at Stripe. That of normal priority also gets the priorities that have none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Series {
    pub(super) meter: Meter,
    pub(super) urgency: Urgency,
}

impl Series {
    pub(super) fn of(meter: Meter) -> Self {
        Self { meter, urgency: Urgency::Normal }
    }

    pub(super) fn all() -> Vec<Self> {
        let mut all = Meter::ALL.map(Self::of).to_vec();
        for meter in OF_JOBS {
            all.extend([Urgency::High, Urgency::Urgent].map(|urgency| Self { meter, urgency }));
        }
        all
    }

    pub(super) fn name(self) -> String {
        match self.urgency {
            Urgency::Normal => self.meter.to_string(),
            Urgency::High | Urgency::Urgent => format!("{}_{}", self.meter, priority(self.urgency)),
        }
    }
}

pub(super) fn priority(urgency: Urgency) -> &'static str {
    match urgency {
        Urgency::Normal => "normal",
        Urgency::High => "high",
        Urgency::Urgent => "urgent",
    }
}
