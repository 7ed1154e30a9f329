//! Calls to an actor of a shard that this node owns.
//!
//! A call is never refused, because it may follow a commit. The mailbox is bounded all the same: each caller is a
//! background task of the shard, or a request that holds one of the shard's [places](crate::bounded::Places).

use protocol::GroupId;
use ractor::{ActorRef, Message};
use tokio::sync::oneshot;

use crate::owner_request::OwnerError;

/// Sends messages to one actor. The actor handles them in the order in which they were sent.
#[derive(Debug)]
pub(crate) struct Handle<M> {
    group: GroupId,
    actor: ActorRef<M>,
}

impl<M: Message> Handle<M> {
    pub(crate) fn new(group: GroupId, actor: ActorRef<M>) -> Self {
        Self { group, actor }
    }

    pub(crate) fn group(&self) -> GroupId {
        self.group
    }

    /// Sends a message and waits for its reply. Fails with [`OwnerError::NotOwner`] if the actor ends first.
    pub(crate) async fn call<T>(
        &self,
        message: impl FnOnce(oneshot::Sender<T>) -> M,
    ) -> Result<T, OwnerError> {
        let (reply, replied) = oneshot::channel();
        self.cast(message(reply));
        let replied = tokio::select! {
            biased;
            replied = replied => replied.ok(),
            // A message that is sent while the mailbox closes may stay in it, together with its reply channel.
            _ = self.actor.wait(None) => None,
        };
        replied.ok_or(OwnerError::NotOwner { group: self.group, leader: None })
    }

    /// Sends a message that has no reply.
    pub(crate) fn cast(&self, message: M) {
        // The state that the message would change has ended with the actor.
        let _ = self.actor.send_message(message);
    }
}

impl<M> Clone for Handle<M> {
    fn clone(&self) -> Self {
        Self { group: self.group, actor: self.actor.clone() }
    }
}
