//! Checks one part of an export and stores it. The part is untrusted.
//!
//! Invariants: a record refers only to blobs that its part has brought, and it replaces no record. A part is one
//! transaction with the record of the progress, so it is stored once however often it is sent.

use std::collections::BTreeMap;

use api::portability::{ImportedPart, RECORDS, part_of};
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use axum::{Extension, Json};
use base::grant::Grant;
use base::shares::compute;
use blobs::BLOB_BYTES_MAX;
use futures::future::try_join_all;
use protocol::admission::{Demand, Upload};
use protocol::jobs::Blob;
use protocol::records::{
    Admission, Check, Collection, Content, Query, RECORD_BYTES_MAX, RecordId, RecordKey,
    Transaction, Write,
};
use protocol::{Command, Digest, TenantId};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::collections::Collections;
use web::error::{Code, HttpResult, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::BodyDigests;
use web::portable::{
    ContentCheck, ImportContext, ImportSteps, Parent, invalid, is_within, require,
};
use web::query::Consistency;
use web::reads::{self, JobRange};
use web::served::NotInLog;

use super::entries::{Entries, broken};
use super::line::Line;
use super::writer::PART_RECORDS_MAX;

/// Largest [`RECORDS`] of a part. Its transaction must fit into a message between nodes.
const LINE_BYTES_MAX: usize = 256 << 10;
/// Blobs are stored together until they reach this number or this size.
const BATCH_BLOBS: usize = 64;
const BATCH_BYTES: usize = 8 << 20;

/// Whether an import stores its part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Store,
    DryRun,
}

/// The export that a tenant is filled from. It stays, so that a repeated import changes nothing.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Progress {
    export: RecordKey,
    parts_done: u64,
}

impl Collection for Progress {
    const NAME: &'static str = "imports";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        RecordKey::constant("progress")
    }
}

/// The import of one part.
pub(super) struct Import<'a> {
    pub(super) app: &'a App,
    pub(super) tenant: TenantId,
    pub(super) request_bytes_max: Option<u64>,
    pub(super) mode: Mode,
}

/// The checked records of a part, before their blobs have arrived.
#[derive(Default)]
struct Plan {
    transaction: Transaction,
    /// The JSON of each record that the transaction creates.
    created: BTreeMap<RecordId, Vec<u8>>,
    arrived: Vec<Checked>,
    skipped: Vec<String>,
    bytes: u64,
}

/// A record whose blobs follow.
struct Checked {
    id: RecordId,
    blobs: Vec<Blob>,
    steps: ImportSteps,
}

impl Import<'_> {
    pub(super) async fn run(
        mut self,
        mut entries: Entries,
        write: impl FnOnce(BodyDigests) -> IdempotentWrite,
    ) -> HttpResult {
        let first = entries.next(LINE_BYTES_MAX).await?;
        let (export, part) = part_of(&first.path)
            .filter(|_| first.path.ends_with(RECORDS))
            .and_then(|(export, part)| Some((RecordKey::parse(export).ok()?, part)))
            .ok_or_else(|| broken("it does not begin with its records"))?;
        let (mut progress, version) = self.progress(export, part).await?;
        let is_repeated = part <= progress.parts_done;
        if is_repeated {
            self.mode = Mode::DryRun;
        }
        let Plan { mut transaction, mut arrived, skipped, bytes, .. } =
            self.plan(&first.content).await?;
        let demanded = if self.mode == Mode::Store { bytes } else { 0 };
        let grant = self.app.grant(self.tenant, Demand { bytes: demanded, ..Demand::default() });
        let grant = grant.await?;
        self.receive(&mut entries, &mut arrived, grant).await?;
        let write = write(entries.end().await?);
        let room = grant.room().stored.map(|stored| stored.limit.saturating_sub(stored.content));
        let imported = ImportedPart { parts_done: progress.parts_done, bytes, room, skipped };
        if self.mode == Mode::DryRun {
            return Ok((Extension(NotInLog), Json(imported)).into_response());
        }
        for record in arrived {
            if let Some(preparation) = record.steps.preparation {
                preparation.await?;
            }
        }
        progress.parts_done = part;
        transaction.replace(&progress, version).map_err(internal)?;
        // Like an upload, it counts for the stored bytes and not as a request.
        transaction.admission = Admission::Upload(Upload::First);
        let command = Command::Transact(self.tenant, Box::new(transaction));
        let proposed = self.app.propose(self.tenant, command, &write, None, StatusCode::OK).await?;
        Ok(proposed
            .written()?
            .respond(StatusCode::OK, &ImportedPart { parts_done: part, ..imported }))
    }

    /// The progress and the version of its record; 409 if the tenant cannot take this part.
    async fn progress(&self, export: RecordKey, part: u64) -> Result<(Progress, u64), Problem> {
        let new = Progress { export: export.clone(), parts_done: 0 };
        let found = self.app.find::<Progress>(self.tenant, new.key()).await?;
        if found.is_none() && part == 1 {
            self.check_empty().await?;
        }
        let (progress, version) = found.unwrap_or((new, 0));
        if progress.export != export {
            return Err(conflict("the tenant is not empty: it has another export".to_owned()));
        }
        let next = progress.parts_done + 1;
        if self.mode == Mode::Store && part > next {
            return Err(conflict(format!("the next part is {next}, not {part}")));
        }
        Ok((progress, version))
    }

    async fn check_empty(&self) -> Result<(), Problem> {
        let tenant = self.tenant;
        let has = |name: &str| conflict(format!("the tenant is not empty: it has {name}"));
        for kind in self.app.feature::<Collections>()?.portable() {
            let collection = Some(RecordKey::constant(kind.name));
            let query = Query { collection, index: None, after: None, limit: 1, ascending: true };
            if !self.app.fetch(reads::records(tenant, query)).await?.value.records.is_empty() {
                return Err(has(kind.name));
            }
        }
        let jobs = reads::jobs(JobRange { tenant, after: None, limit: 1, ascending: true });
        if self.app.fetch(jobs).await?.value.is_empty() { Ok(()) } else { Err(has("jobs")) }
    }

    async fn plan(&self, lines: &[u8]) -> Result<Plan, Problem> {
        let lines: Result<Vec<Line>, _> =
            serde_json::Deserializer::from_slice(lines).into_iter().collect();
        let lines =
            lines.map_err(|error| broken(&format!("line {} is no record", error.line())))?;
        if lines.len() > PART_RECORDS_MAX {
            return Err(Problem::too_large(PART_RECORDS_MAX as u64, lines.len() as u64).closing());
        }
        let mut plan = Plan::default();
        for line in lines {
            self.add(&line, &mut plan).await.map_err(|problem| of_record(&line.id(), problem))?;
        }
        Ok(plan)
    }

    async fn add(&self, line: &Line, plan: &mut Plan) -> Result<(), Problem> {
        let (write, mut steps) = self.checked(line)?;
        let id = line.id();
        let blobs = content_of(&write)?.1.blobs.clone();
        for url in std::mem::take(&mut steps.urls) {
            if self.app.check_url("/url", &url).await.is_err() {
                steps.skip = Some("this cluster may not or cannot call its URL");
            }
        }
        if let Some(reason) = steps.skip {
            plan.skipped.push(format!("{}/{}: {reason}", id.collection, id.key));
        } else {
            if let Some(parent) = steps.parent.take() {
                self.check_parent(parent, plan).await?;
            }
            for write in std::mem::take(&mut steps.derived).into_iter().chain([write]) {
                plan.create(write)?;
            }
            plan.transaction.writes.push(Write::Backdate(id.clone(), line.version()));
        }
        plan.arrived.push(Checked { id, blobs, steps });
        Ok(())
    }

    fn checked(&self, line: &Line) -> Result<(Write, ImportSteps), Problem> {
        let mut kinds = self.app.feature::<Collections>()?.portable();
        let kind = kinds.find(|kind| kind.name == line.collection.as_str());
        let kind = kind.ok_or_else(|| invalid("collection"))?;
        let stamp = line.version();
        require((1..documents::NUMBER_MAX).contains(&stamp.version), "version")?;
        require(is_within(stamp.created_at.max(stamp.updated_at), 0), "updated_at")?;
        let mut import = ImportContext {
            app: self.app,
            tenant: self.tenant,
            key: &line.key,
            request_bytes_max: self.request_bytes_max,
            steps: ImportSteps::default(),
        };
        Ok((kind.import(&line.value, &mut import)?, import.steps))
    }

    async fn check_parent(
        &self,
        Parent { id, fits }: Parent,
        plan: &mut Plan,
    ) -> Result<(), Problem> {
        let field = id.collection.to_string();
        let unfit = || invalid(&field).detail(format!("it needs an earlier record of {field}"));
        if let Some(json) = plan.created.get(&id) {
            return if fits(json) { Ok(()) } else { Err(unfit()) };
        }
        match self.app.record(self.tenant, id.clone(), Consistency::Linearizable).await {
            Ok((record, _)) if fits(&record.content.body) => {
                plan.transaction.checks.push((id, Check::Unchanged(record.version)));
                Ok(())
            }
            Err(problem) if problem.code() != Code::NotFound => Err(problem),
            // It may be in an earlier part, which a dry run has not stored.
            Ok(_) | Err(_) if self.mode == Mode::DryRun => Ok(()),
            Ok(_) | Err(_) => Err(unfit()),
        }
    }

    /// Reads the blobs of all records in their order, checks them and stores them.
    async fn receive(
        &self,
        entries: &mut Entries,
        arrived: &mut [Checked],
        grant: Grant,
    ) -> Result<(), Problem> {
        let mut batch = Vec::new();
        for Checked { id, blobs, steps } in arrived {
            for (place, &blob) in blobs.iter().enumerate() {
                let content = entries.next(BLOB_BYTES_MAX).await?.content;
                let checked = check_blob(blob, content.clone(), place, steps.content.take()).await;
                steps.content = checked.map_err(|problem| of_record(id, problem))?;
                if self.mode == Mode::Store && steps.skip.is_none() {
                    batch.push(content);
                }
                let bytes: usize = batch.iter().map(Bytes::len).sum();
                if batch.len() == BATCH_BLOBS || bytes >= BATCH_BYTES {
                    self.store(std::mem::take(&mut batch), grant).await?;
                }
            }
        }
        self.store(batch, grant).await
    }

    async fn store(&self, batch: Vec<Bytes>, grant: Grant) -> Result<(), Problem> {
        let blobs = &self.app.system.blobs;
        try_join_all(batch.into_iter().map(|content| blobs.put(grant, content))).await?;
        Ok(())
    }
}

impl Plan {
    fn create(&mut self, write: Write) -> Result<(), Problem> {
        let (id, content) = content_of(&write)?;
        let size = content.body.len() as u64;
        if size > RECORD_BYTES_MAX as u64 {
            return Err(Problem::too_large(RECORD_BYTES_MAX as u64, size));
        }
        if self.created.insert(id.clone(), content.body.clone()).is_some() {
            return Err(invalid("key").detail(format!("it repeats a key of {}", id.collection)));
        }
        self.bytes += size + content.blobs.iter().map(|blob| blob.bytes).sum::<u64>();
        self.transaction.checks.push((id.clone(), Check::Absent));
        self.transaction.writes.push(write);
        Ok(())
    }
}

/// Refuses content that is not the blob or that fails the check. Returns the check for the next blob.
async fn check_blob(
    blob: Blob,
    content: Bytes,
    place: usize,
    mut check: Option<ContentCheck>,
) -> Result<Option<ContentCheck>, Problem> {
    let checked = compute(content.len(), move || {
        if blob != Blob::plain(Digest::blake3(&content), content.len() as u64) {
            return Err(invalid("blobs").detail("the part does not bring one of its blobs"));
        }
        check.as_mut().map_or(Ok(()), |check| check(place, &content))?;
        Ok(check)
    });
    checked.await.map_err(internal)?
}

fn content_of(write: &Write) -> Result<(&RecordId, &Content), Problem> {
    let Write::Put { id, content, .. } = write else { return Err(internal(())) };
    Ok((id, content))
}

/// Names the record that a problem is about.
fn of_record(id: &RecordId, problem: Problem) -> Problem {
    let detail = format!("{}/{}: {}", id.collection, id.key, problem.message());
    problem.detail(detail).closing()
}

fn conflict(detail: String) -> Problem {
    Problem::new(Code::Conflict).detail(detail).closing()
}
