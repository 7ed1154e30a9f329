//! Usage in the HTTP API.

use std::collections::BTreeMap;

use protocol::time;
use protocol::usage::{By, DayRow, DaysReport, Period, Report};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Money, whole_units};

/// Response of `GET /v1/usage`.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Usage {
    /// `current_month`, `last_month` or `ytd`.
    #[schema(value_type = Period)]
    pub period: String,
    pub total_calls: u64,
    pub documents_scanned: u64,
    pub documents_cached: u64,
    pub tokens_processed: u64,
    pub cost: Money,
    /// Units per month; `null` is unlimited.
    pub quota_limit: Option<u64>,
    pub quota_remaining: Option<u64>,
    /// The same as `total_calls`.
    #[serde(default)]
    pub total_scans: u64,
    /// The cost in whole units of `cost.currency`, not rounded.
    #[serde(default)]
    pub cost_usd: f64,
    /// The count of each meter. Lists of tenants leave it out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub meters: BTreeMap<String, u64>,
}

impl Usage {
    /// Usage of a period as the API shows it.
    #[must_use]
    pub fn of(report: &Report, period: &str, currency: &str) -> Self {
        let Report { usage, limit, remaining, .. } = report;
        Self {
            period: period.to_owned(),
            total_calls: usage.calls,
            documents_scanned: usage.documents,
            documents_cached: usage.cached,
            tokens_processed: usage.tokens,
            cost: Money::of_micros(usage.cost_micros, currency),
            quota_limit: *limit,
            quota_remaining: *remaining,
            total_scans: usage.calls,
            cost_usd: whole_units(usage.cost_micros, currency),
            meters: BTreeMap::new(),
        }
    }
}

/// Response of `GET /v1/usage/days`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UsageDays {
    /// The month, such as `2026-11`.
    pub month: String,
    /// Usage before this time is missing.
    #[schema(format = DateTime)]
    pub counted_from: String,
    /// `key`, `route`, or `null` if each day has one row.
    pub by: Option<String>,
    /// The days with usage, in order.
    pub data: Vec<Day>,
}

/// Usage of one day, or of one key or kind of request on this day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Day {
    /// Date in the tenant's time zone.
    #[schema(format = Date)]
    pub date: String,
    /// The API key, if the usage is divided by keys; `null` for usage that belongs to no single key.
    #[schema(value_type = Option<u32>)]
    pub key_id: Option<u64>,
    /// `scan`, `job` or `other`, if the usage is divided by kinds of request.
    pub route: Option<String>,
    pub calls: u64,
    pub documents: u64,
    pub cached: u64,
    pub tokens: u64,
    /// 10,000 are a cent, or the smallest unit of another currency.
    pub cost_micros: u64,
    /// Requests that a limit of the plan refused, with 402 or 429.
    pub refused: u64,
}

impl UsageDays {
    /// The days of a month as the API shows them.
    #[must_use]
    pub fn of(report: &DaysReport, by: Option<By>) -> Self {
        Self {
            month: report.month.to_string(),
            counted_from: report.counted_from.to_string(),
            by: by.map(|by| by.name().to_owned()),
            data: report.rows.iter().map(Day::of).collect(),
        }
    }
}

impl Day {
    fn of(row: &DayRow) -> Self {
        let &DayRow { day, key, route, usage } = row;
        Self {
            date: time::date(day),
            key_id: key.map(|key| key.0.into()),
            route: route.map(|route| route.name().to_owned()),
            calls: usage.calls,
            documents: usage.documents,
            cached: usage.cached,
            tokens: usage.tokens,
            cost_micros: usage.cost_micros,
            refused: usage.refused,
        }
    }
}
