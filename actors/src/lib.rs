//! Services of a node on top of Raft: the actors of owned shards, routing to owners, the key cache, the result
//! cache, inference slots, blobs and backups.
//!
//! Only this crate uses ractor, `object_store` and sled.

pub mod admission;
pub mod analyses;
pub mod anonymize;
pub mod audit;
pub mod backup;
pub mod blobs;
pub mod bounded;
pub mod cache;
pub mod calendar;
mod cause;
pub mod clock;
mod credentials;
pub mod detectors;
mod document_time;
pub mod documents;
pub mod erasure;
mod events;
pub mod extract;
mod handle;
pub mod host_names;
pub mod idle;
pub mod indexes;
pub mod jobs;
pub mod key_cache;
mod leases;
mod limits;
pub mod measures;
pub mod metrics;
pub mod models;
pub mod node_keys;
pub mod node_stats;
pub mod node_status;
pub mod operators;
pub mod outbound;
pub mod outbox;
mod owned_shard;
pub mod owner_request;
pub mod parsers;
mod peer_heartbeat;
pub mod pepper;
pub mod remote;
pub mod root_key;
pub mod router;
pub mod scans;
mod shard;
pub mod shares;
pub mod slots;
pub mod standby;
mod state_query;
pub mod system;
pub mod tallies;
pub mod task_lines;
mod tenants;
pub mod texts;
mod timers;
pub mod trace;
pub mod verdict;
mod windows;
pub mod work;

pub use owner_request::{OwnerError, OwnerResult};
pub use router::{Routed, Router, StaleRead};
pub use system::System;
