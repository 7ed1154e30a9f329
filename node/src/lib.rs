//! The binary: the start of a node, the route table and the command table.

pub mod boot;
pub mod commands;
mod features;
mod front_door;
mod identity;
mod log_filter;
mod restore;
mod routes;
