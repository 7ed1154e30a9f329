//! JSON types of the responses of the HTTP API. The HTTP layer parses requests field by field, without these
//! types, so that it can report all mistakes at once.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub mod analyses;
pub mod anonymize;
pub mod audit;
pub mod backups;
pub mod billing;
pub mod blocks;
pub mod books;
pub mod cluster;
pub mod collections;
pub mod csv;
pub mod customers;
pub mod datasets;
pub mod documents;
pub mod encryption;
pub mod erasures;
pub mod error;
pub mod events;
pub mod extract;
pub mod feed;
pub mod feedback;
pub mod files;
pub mod flags;
pub mod groups;
pub mod incidents;
pub mod jobs;
pub mod keys;
pub mod limits;
pub mod markup;
pub mod mbom;
pub mod models;
pub mod operators;
pub mod outbox;
pub mod people;
pub mod pipelines;
pub mod plans;
pub mod portability;
pub mod quarantine;
pub mod records;
pub mod regions;
pub mod scan;
pub mod schedules;
pub mod search;
pub mod service_level;
pub mod sign_in;
pub mod sso;
pub mod tenants;
pub mod trust;
pub mod uploads;
pub mod usage;
pub mod users;
pub mod watches;
pub mod webhooks;
pub mod whoami;
mod words;

/// A page of a list.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct List<T> {
    /// Always `list`.
    pub object: String,
    pub data: Vec<T>,
    /// Whether there is another page, at `next_cursor`.
    pub has_more: bool,
    pub next_cursor: Option<String>,
}

impl<T> List<T> {
    /// A page of a list. A cursor means that there is another page.
    #[must_use]
    pub fn new(data: Vec<T>, next_cursor: Option<String>) -> Self {
        Self { object: "list".to_owned(), data, has_more: next_cursor.is_some(), next_cursor }
    }
}

/// An amount of money in the smallest unit of its currency.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct Money {
    pub amount_minor: u64,
    /// Currency code of ISO 4217.
    pub currency: String,
}

impl Money {
    /// Rounds up to the smallest unit of the currency.
    #[must_use]
    pub fn of_micros(micros: u64, currency: &str) -> Self {
        Self { amount_minor: micros.div_ceil(10_000), currency: currency.to_owned() }
    }
}

/// An amount in dollars, euros or yen. The smallest unit of every currency has 10,000 micros.
#[must_use]
pub fn whole_units(micros: u64, currency: &str) -> f64 {
    let minor_units = 10_u64.pow(protocol::billing::terms::decimals(currency));
    micros as f64 / (protocol::prices::CENT_MICROS * minor_units) as f64
}
