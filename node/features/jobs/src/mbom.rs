//! `/v1/mbom`: signed manifests of approved batches. The key of a tenant is derived from the cluster's secret, so it
//! is the same on every node.

use api::files::Unread;
use api::mbom::MbomUnread;
use axum::http::StatusCode;
use base::shares::compute;
use ed25519_dalek::{Signer as _, SigningKey};
use protocol::audit::key_id;
use protocol::jobs::JOB_DOCUMENTS_MAX;
use protocol::usage::Command;
use protocol::{Digest, Name, Reply, TenantId};
use web::app::{App, CommittedWrite};
use web::auth::{ANY, Caller, SCAN};
use web::boxed;
use web::error::{Code, HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};

use crate::jobs::submission::unread_parts;

/// Characters of an id, a reason or the name of a model.
const TEXT_MAX: usize = 400;
const REASONS_MAX: usize = 256;
/// Fields of results that a manifest leaves out. They are accepted, so that a client can send what it got.
const LEFT_OUT: [&str; 10] = [
    "action",
    "decided_by",
    "signals",
    "confidence",
    "spans",
    "engine",
    "cached",
    "status",
    "attempt",
    "note",
];

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::WRITE)
        .with(handler!(key), Guards::READ.while_suspended())
}

/// Body of `POST /v1/mbom`.
#[derive(Debug)]
pub struct Approve {
    approved_by: Name,
    batch_id: Option<Name>,
    pub results: Vec<api::mbom::MbomResult>,
}

request_schemas!(Approve = "CreateMbom");

impl FromShape for Approve {
    const BODY_BYTES_MAX: usize = 16 << 20;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        Self::read(object, 1)
    }
}

impl Approve {
    /// Reads a body with at least so many results.
    pub fn read(object: &mut Object<'_, '_>, results_min: usize) -> Option<Self> {
        let approved_by = object.required("approved_by", |by| by.parsed(Name::parse));
        let batch_id = object.optional("batch_id", |id| id.parsed(Name::parse));
        let results = object.required("results", |results| {
            let lengths = results_min..=JOB_DOCUMENTS_MAX as usize;
            results.excess_is_413().list(lengths, |one| one.named("ApprovedResult").object(result))
        });
        Some(Self { approved_by: approved_by?, batch_id, results: results? })
    }
}

fn result(object: &mut Object<'_, '_>) -> Option<api::mbom::MbomResult> {
    let doc_id = object.required("doc_id", |id| id.text(1..=TEXT_MAX));
    let risk = object.required("risk", |risk| risk.integer(0..=100));
    let quarantine = object.required("quarantine", |flag| flag.boolean());
    let sha256 = object.optional("sha256", |hash| {
        let hash = hash.example("e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855");
        hash.parsed(|text| {
            Digest::parse(text).map(|_| text.to_owned()).or(Err("must be 64 lower-case hex digits"))
        })
    });
    let reasons =
        object.optional("reasons", |all| all.list(0..=REASONS_MAX, |one| one.text(1..=TEXT_MAX)));
    let model = object.optional("model", |model| model.text(1..=TEXT_MAX));
    let unread = object.optional("unread", |all| {
        unread_parts(all.about("The parts of the document that the verdict does not cover"))
    });
    for name in LEFT_OUT {
        object.optional(name, |value| value.about("Not part of the manifest").json());
    }
    let reasons = reasons.unwrap_or_default();
    let unread = unread.into_iter().flatten();
    Some(api::mbom::MbomResult {
        doc_id: doc_id?,
        sha256,
        risk: risk?,
        quarantine: quarantine?,
        reasons,
        model,
        unread: unread.map(|Unread { part, reason }| MbomUnread { part, reason }).collect(),
    })
}

/// Approve results and get their signed manifest
#[utoipa::path(post, path = "/v1/mbom", tag = "scan",
    operation_id = "mbom_create",
    responses((status = 200, description = "The manifest; skep keeps no copy", body = api::mbom::Mbom)))]
async fn create(app: App, caller: Caller<SCAN>, body: Json<Approve>) -> HttpResult {
    let (written, json) = body.value.run(&app, &caller, body.digests).await?;
    Ok(written.respond_written(StatusCode::OK, json))
}

impl Approve {
    /// Records the approval, and returns the JSON of its signed manifest.
    #[boxed]
    pub async fn run(
        self,
        app: &App,
        caller: &Caller<SCAN>,
        body: BodyDigests,
    ) -> Result<(CommittedWrite, Vec<u8>), Problem> {
        let write = caller.idempotent_write(body);
        let Approve { approved_by, batch_id, results } = self;
        let tenant = caller.tenant;
        let key = signing_key(app, caller.tenant)?;
        let (billing, _held) = caller.billing(app);
        let command = protocol::Command::Usage(tenant, Command::Approve { billing });
        let written =
            app.propose(tenant, command, &write, None, StatusCode::OK).await?.written()?;
        let Reply::Approved(at) = written.reply else { return Err(Problem::new(Code::Internal)) };
        let manifest = api::mbom::Mbom {
            mbom_id: String::new(),
            batch_id: batch_id.map(|id| id.to_string()).unwrap_or_default(),
            tenant_id: tenant.to_string(),
            approved_by: approved_by.to_string(),
            timestamp: at.to_string(),
            audit_index: written.index,
            summary: summary(&results),
            results,
            key_id: key_id(key.verifying_key().as_bytes()),
            signature: String::new(),
        };
        match compute(body.bytes as usize, move || sign(manifest, &key)).await {
            Ok(Ok(json)) => Ok((written, json)),
            Ok(Err(_)) | Err(_) => Err(Problem::new(Code::Internal)),
        }
    }
}

/// Adds the ids and the signature. They depend only on the other fields, so a repeated request gets the same.
fn sign(mut manifest: api::mbom::Mbom, key: &SigningKey) -> serde_json::Result<Vec<u8>> {
    let id = Digest::blake3(serde_json::to_vec(&manifest)?).to_string();
    manifest.mbom_id = format!("mbom_{}", &id[..32]);
    if manifest.batch_id.is_empty() {
        manifest.batch_id = format!("batch_{}", &id[32..]);
    }
    manifest.signature = format!("{:x}", key.sign(&manifest.signed()?));
    serde_json::to_vec(&manifest)
}

fn summary(results: &[api::mbom::MbomResult]) -> api::mbom::MbomSummary {
    let quarantined_count = results.iter().filter(|result| result.quarantine).count();
    api::mbom::MbomSummary {
        total_docs: results.len(),
        quarantined_count,
        allowed_count: results.len() - quarantined_count,
        max_risk: results.iter().map(|result| result.risk).max().unwrap_or(0),
    }
}

/// The public key that verifies the manifests of the tenant
#[utoipa::path(get, path = "/v1/mbom/key", tag = "scan",
    operation_id = "mbom_key",
    responses((status = 200, description = "The key; it never changes", body = api::mbom::MbomKey)))]
async fn key(app: App, caller: Caller<ANY>) -> Result<axum::Json<api::mbom::MbomKey>, Problem> {
    let public = signing_key(&app, caller.tenant)?.verifying_key().to_bytes();
    Ok(axum::Json(api::mbom::MbomKey {
        key_id: key_id(&public),
        algorithm: "ed25519".to_owned(),
        public_key: Digest(public).to_string(),
    }))
}

fn signing_key(app: &App, tenant: TenantId) -> Result<SigningKey, Problem> {
    Ok(SigningKey::from_bytes(&app.digest("mbom", &[&tenant.0.to_be_bytes()])?.0))
}
