//! Requests in the form of other programs' clients.

mod anno;
mod apfa;
mod failover;
mod guardrails;
mod mcp;
mod openai;
mod proxy;
mod published;
mod redlining;
mod sentineldf;
mod smartcompute;
mod twins;
mod warnings;
