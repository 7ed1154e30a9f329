//! The parts that all routes share: authentication, parsing, errors and requests to owners. They know no feature.

use collections::{Erase, Export};
use declaration::Declaration;

pub mod admission;
pub mod app;
mod audit;
pub mod auth;
pub mod body;
pub mod callbacks;
pub mod closed;
pub mod collections;
pub mod conditions;
pub mod context;
pub mod declaration;
pub mod docs;
pub mod domains;
pub mod error;
pub mod event_stream;
pub mod first_key;
pub mod foreign;
pub mod front_door;
pub mod grants;
pub mod handover;
pub mod headers;
pub mod health;
pub mod history;
pub mod idempotency;
pub mod journal;
pub mod json;
pub mod limit_headers;
pub mod memory;
pub mod metrics;
pub mod model_choice;
pub mod openapi;
pub mod operations;
pub mod optimistic;
pub mod portable;
pub mod query;
pub mod quoted;
pub mod reads;
pub mod records;
pub mod replies;
pub mod report;
pub mod restart;
pub mod rotations;
pub mod served;
pub mod signed;
pub mod status;
pub mod steps;
pub mod sweep;
pub mod timers;
pub mod users;
mod versions;

pub use raft::boxed;

/// The records that all features share.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(|| health::operations().merge(docs::operations()))
        .collection::<journal::Entry>(Export::Never, Erase::Kept)
        .timer(journal::TIMERS)
        .collection::<replies::KeptReply>(Export::Never, Erase::With(|it| replies::sweep(it)))
        .collection::<domains::Claims>(Export::Never, Erase::NoPersonalData)
}

#[cfg(test)]
mod tests;
