//! Scans, anonymizing, jobs, uploads, data sets, manifests and schedules.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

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

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .merge(scan::routes())
        .merge(anonymize::routes())
        .merge(mbom::routes())
        .merge(uploads::routes())
        .merge(jobs::routes())
        .merge(datasets::routes())
        .merge(schedules::routes())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    vec![uploads::portable::kind(), datasets::portable(), schedules::portable::kind()]
}
