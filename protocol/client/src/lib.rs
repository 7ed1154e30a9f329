//! Rust client of skep's HTTP API. Any node serves any request, so a client knows several nodes and tries the
//! next one if one fails. Invariant: a request is repeated only if it is safe to apply it twice.

mod answer;
mod call;
mod connection;
mod error;
pub mod feedback;
mod following;
mod lenient;
mod lines;
mod retry;
mod tls;

pub mod analyses;
pub mod analytics;
pub mod anonymize;
pub mod audit;
pub mod backups;
pub mod billing;
pub mod cluster;
pub mod collections;
pub mod datasets;
pub mod documents;
pub mod encryption;
pub mod erasures;
pub mod events;
pub mod export;
pub mod extract;
pub mod feed;
pub mod flags;
pub mod jobs;
pub mod keys;
pub mod limits;
pub mod mbom;
pub mod mcp;
pub mod models;
pub mod operations;
pub mod operators;
pub mod outbox;
pub mod people;
pub mod pipelines;
pub mod plans;
pub mod portability;
pub mod quarantine;
pub mod regions;
pub mod relay;
pub mod scan;
pub mod schedules;
pub mod search;
pub mod sso;
pub mod tenants;
pub mod trust;
pub mod uploads;
pub mod usage;
pub mod users;
pub mod watches;
pub mod webhooks;

pub use answer::{Answer, List, Meta, all_pages};
pub use api::files::Unread;
pub use api::records::DeletedRecord;
#[allow(deprecated, reason = "users of the crate may have the old name")]
pub use call::fresh_key;
pub use call::{Call, Method, new_idempotency_key};
pub use connection::{Client, Credential};
pub use error::{ClientError, FieldError, Outcome, Problem};
pub use retry::Retry;
pub use tls::Tls;
