//! The API of `SentinelDF`. Its routes below `/v1` also answer without a prefix; `/sentineldf` has all of them, with the
//! statuses of the original.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

mod background;
mod bills;
mod probes;
mod reports;
mod scans;
mod signup;
mod usage;

/// The routes of this system.
pub(crate) fn routes() -> OpenApiRouter<App> {
    let unchanged = OpenApiRouter::new()
        .merge(accounts::published_key_routes())
        .merge(signup::routes())
        .merge(jobs::uploads::announcement_route())
        .merge(background::status_route())
        .merge(usage::dashboard_route());
    OpenApiRouter::new()
        .merge(below_prefix(unchanged))
        .merge(background::routes())
        .merge(probes::routes())
        .merge(reports::routes())
        .merge(scans::routes())
        .merge(signup::routes())
        .merge(usage::routes())
        .merge(bills::routes())
}

/// The same handlers below the prefix, with operation ids of their own.
fn below_prefix(mut routes: OpenApiRouter<App>) -> OpenApiRouter<App> {
    for item in routes.get_openapi_mut().paths.paths.values_mut() {
        for operation in [&mut item.get, &mut item.post, &mut item.delete].into_iter().flatten() {
            operation.operation_id =
                operation.operation_id.take().map(|id| format!("sentineldf_{id}"));
        }
    }
    OpenApiRouter::new().nest("/sentineldf", routes)
}
