//! Chooses the node that scores documents while a caller waits: this one, unless another is done clearly sooner. Of
//! two other nodes, drawn at random, the one with less work is compared with this one. If anything fails there, the
//! documents are scored here. Results are the same everywhere, because a node with another model declines.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use base::metrics::metrics;
use base::pepper::Pepper;
use base::trace;
use bytes::Bytes;
use inference::ModelIdentity;
use opentelemetry::KeyValue;
use protocol::models::Source;
use protocol::nodes::ClusterMap;
use protocol::versions::ProtocolRange;
use protocol::{NodeId, TenantId, codec};
use raft::{NodeHost, boxed};
use rand::RngExt as _;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tracing::debug;

use crate::cache::{CacheScope, ModelCacheKeys, ScopedCacheKeys};
use crate::jobs::Workers;
use crate::remote::{Envelope, PAYLOAD_MAX, PAYLOAD_NORMAL_MAX, PeerTransport, ReplyFrame};
use crate::slots::{Scanned, SlotError, Slots};
use crate::texts::Texts;
use crate::work::Worker;

/// Envelope kind: [`RemoteScan`], answered with the results, or with `None` by a node that declines.
pub(crate) const KIND_SCAN: u16 = 9;
/// Envelope kind: [`SourcedScan`], answered like [`KIND_SCAN`]. An older node refuses it, and the sender scores the
/// texts itself.
pub(crate) const KIND_SOURCED_SCAN: u16 = 21;
/// Envelope kind: a tenant and a [`SourcedScan`], answered like [`KIND_SCAN`].
pub(crate) const KIND_TENANT_SCAN: u16 = 29;
/// Seconds by which another node must be sooner, for the way there and for the age of its load report.
const FAVOUR_S: f64 = 0.05;
/// Time that another node may take beyond twice the expected time.
const SLACK: Duration = Duration::from_millis(500);

/// Texts that another node is to score.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RemoteScan {
    /// The model that must score them.
    identity: ModelIdentity,
    texts: Vec<String>,
}

/// A [`RemoteScan`] with the source of its texts.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SourcedScan {
    source: Source,
    scan: RemoteScan,
}

impl SourcedScan {
    /// Reads the payload of an envelope of one of the three kinds. Scans that name no tenant have one share together.
    pub(crate) fn decode(kind: u16, payload: &[u8]) -> Option<(TenantId, Self)> {
        let scan = match kind {
            KIND_TENANT_SCAN => return codec::decode(payload).ok(),
            KIND_SCAN => Self { source: Source::Auto, scan: codec::decode(payload).ok()? },
            _ => codec::decode(payload).ok()?,
        };
        Some((TenantId::CLUSTER, scan))
    }

    /// The envelope of this request. Without a tenant, [`Source::Auto`] uses the kind that every node knows.
    fn envelope(&self, tenant: Option<TenantId>, id: u64) -> Option<Envelope> {
        let envelope = |kind, payload: Vec<u8>| Envelope::new(kind, id, Bytes::from(payload));
        if let Some(tenant) = tenant {
            return Some(envelope(KIND_TENANT_SCAN, codec::encode(&(tenant, self)).ok()?));
        }
        Some(match self.source {
            Source::Auto => envelope(KIND_SCAN, codec::encode(&self.scan).ok()?),
            Source::Prompt | Source::Document => {
                envelope(KIND_SOURCED_SCAN, codec::encode(self).ok()?)
            }
        })
    }
}

/// Results, and the node that computed them.
#[derive(Debug)]
pub struct PlacedScan {
    /// One outcome per text, in order.
    pub scanned: Vec<Scanned>,
    pub node: NodeId,
    pub reason: ScanPlacementReason,
}

/// A node and its queue pressure in seconds.
type Candidate = (NodeId, f64);

/// Why a node was chosen.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ScanPlacementReason {
    /// No other node was clearly sooner. `drain_s` is the queue pressure of this node in seconds.
    Here { drain_s: f64 },
    /// Another node was sooner.
    Sooner { drain_s: f64, here_s: f64 },
    /// The other node declined, or did not answer.
    Back { node: NodeId, here_s: f64 },
}

impl std::fmt::Display for ScanPlacementReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Here { drain_s } => write!(f, "local, queue {drain_s:.3} s"),
            Self::Sooner { drain_s, here_s } => {
                write!(f, "queue {drain_s:.3} s, local {here_s:.3} s")
            }
            Self::Back { node, here_s } => write!(f, "{node} declined, queue {here_s:.3} s"),
        }
    }
}

/// Scores documents for callers that wait. Clones share the same data.
#[derive(Clone)]
pub struct ScanRouter {
    inner: Arc<Inner>,
}

struct Inner {
    me: NodeId,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    slots: Slots,
    local_worker: Worker,
    workers: Workers,
    transport: OnceLock<Arc<dyn PeerTransport>>,
    /// Cache keys for the results of this node's own model; created when the cluster's pepper is first needed.
    cache_keys: OnceLock<ModelCacheKeys>,
    /// Documents that other nodes are scoring for this one. Their load reports do not include them yet.
    sent: Mutex<BTreeMap<NodeId, u64>>,
    /// Documents by the node that scored them, since this node started.
    placed: Mutex<BTreeMap<NodeId, u64>>,
    next: AtomicU64,
}

impl std::fmt::Debug for ScanRouter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "scans of {}", self.inner.me)
    }
}

impl ScanRouter {
    pub(crate) fn new(
        host: &NodeHost,
        slots: Slots,
        local_worker: Worker,
        workers: Workers,
    ) -> Self {
        let inner = Inner {
            me: host.node(),
            map: host.map(),
            slots,
            local_worker,
            workers,
            transport: OnceLock::new(),
            cache_keys: OnceLock::new(),
            sent: Mutex::default(),
            placed: Mutex::default(),
            next: AtomicU64::new(1),
        };
        Self { inner: Arc::new(inner) }
    }

    pub(crate) fn set_transport(&self, transport: Arc<dyn PeerTransport>) {
        // Set once, at boot.
        let _ = self.inner.transport.set(transport);
    }

    /// Keys under which results for a caller are cached. `pepper` is the cluster's, which never changes.
    #[must_use]
    pub fn cache_keys(&self, pepper: &[u8; 32], scope: CacheScope) -> ScopedCacheKeys {
        let Inner { cache_keys: model_keys, slots, .. } = &*self.inner;
        model_keys
            .get_or_init(|| ModelCacheKeys::new(&Pepper::new(pepper), slots.identity()))
            .of(scope)
    }

    /// Documents that callers of this node waited for, by the node that scored them.
    #[must_use]
    pub fn placed(&self) -> BTreeMap<NodeId, u64> {
        self.inner.placed.lock().unwrap_or_else(|_| std::process::abort()).clone()
    }

    /// Scores texts on the node that is expected to be done first.
    #[boxed]
    pub async fn scan(
        &self,
        tenant: TenantId,
        source: Source,
        texts: Texts,
    ) -> Result<PlacedScan, SlotError> {
        let placed = self.place(tenant, source, texts).await?;
        let mut all = self.inner.placed.lock().unwrap_or_else(|_| std::process::abort());
        *all.entry(placed.node).or_default() += placed.scanned.len() as u64;
        Ok(placed)
    }

    async fn place(
        &self,
        tenant: TenantId,
        source: Source,
        texts: Texts,
    ) -> Result<PlacedScan, SlotError> {
        let Inner { me, slots, .. } = &*self.inner;
        let (here_s, better) = self.better();
        let (mut place, mut reason) = ("local", ScanPlacementReason::Here { drain_s: here_s });
        if let Some((node, drain_s)) = better {
            let texts = texts.iter().map(str::to_owned).collect();
            let scan = RemoteScan { identity: slots.identity().clone(), texts };
            let question = SourcedScan { source, scan };
            if let Some(scanned) = self.elsewhere(node, drain_s, tenant, question).await {
                metrics().scans_placed.with_label_values(&["remote"]).inc();
                return Ok(PlacedScan {
                    scanned,
                    node,
                    reason: ScanPlacementReason::Sooner { drain_s, here_s },
                });
            }
            (place, reason) = ("fallback", ScanPlacementReason::Back { node, here_s });
        }
        metrics().scans_placed.with_label_values(&[place]).inc();
        let count = texts.len() as i64;
        let documents = || [KeyValue::new("skep.documents", count)];
        Ok(PlacedScan {
            scanned: trace::span("score", documents, slots.scan(tenant, source, texts)).await?,
            node: *me,
            reason,
        })
    }

    /// Scores texts for another node; `None` if this node declines.
    pub(crate) async fn scan_for(
        &self,
        tenant: TenantId,
        question: SourcedScan,
    ) -> Option<Vec<Scanned>> {
        let slots = &self.inner.slots;
        let SourcedScan { source, scan } = question;
        if scan.identity != *slots.identity() {
            return None;
        }
        slots.scan(tenant, source, scan.texts.into()).await.ok()
    }

    /// Queue pressure of this node, and another node that is clearly sooner, if there is one.
    fn better(&self) -> (f64, Option<Candidate>) {
        let Inner { me, local_worker, workers, .. } = &*self.inner;
        let here = (*me, local_worker.load().pressure_s());
        if here.1 <= FAVOUR_S {
            // No other node can be clearly sooner.
            return (here.1, None);
        }
        let loads = workers.near_loads().into_iter();
        let others = loads.filter(|(node, load)| node != me && load.works());
        let sent = self.sent().clone();
        let others: Vec<Candidate> = others
            .map(|(node, mut load)| {
                load.documents += sent.get(&node).copied().unwrap_or(0);
                (node, load.pressure_s())
            })
            .collect();
        let chosen = choose(here, &others, |below| rand::rng().random_range(0..below));
        (here.1, (chosen.0 != *me).then_some(chosen))
    }

    async fn elsewhere(
        &self,
        node: NodeId,
        drain_s: f64,
        tenant: TenantId,
        question: SourcedScan,
    ) -> Option<Vec<Scanned>> {
        let Inner { map, slots, transport, next, .. } = &*self.inner;
        let transport = transport.get()?;
        let count = question.scan.texts.len();
        let version = map.borrow().as_ref().map(|map| map.protocol_version);
        let tenant = (version >= Some(ProtocolRange::HEALTH)).then_some(tenant);
        let mut envelope = question.envelope(tenant, next.fetch_add(1, Ordering::Relaxed))?;
        if envelope.payload.len() > PAYLOAD_NORMAL_MAX {
            // It would delay small and urgent messages.
            return None;
        }
        let expected = slots.pace() * count as u32 + Duration::from_secs_f64(drain_s);
        envelope.deadline_remaining_ms = (expected * 2 + SLACK).as_millis() as u32;
        let _counted = self.count(node, count as u64);
        let answer = match transport.call(node.0, envelope).await {
            Ok(ReplyFrame::Ok(answer)) => codec::decode::<Option<Vec<Scanned>>>(&answer).ok()?,
            Ok(_) | Err(_) => None,
        };
        if answer.is_none() {
            debug!(%node, "remote scan failed; scoring locally");
        }
        answer.filter(|scanned| scanned.len() == count)
    }

    fn count(&self, node: NodeId, documents: u64) -> Sent<'_> {
        *self.sent().entry(node).or_default() += documents;
        Sent { scans: self, node, documents }
    }

    fn sent(&self) -> MutexGuard<'_, BTreeMap<NodeId, u64>> {
        self.inner.sent.lock().unwrap_or_else(|_| std::process::abort())
    }
}

/// The answer to another node: `None` if the results are too large to be sent.
pub(crate) fn answer(scanned: Option<Vec<Scanned>>) -> ReplyFrame {
    let fits = |bytes: &Vec<u8>| bytes.len() <= PAYLOAD_MAX;
    let none: Option<Vec<Scanned>> = None;
    let bytes = codec::encode(&scanned).ok().filter(fits).or_else(|| codec::encode(&none).ok());
    bytes.map_or(ReplyFrame::Internal, |bytes| ReplyFrame::Ok(Bytes::from(bytes)))
}

/// Documents that another node is scoring, counted until this is dropped.
struct Sent<'a> {
    scans: &'a ScanRouter,
    node: NodeId,
    documents: u64,
}

impl Drop for Sent<'_> {
    fn drop(&mut self) {
        if let Some(sent) = self.scans.sent().get_mut(&self.node) {
            *sent = sent.saturating_sub(self.documents);
        }
    }
}

/// Chooses the one with less work of two other nodes, drawn at random, if that is clearly less than here.
fn choose(
    here: Candidate,
    others: &[Candidate],
    mut draw: impl FnMut(usize) -> usize,
) -> Candidate {
    let Some(last) = others.len().checked_sub(1) else { return here };
    let first = draw(others.len());
    // Not the same node again, if there is another.
    let second = if last == 0 { first } else { (first + 1 + draw(last)) % others.len() };
    let (a, b) = (others[first], others[second]);
    let lower = if b.1 < a.1 { b } else { a };
    if lower.1 + FAVOUR_S < here.1 { lower } else { here }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(here: f64, others: &[f64], draws: [usize; 2], chosen: u64) {
        let node = |(i, drain_s): (usize, &f64)| (NodeId(i as u64 + 2), *drain_s);
        let others: Vec<Candidate> = others.iter().enumerate().map(node).collect();
        let mut draws = draws.into_iter();
        let found = choose((NodeId(1), here), &others, |below| {
            let drawn = draws.next().unwrap();
            assert!(drawn < below);
            drawn
        });
        assert_eq!(found.0, NodeId(chosen));
    }

    #[test]
    fn the_lower_of_two_is_taken_if_it_is_clearly_lower_than_here() {
        check(1.0, &[], [0, 0], 1);
        check(1.0, &[0.2], [0, 0], 2);
        check(1.0, &[0.2, 0.1, 0.0], [0, 0], 3);
        check(1.0, &[0.2, 0.1, 0.0], [2, 0], 4);
        // The third is lower, but was not drawn.
        check(0.2, &[0.3, 0.4, 0.0], [1, 1], 1);
        check(0.2, &[0.16, 0.2, 0.3], [0, 0], 1);
    }

    #[test]
    fn a_reason_says_who_had_how_much_to_do() {
        let node = NodeId(3);
        let shown = [
            ScanPlacementReason::Here { drain_s: 0.0 },
            ScanPlacementReason::Sooner { drain_s: 0.01, here_s: 0.42 },
            ScanPlacementReason::Back { node, here_s: 1.5 },
        ]
        .map(|reason| reason.to_string());
        let back = format!("{node} declined, queue 1.500 s");
        assert_eq!(shown, ["local, queue 0.000 s", "queue 0.010 s, local 0.420 s", &back]);
    }

    fn envelope(tenant: Option<TenantId>, source: Source) -> Envelope {
        let identity = ModelIdentity {
            name: "m".to_owned(),
            version: "1".to_owned(),
            sha256: "00".to_owned(),
            engine: "rten".to_owned(),
            engine_version: "1".to_owned(),
            precision: "fp32".to_owned(),
        };
        let scan = RemoteScan { identity, texts: vec!["text".to_owned()] };
        SourcedScan { source, scan }.envelope(tenant, 1).unwrap()
    }

    #[test]
    fn another_node_learns_the_source_and_the_tenant() {
        for source in Source::ALL {
            for tenant in [None, Some(TenantId(7))] {
                let sent = envelope(tenant, source);
                let (share, scan) = SourcedScan::decode(sent.kind, &sent.payload).unwrap();
                assert_eq!((share, scan.source), (tenant.unwrap_or(TenantId::CLUSTER), source));
            }
        }
    }

    #[test]
    fn a_scan_without_a_source_is_sent_as_older_nodes_expect() {
        let sent = envelope(None, Source::Auto);
        assert_eq!(sent.kind, KIND_SCAN);
        assert_eq!(codec::decode::<RemoteScan>(&sent.payload).unwrap().texts, ["text"]);
    }

    #[test]
    fn an_answer_that_is_too_large_is_none() {
        let large = vec![Err("x".repeat(PAYLOAD_MAX))];
        assert_eq!(answer(Some(large)), answer(None));
        assert_ne!(answer(Some(vec![Err("no".to_owned())])), answer(None));
    }
}
