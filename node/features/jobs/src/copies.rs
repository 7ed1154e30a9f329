//! The jobs of a run have copies of the documents that the run stores, so they follow the grants of these documents.

use std::collections::BTreeMap;

use protocol::documents::Document;
use protocol::id::DocumentId;
use protocol::jobs::Blob;
use protocol::records::{Collection, IndexEntry, RecordKey, Write};
use protocol::versions::ProtocolRange;
use protocol::{JobId, TenantId};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::Caller;
use web::boxed;
use web::error::{Code, Problem};
use web::grants::Viewpoint;
use web::portable::{Kind, require};
use web::quoted::Quoted;

/// Connects the jobs of a run with the documents that it has stored. It stays as long as the run or one of the jobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copies {
    pub run: RecordKey,
    pub jobs: Vec<RecordKey>,
    /// [`Stored`] as JSON.
    pub documents: Option<Blob>,
    /// Whether the run has stored all that it will. Until then it is unknown which documents its jobs have.
    pub is_complete: bool,
}

impl Collection for Copies {
    const NAME: &'static str = "pipeline_copies";
    const IS_PERSONAL: bool = false;
    /// The limits on jobs bound their number.
    const RECORDS_MAX: u64 = u64::MAX;

    fn key(&self) -> RecordKey {
        self.run.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        self.jobs.iter().cloned().map(of_job).collect()
    }

    fn blobs(&self) -> Vec<Blob> {
        Vec::from_iter(self.documents)
    }
}

/// Keeps the runs of schedules from storing an erased document again.
#[derive(Debug, Serialize, Deserialize)]
pub struct ErasedSource {
    /// That of its [`protocol::documents::ExternalId`].
    pub key: RecordKey,
    pub document: String,
}

impl Collection for ErasedSource {
    const NAME: &'static str = "erased_sources";
    const IS_PERSONAL: bool = true;
    /// No limit may refuse an erasure.
    const RECORDS_MAX: u64 = u64::MAX;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }
}

impl ErasedSource {
    /// The write for a document that is being erased, if it has an external id.
    pub fn mark(document: &Document, protocol: u16) -> serde_json::Result<Option<Write>> {
        let external = document.external_record().filter(|_| protocol >= ProtocolRange::TEAMS);
        external
            .map(|id| Write::put(&Self { key: id.key, document: document.id.to_string() }))
            .transpose()
    }

    #[must_use]
    pub fn portable() -> Kind {
        Kind::new(|source: &mut Self, import| {
            import.app.check_protocol(ProtocolRange::TEAMS)?;
            require(DocumentId::parse(&source.document).is_ok(), "document")
        })
    }
}

fn of_job(value: RecordKey) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("of_job"), value }
}

/// The documents that a run has stored: for each id, the key of its [`protocol::documents::ExternalId`].
pub type Stored = BTreeMap<String, RecordKey>;

#[boxed]
pub async fn stored(app: &App, tenant: TenantId, blob: Option<Blob>) -> Result<Stored, Problem> {
    let Some(blob) = blob else { return Ok(Stored::new()) };
    Ok(app.system.blobs.of(tenant).json(blob).await?)
}

/// 403 if the texts and results of a job may be those of a document that the caller does not see.
pub async fn check_read<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    job: JobId,
) -> Result<(), Problem> {
    if may_read(app, &caller.viewpoint(), job).await? {
        return Ok(());
    }
    let detail =
        "this job of a pipeline has documents that are restricted, deleted or not stored yet";
    Err(Problem::new(Code::ScopeMissing).detail(detail))
}

/// Whether the caller sees all documents of which a job has copies.
#[boxed]
pub async fn may_read(app: &App, viewpoint: &Viewpoint, job: JobId) -> Result<bool, Problem> {
    let Some(copies) = concerning(app, viewpoint, job).await? else { return Ok(true) };
    let documents = stored(app, viewpoint.tenant, copies.documents).await?;
    Ok(copies.is_complete
        && viewpoint.sees_all(app, &Quoted(documents.into_keys().collect())).await?)
}

/// 403 for a user who is no admin if the job belongs to a run, which that user could not have started.
pub async fn check_control<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    job: JobId,
) -> Result<(), Problem> {
    let viewpoint = caller.viewpoint();
    concerning(app, &viewpoint, job).await?.map_or(Ok(()), |_| viewpoint.check_unlimited())
}

/// The record of a job's run, unless the caller sees all data of the tenant.
#[boxed]
async fn concerning(
    app: &App,
    viewpoint: &Viewpoint,
    job: JobId,
) -> Result<Option<Copies>, Problem> {
    if viewpoint.limited_to().is_none() {
        return Ok(None);
    }
    let index = Some(of_job(RecordKey::of_id(job)));
    Ok(app.all_records(viewpoint.tenant, index).await?.pop().map(|(copies, _)| copies))
}
