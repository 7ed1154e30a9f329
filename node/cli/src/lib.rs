//! The commands that work through the client.

pub mod analysis;
pub mod anonymize;
pub mod audit;
pub mod cluster;
pub mod commands;
mod context;
pub mod dataset;
pub mod documents;
pub mod extract;
pub mod failure;
pub mod feedback;
pub mod file;
pub mod init;
mod input;
pub mod job;
pub mod key;
pub mod limits;
pub mod mbom;
pub mod model;
pub mod operator_key;
pub mod outbox;
pub mod output;
pub mod plan;
pub mod quarantine;
pub mod scan;
pub mod schedule;
pub mod search;
pub mod tenant;
mod terms;
mod unread;
pub mod usage;
pub mod user;
pub mod watch;
pub mod webhook;
mod windows;

pub use context::{Context, Global, NODE};
