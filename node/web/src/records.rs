//! Shared handlers of all collections: reading, listing, writing and deleting records, with cursors, entity tags
//! and Idempotency-Keys.

use actors::key_cache::SlotGuard;
use api::List;
use api::records::Resource;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use axum::{Extension, Json};
use protocol::records::{
    self, Admission, Check, IndexEntry, Record, RecordId, RecordKey, Transaction, Write,
};
use protocol::{Command, Reply, TenantId, codec};
use raft::boxed;
use serde::Serialize;

use crate::app::{App, CommittedWrite};
use crate::auth::Caller;
use crate::conditions::{Conditions, tagged};
use crate::error::{Code, HttpResult, Problem, internal};
use crate::idempotency::IdempotentWrite;
use crate::query::{Consistency, Order, PAGE_LIMIT_MAX, Page, Read};
use crate::reads::{self, Fetched};
use crate::served::Served;

/// Decides whether a record does not exist for a caller.
pub type IsHidden<'a> = &'a (dyn Fn(&Record) -> bool + Sync);

/// Reads the records of a collection in the order of their keys.
#[derive(Debug)]
pub struct Pages<'a> {
    app: &'a App,
    tenant: TenantId,
    query: records::Query,
    has_more: bool,
    pub consistency: Consistency,
}

impl Pages<'_> {
    /// `None` after the last page.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Vec<(RecordId, Record)>>, Problem> {
        if !self.has_more {
            return Ok(None);
        }
        let page = self
            .app
            .fetch_with(reads::records(self.tenant, self.query.clone()), self.consistency)
            .await?
            .value;
        self.has_more = page.has_more;
        self.query.after = page.records.last().map(|(id, _)| id.clone());
        Ok(Some(page.records))
    }
}

impl App {
    /// The records of a collection, or those with an index entry.
    #[must_use]
    pub fn pages<C: records::Collection>(
        &self,
        tenant: TenantId,
        index: Option<IndexEntry>,
    ) -> Pages<'_> {
        let collection = Some(RecordKey::constant(C::NAME));
        let query = records::Query {
            collection,
            index,
            after: None,
            limit: PAGE_LIMIT_MAX as u32,
            ascending: true,
        };
        Pages { app: self, tenant, query, has_more: true, consistency: Consistency::Linearizable }
    }

    /// A record, if it exists.
    #[boxed]
    pub async fn find_record(
        &self,
        tenant: TenantId,
        id: RecordId,
    ) -> Result<Option<Record>, Problem> {
        match self.record(tenant, id, Consistency::Linearizable).await {
            Ok((record, _)) => Ok(Some(record)),
            Err(problem) if problem.code() == Code::NotFound => Ok(None),
            Err(problem) => Err(problem),
        }
    }

    /// Reads a record; 404 if there is none.
    #[boxed]
    pub async fn record(
        &self,
        tenant: TenantId,
        id: RecordId,
        consistency: Consistency,
    ) -> Result<(Record, Served), Problem> {
        let fetched = self.fetch_with(reads::record(tenant, id), consistency).await?;
        Ok((fetched.value, fetched.served))
    }

    /// Answers `GET` for one record.
    pub async fn get_record<R: Resource>(
        &self,
        tenant: TenantId,
        key: RecordKey,
        consistency: Consistency,
        conditions: &Conditions,
    ) -> HttpResult {
        let (record, served) = self.record(tenant, RecordId::of::<R>(key), consistency).await?;
        let shown = record.value::<R>().map_err(internal)?.show(record.version().into());
        conditions.select((Extension(served), Json(shown)).into_response(), record.version)
    }

    /// Answers `GET` for a collection, or for its records with an index entry.
    pub async fn list_records<R: Resource>(
        &self,
        tenant: TenantId,
        index: Option<IndexEntry>,
        page: Read<Page>,
    ) -> HttpResult {
        let show =
            |_, record: Record| Some(record.value::<R>().ok()?.show(record.version().into()));
        self.record_page(tenant, (Some(R::NAME), index), page, show).await
    }

    /// All records of a collection, or those with an index entry, for clients that sort and count them. More than
    /// 10,000 are refused.
    pub async fn all_records<C: records::Collection>(
        &self,
        tenant: TenantId,
        index: Option<IndexEntry>,
    ) -> Result<Vec<(C, records::RecordVersion)>, Problem> {
        const MAX: u64 = 10_000;
        let mut all = Vec::new();
        let mut after = None;
        while (all.len() as u64) < MAX {
            let query = records::Query {
                collection: Some(RecordKey::constant(C::NAME)),
                index: index.clone(),
                after: after.take(),
                limit: PAGE_LIMIT_MAX.min(MAX as usize - all.len()) as u32,
                ascending: true,
            };
            let page = self.fetch(reads::records(tenant, query)).await?.value;
            for (id, record) in page.records {
                all.push((record.value().map_err(internal)?, record.version()));
                after = Some(id);
            }
            if !page.has_more {
                return Ok(all);
            }
        }
        Err(Problem::too_large(MAX, MAX + 1).detail(format!("more than {MAX} {}", C::NAME)))
    }

    /// Answers `PUT`: creates or replaces a record.
    pub async fn put_record<R: Resource, const SCOPE: u8>(
        &self,
        caller: &Caller<SCOPE>,
        value: R,
        conditions: &Conditions,
        request: &IdempotentWrite,
    ) -> HttpResult {
        let checks = self.checks(caller.tenant, RecordId::of::<R>(value.key()), conditions).await?;
        let writes = vec![Write::put(&value).map_err(internal)?];
        let written = self.transact(caller, checks, writes, request).await?;
        let Reply::Transacted(versions) = &written.reply else { return Err(internal(())) };
        let version = *versions.first().ok_or_else(|| internal(()))?;
        Ok(tagged(written.respond(StatusCode::OK, &value.show(version.into())), version.version))
    }

    /// Answers `DELETE`.
    pub async fn delete_record<const SCOPE: u8>(
        &self,
        caller: &Caller<SCOPE>,
        id: RecordId,
        conditions: &Conditions,
        request: &IdempotentWrite,
    ) -> HttpResult {
        let mut checks = vec![(id.clone(), Check::Exists)];
        checks.extend(self.checks(caller.tenant, id.clone(), conditions).await?);
        let deleted = api::records::DeletedRecord { id: id.key.to_string(), deleted: true };
        let written = self.transact(caller, checks, vec![Write::Delete(id)], request).await?;
        Ok(written.respond(StatusCode::OK, &deleted))
    }

    /// The charge for some writes of a caller, and its concurrency slot. No limit refuses a deletion.
    pub(crate) fn admission_of<const SCOPE: u8>(
        &self,
        caller: &Caller<SCOPE>,
        writes: &[Write],
        units: u64,
    ) -> Result<(Admission, Option<SlotGuard>), Problem> {
        if writes.iter().any(|write| matches!(write, Write::Put { .. })) {
            self.check_disk(1)?;
        } else if writes.iter().any(|write| matches!(write, Write::Delete(_))) {
            return Ok((Admission::Free, None));
        }
        let (billing, held) = caller.billing(self);
        Ok((Admission::Request { billing, units }, held))
    }

    /// Proposes a transaction that counts as one request of the caller, unless it only deletes.
    pub async fn transact<const SCOPE: u8>(
        &self,
        caller: &Caller<SCOPE>,
        checks: Vec<(RecordId, Check)>,
        writes: Vec<Write>,
        request: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let (admission, _held) = self.admission_of(caller, &writes, 0)?;
        let command =
            Command::Transact(caller.tenant, Box::new(Transaction { checks, admission, writes }));
        self.propose(caller.tenant, command, request, None, StatusCode::OK).await?.written()
    }

    /// `If-Match` and `If-None-Match` as checks of a transaction.
    #[boxed]
    pub async fn checks(
        &self,
        tenant: TenantId,
        id: RecordId,
        conditions: &Conditions,
    ) -> Result<Vec<(RecordId, Check)>, Problem> {
        let now =
            async { Ok(self.find_record(tenant, id.clone()).await?.map(|record| record.version)) };
        let exists = conditions.needs_resource().then_some(Check::Exists);
        let check = conditions.bind(now).await?.map(Check::Version).or(exists);
        Ok(check.map(|check| (id, check)).into_iter().collect())
    }

    /// The records of a page of a list, and the cursor of the next page.
    #[boxed]
    pub async fn read_page(
        &self,
        tenant: TenantId,
        selection: (Option<&'static str>, Option<IndexEntry>),
        page: Read<Page>,
    ) -> Result<(Vec<(RecordId, Record)>, Option<String>, Served), Problem> {
        self.read_page_without(tenant, selection, page, None).await
    }

    /// Like [`Self::read_page`], for a list in which the caller may not see some records.
    #[boxed]
    pub async fn read_page_without(
        &self,
        tenant: TenantId,
        selection: (Option<&'static str>, Option<IndexEntry>),
        page: Read<Page>,
        is_hidden: Option<IsHidden<'_>>,
    ) -> Result<(Vec<(RecordId, Record)>, Option<String>, Served), Problem> {
        let (collection, index) = selection;
        let Read { query: page, consistency } = page;
        let cursors = self.cursors()?;
        let scope = tenant.to_string();
        let list = collection.unwrap_or_default();
        let query = records::Query {
            collection: collection.map(RecordKey::constant),
            index,
            after: page.after(&cursors, &scope, list)?.and_then(|id| codec::decode_key(&id).ok()),
            limit: page.limit as u32,
            ascending: page.order == Order::Ascending,
        };
        let Fetched { value: records::Page { records, has_more }, served, .. } = match is_hidden {
            Some(is_hidden) => self.read_visible(tenant, query, consistency, is_hidden).await?,
            None => self.fetch_with(reads::records(tenant, query), consistency).await?,
        };
        let last =
            records.last().filter(|_| has_more).and_then(|(id, _)| codec::encode_key(id).ok());
        let next = last.map(|id| page.next(&cursors, &scope, list, &id));
        Ok((records, next, served))
    }

    /// Reads past all hidden records, so that neither the length of the page nor `has_more` depends on them.
    async fn read_visible(
        &self,
        tenant: TenantId,
        mut query: records::Query,
        consistency: Consistency,
        is_hidden: IsHidden<'_>,
    ) -> Result<Fetched<records::Page>, Problem> {
        let limit = query.limit as usize;
        let mut visible = Vec::new();
        query.limit += 1;
        loop {
            let mut fetched =
                self.fetch_with(reads::records(tenant, query.clone()), consistency).await?;
            let read = std::mem::take(&mut fetched.value.records);
            query.after = read.last().map(|(id, _)| id.clone());
            query.limit = PAGE_LIMIT_MAX as u32;
            visible.extend(read.into_iter().filter(|(_, record)| !is_hidden(record)));
            let has_more = visible.len() > limit;
            if has_more || !fetched.value.has_more {
                visible.truncate(limit);
                fetched.value = records::Page { records: visible, has_more };
                return Ok(fetched);
            }
        }
    }

    /// Answers `GET` for a list whose items `show` makes from the records.
    pub async fn record_page<T: Serialize>(
        &self,
        tenant: TenantId,
        selection: (Option<&'static str>, Option<IndexEntry>),
        page: Read<Page>,
        show: impl Fn(RecordId, Record) -> Option<T>,
    ) -> HttpResult {
        let (records, next, served) = self.read_page(tenant, selection, page).await?;
        let shown = records.into_iter().map(|(id, record)| show(id, record));
        let shown = shown.collect::<Option<_>>().ok_or(Code::Internal)?;
        Ok((Extension(served), Json(List::new(shown, next))).into_response())
    }
}
