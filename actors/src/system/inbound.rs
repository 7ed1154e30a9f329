//! Passes messages from other nodes to the components of this node that handle them.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use base::trace;
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use protocol::jobs::NodeInstance;
use protocol::peer::OwnerRequest;
use protocol::{GroupId, NodeId, codec};
use raft::NodeHost;
use tracing::{debug, error};

use super::System;
use crate::audit::{KIND_SIGN, KIND_SIGN_FROM, Signer};
use crate::cache::{KIND_CACHE, ResultCache};
use crate::derived_backlog::KIND_DERIVED_BACKLOG;
use crate::erasure::{Erasure, KIND_ERASURE};
use crate::jobs::backlog::KIND_BACKLOG;
use crate::jobs::workers::{KIND_DISK_FULL, KIND_HAS_OCR, KIND_LOAD};
use crate::jobs::{WorkerLoad, Workers};
use crate::key_cache::{KIND_INVALIDATE, KeyCache};
use crate::models::{KIND_WARM, Models};
use crate::node_stats::{ClusterStats, KIND_NODE_STATS};
use crate::owner_request::OwnerError;
use crate::remote::{Envelope, Inbound, PeerId, ReplyFrame};
use crate::router::{KIND_OWNER_REQUEST, Router};
use crate::scans::{self, KIND_SCAN, KIND_SOURCED_SCAN, KIND_TENANT_SCAN, ScanRouter, SourcedScan};
use crate::standby::{KIND_STANDBY, Standbys};

/// Handles the requests and reports of other nodes.
#[derive(Debug, Clone)]
pub struct PeerRequestHandler {
    router: Router,
    workers: Workers,
    scans: ScanRouter,
    cache: ResultCache,
    models: Models,
    key_cache: KeyCache,
    cluster_stats: ClusterStats,
    standbys: Standbys,
    erasure: Erasure,
    signer: Signer,
    host: Arc<NodeHost>,
}

impl PeerRequestHandler {
    /// Creates the handler for the actors of a node.
    #[must_use]
    pub fn of(system: &System) -> Self {
        Self {
            router: system.router.clone(),
            workers: system.workers.clone(),
            scans: system.scans.clone(),
            cache: system.cache.clone(),
            models: system.models.clone(),
            key_cache: system.key_cache.clone(),
            cluster_stats: system.cluster_stats.clone(),
            standbys: system.standbys.clone(),
            erasure: system.erasure.clone(),
            signer: system.signer.clone(),
            host: Arc::clone(&system.host),
        }
    }

    /// Passes a request to the owner of a shard on this node.
    async fn ask(self, group: GroupId, payload: Bytes) -> ReplyFrame {
        let Ok(request) = codec::decode::<OwnerRequest>(&payload) else {
            return ReplyFrame::Internal;
        };
        let answered = AssertUnwindSafe(self.router.answer_peer(group, &request)).catch_unwind();
        match answered.await.unwrap_or_else(|_| Err(OwnerError::defect(group, &request))) {
            Err(OwnerError::NotOwner { leader, .. }) => {
                ReplyFrame::NotOwner { leader_hint: leader.map(|node| node.0), epoch: 0 }
            }
            answered => reply(&answered),
        }
    }
}

fn reply<T: serde::Serialize>(answer: &T) -> ReplyFrame {
    match codec::encode(answer) {
        Ok(bytes) => ReplyFrame::Ok(Bytes::from(bytes)),
        Err(error) => {
            error!(%error, "cannot encode answer");
            ReplyFrame::Internal
        }
    }
}

impl Inbound for PeerRequestHandler {
    fn call(&self, from: PeerId, envelope: Envelope) -> BoxFuture<'static, ReplyFrame> {
        let handler = self.clone();
        Box::pin(async move {
            match envelope.kind {
                KIND_OWNER_REQUEST => {
                    // A separate task runs the request to its end even if the caller gives up, because a proposal
                    // cannot be withdrawn.
                    let sent = envelope.trace;
                    let asked = handler.ask(GroupId(envelope.shard), envelope.payload);
                    let asked = trace::remote_span("serve owner request", &sent, asked);
                    tokio::spawn(asked).await.unwrap_or(ReplyFrame::Internal)
                }
                KIND_SCAN | KIND_SOURCED_SCAN | KIND_TENANT_SCAN => {
                    match SourcedScan::decode(envelope.kind, &envelope.payload) {
                        Some((tenant, scan)) => {
                            scans::answer(handler.scans.scan_for(tenant, scan).await)
                        }
                        None => ReplyFrame::Internal,
                    }
                }
                KIND_CACHE => handler.cache.answer(&envelope.payload).await,
                KIND_WARM => match codec::decode(&envelope.payload) {
                    Ok(key) => reply(&handler.models.warm_here(key).await),
                    Err(_) => ReplyFrame::Internal,
                },
                KIND_SIGN => match codec::decode(&envelope.payload) {
                    Ok(head) => {
                        let group = GroupId(envelope.shard);
                        reply(&handler.signer.sign(&handler.host, group, &head, None).await)
                    }
                    Err(_) => ReplyFrame::Internal,
                },
                KIND_SIGN_FROM => match codec::decode(&envelope.payload) {
                    Ok((head, start)) => {
                        let group = GroupId(envelope.shard);
                        reply(&handler.signer.sign(&handler.host, group, &head, Some(start)).await)
                    }
                    Err(_) => ReplyFrame::Internal,
                },
                KIND_INVALIDATE => match codec::decode(&envelope.payload) {
                    Ok(invalidation) => {
                        handler.key_cache.invalidate(GroupId(envelope.shard), invalidation);
                        ReplyFrame::Ok(Bytes::new())
                    }
                    Err(_) => ReplyFrame::Internal,
                },
                KIND_ERASURE => match handler.erasure.serve(&envelope.payload).await {
                    Some(answer) => ReplyFrame::Ok(Bytes::from(answer)),
                    None => ReplyFrame::Internal,
                },
                // Sent as a call by a node that stops, which waits for the confirmation.
                KIND_LOAD => {
                    handler.post(from, envelope);
                    ReplyFrame::Ok(Bytes::new())
                }
                _ => ReplyFrame::Unsupported { max_version: crate::remote::ENVELOPE_VERSION },
            }
        })
    }

    fn post(&self, from: PeerId, envelope: Envelope) {
        if envelope.kind == KIND_NODE_STATS {
            match codec::decode(&envelope.payload) {
                Ok(node_stats) => self.cluster_stats.record(NodeId(from.node), node_stats),
                Err(error) => debug!(%error, "node stats of a peer not decoded"),
            }
            return;
        }
        if envelope.kind == KIND_DERIVED_BACKLOG {
            return self.cluster_stats.derived.receive(NodeId(from.node), &envelope.payload);
        }
        if envelope.kind == KIND_STANDBY {
            return self.standbys.receive(&envelope.payload);
        }
        if envelope.kind == KIND_CACHE {
            return self.cache.receive(&envelope.payload);
        }
        if envelope.kind == KIND_BACKLOG {
            match codec::decode(&envelope.payload) {
                Ok(backlog) => self.workers.backlog().update_from_peer(NodeId(from.node), backlog),
                Err(error) => debug!(%error, "backlog of a peer not decoded"),
            }
            return;
        }
        if envelope.kind == KIND_DISK_FULL {
            return self.workers.record_full(NodeId(from.node));
        }
        let worker = NodeInstance { node: NodeId(from.node), incarnation: from.incarnation };
        if envelope.kind == KIND_HAS_OCR {
            return self.workers.record_ocr(worker);
        }
        if envelope.kind != KIND_LOAD {
            return;
        }
        match codec::decode::<WorkerLoad>(&envelope.payload) {
            Ok(load) => {
                base::clock::record_peer_clock(worker.node, load.wall);
                self.workers.record(worker, load);
            }
            Err(error) => debug!(%error, "load of a peer not decoded"),
        }
    }
}
