//! Reads a filter for metadata, with operators such as `$gte`, as a condition on the terms of [`crate::fields`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Not, Range};

use serde_json::Value;

use crate::fields::{Field, Scale, items, positions};

const OF_FIELDS: &str = "$eq, $ne, $gt, $gte, $lt, $lte, $in, $nin, $all, $exists and $not";
const OF_FILTERS: &str = "$and, $or and $not";
/// Sorts after every position on a scale.
const END: &str = "~";

/// A condition on a set of terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    Term(String),
    /// A term lies in this range.
    Between(Range<String>),
    All(Vec<Self>),
    Any(Vec<Self>),
    Not(Box<Self>),
}

/// Why a filter is refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadFilter {
    #[error("must be a JSON object, and so must each filter in {OF_FILTERS}")]
    NoObject,
    #[error("has {got:.40} where the operators are {known}")]
    Unknown { got: String, known: &'static str },
    #[error("has {operator} without {needs}")]
    Operand { operator: String, needs: &'static str },
}

impl Condition {
    pub fn parse(filter: &Value) -> Result<Self, BadFilter> {
        of_filter(&Field::default(), filter)
    }

    /// Whether a sorted set of terms meets it.
    pub(crate) fn holds(&self, terms: &[&str]) -> bool {
        match self {
            Self::Term(term) => terms.binary_search(&term.as_str()).is_ok(),
            Self::Between(Range { start, end }) => {
                let first = terms.partition_point(|&term| term < start.as_str());
                terms.get(first).is_some_and(|&term| term < end.as_str())
            }
            Self::All(all) => all.iter().all(|inner| inner.holds(terms)),
            Self::Any(all) => all.iter().any(|inner| inner.holds(terms)),
            Self::Not(inner) => !inner.holds(terms),
        }
    }

    /// [`Self::All`], or its only part.
    #[must_use]
    pub fn all(parts: Vec<Self>) -> Self {
        <[Self; 1]>::try_from(parts).map_or_else(Self::All, |[only]| only)
    }
}

impl Not for Condition {
    type Output = Self;

    fn not(self) -> Self {
        if let Self::Not(inner) = self { *inner } else { Self::Not(Box::new(self)) }
    }
}

/// Whether a key at any depth begins with `$`.
#[must_use]
pub fn has_operator(value: &Value) -> bool {
    let mut fields = items(value).iter().filter_map(Value::as_object).flatten();
    fields.any(|(name, inner)| name.starts_with('$') || has_operator(inner))
}

fn of_filter(outer: &Field, filter: &Value) -> Result<Condition, BadFilter> {
    let mut all = Vec::new();
    for (name, value) in filter.as_object().ok_or(BadFilter::NoObject)? {
        let filters = || {
            let list = value.as_array().filter(|list| !list.is_empty());
            let list = list.ok_or_else(|| lacks(name, "a list of one or more filters"))?;
            list.iter().map(|inner| of_filter(outer, inner)).collect::<Result<_, _>>()
        };
        all.push(match name.as_str() {
            "$and" => Condition::all(filters()?),
            "$or" => Condition::Any(filters()?),
            "$not" => !of_filter(outer, value)?,
            _ if name.starts_with('$') => {
                return Err(BadFilter::Unknown { got: name.clone(), known: OF_FILTERS });
            }
            _ => of_field(&outer.inner(name), value)?,
        });
    }
    Ok(Condition::all(all))
}

fn of_field(field: &Field, wanted: &Value) -> Result<Condition, BadFilter> {
    if !has_operator(wanted) {
        return Ok(has_all(field, wanted));
    }
    let operators =
        wanted.as_object().ok_or_else(|| lacks("a list of operators", "$and or $or"))?;
    if !operators.keys().any(|name| name.starts_with('$')) {
        return of_filter(field, wanted);
    }
    let mut all = Vec::new();
    let mut ranges = BTreeMap::<Scale, Range<String>>::new();
    for (name, value) in operators {
        let values = || {
            let list = value.as_array().filter(|_| !has_operator(value));
            let list = list.ok_or_else(|| lacks(name, "a list of values"))?;
            Ok(list.iter().map(|item| Condition::Term(field.equals(item))).collect())
        };
        let one = || {
            let term = (!value.is_array() && !has_operator(value))
                .then(|| Condition::Term(field.equals(value)));
            term.ok_or_else(|| lacks(name, "a single value; $in, $nin and $all take lists"))
        };
        all.push(match name.as_str() {
            "$eq" => one()?,
            "$ne" => !one()?,
            "$in" => Condition::Any(values()?),
            "$nin" => !Condition::Any(values()?),
            "$all" => Condition::all(values()?),
            "$not" => !of_field(field, value)?,
            "$exists" => {
                let exists = Condition::Term(field.exists());
                let is_wanted = value.as_bool().ok_or_else(|| lacks(name, "true or false"))?;
                if is_wanted { exists } else { !exists }
            }
            "$gt" | "$gte" | "$lt" | "$lte" => {
                narrow(&mut ranges, name, value)?;
                continue;
            }
            _ => return Err(BadFilter::Unknown { got: name.clone(), known: OF_FIELDS }),
        });
    }
    for (scale, Range { start, end }) in ranges {
        let terms = field.on(scale, &start)..field.on(scale, &end);
        all.push(if terms.is_empty() {
            Condition::Any(Vec::new())
        } else {
            Condition::Between(terms)
        });
    }
    Ok(Condition::all(all))
}

/// Adds a bound to the range of its scale, so that one item of a list must meet both bounds.
fn narrow(
    ranges: &mut BTreeMap<Scale, Range<String>>,
    operator: &str,
    bound: &Value,
) -> Result<(), BadFilter> {
    let position = positions(bound).into_iter().next();
    let (scale, mut at) =
        position.ok_or_else(|| lacks(operator, "a number or a date such as 2026-01-31"))?;
    if matches!(operator, "$gt" | "$lte") {
        at.push_str(END);
    }
    let range = ranges.entry(scale).or_insert_with(|| String::new()..END.to_owned());
    if operator.starts_with("$gt") {
        range.start = at.max(range.start.clone());
    } else {
        range.end = at.min(range.end.clone());
    }
    Ok(())
}

fn has_all(field: &Field, wanted: &Value) -> Condition {
    let terms = BTreeSet::from_iter(items(wanted).iter().map(|item| field.equals(item)));
    Condition::all(terms.into_iter().map(Condition::Term).collect())
}

fn lacks(operator: &str, needs: &'static str) -> BadFilter {
    BadFilter::Operand { operator: operator.to_owned(), needs }
}
