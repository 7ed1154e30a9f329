//! The rules for a request before its route: which client has sent it, which pages may read the response, and how often
//! its source may fail to authenticate.

mod client;
mod cors;
mod limiter;
mod proxies;

pub use client::{Client, RelayedFor};
pub use cors::Cors;
pub(crate) use limiter::{History, Source};
pub use limiter::{Limiter, LimiterSettings};
pub use proxies::{ForwardingHeader, Proxies};

/// The rules of a node. The default trusts no proxy, allows no other origin and limits no source.
#[derive(Debug, Default)]
pub struct FrontDoor {
    pub proxies: Proxies,
    pub cors: Cors,
    pub limiter: Limiter,
    pub interfaces: &'static [crate::foreign::Interface],
}
