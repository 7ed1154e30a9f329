//! Reads the numbers of an analysis for anomalies.

use serde_json::{Map, Value};

use super::draft::Draft;
use super::times::BAD_TIME;
use super::{BadField, NO_NUMBER, names};

/// The square of a number must fit the stored form of a variance.
const NUMBER_MAX: f64 = 1e18;

pub(super) fn read(
    draft: &mut Draft<'_>,
    fields: &Map<String, Value>,
) -> Result<(), Vec<BadField>> {
    let mut mistakes = Vec::new();
    for (name, value) in fields {
        if let Err(detail) = add(draft, name, value) {
            draft.ignore(name, detail);
            let pointer = format!("/data/{}", name.replace('~', "~0").replace('/', "~1"));
            mistakes.push(BadField { pointer, detail });
        }
    }
    if !draft.numbers.is_empty() {
        return Ok(());
    }
    if mistakes.is_empty() {
        mistakes.push(BadField { pointer: "/data".to_owned(), detail: NO_NUMBER });
    }
    Err(mistakes)
}

fn add(draft: &mut Draft<'_>, name: &str, value: &Value) -> Result<(), &'static str> {
    names::check(name)?;
    if matches!(name, "at" | "timestamp" | "@timestamp" | "time" | "ts") {
        let time = draft.clock.of_value(value);
        if time.is_some() || value.is_null() {
            draft.time = if name == "at" { time.or(draft.time) } else { draft.time.or(time) };
            return Ok(());
        }
        if name == "at" || number(value).is_none() {
            return Err(BAD_TIME);
        }
    }
    if name == "status_code" || name.ends_with("_port") && !name.ends_with("_per_port") {
        return Err("is a code or a port, not a measurement");
    }
    draft.numbers.push((name.to_owned(), measurement(value)?));
    Ok(())
}

pub(super) fn measurement(value: &Value) -> Result<f64, &'static str> {
    number(value)
        .filter(|number| number.abs() <= NUMBER_MAX)
        .ok_or("must be a number, -1e18 to 1e18")
}

/// A number, also in quotes.
pub(super) fn number(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.trim().parse().ok())
}
