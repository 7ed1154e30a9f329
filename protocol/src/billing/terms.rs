//! The terms on which the operator sells: one value for the cluster, of which each shard has a copy.

use serde::{Deserialize, Serialize};

use super::CURRENCY;
use crate::TenantId;

/// Currencies whose smallest unit is the whole one.
const WITHOUT_DECIMALS: &str = "BIF CLP DJF GNF JPY KMF KRW MGA PYG RWF VND VUV XAF XOF XPF";
/// Stripe takes only multiples of 10 or 100 of their smallest units.
const UNSUPPORTED: &str = "BHD IQD ISK JOD KWD LYD OMR TND UGX";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The number of changes.
    pub version: u64,
    /// A code of ISO 4217.
    pub currency: String,
    pub seller: Party,
    /// Stands at the end of each invoice, for example the seller's bank account.
    pub footer: String,
    /// Whether skep charges, reminds and suspends customers.
    pub collects: bool,
    pub due_days: u16,
    /// From the reminder of an overdue invoice to the suspension.
    pub grace_days: u16,
    /// The pause after each declined charge.
    pub retry_days: Vec<u16>,
    /// The least time between the notice of new prices and their first day.
    pub notice_days: u16,
    pub minimum_minor: u64,
    /// The operator's own tenant, whose feed gets the entries of all customers.
    pub events_tenant: Option<TenantId>,
}

/// The seller or the buyer of an invoice. A field that is not known is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Party {
    pub name: String,
    pub address: String,
    pub tax_id: String,
    pub email: String,
}

impl Default for Terms {
    fn default() -> Self {
        Self {
            version: 0,
            currency: CURRENCY.to_owned(),
            seller: Party::default(),
            footer: String::new(),
            collects: false,
            due_days: 14,
            grace_days: 7,
            retry_days: vec![3, 4, 6],
            notice_days: 7,
            minimum_minor: 0,
            events_tenant: None,
        }
    }
}

impl Terms {
    /// A smaller debt is carried forward.
    #[must_use]
    pub fn collected_minor_min(&self) -> u64 {
        self.minimum_minor.max(charge_minor_min(&self.currency))
    }
}

/// The smallest amount that Stripe charges.
#[must_use]
pub fn charge_minor_min(currency: &str) -> u64 {
    match currency {
        "GBP" => 30,
        "AED" | "MYR" | "PLN" | "RON" => 200,
        "DKK" => 250,
        "NOK" | "SEK" => 300,
        "HKD" => 400,
        "MXN" | "THB" => 1_000,
        "CZK" => 1_500,
        "HUF" => 17_500,
        _ => 50,
    }
}

/// The code of a currency in upper case.
pub fn currency(text: &str) -> Result<String, &'static str> {
    let code = text.to_ascii_uppercase();
    if code.len() != 3 || !code.bytes().all(|letter| letter.is_ascii_uppercase()) {
        return Err("must be a code of three letters, such as EUR");
    }
    if UNSUPPORTED.contains(&code) {
        return Err("is not supported, because its smallest unit cannot be charged");
    }
    Ok(code)
}

/// The digits that an amount has after its point.
#[must_use]
pub fn decimals(currency: &str) -> u32 {
    if WITHOUT_DECIMALS.split(' ').any(|code| code == currency) { 0 } else { 2 }
}

/// An amount as people write it, without its currency.
#[must_use]
pub fn amount(minor: u64, currency: &str) -> String {
    if decimals(currency) == 0 {
        minor.to_string()
    } else {
        format!("{}.{:02}", minor / 100, minor % 100)
    }
}
