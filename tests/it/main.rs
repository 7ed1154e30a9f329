//! Integration tests: they use the API on clusters of real processes. An attribute such as `#[tier::api]` makes a
//! function a test, and [`harness`] runs them.

#![allow(clippy::unwrap_used, reason = "clippy does not know that these functions are tests")]
#![allow(
    unexpected_cfgs,
    reason = "the macro of `inventory` names systems that this compiler does not know"
)]

mod addresses;
mod analyses;
mod anonymize;
mod answers;
mod audit;
mod audit_retention;
mod aws_roles;
mod backup;
mod backup_s3;
mod bad_input;
mod billing;
mod blobs;
mod busy;
mod cache;
mod callbacks;
mod callers;
mod capacity;
mod checkpoints;
mod cli;
mod clients;
mod cluster;
mod cluster_events;
mod conditions;
mod damage;
mod datasets;
mod detection;
mod documents;
mod embed;
mod encryption;
mod erasures;
mod events;
mod exports;
mod extract;
mod failover;
mod feed;
mod feedback;
mod first_steps;
mod flags;
mod front_door;
mod grants;
mod harness;
mod history;
mod isolation;
mod job_details;
mod job_life;
mod language_model;
mod limits;
mod markup;
mod models;
mod moving_in;
mod openapi;
mod ops;
mod paged;
mod pauses;
mod payments;
mod people;
mod pipelines;
mod placement;
mod plans;
mod portability;
mod price_lists;
mod proxies;
mod python_client;
mod reads;
mod recover;
mod regions;
mod released;
mod rights;
mod root_keys;
mod scan_jobs;
mod schedules;
mod sdks;
mod search;
mod shares;
mod sources;
mod sso;
mod stage;
mod tenants_keys;
mod tenants_list;
mod tiers;
mod tls;
mod traces;
mod trust;
mod tutorial;
mod unique_jobs;
mod uploads;
mod usage;
mod users;
mod versions;

fn main() -> std::process::ExitCode {
    harness::main()
}
