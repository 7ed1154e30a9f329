//! Requests in the form of other programs' clients.

mod anno;
mod apfa;
mod proxy;
mod published;
mod redlining;
mod sentineldf;
mod smartcompute;
