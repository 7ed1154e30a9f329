//! Bounded mailboxes for actors; ractor's own mailbox has no limit. Invariant: all clones of one [`BoundedRef`]
//! together have at most `bound` messages that wait or are being handled.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ractor::{ActorRef, Message};

/// A handle to an actor that rejects messages while the mailbox is full.
///
/// The actor's message type is [`BoundedMessage<M>`]. It opens each one with [`BoundedMessage::open`] and keeps the
/// [`MailboxPermit`] for as long as the message should count.
pub struct BoundedRef<M: Send + 'static> {
    actor: ActorRef<BoundedMessage<M>>,
    places: Places,
}

/// A limited number of places for messages or requests. Clones share the places.
#[derive(Clone, Debug)]
pub(crate) struct Places {
    taken: Arc<AtomicUsize>,
    bound: usize,
}

/// Why a message did not reach the mailbox. It was not handled and never will be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrySendError {
    /// The mailbox is full.
    #[error("mailbox is full: {bound} of {bound} messages are waiting")]
    Overloaded {
        /// The limit of the mailbox.
        bound: usize,
    },
    /// The actor has stopped; its work now belongs to another one.
    #[error("the actor has stopped")]
    Stopped,
}

/// A message that holds a place in its mailbox. It cannot be sent to another node.
#[derive(Debug)]
pub struct BoundedMessage<M> {
    message: M,
    slot: MailboxPermit,
}

/// A place in a mailbox; dropping it makes room for the next message.
#[derive(Debug)]
pub struct MailboxPermit(Arc<AtomicUsize>);

impl<M: Send + 'static> Message for BoundedMessage<M> {}

impl<M> BoundedMessage<M> {
    /// Takes the message out. Keep the permit while handling the message to limit work in progress as well; drop it
    /// at once to limit only the waiting messages.
    pub fn open(self) -> (M, MailboxPermit) {
        (self.message, self.slot)
    }
}

impl Drop for MailboxPermit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Places {
    pub(crate) fn new(bound: usize) -> Self {
        Self { taken: Arc::default(), bound }
    }

    /// Takes a place; `None` if all are taken.
    pub(crate) fn reserve(&self) -> Option<MailboxPermit> {
        let one_more = |taken| (taken < self.bound).then_some(taken + 1);
        self.taken.fetch_update(Ordering::AcqRel, Ordering::Acquire, one_more).ok()?;
        Some(MailboxPermit(Arc::clone(&self.taken)))
    }

    pub(crate) fn taken(&self) -> usize {
        self.taken.load(Ordering::Acquire)
    }
}

impl<M: Send + 'static> BoundedRef<M> {
    /// Limits the mailbox of `actor`. Clone the result instead of wrapping the actor twice: each wrapper counts only
    /// its own messages.
    pub fn new(actor: ActorRef<BoundedMessage<M>>, bound: usize) -> Self {
        Self { actor, places: Places::new(bound) }
    }

    /// Sends a message without waiting, or returns why it cannot be sent.
    pub fn try_send(&self, message: M) -> Result<(), TrySendError> {
        let slot =
            self.places.reserve().ok_or(TrySendError::Overloaded { bound: self.places.bound })?;
        self.actor.send_message(BoundedMessage { message, slot }).map_err(|_| TrySendError::Stopped)
    }

    /// Number of messages that wait or are being handled.
    pub fn depth(&self) -> usize {
        self.places.taken()
    }

    /// Upper limit of [`Self::depth`].
    pub fn bound(&self) -> usize {
        self.places.bound
    }

    /// The actor behind the mailbox, to stop, kill or watch it.
    pub fn actor(&self) -> &ActorRef<BoundedMessage<M>> {
        &self.actor
    }
}

impl<M: Send + 'static> Clone for BoundedRef<M> {
    fn clone(&self) -> Self {
        Self { actor: self.actor.clone(), places: self.places.clone() }
    }
}

impl<M: Send + 'static> std::fmt::Debug for BoundedRef<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BoundedRef")
            .field("actor", &self.actor.get_id())
            .field("depth", &self.depth())
            .field("bound", &self.bound())
            .finish()
    }
}

/// A message that cannot exist: for supervisors, which only watch.
#[derive(Debug)]
pub(crate) enum NoMessage {}

impl Message for NoMessage {}

#[cfg(test)]
mod tests {
    use super::{BoundedMessage, BoundedRef, TrySendError};
    use ractor::{Actor, ActorProcessingErr, ActorRef};
    use tokio::sync::mpsc;

    /// Handles one message for each permit it is sent.
    struct Gated;

    impl Actor for Gated {
        type Msg = BoundedMessage<u8>;
        type State = (mpsc::Receiver<()>, mpsc::Sender<u8>);
        type Arguments = Self::State;

        async fn pre_start(
            &self,
            _: ActorRef<Self::Msg>,
            channels: Self::Arguments,
        ) -> Result<Self::State, ActorProcessingErr> {
            Ok(channels)
        }

        async fn handle(
            &self,
            _: ActorRef<Self::Msg>,
            message: Self::Msg,
            (gate, handled): &mut Self::State,
        ) -> Result<(), ActorProcessingErr> {
            gate.recv().await;
            let (message, slot) = message.open();
            drop(slot);
            handled.send(message).await?;
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_full_mailbox_refuses_and_a_handled_message_makes_room() {
        let (gate, gated) = mpsc::channel(8);
        let (handled, mut seen) = mpsc::channel(8);
        let (actor, join) = Actor::spawn(None, Gated, (gated, handled)).await.unwrap();
        let mailbox = BoundedRef::new(actor, 2);

        assert_eq!(mailbox.try_send(1), Ok(()));
        assert_eq!(mailbox.clone().try_send(2), Ok(()));
        assert_eq!(mailbox.try_send(3), Err(TrySendError::Overloaded { bound: 2 }));
        assert_eq!(mailbox.depth(), 2);

        gate.send(()).await.unwrap();
        assert_eq!(seen.recv().await, Some(1));
        assert_eq!(mailbox.try_send(4), Ok(()));

        mailbox.actor().kill();
        join.await.unwrap();
        assert_eq!(mailbox.try_send(5), Err(TrySendError::Stopped));
        assert_eq!(mailbox.depth(), 0, "messages that die with the actor give their places back");
    }
}
