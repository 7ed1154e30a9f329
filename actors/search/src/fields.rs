//! Metadata as terms of an index. A term is the hash of a field's path, a sign for its kind, and a value. Those of
//! numbers and dates sort as their values do. A change here needs a new `text::FORMAT`.

use std::collections::BTreeSet;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime};
use jiff::tz::Offset;
use serde_json::{Number, Value};

/// A value with longer JSON is compared by its hash, and is not counted.
const VALUE_BYTES_MAX: usize = 256;
const DAY_BYTES: usize = "2026-01-31".len();

/// A field, named by its path. `{"a": {"b": 1}}` and `{"a.b": 1}` have the same one.
#[derive(Clone, Debug, Default)]
pub struct Field(String);

/// The kinds of values that have an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scale {
    Number,
    /// The day as it is written, in any time zone.
    Day,
    Instant,
}

/// The terms of a document's metadata.
#[must_use]
pub fn terms(metadata: &Value) -> BTreeSet<String> {
    let mut terms = BTreeSet::new();
    Field::default().add_inner(metadata, &mut terms);
    terms
}

impl Field {
    #[must_use]
    pub fn named(path: &str) -> Self {
        Self::default().inner(path)
    }

    /// The beginning of the terms whose rest is the JSON of a value.
    #[must_use]
    pub fn values(&self) -> String {
        format!("{}=", self.0)
    }

    pub(crate) fn inner(&self, path: &str) -> Self {
        Self(path.split('.').fold(self.0.clone(), |outer, name| hash(&format!("{outer}.{name}"))))
    }

    pub(crate) fn exists(&self) -> String {
        format!("{}!", self.0)
    }

    pub(crate) fn equals(&self, item: &Value) -> String {
        let json = normal(item).to_string();
        if json.len() > VALUE_BYTES_MAX || item.is_object() || item.is_array() {
            return format!("{}#{}", self.0, hash(&json));
        }
        self.values() + &json.replace(' ', r"\u0020")
    }

    pub(crate) fn on(&self, scale: Scale, position: &str) -> String {
        format!("{}{}{position}", self.0, scale as u8)
    }

    fn add_inner(&self, object: &Value, terms: &mut BTreeSet<String>) {
        for (name, value) in object.as_object().into_iter().flatten() {
            let field = self.inner(name);
            terms.insert(field.exists());
            for item in items(value) {
                terms.insert(field.equals(item));
                terms.extend(positions(item).iter().map(|(scale, at)| field.on(*scale, at)));
                field.add_inner(item, terms);
            }
        }
    }
}

/// The items of a list, or any other value itself.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or_else(|| std::slice::from_ref(value), Vec::as_slice)
}

/// The day with which a date or a time in ISO 8601 begins.
#[must_use]
pub fn day(text: &str) -> Option<&str> {
    text.get(..DAY_BYTES).filter(|day| day.as_bytes()[4] == b'-' && day.parse::<Date>().is_ok())
}

/// The positions of a value on its scales. The first is the one that it means as a bound.
pub(crate) fn positions(value: &Value) -> Vec<(Scale, String)> {
    if let Some(number) = value.as_number() {
        return vec![(Scale::Number, sortable(number))];
    }
    let text = value.as_str().unwrap_or_default();
    let Some(day) = day(text) else { return Vec::new() };
    // 9999-12-31, which stands for "never", is a day beyond the last instant.
    let in_utc = |time| Offset::UTC.to_timestamp(time).unwrap_or(Timestamp::MAX);
    let time = text.parse().or_else(|_| text.trim_end_matches('Z').parse::<DateTime>().map(in_utc));
    let Ok(time) = time else { return Vec::new() };
    let instant =
        (Scale::Instant, format!("{:018x}", time.as_nanosecond() - Timestamp::MIN.as_nanosecond()));
    let own_day = (Scale::Day, day.to_owned());
    if day == text { vec![own_day, instant] } else { vec![instant, own_day] }
}

/// The bits of the nearest float, and then the distance of an integer from it.
fn sortable(number: &Number) -> String {
    // The sum makes a negative zero positive.
    let float = number.as_f64().unwrap_or_default() + 0.0;
    let bits = if float < 0.0 { !float.to_bits() } else { float.to_bits() | 1 << 63 };
    let rest = number.as_i128().map_or(0, |exact| exact - float as i128);
    format!("{bits:016x}{:03x}", rest + 0x800)
}

/// Gives `1.0` the form of `1`, and sorts keys, because the JSON writers of clients differ in both.
fn normal(item: &Value) -> Value {
    // Up to here, a float holds every integer.
    const EXACT_MAX: f64 = 9e15;
    let whole = item.as_f64().filter(|number| number.fract() == 0.0 && number.abs() < EXACT_MAX);
    let mut normal = whole.map_or_else(|| item.clone(), |number| Value::from(number as i64));
    normal.sort_all_objects();
    normal
}

fn hash(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..16].to_owned()
}
