//! Keeps computed responses as long as their Idempotency-Keys, so that a repeated extraction, search or question does
//! no work and gets the first response.
//!
//! A response is kept after its request was charged. If it is missing, because the node stopped in between or there
//! was no room, the repeated request computes it again and counts as a request without units. So it does if the response
//! quotes a document that is now hidden from its user. Every other caller gets 410 once a quoted document is deleted.
//! A plan with a price for requests bills the repetition only if there was no room or a document is hidden.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use base::grant::Grant;
use base::shares::Permit;
use bytes::Bytes;
use protocol::admission::{Demand, REPLY_COLLECTIONS};
use protocol::idempotency::RETENTION_MS;
use protocol::jobs::Blob;
use protocol::people::UserId;
use protocol::prices::Meter;
use protocol::records::timers::Timer;
use protocol::records::{Check, Collection, RecordId, RecordKey, Transaction, Write};
use protocol::{Digest, TenantId, Time};
use raft::boxed;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::admission::Admitted;
use crate::app::{App, CommittedWrite, refused};
use crate::auth::Caller;
use crate::error::{Code, HttpResult, Problem, internal};
use crate::grants::user_key;
use crate::json::BodyDigests;
use crate::query::Consistency;
use crate::quoted::Quoted;
use crate::served::IDEMPOTENT_REPLAYED;
use crate::sweep::{Sweep, deletion_of};

/// The record of a response. Its names are those of the first release, which kept only extracted pages.
#[derive(Serialize, Deserialize)]
pub(crate) struct KeptReply {
    key: RecordKey,
    /// `None` after a quoted document was deleted.
    #[serde(rename = "page")]
    body: Option<Blob>,
    expires_at: Time,
    /// A caller gets the response again only while it sees these documents.
    #[serde(default, skip_serializing_if = "Quoted::is_empty")]
    quoted: Quoted,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<UserId>,
    /// The record from which the response was made, such as an upload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source: Option<RecordId>,
    /// Earlier releases name no user, and the documents only for users.
    #[serde(default)]
    is_traced: bool,
}

impl Collection for KeptReply {
    const NAME: &'static str = "extractions";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 10_000_000;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }

    fn blobs(&self) -> Vec<Blob> {
        Vec::from_iter(self.body)
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.expires_at))
    }
}

/// A request whose response is computed once.
#[derive(Debug)]
pub struct IdempotentRequest<'a, const S: u8> {
    app: &'a App,
    caller: &'a Caller<S>,
    body: BodyDigests,
    demand: Demand,
    status: StatusCode,
    media_type: &'static str,
}

/// The next step of an admitted request.
#[derive(Debug)]
pub enum Step {
    Compute(ReplySlot),
    /// The outcome and the response body of the first request.
    Repeat(Box<CommittedWrite>, Bytes),
}

/// The place for the response of a request. It has no key if the response is not kept.
#[derive(Debug)]
pub struct ReplySlot {
    pub grant: Grant,
    /// The documents that the response quotes.
    pub quoted: Quoted,
    source: Option<RecordId>,
    user: Option<UserId>,
    key: Option<RecordKey>,
}

impl<'a, const S: u8> IdempotentRequest<'a, S> {
    /// A request without units or content, whose success is a 200 with JSON.
    pub fn new(app: &'a App, caller: &'a Caller<S>, body: BodyDigests) -> Self {
        let demand = Demand::default();
        Self { app, caller, body, demand, status: StatusCode::OK, media_type: "application/json" }
    }

    pub fn demand(self, demand: Demand) -> Self {
        Self { demand, ..self }
    }

    pub fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub fn media_type(self, media_type: &'static str) -> Self {
        Self { media_type, ..self }
    }

    /// Admits the request and runs `compute`, which charges it and returns its response. A [`RecordId`] in the
    /// extensions of the response names its source, with which the kept response is deleted.
    pub async fn respond<F: Future<Output = HttpResult>>(
        self,
        compute: impl FnOnce(Grant) -> F,
    ) -> HttpResult {
        let Self { app, status, media_type, .. } = self;
        let mut slot = match self.admit().await? {
            Step::Compute(slot) => slot,
            Step::Repeat(first, body) => {
                let mut response = first.respond_written(status, body.into());
                response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
                return Ok(response);
            }
        };
        let response = Box::pin(compute(slot.grant)).await?;
        if slot.key.is_none() || response.headers().contains_key(IDEMPOTENT_REPLAYED) {
            return Ok(response);
        }
        let (mut head, body) = response.into_parts();
        slot.quoted = head.extensions.remove().unwrap_or_default();
        slot.source = head.extensions.remove();
        let body = axum::body::to_bytes(body, usize::MAX).await.map_err(internal)?;
        slot.keep(app, body.clone()).await;
        Ok(Response::from_parts(head, Body::from(body)))
    }

    /// Admits the request, or finds its first response.
    pub async fn admit(self) -> Result<Step, Problem> {
        let Self { app, caller, body, demand, .. } = self;
        let tenant = caller.tenant;
        let key = reply_key(app, caller, "extraction", body)?;
        let takes_units = demand.units > 0;
        let write = caller.idempotent_write(body);
        let first = match caller.admit(app, &write, demand).await? {
            Admitted::Repeated(first) => first,
            Admitted::Work(grant) => {
                let has_room =
                    grant.room().check_reply().map_err(refused).and_then(|()| app.check_disk(1));
                return match has_room {
                    // Without the kept response, repeating the request would give its units for free.
                    Err(problem) if takes_units && key.is_some() => Err(problem),
                    _ => {
                        let key = key.filter(|_| has_room.is_ok());
                        Ok(Step::Compute(ReplySlot::new(grant, user_of(caller), key)))
                    }
                };
            }
        };
        let kept = match key {
            Some(key) => app.find::<KeptReply>(tenant, key).await?,
            None => None,
        };
        if let Some((kept, _)) = kept {
            let viewpoint = caller.viewpoint();
            if let Some(body) = kept.body
                && viewpoint.sees_all(app, &kept.quoted).await?
                && has_source(app, tenant, kept.source).await?
            {
                return Ok(Step::Repeat(first, app.system.blobs.of(tenant).get(body).await?));
            }
            if viewpoint.limited_to().is_none() {
                return Err(first_response_gone());
            }
        } else if caller.pays_for(Meter::Requests) {
            // The first request still runs, or its node has stopped. The tenant has paid for it already.
            let grant = app.grant(tenant, Demand::default()).await?;
            if grant.room().check_reply().is_ok() {
                return Ok(Step::Compute(ReplySlot::new(grant, None, None)));
            }
        }
        let (grant, _) = caller.admit_counted(app, Demand::default()).await?;
        Ok(Step::Compute(ReplySlot::new(grant, None, None)))
    }
}

#[boxed]
async fn has_source(app: &App, tenant: TenantId, id: Option<RecordId>) -> Result<bool, Problem> {
    let Some(id) = id else { return Ok(true) };
    match app.record(tenant, id, Consistency::Linearizable).await {
        Err(problem) if problem.code() == Code::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}

/// The 410 for a repeated request whose first response has content that was deleted since.
#[must_use]
pub fn first_response_gone() -> Problem {
    let detail = "the request was carried out, and its response had content that is deleted";
    Problem::new(Code::Gone).detail(detail).replayed(true)
}

/// Empties the kept responses whose documents or source are deleted, and deletes those of an erased user. An erasure
/// also deletes those whose sources are unknown.
#[boxed]
pub async fn sweep(sweep: &Sweep) -> Result<(), Problem> {
    let decide = |kept: KeptReply| {
        if sweep.erases(kept.user.as_ref()) || (sweep.erased.is_some() && !kept.is_traced) {
            return Ok(vec![deletion_of(&kept)]);
        }
        let is_missing = |id| sweep.group.view().records.get(sweep.tenant, id).is_none();
        if !sweep.is_gone(&kept.quoted.0) && !kept.source.as_ref().is_some_and(is_missing) {
            return Ok(Vec::new());
        }
        let quoted = Quoted::default();
        let emptied = KeptReply { body: None, quoted, source: None, is_traced: true, ..kept };
        Ok(vec![Write::put(&emptied).map_err(internal)?])
    };
    sweep.rewrite(None, |kept| std::future::ready(decide(kept))).await
}

fn user_of<const S: u8>(caller: &Caller<S>) -> Option<UserId> {
    caller.user().map(|user| user.id.clone())
}

/// The key of a record that a repeated request finds again; `None` without an Idempotency-Key. Each user has keys of
/// its own, because the same request gives each of them another response.
pub fn reply_key<const S: u8>(
    app: &App,
    caller: &Caller<S>,
    purpose: &str,
    body: BodyDigests,
) -> Result<Option<RecordKey>, Problem> {
    let Some(key) = caller.idempotency_key.get() else { return Ok(None) };
    let Some(parsed) = body.parsed else { return Ok(None) };
    Ok(Some(own_key(caller, app.digest(purpose, &[key.as_bytes(), &parsed])?)))
}

fn own_key<const S: u8>(caller: &Caller<S>, digest: Digest) -> RecordKey {
    let shared = RecordKey::of_id(digest);
    caller.user().map(|user| user_key(&user.id, shared.as_str())).unwrap_or(shared)
}

/// A response that its caller reads again by a name, for as long as one to a repeated request. Each user has its own.
#[derive(Debug)]
pub struct NamedReply<'a> {
    app: &'a App,
    tenant: TenantId,
    user: Option<UserId>,
    key: RecordKey,
}

/// The content of a [`NamedReply`].
#[derive(Debug)]
pub struct Kept {
    pub body: Bytes,
    pub kept_at: Time,
    _memory: Option<Permit>,
}

impl<'a> NamedReply<'a> {
    pub fn new<const S: u8>(
        app: &'a App,
        caller: &Caller<S>,
        purpose: &str,
        name: &str,
    ) -> Result<Self, Problem> {
        let key = own_key(caller, app.digest(purpose, &[name.as_bytes()])?);
        Ok(Self { app, tenant: caller.tenant, user: user_of(caller), key })
    }

    /// Keeps a body if there is room for it. Its request is already charged, so nothing here refuses that.
    pub async fn keep(self, body: Bytes) {
        let Self { app, tenant, user, key } = self;
        let Ok(grant) = app.grant(tenant, Demand::default()).await else { return };
        if grant.room().check_reply().is_ok() && app.check_disk(body.len() as u64).is_ok() {
            ReplySlot::new(grant, user, Some(key)).keep(app, body).await;
        }
    }

    pub async fn read(self) -> Result<Option<Kept>, Problem> {
        let Self { app, tenant, key, .. } = self;
        let Some((kept, _)) = app.find::<KeptReply>(tenant, key).await? else { return Ok(None) };
        let Some(body) = kept.body else { return Ok(None) };
        let memory = crate::memory::for_read(tenant, body.bytes as usize).await?;
        let body = app.system.blobs.of(tenant).get(body).await?;
        let kept_at = Time(kept.expires_at.0.saturating_sub(RETENTION_MS));
        Ok(Some(Kept { body, kept_at, _memory: memory }))
    }
}

impl ReplySlot {
    fn new(grant: Grant, user: Option<UserId>, key: Option<RecordKey>) -> Self {
        Self { grant, quoted: Quoted::default(), source: None, user, key }
    }

    /// A failure is only logged, because the request is already charged.
    #[boxed]
    pub async fn keep(self, app: &App, body: Bytes) {
        debug_assert!(REPLY_COLLECTIONS.contains(&KeptReply::NAME));
        let Self { grant, quoted, source, user, key: Some(key) } = self else { return };
        let tenant = grant.tenant();
        let kept = async {
            let body = Some(app.system.blobs.put(grant, body).await?);
            let expires_at = base::clock::now().plus_ms(RETENTION_MS);
            let mut checks = quoted.checks(user.as_ref());
            checks.extend(source.clone().map(|id| (id, Check::Exists)));
            let kept = KeptReply { key, body, expires_at, quoted, user, source, is_traced: true };
            let writes = vec![Write::put(&kept).map_err(internal)?];
            let transaction = Transaction { checks, writes, ..Transaction::default() };
            app.propose_transaction(tenant, transaction).await?.written()
        };
        if let Err(problem) = kept.await {
            warn!(%tenant, code = ?problem.code(), "response not kept for a repeated request");
        }
    }
}
