//! The gateway: the only actor of a node that other nodes can reach.
//!
//! Invariant: every `Route` is answered exactly once and by its deadline, whatever the handler does, and no handler
//! runs inside the actor.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use ractor::message::{BoxedDowncastErr, SerializedMessage};
use ractor::{Actor, ActorProcessingErr, ActorRef, Message, RpcReplyPort};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tracing::{debug, warn};

use super::PeerId;
use super::age::Ages;
use super::envelope::{
    DecodeError, ENVELOPE_VERSION, Envelope, KIND_PROBE, Mode, PAYLOAD_MAX, ReplyFrame,
};

/// Requests of all peers together that this node handles at once.
pub const INBOUND_MAX: usize = 1024;
/// Retry time that callers get when [`INBOUND_MAX`] is reached.
const RETRY_AFTER_MS: u32 = 50;
/// Scope of the process group in which a peer finds the gateway.
pub(super) const SCOPE: &str = "skep";

/// Handles messages from peers. Implemented by the component that routes to local actors.
pub trait Inbound: Send + Sync + 'static {
    /// Answers a request. At the deadline the future is dropped, and the caller is told that the outcome is unknown.
    /// Work that must be finished belongs in an actor or a task of its own.
    fn call(&self, from: PeerId, envelope: Envelope) -> BoxFuture<'static, ReplyFrame>;

    /// Handles a message that gets no answer. Must not block.
    fn post(&self, from: PeerId, envelope: Envelope);
}

/// Messages between gateways. The two variants never change; new versions differ only in the bytes.
#[derive(Debug)]
pub(super) enum GatewayMessage {
    Route(Vec<u8>, RpcReplyPort<Vec<u8>>),
    Post(Vec<u8>),
}

const ROUTE: &str = "Route";
const POST: &str = "Post";

/// Written by hand, not derived: both sides of the reply are bytes already, and the derived code would convert them
/// in two extra tasks per call.
impl Message for GatewayMessage {
    fn serializable() -> bool {
        true
    }

    fn serialize(self) -> Result<SerializedMessage, BoxedDowncastErr> {
        Ok(match self {
            Self::Route(args, reply) => {
                SerializedMessage::Call { variant: ROUTE.to_owned(), args, reply, metadata: None }
            }
            Self::Post(args) => {
                SerializedMessage::Cast { variant: POST.to_owned(), args, metadata: None }
            }
        })
    }

    fn deserialize(message: SerializedMessage) -> Result<Self, BoxedDowncastErr> {
        match message {
            SerializedMessage::Call { variant, args, reply, .. } if variant == ROUTE => {
                Ok(Self::Route(args, reply))
            }
            SerializedMessage::Cast { variant, args, .. } if variant == POST => {
                Ok(Self::Post(args))
            }
            SerializedMessage::Call { reply, .. } => {
                // ractor drops messages that do not decode, and the caller would wait until its deadline.
                ReplyGuard::new(reply, 0).complete(&unsupported());
                Err(BoxedDowncastErr)
            }
            SerializedMessage::Cast { .. } | SerializedMessage::CallReply(..) => {
                Err(BoxedDowncastErr)
            }
        }
    }
}

/// The actor that receives [`GatewayMessage`]s from peers.
#[derive(Debug)]
pub(super) struct NodeGateway;

/// Data that is needed to handle requests, shared with the tasks that do so.
pub(super) struct GatewayState {
    me: PeerId,
    inbound: Arc<dyn Inbound>,
    ages: Ages,
    permits: Arc<Semaphore>,
}

impl GatewayState {
    pub(super) fn new(me: PeerId, inbound: Arc<dyn Inbound>, started: Instant) -> Self {
        let permits = Arc::new(Semaphore::new(INBOUND_MAX));
        Self { me, inbound, ages: Ages::new(started), permits }
    }

    /// Whether this incarnation of a peer sent anything in the last `span`.
    pub(super) fn received_within(&self, from: PeerId, span: Duration) -> bool {
        self.ages.received_within(from, span)
    }

    /// Number of requests that are being handled.
    pub(super) fn depth(&self) -> usize {
        INBOUND_MAX - self.permits.available_permits()
    }
}

impl Actor for NodeGateway {
    type Msg = GatewayMessage;
    type State = Arc<GatewayState>;
    type Arguments = Arc<GatewayState>;

    async fn pre_start(
        &self,
        _: ActorRef<Self::Msg>,
        gateway_state: Self::Arguments,
    ) -> Result<Self::State, ActorProcessingErr> {
        Ok(gateway_state)
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        gateway_state: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            GatewayMessage::Route(bytes, port) => route(gateway_state, bytes, port),
            GatewayMessage::Post(bytes) => post(gateway_state, bytes),
        }
        Ok(())
    }
}

fn route(gateway_state: &Arc<GatewayState>, bytes: Vec<u8>, port: RpcReplyPort<Vec<u8>>) {
    let (kind, request_id) = Envelope::peek(&bytes).unwrap_or((u16::MAX, 0));
    let answer = ReplyGuard::new(port, request_id);
    // A busy node is alive, so a probe needs no permit.
    if kind == KIND_PROBE {
        return answer.complete(&probe(gateway_state, bytes));
    }
    let Ok(permit) = Arc::clone(&gateway_state.permits).try_acquire_owned() else {
        return answer.complete(&ReplyFrame::Overloaded { retry_after_ms: RETRY_AFTER_MS });
    };
    tokio::spawn(serve(Arc::clone(gateway_state), bytes, answer, permit));
}

fn post(gateway_state: &Arc<GatewayState>, bytes: Vec<u8>) {
    let Ok(permit) = Arc::clone(&gateway_state.permits).try_acquire_owned() else {
        debug!("post dropped: all places for inbound requests are taken");
        return;
    };
    let gateway_state = Arc::clone(gateway_state);
    tokio::spawn(async move {
        let _place = permit;
        match gateway_state.admit(bytes) {
            Ok((from, envelope, _)) => gateway_state.inbound.post(from, envelope),
            Err(refusal) => debug!(?refusal, "post refused"),
        }
    });
}

fn probe(gateway_state: &GatewayState, bytes: Vec<u8>) -> ReplyFrame {
    match gateway_state.admit(bytes) {
        Ok(_) => ReplyFrame::Ok(bytes::Bytes::new()),
        Err(refusal) => refusal,
    }
}

async fn serve(
    gateway_state: Arc<GatewayState>,
    bytes: Vec<u8>,
    answer: ReplyGuard,
    permit: OwnedSemaphorePermit,
) {
    let _place = permit;
    let (from, envelope, mode) = match gateway_state.admit(bytes) {
        Ok(admitted) => admitted,
        Err(refusal) => return answer.complete(&refusal),
    };
    if mode == Mode::Post {
        gateway_state.inbound.post(from, envelope);
        return answer.complete(&ReplyFrame::Ok(bytes::Bytes::new()));
    }
    let remaining = Duration::from_millis(u64::from(envelope.deadline_remaining_ms));
    let kind = envelope.kind;
    let reply = tokio::time::timeout(remaining, gateway_state.inbound.call(from, envelope)).await;
    answer.complete(&bounded(kind, reply.unwrap_or(ReplyFrame::DeadlineExceeded)));
}

/// Replaces an oversized answer by an error: an oversized frame would end the session for every caller.
fn bounded(kind: u16, reply: ReplyFrame) -> ReplyFrame {
    if let ReplyFrame::Ok(payload) = &reply
        && payload.len() > PAYLOAD_MAX
    {
        warn!(kind, bytes = payload.len(), limit = PAYLOAD_MAX, "answer is too large to send");
        return ReplyFrame::Internal;
    }
    reply
}

fn unsupported() -> ReplyFrame {
    ReplyFrame::Unsupported { max_version: ENVELOPE_VERSION }
}

impl GatewayState {
    /// Decodes a message, and refuses it if it is late or for another incarnation.
    fn admit(&self, bytes: Vec<u8>) -> Result<(PeerId, Envelope, Mode), ReplyFrame> {
        let (mut envelope, mode) = Envelope::decode(bytes).map_err(|error| {
            debug!(%error, "envelope refused");
            match error {
                DecodeError::Version { .. } => unsupported(),
                DecodeError::Length { .. } | DecodeError::Tag { .. } => ReplyFrame::Internal,
            }
        })?;
        let from = PeerId { node: envelope.from_node, incarnation: envelope.from_incarnation };
        let age_ms = self.ages.age(from, envelope.sent_us).as_millis();
        if envelope.to_incarnation != self.me.incarnation {
            return Err(ReplyFrame::NotOwner { leader_hint: None, epoch: 0 });
        }
        let age_ms = u32::try_from(age_ms).unwrap_or(u32::MAX);
        envelope.deadline_remaining_ms = envelope.deadline_remaining_ms.saturating_sub(age_ms);
        if envelope.deadline_remaining_ms == 0 {
            return Err(ReplyFrame::DeadlineExceeded);
        }
        Ok((from, envelope, mode))
    }
}

impl std::fmt::Debug for GatewayState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GatewayState").field("me", &self.me).field("depth", &self.depth()).finish()
    }
}

/// Makes sure that a request is answered. Dropped without an answer, as by a panic of the handler, it sends
/// `Internal`.
#[derive(Debug)]
struct ReplyGuard {
    port: Option<RpcReplyPort<Vec<u8>>>,
    request_id: u64,
}

impl ReplyGuard {
    fn new(port: RpcReplyPort<Vec<u8>>, request_id: u64) -> Self {
        Self { port: Some(port), request_id }
    }

    fn complete(mut self, reply: &ReplyFrame) {
        self.send(reply);
    }

    fn send(&mut self, reply: &ReplyFrame) {
        if let Some(port) = self.port.take() {
            // The session may be gone; then no answer is needed.
            let _ = port.send(reply.encode(self.request_id));
        }
    }
}

impl Drop for ReplyGuard {
    fn drop(&mut self) {
        self.send(&ReplyFrame::Internal);
    }
}

#[cfg(test)]
mod tests;
