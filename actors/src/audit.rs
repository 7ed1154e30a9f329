//! Audit of a node: writes records for refusals, reads and searches, which have no log entry of their own, and signs
//! the heads of audit chains.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::metrics::metrics;
use bytes::Bytes;
use ed25519_dalek::{Signer as _, SigningKey};
use protocol::audit::{CALLS_MAX, Call, CallWithResponse, Command, Head, Signature, Start, key_id};
use protocol::erasure::{Order, Report};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::versions::ProtocolRange;
use protocol::{ClusterId, GroupId, NodeId, Refusal, TenantId, codec, nodes};
use raft::{NodeHost, boxed};
use tokio::sync::Notify;
use tracing::{debug, warn};

use crate::remote::{Envelope, PeerTransport, ReplyFrame};
use crate::router::Router;

pub(crate) mod changes;
mod unmerged;

/// Envelope kind: a [`Head`], answered with a [`Signature`].
pub(crate) const KIND_SIGN: u16 = 5;
/// Envelope kind: a [`Head`] and the [`Start`] of a chain that was cut, answered with a [`Signature`].
pub(crate) const KIND_SIGN_FROM: u16 = 26;
/// Interval at which refusals and reads are written. They must be visible within a second.
const FLUSH_EVERY: Duration = Duration::from_millis(200);
/// Calls of a tenant that always get an audit record of their own between two flushes. Later ones are added to the
/// count of a similar call.
const SINGLE_MAX: usize = 16;
/// Tenants with pending calls. Calls of further tenants are counted only in the metrics.
const TENANTS_MAX: usize = 10_000;
/// Number of flushes between two writes of calls with unknown keys. Such calls cost the caller nothing, so they must
/// cost the cluster little.
const UNKNOWN_KEYS_EVERY: u32 = 20;
/// Client addresses with unknown keys that get an audit record of their own between two such writes.
const UNKNOWN_KEYS_MAX: usize = 8;
/// Tenants whose calls are written at the same time. An owner that does not answer delays only its own tenants.
const IN_FLIGHT_MAX: usize = 512;
/// Flushes of one tenant that may fail before its calls are dropped.
const FAILURES_MAX: u32 = 40;
/// Longest wait until a replica has applied the log entry whose chain head it signs.
const SIGN_WITHIN: Duration = Duration::from_secs(2);

/// Collects calls and writes them to the audit chains of their tenants. Clones share their state.
#[derive(Clone)]
pub struct Auditor {
    inner: Arc<Inner>,
}

struct Inner {
    host: Arc<NodeHost>,
    router: Router,
    reads_per_mille: u32,
    pending: Mutex<BTreeMap<TenantId, Pending>>,
    /// Tenants with a flush in progress. There is one flush per tenant at a time, so that its records stay in order.
    flying: Mutex<BTreeSet<TenantId>>,
    /// Signals the end of a flush.
    landed: Notify,
    unknown_keys: Mutex<Vec<CallWithResponse>>,
    unmerged: Mutex<unmerged::Queue>,
}

/// Requests of one tenant whose audit records are not written yet.
#[derive(Default)]
struct Pending {
    calls: Vec<CallWithResponse>,
    failures: u32,
}

impl std::fmt::Debug for Auditor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Auditor")
    }
}

impl Auditor {
    /// Starts an auditor that records `reads_per_mille` of every thousand reads.
    #[must_use]
    pub fn start(host: Arc<NodeHost>, router: Router, reads_per_mille: u32) -> Self {
        let inner = Inner {
            host,
            router,
            reads_per_mille,
            pending: Mutex::default(),
            flying: Mutex::default(),
            landed: Notify::new(),
            unknown_keys: Mutex::default(),
            unmerged: Mutex::default(),
        };
        let auditor = Self { inner: Arc::new(inner) };
        tokio::spawn(auditor.clone().run());
        auditor
    }

    /// Decides at random whether a read is recorded.
    #[must_use]
    pub fn records_reads(&self) -> bool {
        let share = self.inner.reads_per_mille;
        share > 0 && rand::random_range(0..1000) < share
    }

    /// Queues a call that was decided without a log entry.
    pub fn enqueue(&self, tenant: TenantId, call: CallWithResponse) {
        let mut pending = self.pending();
        if pending.len() >= TENANTS_MAX && !pending.contains_key(&tenant) {
            metrics().audit_uncounted.inc();
            return;
        }
        let calls = &mut pending.entry(tenant).or_default().calls;
        add(calls, call);
    }

    /// Writes a call before it is answered. If the write fails, the call is queued and written later.
    #[boxed]
    pub async fn record_now(&self, tenant: TenantId, call: CallWithResponse) {
        let calls = vec![call];
        self.flush(tenant, Pending { calls, failures: 0 }).await;
    }

    /// Queues a call with an unknown key for the audit chain of the cluster.
    pub fn enqueue_unknown_key(&self, call: CallWithResponse) {
        let mut unknown_keys =
            self.inner.unknown_keys.lock().unwrap_or_else(|_| std::process::abort());
        let full = unknown_keys.len() >= UNKNOWN_KEYS_MAX;
        let address = &call.call.request_info.address;
        let alike =
            |other: &&mut CallWithResponse| full || other.call.request_info.address == *address;
        match unknown_keys.iter_mut().rev().find(alike) {
            Some(other) => other.call.count = other.call.count.saturating_add(1),
            None => unknown_keys.push(call),
        }
    }

    /// Waits for the flushes in progress and writes all pending calls, for a node that stops.
    #[boxed]
    pub async fn drain(&self, within: Duration) {
        let drained = async {
            self.all_landed().await;
            self.add_unknown_keys();
            let waiting = std::mem::take(&mut *self.pending());
            let flushes = waiting.into_iter().map(|(tenant, pending)| self.flush(tenant, pending));
            futures::future::join_all(flushes).await;
        };
        let drained = futures::future::join(drained, self.drain_unmerged());
        let in_time = tokio::time::timeout(within, drained).await.is_ok();
        if !in_time || !self.pending().is_empty() {
            warn!("audited calls may be lost");
        }
    }

    async fn all_landed(&self) {
        loop {
            let landed = self.inner.landed.notified();
            tokio::pin!(landed);
            landed.as_mut().enable();
            if self.flying().is_empty() {
                return;
            }
            landed.await;
        }
    }

    fn add_unknown_keys(&self) {
        let mut unknown_keys =
            self.inner.unknown_keys.lock().unwrap_or_else(|_| std::process::abort());
        let unknown_keys = std::mem::take(&mut *unknown_keys);
        if unknown_keys.is_empty() {
            return;
        }
        let mut pending = self.pending();
        let calls = &mut pending.entry(TenantId::CLUSTER).or_default().calls;
        for call in unknown_keys {
            add(calls, call);
        }
    }

    fn pending(&self) -> std::sync::MutexGuard<'_, BTreeMap<TenantId, Pending>> {
        self.inner.pending.lock().unwrap_or_else(|_| std::process::abort())
    }

    async fn run(self) {
        let mut ticks = raft::ticks::ticks(FLUSH_EVERY);
        for number in 1_u32.. {
            ticks.tick().await;
            if number.is_multiple_of(UNKNOWN_KEYS_EVERY) {
                self.add_unknown_keys();
            }
            self.flush_unmerged();
            for (tenant, pending) in self.due() {
                let auditor = self.clone();
                tokio::spawn(async move {
                    auditor.flush(tenant, pending).await;
                    auditor.flying().remove(&tenant);
                    auditor.inner.landed.notify_waiters();
                });
            }
        }
    }

    /// Takes the calls that are written now, and marks their tenants as having a flush in progress.
    fn due(&self) -> Vec<(TenantId, Pending)> {
        let mut pending = self.pending();
        let mut flying = self.flying();
        let room = IN_FLIGHT_MAX.saturating_sub(flying.len());
        let due: Vec<_> =
            pending.keys().filter(|tenant| !flying.contains(tenant)).take(room).copied().collect();
        flying.extend(&due);
        due.into_iter().filter_map(|tenant| pending.remove_entry(&tenant)).collect()
    }

    fn flying(&self) -> std::sync::MutexGuard<'_, BTreeSet<TenantId>> {
        self.inner.flying.lock().unwrap_or_else(|_| std::process::abort())
    }

    /// Writes the calls of a tenant. If the outcome of a write is unknown, the calls are written again; their request
    /// ids show that the records are duplicates.
    async fn flush(&self, tenant: TenantId, pending: Pending) {
        let command = protocol::Command::Audit(tenant, self.command_for(pending.calls.clone()));
        match self.write(tenant, command).await {
            Ok(true) => metrics().audit_calls.inc_by(pending.calls.len() as u64),
            Ok(false) => self.move_to_cluster(pending),
            Err(why) => self.retry(tenant, pending, &why),
        }
    }

    /// Builds the command in a form that every node of the cluster can read.
    fn command_for(&self, calls: Vec<CallWithResponse>) -> Command {
        let map = self.inner.host.map();
        if map
            .borrow()
            .as_ref()
            .is_some_and(|map| map.protocol_version >= ProtocolRange::AUDIT_RESPONSE_HASH)
        {
            return Command::AppendWithResponse(calls);
        }
        Command::Append(calls.into_iter().map(|answered| answered.call).collect())
    }

    /// Returns `true` if the calls are in the tenant's chain, and `false` if the tenant does not exist.
    async fn write(&self, tenant: TenantId, command: protocol::Command) -> Result<bool, String> {
        if tenant == TenantId::CLUSTER {
            let request = nodes::MetaProposal { command, idempotency: None, request_info: None };
            let written = self.inner.host.propose_meta(request).await;
            let applied = written.map_err(|error| error.to_string())?;
            return applied.outcome.map(|_| true).map_err(|refusal| refusal.to_string());
        }
        let Some(group) = self.inner.router.group_of(tenant) else {
            return Err("no cluster map".to_owned());
        };
        match self
            .inner
            .router
            .request(group, OwnerRequest::propose(Box::new(command)))
            .await
            .result
        {
            Ok(OwnerResponse::Applied(applied)) => match applied.outcome {
                Ok(_) => Ok(true),
                Err(Refusal::NoTenant) => Ok(false),
                Err(refusal) => Err(refusal.to_string()),
            },
            other => Err(format!("{other:?}")),
        }
    }

    /// Queues the calls for the chain of the cluster: their tenant does not exist, and requests of operators must be
    /// recorded all the same.
    fn move_to_cluster(&self, pending: Pending) {
        let mut waiting = self.pending();
        let calls = &mut waiting.entry(TenantId::CLUSTER).or_default().calls;
        for call in pending.calls {
            add(calls, call);
        }
    }

    fn retry(&self, tenant: TenantId, failed: Pending, why: &str) {
        debug!(why, "audit not written yet");
        if failed.failures >= FAILURES_MAX {
            warn!(calls = failed.calls.len(), "audited calls dropped");
            metrics().audit_uncounted.inc_by(failed.calls.len() as u64);
            return;
        }
        let mut pending = self.pending();
        let entry = pending.entry(tenant).or_default();
        entry.failures = failed.failures + 1;
        let newer = std::mem::replace(&mut entry.calls, failed.calls);
        for call in newer {
            add(&mut entry.calls, call);
        }
    }
}

/// Adds a call as a record of its own while there are few. In a flood, it is added to the count of a similar call.
fn add(calls: &mut Vec<CallWithResponse>, call: CallWithResponse) {
    let more = call.call.count;
    let alike = |other: &&mut CallWithResponse| {
        let (other, call) = (&other.call, &call.call);
        let face = |call: &Call| (call.request_info.key, call.request_info.status, call.replayed);
        face(other) == face(call)
            && other.code == call.code
            && other.request_info.actor == call.request_info.actor
            && other.request_info.details == call.request_info.details
    };
    if calls.len() >= SINGLE_MAX
        && let Some(other) = calls.iter_mut().rev().find(alike)
    {
        other.call.count = other.call.count.saturating_add(more);
    } else if calls.len() < CALLS_MAX {
        calls.push(call);
    } else if let Some(last) = calls.last_mut() {
        last.call.count = last.call.count.saturating_add(more);
    }
}

/// Signs audit heads with the key of this node.
#[derive(Clone)]
pub struct Signer {
    node: NodeId,
    cluster: ClusterId,
    key: Arc<SigningKey>,
}

impl std::fmt::Debug for Signer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "signer of {}", self.node)
    }
}

impl Signer {
    /// Creates a signer with the node's secret key.
    #[must_use]
    pub fn new(node: NodeId, cluster: ClusterId, secret: &[u8; 32]) -> Self {
        Self { node, cluster, key: Arc::new(SigningKey::from_bytes(secret)) }
    }

    /// The public key of a secret key.
    #[must_use]
    pub fn public(secret: &[u8; 32]) -> [u8; 32] {
        SigningKey::from_bytes(secret).verifying_key().to_bytes()
    }

    /// Fills in the key and the signature of a report.
    pub(crate) fn sign_report(&self, order: &Order, report: &mut Report) {
        report.key_id = key_id(&self.key.verifying_key().to_bytes());
        report.sig = self.key.sign(&report.signed(self.cluster, order)).to_bytes().to_vec();
    }

    /// Signs the ends of a chain if this node's replica has the same ones; otherwise returns `None`.
    pub(crate) async fn sign(
        &self,
        host: &NodeHost,
        group: GroupId,
        head: &Head,
        start: Option<Start>,
    ) -> Option<Signature> {
        let replica = host.group(group)?;
        if !replica.wait_applied(head.applied, SIGN_WITHIN).await {
            return None;
        }
        let own = replica.view().audit.hash_at(head.tenant, head.seq)?;
        if own != head.head || replica.view().audit.start(head.tenant) != start {
            return None;
        }
        let signed = protocol::audit::hash::signed_from(
            start,
            self.cluster,
            head.tenant,
            head.seq,
            &head.head,
        );
        let public = self.key.verifying_key().to_bytes();
        metrics().audit_signatures.inc();
        Some(Signature {
            node: self.node,
            key_id: key_id(&public),
            sig: self.key.sign(&signed).to_bytes().to_vec(),
        })
    }
}

/// Requests a signature from another node.
pub(crate) async fn request_signature(
    transport: &Arc<dyn PeerTransport>,
    node: NodeId,
    group: GroupId,
    head: &Head,
    start: Option<Start>,
) -> Option<Signature> {
    let (kind, payload) = match start {
        None => (KIND_SIGN, codec::encode(head)),
        Some(start) => (KIND_SIGN_FROM, codec::encode(&(head, start))),
    };
    let mut envelope = Envelope::new(kind, head.seq, Bytes::from(payload.ok()?));
    envelope.shard = group.0;
    envelope.deadline_remaining_ms = (SIGN_WITHIN.as_millis() + 500) as u32;
    match transport.call(node.0, envelope).await {
        Ok(ReplyFrame::Ok(answer)) => codec::decode::<Option<Signature>>(&answer).ok().flatten(),
        Ok(_) | Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use protocol::audit::is_signed;

    use protocol::Digest;
    use protocol::audit::RequestInfo;

    use super::*;

    pub(super) fn call(code: &str, status: u16) -> CallWithResponse {
        let request_info = RequestInfo {
            request: "req_1".to_owned(),
            actor: "sk_live_…abcd".to_owned(),
            key: None,
            method: "POST".to_owned(),
            path: "/v1/scan".to_owned(),
            address: "127.0.0.1".to_owned(),
            body: Digest([0; 32]),
            status,
            ms: 1,
            idempotent: false,
            user_agent: String::new(),
            details: Vec::new(),
        };
        let call = Call { request_info, code: code.to_owned(), replayed: false, count: 1 };
        CallWithResponse { call, response: Digest([1; 32]) }
    }

    #[test]
    fn a_flood_becomes_counts_and_no_call_is_forgotten() {
        let mut calls = Vec::new();
        for number in 0..5_000 {
            let (code, status) =
                if number % 50 == 0 { ("not_found", 404) } else { ("rate_limited", 429) };
            add(&mut calls, call(code, status));
        }
        assert!(calls.len() <= SINGLE_MAX + 1);
        assert_eq!(calls.iter().map(|answered| answered.call.count).sum::<u32>(), 5_000);
    }

    #[test]
    fn a_signature_is_of_one_key_and_one_text() {
        let secret = [7; 32];
        let public = Signer::public(&secret);
        let signature = SigningKey::from_bytes(&secret).sign(b"head").to_bytes();
        assert!(is_signed(&public, b"head", &signature));
        assert!(!is_signed(&public, b"heae", &signature));
        assert!(!is_signed(&Signer::public(&[8; 32]), b"head", &signature));
    }
}
