//! Amounts in tables, in the currency of the cluster.

use client::Client;
use protocol::billing::{CURRENCY, terms};
use protocol::prices::CENT_MICROS;
use serde::Serialize;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::output::Output;

/// The end of the name of each field that has an amount.
const MINOR: &str = "_minor";

/// A code of ISO 4217.
#[derive(Debug)]
pub(crate) struct Currency(pub(crate) String);

impl Currency {
    pub(crate) async fn of_cluster(client: &Client) -> Result<Self, Failure> {
        Ok(Self(client.currency().await?))
    }

    /// Such as `12.50`.
    pub(crate) fn amount(&self, minor: u64) -> String {
        terms::amount(minor, &self.0)
    }

    /// Such as `12.50 EUR`.
    pub(crate) fn named(&self, minor: u64) -> String {
        format!("{} {}", self.amount(minor), self.0)
    }

    /// A price with all its digits.
    pub(crate) fn price(&self, micros: u64) -> String {
        let point = if terms::decimals(&self.0) == 0 { "." } else { "" };
        let rest = format!("{point}{:04}", micros % CENT_MICROS);
        let rest = rest.trim_end_matches(['0', '.']);
        self.label(&(self.amount(micros / CENT_MICROS) + rest))
    }

    /// Adds the sign or the code to a number.
    pub(crate) fn label(&self, number: &str) -> String {
        if self.0 == CURRENCY { format!("${number}") } else { format!("{number} {}", self.0) }
    }
}

/// Like [`Output::items`], for items with a `currency`. The column `due` shows the field `due_minor` as an amount.
pub(crate) fn print_rows(
    items: &[impl Serialize],
    columns: &[&str],
    output: Output,
) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.items(items, columns)?);
    }
    let rows: Vec<_> = items.iter().map(|item| with_amounts(json!(item), columns)).collect();
    Ok(output.list(&rows, columns)?)
}

/// Like [`print_rows`], for one item: a row for each field that is set. `buyer.name` is a field of `buyer`.
pub(crate) fn print_fields(
    item: &impl Serialize,
    fields: &[&str],
    output: Output,
) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(output.json(item)?);
    }
    let item = with_amounts(json!(item), fields);
    let mut rows = Vec::new();
    for field in fields {
        let value = field.split('.').fold(&item, |parent, name| &parent[name]);
        if !value.is_null() && value.as_str() != Some("") {
            rows.push(json!({"field": field, "value": value}));
        }
    }
    Ok(output.items(&rows, &["field", "value"])?)
}

fn with_amounts(mut item: Value, names: &[&str]) -> Value {
    let currency = Currency(item["currency"].as_str().unwrap_or(CURRENCY).to_owned());
    for &name in names {
        if let Some(minor) = item[format!("{name}{MINOR}")].as_u64() {
            item[name] = currency.named(minor).into();
        }
    }
    item
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prices(code: &str) -> [String; 6] {
        let currency = Currency(code.to_owned());
        [0, 2_000, 10_000, 1_500_000, 1, 123_456_789].map(|micros| currency.price(micros))
    }

    #[test]
    fn prices_are_shown_to_the_last_digit() {
        assert_eq!(
            prices("USD"),
            ["$0.00", "$0.002", "$0.01", "$1.50", "$0.000001", "$123.456789"]
        );
    }

    #[test]
    fn yen_have_no_cents() {
        assert_eq!(
            prices("JPY"),
            ["0 JPY", "0.2 JPY", "1 JPY", "150 JPY", "0.0001 JPY", "12345.6789 JPY"]
        );
        let row = with_amounts(json!({"currency": "JPY", "due_minor": 500}), &["due"]);
        assert_eq!(row["due"], "500 JPY");
    }
}
