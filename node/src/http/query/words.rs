//! The parameter `q` of the lists of jobs and audit records. A page looks through a bounded number of rows. An index of
//! them would add to the cost of every request.

use search::query::Query;
use serde::Serialize;
use serde_json::Value;

use super::{PAGE_LIMIT_MAX, Page, Parameters};

/// Words that a row must have in any of its values.
#[derive(Debug)]
pub struct Words(Option<Query>);

impl Words {
    pub fn read(parameters: &mut Parameters<'_>) -> Self {
        let query = parameters.parsed("q", Query::parse);
        parameters.about("q", "Words, phrases in quotes, `prefix*` and `fuzzy~1` in any field");
        Self(query)
    }

    /// The number of rows to read for a page.
    pub fn rows(&self, page: &Page) -> usize {
        self.0.as_ref().map_or(page.limit, |_| PAGE_LIMIT_MAX)
    }

    /// The matching rows that fit on a page, and the position after which the next page begins. `last` is that
    /// position for all rows that were read.
    pub fn select<P: Copy, T: Serialize>(
        &self,
        page: &Page,
        rows: impl Iterator<Item = (P, T)>,
        last: Option<P>,
    ) -> (Vec<T>, Option<P>) {
        let matches = |query: &Query, row: &T| {
            !query.occurrences(&text(&serde_json::json!(row)), 1).is_empty()
        };
        let mut rows =
            rows.filter(|(_, row)| self.0.as_ref().is_none_or(|query| matches(query, row)));
        let (positions, shown): (Vec<P>, Vec<T>) = rows.by_ref().take(page.limit).unzip();
        (shown, rows.next().and_then(|_| positions.last().copied()).or(last))
    }
}

fn text(value: &Value) -> String {
    match value {
        Value::Object(fields) => fields.values().map(text).collect(),
        Value::Array(items) => items.iter().map(text).collect(),
        Value::String(text) => format!("{text} "),
        Value::Number(number) => format!("{number} "),
        Value::Null | Value::Bool(_) => String::new(),
    }
}
