//! What all services of a node use: time, the shares of tenants, counts, metrics, traces and keys. It knows no actor.

pub mod calendar;
pub mod cause;
pub mod clock;
pub mod credentials;
pub mod grant;
pub mod host_names;
pub mod metrics;
pub mod node_keys;
pub mod pepper;
pub mod root_key;
pub mod shares;
pub mod tallies;
pub mod trace;
