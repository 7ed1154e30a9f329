//! The outer layer of a node: start-up, configuration, HTTP API and command line.

pub mod boot;
pub mod cli;
pub mod config;
pub mod http;
pub mod identity;
pub mod restart;
pub mod restore;
pub mod telemetry;
