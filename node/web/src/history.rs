//! Pages of jobs and audit records, with the parameter `q`. This node reads rows and checks their words; the index on
//! the owner tells it which rows to skip.

use std::ops::RangeInclusive;

use actors::indexes::{SearchResponse, row_text};
use api::List;
use axum::response::IntoResponse as _;
use axum::{Extension, Json};
use protocol::TenantId;
use protocol::documents::search::{History, HistoryQuery, Request};
use search::query::Query;
use search::rows::{BLOCK_ROWS, Position};
use serde::Serialize;

use crate::app::App;
use crate::error::{HttpResult, Problem};
use crate::query::{Consistency, Order, Page, Parameters};
use crate::reads::{self, Fetched};

/// Reads for one page of a search. Its cursor continues after the last one.
const READS_MAX: usize = 32;

/// Words that a row must have in any of its values: the text of the query, and the parsed query.
#[derive(Debug)]
pub struct Words(String, Query);

impl Words {
    pub fn read(parameters: &mut Parameters<'_>) -> Option<Self> {
        let words = parameters
            .parsed("q", |text| Query::parse(text).map(|query| Self(text.to_owned(), query)));
        parameters.about("q", "Words, phrases in quotes, `prefix*` and `fuzzy~1` in any field");
        words
    }

    fn are_in(&self, row: &impl Serialize) -> bool {
        self.1
            .occurrences(&row_text(&serde_json::json!(row)), 1, &|| false)
            .is_some_and(|found| !found.is_empty())
    }
}

/// The rows of one read.
#[derive(Debug)]
pub struct Rows<T> {
    pub rows: Vec<(Position, T)>,
    /// The position after which the next read begins, if more rows follow.
    pub last: Option<Position>,
}

/// A request for a page of one of the two lists.
#[derive(Debug)]
pub struct Listing<'a> {
    pub app: &'a App,
    pub tenant: TenantId,
    pub list: History,
    pub page: &'a Page,
    pub words: Option<&'a Words>,
    pub consistency: Consistency,
}

impl Listing<'_> {
    /// The number of rows of one read. A search reads one more than a block, which takes it into the next range.
    pub fn rows_per_read(&self) -> usize {
        self.words.map_or(self.page.limit, |_| BLOCK_ROWS + 1)
    }

    /// Fills the page. `read` fetches the rows after a position.
    pub async fn respond<T: Serialize, F: Future<Output = Result<Fetched<Rows<T>>, Problem>>>(
        &self,
        route: &str,
        read: impl Fn(Option<Position>) -> F,
    ) -> HttpResult {
        let page = self.page;
        let cursors = self.app.cursors()?;
        let scope = self.tenant.to_string();
        let cursor = page.after(&cursors, &scope, route)?;
        let mut after = cursor
            .map(|bytes| bytes.iter().fold(0, |high, &byte| high << 8 | Position::from(byte)));
        let mut shown = Vec::new();
        let mut skipped = Vec::new();
        let mut served = None;
        for number in 0..READS_MAX {
            let fetched = read(after).await?;
            served = Some(Extension(fetched.served));
            let Rows { rows, last } = fetched.value;
            shown.extend(
                rows.into_iter()
                    .filter(|(_, row)| self.words.is_none_or(|words| words.are_in(row))),
            );
            after = if shown.len() > page.limit { Some(shown[page.limit - 1].0) } else { last };
            let Some((words, from)) = self.words.zip(after).filter(|_| shown.len() < page.limit)
            else {
                break;
            };
            if number == 0 {
                skipped = self.ranges_without(words, from).await.unwrap_or_default();
            }
            if let Some(range) = skipped.iter().find(|range| range.contains(&from)) {
                after = Some(if page.order == Order::Ascending {
                    *range.end()
                } else {
                    *range.start()
                });
            }
        }
        // A cursor has the 16 bytes of a job's id, or the 8 of a record's number.
        let unused = if self.list == History::Audit { 8 } else { 0 };
        let next =
            after.map(|after| page.next(&cursors, &scope, route, &after.to_be_bytes()[unused..]));
        let shown = shown.into_iter().take(page.limit).map(|(_, row)| row).collect();
        Ok((served, Json(List::new(shown, next))).into_response())
    }

    /// Asks the index. Without its answer a search finds the same rows, on more pages.
    async fn ranges_without(
        &self,
        words: &Words,
        from: Position,
    ) -> Option<Vec<RangeInclusive<Position>>> {
        // The cluster's audit has no owner, and a stale read must not depend on one.
        if self.tenant == TenantId::CLUSTER || self.consistency != Consistency::Linearizable {
            return None;
        }
        let ascending = self.page.order == Order::Ascending;
        let search = HistoryQuery { list: self.list, query: words.0.clone(), from, ascending };
        let found =
            self.app.fetch(reads::search(self.tenant, Request::History(search))).await.ok()?;
        let SearchResponse::Skip(ranges) = found.value else { return None };
        Some(ranges)
    }
}
