//! Raft replication: the write-ahead log of the node, its Raft groups, and the checkpoints of the
//! [`state_machine`] that they replicate.
//!
//! Only this crate uses openraft; its generic types appear only in [`types`].

pub mod apply;
pub mod background;
pub mod backup;
mod checkpoint;
pub mod failpoint;
pub mod faults;
pub mod group;
pub mod health;
mod leader_contact;
mod log;
pub mod members;
pub mod monitor;
pub mod network;
pub mod node;
pub mod placement;
mod proposer;
pub mod recovery;
pub mod space;
mod staleness;
pub mod syncs;
pub mod ticks;
pub mod types;
pub mod unsynced;
pub mod wal;

pub use apply::StateView;
pub use boxed::boxed;
pub use checkpoint::checkpointer::CheckpointStats;
pub use group::{Group, Leadership, ProposeError, ReadError};
pub use node::NodeHost;
pub use state as state_machine;
