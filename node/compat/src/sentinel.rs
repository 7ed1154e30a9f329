//! The API of `SentinelDF`. Its routes below `/v1` also answer without a prefix; `/sentineldf` has all of them, with the
//! statuses of the original.

use web::operations::Operations;

pub(crate) mod background;
mod bills;
mod probes;
pub(crate) mod quarantined;
mod reports;
mod scans;
mod signup;
mod usage;

/// The routes of this system.
pub(crate) fn operations() -> Operations {
    let unchanged = Operations::new()
        .merge(accounts::published_key_routes())
        .merge(signup::operations())
        .merge(jobs::uploads::announcement_route())
        .merge(background::status_route())
        .merge(usage::dashboard_route());
    Operations::new()
        .merge(unchanged.below("sentineldf"))
        .merge(background::operations())
        .merge(probes::operations())
        .merge(reports::operations())
        .merge(scans::operations())
        .merge(signup::operations())
        .merge(usage::operations())
        .merge(bills::operations())
}
