//! Wakes the coordinator of jobs after commits, and at intervals while jobs are open.

use protocol::Effect;
use tokio::sync::broadcast::error::RecvError;

use super::{INTERVAL, Message};
use crate::bounded::{BoundedRef, TrySendError};
use crate::owned_shard::OwnedShard;

/// Wakes the coordinator when it may have work, until the coordinator stops.
pub(crate) fn watch(owned: &OwnedShard, coordinator: BoundedRef<Message>) {
    let mut effects = owned.group.effects();
    let group = owned.group.clone();
    tokio::spawn(async move {
        let mut ticks = raft::ticks::ticks(INTERVAL);
        // While no job is open, the timer is off; the effect of a new job turns it on.
        let mut idle = false;
        loop {
            tokio::select! {
                // Wakes the coordinator once more after the last job has ended.
                _ = ticks.tick(), if !idle => idle = group.view().jobs.open().next().is_none(),
                effect = effects.recv() => match effect {
                    // A missed effect does no harm: the coordinator reads the state.
                    Ok(Effect::Dispatch) | Err(RecvError::Lagged(_)) => idle = false,
                    Ok(Effect::Shadowed(_)) => continue,
                    Err(RecvError::Closed) => return,
                },
            }
            // One look at the state covers all commands of an entry.
            if !idle {
                effects = effects.resubscribe();
            }
            match coordinator.try_send(Message::Wake) {
                // The mailbox is full: a later tick or effect wakes the coordinator.
                Ok(()) | Err(TrySendError::Overloaded { .. }) => {}
                Err(TrySendError::Stopped) => return,
            }
        }
    });
}
