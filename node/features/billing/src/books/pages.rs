//! Reads a list of the books shard by shard. Invariant: each page but the last is full.

use api::List;
use axum::Json;
use protocol::billing::books::{self, ListedRow, Listing, Position, Query, Report};
use protocol::versions::ProtocolRange;
use protocol::{GroupId, TenantId, codec};
use web::app::App;
use web::error::{Code, Problem, internal};
use web::{boxed, reads};

use super::queries::ListQuery;

/// The cursors of these lists belong to no tenant.
const SCOPE: &str = "";

#[derive(Debug)]
pub(super) struct Page {
    rows: Vec<ListedRow>,
    next_cursor: Option<String>,
}

impl Page {
    /// `show` returns `None` for a row of another list, which no shard sends.
    pub(super) fn respond<T>(
        self,
        show: impl Fn(ListedRow) -> Option<T>,
    ) -> Result<Json<List<T>>, Problem> {
        let shown: Option<Vec<T>> = self.rows.into_iter().map(show).collect();
        Ok(Json(List::new(shown.ok_or_else(|| internal(()))?, self.next_cursor)))
    }
}

#[boxed]
pub(super) async fn page(app: &App, route: &str, query: ListQuery) -> Result<Page, Problem> {
    let ListQuery { listing, page } = query;
    let cursors = app.cursors()?;
    let after = page.after(&cursors, SCOPE, route)?;
    let after = after.map(|it| codec::decode::<Position>(&it)).transpose().map_err(internal)?;
    // One more row shows whether another page follows.
    let mut rows = rows(app, Listing { after, limit: listing.limit + 1, ..listing }).await?;
    let has_more = rows.len() > page.limit;
    rows.truncate(page.limit);
    let last = rows.last().filter(|_| has_more).map(|row| codec::encode(&row.position()));
    let last = last.transpose().map_err(internal)?;
    Ok(Page { rows, next_cursor: last.map(|it| page.next(&cursors, SCOPE, route, &it)) })
}

/// Returns fewer rows than the limit only if there are no more.
#[boxed]
pub(super) async fn rows(app: &App, mut listing: Listing) -> Result<Vec<ListedRow>, Problem> {
    app.check_protocol(ProtocolRange::BOOKS)?;
    let mut rows = Vec::new();
    for shard in shards_left(app, &listing)? {
        while listing.limit > 0 {
            let part = of_shard(app, shard, listing.clone()).await?;
            listing.limit = listing.limit.saturating_sub(part.rows.len() as u32);
            listing.after = part.next;
            rows.extend(part.rows);
            if listing.after.is_none() {
                break;
            }
        }
    }
    Ok(rows)
}

fn shards_left(app: &App, listing: &Listing) -> Result<Vec<GroupId>, Problem> {
    let map = app.map()?;
    if let Some(customer) = listing.customer {
        return Ok(vec![map.shard_of(customer)]);
    }
    let first = listing.after.as_ref().map(|after| map.shard_of(after.customer));
    Ok(map.shards().map(|(shard, _)| shard).filter(|&shard| Some(shard) >= first).collect())
}

async fn of_shard(app: &App, shard: GroupId, listing: Listing) -> Result<books::Page, Problem> {
    let report = match app.fetch(reads::books(shard, TenantId::CLUSTER, Query::List(listing))).await
    {
        Err(problem) if problem.code() == Code::NotFound => {
            return Err(Problem::new(Code::NotReady).detail("a shard has not opened its books yet"));
        }
        fetched => fetched?.value,
    };
    let Report::Page(page) = report else { return Err(internal(())) };
    Ok(page)
}
