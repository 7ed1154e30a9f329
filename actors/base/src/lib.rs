//! The parts that all services of a node use: time, shares, counts, metrics, traces and keys. They know no actor.

pub mod calendar;
pub mod cause;
pub mod clock;
pub mod credentials;
pub mod grant;
pub mod host_names;
pub mod metrics;
pub mod node_keys;
mod origin;
pub mod pepper;
pub mod root_key;
pub mod shares;
pub mod tallies;
pub mod trace;
