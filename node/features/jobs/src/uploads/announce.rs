//! `POST /v1/uploads`: creates the records of files and signs their URLs.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::{Method, StatusCode};
use futures::{StreamExt as _, TryStreamExt as _};
use protocol::id::FileId;
use protocol::records::{
    self, Admission, Check, Collection as _, RecordId, RecordKey, Transaction, Write,
};
use protocol::{Command, Digest, JobId, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::admission::{Admitted, storing};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::error::{Code, HttpResult, Problem};
use web::grants::Viewpoint;
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Json, Object, request_schemas};
use web::reads;
use web::signed::Origin;

use super::SIGNED;
use super::changes::Changes;
use super::content::unreachable_bucket;
use super::file::{Content, FILES_MAX, File, by_hash};
use crate::uploads::Uploads;

/// Largest file whose size is not announced.
const UNSIZED_BYTES_MAX: u64 = 64 << 20;
/// Largest file.
pub(super) const BYTES_MAX: u64 = 1 << 30;
pub(super) const NAME_CHARACTERS_MAX: usize = 255;
const LOOKUPS_AT_ONCE: usize = 16;
/// Most parts of earlier files that one upload shares, because their hashes go into the log.
const SHARED_PARTS_MAX: usize = 2_000;
/// The least size of the record of a file.
const RECORD_BYTES: u64 = 128;
const MINUTE_MS: u64 = 60_000;

/// Body of `POST /v1/uploads`. Each list is empty or has an entry for each file.
#[derive(Debug)]
pub(super) struct Announcement {
    count: usize,
    names: Vec<String>,
    sizes: Vec<u64>,
    hashes: Vec<Digest>,
    ttl_minutes: u64,
}

request_schemas!(Announcement = "CreateUpload");

impl FromShape for Announcement {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let count = object.required("file_count", |count| count.integer(1..=FILES_MAX as u32));
        let names = object.optional("file_names", |names| {
            let names = names.about("The extension tells text, HTML, CSV and JSON Lines apart");
            names.list(1..=FILES_MAX, |name| name.text(1..=NAME_CHARACTERS_MAX))
        });
        let sizes = object.optional("sizes", |sizes| {
            let sizes = sizes.about("Bytes of each file; without them a file has up to 64 MiB");
            sizes.list(1..=FILES_MAX, |size| size.integer(0..=BYTES_MAX))
        });
        const EXAMPLE: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        let hex = |text: &str| {
            Digest::parse(&text.to_ascii_lowercase()).map_err(|_| "must be 64 hex digits")
        };
        let hashes = object.optional("sha256", |hashes| {
            hashes.list(1..=FILES_MAX, |hash| hash.example(EXAMPLE).parsed(hex))
        });
        let ttl = object.optional("ttl_minutes", |ttl| {
            ttl.about("Life of the URLs; 15 if absent").integer(5..=60)
        });
        let names = names.unwrap_or_default();
        let sizes = sizes.unwrap_or_default();
        let hashes = hashes.unwrap_or_default();
        let count = count? as usize;
        for (list, length) in
            [("file_names", names.len()), ("sizes", sizes.len()), ("sha256", hashes.len())]
        {
            if length != 0 && length != count {
                object.mistake(list, "must have one entry for each file");
            }
        }
        Some(Self { count, names, sizes, hashes, ttl_minutes: ttl.unwrap_or(15) })
    }
}

/// The part of the response that a repeated request cannot compute again.
#[derive(Serialize, Deserialize)]
struct Decided {
    job: JobId,
    at: Time,
    exists: Vec<bool>,
}

impl Decided {
    /// The ids of the files follow that of the job, whose last bits are random.
    fn file(&self, number: usize) -> FileId {
        FileId(self.job.0 + 1 + number as u128)
    }

    /// The entry of the request is the last one, so that all files exist when it is acknowledged or replayed.
    async fn commit(
        &self,
        app: &App,
        caller: &Caller<DOCUMENTS_WRITE>,
        changes: Changes,
        write: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let Changes { main, others, .. } = changes;
        let tenant = caller.tenant;
        let early = self.exists.len() - main.writes.len();
        Changes::propose(app, tenant, others).await?;
        let (billing, _held) = caller.billing(app);
        let admission = Admission::Request { billing, units: 0 };
        let command = Command::Transact(tenant, Box::new(Transaction { admission, ..main }));
        let kept = serde_json::to_string(self).map_err(|_| Code::Internal)?;
        let written =
            app.propose(tenant, command, write, Some(&kept), StatusCode::OK).await?.written();
        if early > 0 && !written.as_ref().is_ok_and(|written| written.replayed.is_none()) {
            let writes =
                (0..early).map(|number| Write::Delete(File::record(self.file(number)))).collect();
            let deletion = Transaction { writes, ..Transaction::default() };
            // These files have no URL. If they cannot be deleted now, they expire.
            let _ = Changes::propose(app, tenant, vec![deletion]).await;
        }
        written
    }
}

/// Announce files, and get a URL for the content of each
#[utoipa::path(post, path = "/v1/uploads", tag = "uploads",
    operation_id = "uploads_create",
    responses((status = 200, description = "The URLs, in the order of the files", body = api::uploads::Upload)))]
pub(super) async fn announce(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    origin: Origin,
    body: Json<Announcement>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let tenant = caller.tenant;
    caller.check_size(0, body.value.sizes.iter().copied().max().unwrap_or_default())?;
    let demand = storing(body.value.count as u64 * RECORD_BYTES);
    let (written, upload) = match caller.admit(&app, &write, demand).await? {
        Admitted::Repeated(first) => (*first, None),
        Admitted::Work(_) => {
            let (decided, changes) = body.value.decide(&app, &caller).await?;
            let upload = body.value.urls(&app, &origin, tenant, &decided).await?;
            (decided.commit(&app, &caller, changes, &write).await?, Some(upload))
        }
    };
    let upload = if let Some(Some(sealed)) = &written.replayed {
        let first =
            serde_json::from_str(&app.unseal(&write, sealed)?).map_err(|_| Code::Internal)?;
        body.value.urls(&app, &origin, tenant, &first).await?
    } else {
        upload.ok_or(Code::Internal)?
    };
    Ok(written.respond(StatusCode::OK, &upload))
}

/// The announced size and hash of one file.
struct Expected {
    size: Option<u64>,
    sha256: Option<Digest>,
}

impl Announcement {
    fn expected(&self, number: usize) -> Expected {
        Expected { size: self.sizes.get(number).copied(), sha256: self.hashes.get(number).copied() }
    }

    async fn decide(
        &self,
        app: &App,
        caller: &Caller<DOCUMENTS_WRITE>,
    ) -> Result<(Decided, Changes), Problem> {
        let viewpoint = caller.viewpoint();
        let lookups = (0..self.count).map(|number| earlier(app, &viewpoint, self.expected(number)));
        let found: Vec<_> =
            futures::stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).try_collect().await?;
        let job = JobId(base::clock::new_id().as_u128());
        let mut decided = Decided { job, at: base::clock::now(), exists: Vec::new() };
        let of_plan =
            caller.key().and_then(|key| key.tenant.limits().max_bytes).unwrap_or(u64::MAX);
        let mut changes = Changes::default();
        let mut shared = 0;
        for (number, found) in found.into_iter().enumerate() {
            let Expected { size, sha256 } = self.expected(number);
            let id = File::record(decided.file(number)).key;
            shared += found.as_ref().map_or(0, |(_, content)| content.parts.len());
            // Garbage collection walks over the records in the order of their ids, so it meets one of the two.
            let (holder, content) =
                found.filter(|(holder, _)| shared <= SHARED_PARTS_MAX && holder.key < id).unzip();
            decided.exists.push(content.is_some());
            let file = File {
                id,
                job: job.to_string(),
                name: self.names.get(number).cloned(),
                size,
                sha256,
                bytes_max: size.unwrap_or(UNSIZED_BYTES_MAX).min(of_plan),
                content,
                is_complete: false,
                announced_at: decided.at,
                user: viewpoint.user_id(),
            };
            changes.put(&file, holder.map(|id| (id, Check::Exists)))?;
        }
        Ok((decided, changes))
    }

    async fn urls(
        &self,
        app: &App,
        origin: &Origin,
        tenant: TenantId,
        decided: &Decided,
    ) -> Result<api::uploads::Upload, Problem> {
        let bucket = app.feature::<Uploads>()?.bucket().await?;
        let until = decided.at.plus_ms(self.ttl_minutes * MINUTE_MS);
        let left = Duration::from_secs(until.ms_since(base::clock::now()).div_ceil(1000).max(1));
        let mut upload_urls = Vec::new();
        for (number, &exists) in decided.exists.iter().enumerate() {
            let id = decided.file(number);
            let file_id = id.to_string();
            let (upload_url, headers) = if let Some(bucket) = &bucket {
                let url = bucket.url((tenant, id), self.expected(number).sha256, left);
                url.await.map_err(unreachable_bucket)?
            } else {
                let path = SIGNED.replace("{id}", &file_id);
                (origin.sign(app, &Method::PUT, &path, tenant, until)?, BTreeMap::new())
            };
            upload_urls.push(api::uploads::UploadUrl {
                file_id,
                upload_url,
                headers,
                expires_at: until.to_string(),
                exists,
            });
        }
        Ok(api::uploads::Upload {
            job_id: decided.job.to_string(),
            upload_urls,
            expires_in_seconds: self.ttl_minutes * 60,
        })
    }
}

/// The latest file with this size and hash that the caller reaches, unless it is about to expire.
async fn earlier(
    app: &App,
    viewpoint: &Viewpoint,
    Expected { size, sha256 }: Expected,
) -> Result<Option<(RecordId, Content)>, Problem> {
    let Some(sha256) = sha256 else { return Ok(None) };
    let collection = Some(RecordKey::constant(File::NAME));
    let index = Some(by_hash(viewpoint.limited_to(), sha256));
    let query = records::Query { collection, index, after: None, limit: 1, ascending: false };
    let mut page = app.fetch(reads::records(viewpoint.tenant, query)).await?.value;
    let Some((id, record)) = page.records.pop() else { return Ok(None) };
    let file: File = record.value().map_err(|_| Code::Internal)?;
    let lasts = file.expires_at() > base::clock::now().plus_ms(MINUTE_MS);
    let fits = |content: &Content| lasts && size.is_none_or(|size| size == content.size);
    Ok(file.content.filter(fits).map(|content| (id, content)))
}
