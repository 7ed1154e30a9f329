//! Verifies the certificate of an erasure offline.

use std::path::Path;

use api::audit::{Trust, TrustedKey};
use api::erasures::{CERTIFICATE, COMPLETED, ErasureCertificate, ErasureReport};
use protocol::audit::key_id;
use protocol::erasure::{Order, Report, Work};
use protocol::{ClusterId, Digest, NodeId, TenantId, Time};
use serde_json::{Value, json};

use super::signature_of;

/// The longest file with a certificate.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// A defect of a certificate.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error("the erasure has no certificate: it is not completed, or the file is from a list")]
    Absent,
    #[error("certificate: {0}")]
    Malformed(serde_json::Error),
    #[error("certificate: a field or the list of nodes was changed")]
    Changed,
    #[error("certificate: the erasure around it states something else")]
    Contradicted,
    #[error("certificate: the signature of {0} is false")]
    Forged(String),
    #[error("certificate: is of another cluster")]
    OtherCluster,
    #[error(
        "certificate: the key of {0} is not trusted; use the keys from the time of the erasure"
    )]
    Untrusted(String),
    #[error("certificate: {got} of {wanted} trusted nodes have signed")]
    TooFew { got: usize, wanted: usize },
}

/// The content of a file if it is a certificate, or an erasure as the API returns it.
pub(super) fn read(path: &Path) -> Option<Value> {
    // A pipe can be read only once, and may be an export of the audit.
    let text =
        formats::text::read(Some(path).filter(|path| path.is_file())?, FILE_BYTES_MAX).ok()?;
    let value: Value = serde_json::from_str(&text.content).ok()?;
    ["certificate", "erasure_id"].iter().any(|name| value.get(name).is_some()).then_some(value)
}

/// The summary of a certificate that is whole.
pub(super) fn verify(file: &Value, trust: Option<&Trust>) -> Result<String, Fault> {
    let certificate = certificate_in(file)?;
    let subject = certificate.computed();
    let cluster = ClusterId::parse(&certificate.cluster_id).map_err(|_| Fault::Changed)?;
    let tenant = TenantId::parse(&certificate.tenant_id).map_err(|_| Fault::Changed)?;
    let is_whole = certificate.kind == CERTIFICATE && certificate.subject == subject.to_string();
    if !is_whole || certificate.nodes.is_empty() {
        return Err(Fault::Changed);
    }
    let order = Order { subject, tenant: Some(tenant), work: Work::Erase };
    for report in &certificate.nodes {
        if is_signed(report, cluster, &order) != Some(true) {
            return Err(Fault::Forged(report.node.clone()));
        }
    }
    let id = &certificate.erasure_id;
    let Some(trust) = trust else {
        return Ok(format!(
            "the certificate of {id} is whole; integrity only: without --trust the keys of its nodes were not checked"
        ));
    };
    check_keys(&certificate, trust)?;
    let signers = certificate.nodes.len();
    Ok(format!(
        "the certificate of {id} is whole, signed by {signers} of {} nodes",
        trust.nodes.len()
    ))
}

fn certificate_in(file: &Value) -> Result<ErasureCertificate, Fault> {
    let stated = file.get("certificate").unwrap_or(file);
    if stated.is_null() {
        return Err(Fault::Absent);
    }
    let certificate: ErasureCertificate =
        serde_json::from_value(stated.clone()).map_err(Fault::Malformed)?;
    // No signature would cover an added field.
    if json!(certificate) != *stated {
        return Err(Fault::Changed);
    }
    let around = json!({"id": certificate.erasure_id, "status": COMPLETED, "user": certificate.user,
        "documents": certificate.documents, "created_at": certificate.requested_at, "waiting_for": []});
    let agrees = |(name, value): (&String, &Value)| file[name] == *value;
    if file != stated && !around.as_object().into_iter().flatten().all(agrees) {
        return Err(Fault::Contradicted);
    }
    Ok(certificate)
}

/// Whether a report is signed with the key that it names; `None` if one of its fields has no valid form.
fn is_signed(shown: &ErasureReport, cluster: ClusterId, order: &Order) -> Option<bool> {
    let public = Digest::parse(&shown.public_key).ok()?.0;
    let at: jiff::Timestamp = shown.erased_at.parse().ok()?;
    let report = Report {
        node: NodeId::parse(&shown.node).ok()?,
        replica: None,
        at: Time(at.as_millisecond().try_into().ok()?),
        stores: shown.stores.clone(),
        key_id: key_id(&public),
        sig: signature_of(&shown.sig)?.to_vec(),
    };
    // The signature covers the stores as one text with commas.
    let is_exact = report.stores.iter().all(|store| !store.is_empty() && !store.contains(','))
        && report.at.to_string() == shown.erased_at
        && report.key_id == shown.key_id;
    Some(is_exact && report.is_signed(cluster, order, &public))
}

fn check_keys(certificate: &ErasureCertificate, trust: &Trust) -> Result<(), Fault> {
    if certificate.cluster_id != trust.cluster_id {
        return Err(Fault::OtherCluster);
    }
    let mut signers = std::collections::BTreeSet::new();
    for report in &certificate.nodes {
        let is_own =
            |key: &TrustedKey| key.node == report.node && key.public_key == report.public_key;
        if !trust.nodes.iter().any(is_own) {
            return Err(Fault::Untrusted(report.node.clone()));
        }
        signers.insert(&report.node);
    }
    // Otherwise one node could certify an erasure by itself.
    if signers.len() < trust.quorum {
        return Err(Fault::TooFew { got: signers.len(), wanted: trust.quorum });
    }
    Ok(())
}
