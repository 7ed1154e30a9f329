//! Services of a node on top of Raft: the actors of owned shards, routing to owners, the key cache, the result
//! cache, indexes and inference slots.
//!
//! Only this crate uses ractor and sled.

pub mod admission;
pub mod audit;
pub mod bounded;
pub mod cache;
pub mod derived_backlog;
pub mod detectors;
mod document_time;
pub mod documents;
pub mod erasure;
mod events;
mod handle;
pub mod idle;
pub mod indexes;
pub mod jobs;
pub mod key_cache;
mod leases;
mod limits;
pub mod models;
pub mod node_stats;
pub mod node_status;
pub mod operators;
pub mod outbox;
mod owned_shard;
pub mod owner_request;
mod peer_heartbeat;
pub mod remote;
pub mod router;
pub mod scans;
mod shard;
pub mod slots;
pub mod standby;
mod state_query;
pub mod system;
pub mod task_lines;
mod tenants;
pub mod texts;
mod timers;
pub mod token_time;
pub mod verdict;
mod windows;
pub mod work;

pub use owner_request::{OwnerError, OwnerResult};
pub use router::{Routed, Router, StaleRead};
pub use system::System;
