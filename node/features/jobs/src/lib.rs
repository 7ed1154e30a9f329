//! Scans, anonymizing, jobs, uploads, data sets, manifests and schedules.

use web::operations::Operations;

pub mod anonymize;
mod datasets;
mod jobs;
pub mod mbom;
pub mod recurring;
pub mod runs;
pub mod scan;
pub mod schedules;
pub mod uploads;

pub use jobs::{
    Named, Reports, TaskTotals, estimate, events, inputs, kept_until, pages, result_lines, results,
    submission, unread,
};

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(scan::operations())
        .merge(anonymize::operations())
        .merge(mbom::operations())
        .merge(uploads::operations())
        .merge(jobs::operations())
        .merge(datasets::operations())
        .merge(schedules::operations())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    vec![uploads::portable::kind(), datasets::portable(), schedules::portable::kind()]
}
