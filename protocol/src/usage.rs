//! Usage of tenants by month and by day. Invariant: usage is counted in the log entry that causes it.

use serde::{Deserialize, Serialize};

use crate::limits::BillingContext;
use crate::time::Month;
use crate::{KeyId, TenantId, Time};

/// Usage of one tenant in one month.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Requests that scored documents or submitted a job.
    pub calls: u64,
    /// Documents with a result.
    pub documents: u64,
    /// Documents with a result from the result cache.
    pub cached: u64,
    /// Number of words in the documents with a result.
    pub tokens: u64,
    /// Price in millionths of a US dollar.
    pub cost_micros: u64,
    /// Units that count towards `per_month`: all admitted documents, with or without a result.
    pub units: u64,
}

impl Usage {
    /// Adds another count to this one.
    pub fn add(&mut self, other: &Self) {
        self.calls += other.calls;
        self.documents += other.documents;
        self.cached += other.cached;
        self.tokens += other.tokens;
        self.cost_micros += other.cost_micros;
        self.units += other.units;
    }
}

/// Usage by day is kept for this number of days before the current one, enough for the current and the last month.
pub const DAYS_KEPT: u64 = 62;
/// Most API keys of a tenant with figures of their own on one day. Further keys are counted together.
pub const DAY_KEYS_MAX: usize = 64;

/// The kind of a metered request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Route {
    Scan,
    Job,
    /// Only the cost of other requests and of storage, under a plan that has a price for them.
    Other,
}

impl Route {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Scan => "scan",
            Self::Job => "job",
            Self::Other => "other",
        }
    }

    /// The kind of a request with this path; `None` if such requests are not metered.
    #[must_use]
    pub fn of_path(path: &str) -> Option<Self> {
        let begins = |route: &str| {
            let rest = path.strip_prefix(route);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
        };
        if begins("/v1/scan") || begins("/v1/analyze") {
            return Some(Self::Scan);
        }
        begins("/v1/jobs").then_some(Self::Job)
    }
}

/// Usage of one day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayUsage {
    pub calls: u64,
    pub documents: u64,
    pub cached: u64,
    pub tokens: u64,
    pub cost_micros: u64,
    /// Requests that a limit of the plan has refused: responses 402 and 429.
    pub refused: u64,
}

impl From<&Usage> for DayUsage {
    fn from(usage: &Usage) -> Self {
        let Usage { calls, documents, cached, tokens, cost_micros, .. } = *usage;
        Self { calls, documents, cached, tokens, cost_micros, refused: 0 }
    }
}

impl DayUsage {
    /// Adds another count to this one.
    pub fn add(&mut self, other: &Self) {
        self.calls += other.calls;
        self.documents += other.documents;
        self.cached += other.cached;
        self.tokens += other.tokens;
        self.cost_micros += other.cost_micros;
        self.refused += other.refused;
    }
}

/// The dimension by which daily usage is grouped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum By {
    Key,
    Route,
}

impl By {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Route => "route",
        }
    }
}

/// A query for the usage of the days of a month.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaysQuery {
    pub tenant: TenantId,
    /// `None`: the current month of the tenant.
    pub month: Option<Month>,
    pub by: Option<By>,
}

/// Usage of the days of a month.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaysReport {
    pub month: Month,
    /// Earlier usage is missing.
    pub counted_from: Time,
    pub rows: Vec<DayRow>,
}

/// Usage of one day, or of a key or a kind of request on this day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayRow {
    /// The tenant's calendar day, counted from 1970-01-01.
    pub day: u64,
    /// `None` if the report is not divided by keys, and for usage that belongs to no single key.
    pub key: Option<KeyId>,
    pub route: Option<Route>,
    pub usage: DayUsage,
}

/// Periods for which usage can be requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Period {
    CurrentMonth,
    LastMonth,
    YearToDate,
}

impl Period {
    /// The name in the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::CurrentMonth => "current_month",
            Self::LastMonth => "last_month",
            Self::YearToDate => "ytd",
        }
    }

    /// The period of a name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        [Self::CurrentMonth, Self::LastMonth, Self::YearToDate]
            .into_iter()
            .find(|period| period.name() == name)
    }

    /// The first and last month, both included, seen from `now`.
    #[must_use]
    pub fn months(self, now: Month) -> (Month, Month) {
        match self {
            Self::CurrentMonth => (now, now),
            Self::LastMonth => (now.previous(), now.previous()),
            Self::YearToDate => (Month { month: 1, ..now }, now),
        }
    }
}

/// Usage of a period, and the remaining units of the current month.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub usage: Usage,
    pub limit: Option<u64>,
    pub remaining: Option<u64>,
    /// Start of the next month, when the units are reset.
    pub resets_at: Time,
}

/// A command for requests that are answered synchronously.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Admits and meters a synchronous scan.
    Scan { documents: u32, cached: Cached, tokens: u64, billing: BillingContext },
    /// Admits the approval of a batch, as one request without documents, and dates it.
    Approve { billing: BillingContext },
    /// Like [`Self::Scan`], for pages that were extracted.
    Extract { pages: u32, tokens: u64, billing: BillingContext },
}

/// The documents of a request that the result cache answered, as a bit set. It is empty if there are none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cached(Vec<u8>);

impl Cached {
    /// Number of cached documents.
    #[must_use]
    pub fn count(&self) -> u32 {
        self.0.iter().map(|byte| byte.count_ones()).sum()
    }

    /// Whether this document was cached.
    #[must_use]
    pub fn has(&self, document: usize) -> bool {
        self.0.get(document / 8).is_some_and(|byte| byte & (1 << (document % 8)) != 0)
    }
}

impl FromIterator<bool> for Cached {
    fn from_iter<I: IntoIterator<Item = bool>>(documents: I) -> Self {
        let mut bytes = Vec::new();
        for (document, _) in documents.into_iter().enumerate().filter(|(_, cached)| *cached) {
            // The bit set ends at the last cached document.
            bytes.resize(document / 8 + 1, 0);
            bytes[document / 8] |= 1 << (document % 8);
        }
        Self(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_a_request_tells_its_kind() {
        let kinds = ["/v1/scan", "/v1/analyze?x", "/v1/jobs/7/retry", "/v1/scanner", "/v1/me"];
        let (scan, job) = (Some(Route::Scan), Some(Route::Job));
        assert_eq!(kinds.map(Route::of_path), [scan, scan, job, None, None]);
    }

    #[test]
    fn cached_documents_are_listed_by_number_and_none_take_no_space() {
        let cached: Cached = (0..20).map(|document| [0, 8, 17].contains(&document)).collect();
        assert_eq!((cached.count(), cached.0.len()), (3, 3));
        let numbers: Vec<usize> = (0..64).filter(|&document| cached.has(document)).collect();
        assert_eq!(numbers, [0, 8, 17]);
        let none: Cached = [false; 1_000].into_iter().collect();
        assert_eq!((&none, none.count()), (&Cached::default(), 0));
    }
}
