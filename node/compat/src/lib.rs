//! The APIs of other products, on top of the features.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;
use web::sweep::Sweeper;

mod anno;
mod anno_semantic;
mod apfa;
mod checkout;
mod guardrail;
mod mcp;
mod messages;
mod openai;
mod redline;
mod sentinel;
mod smartcompute;

/// Removes what the records of this crate keep of deleted documents and erased users.
pub const SWEEPER: Sweeper = |sweep| Box::pin(apfa::background::sweep(sweep));

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new()
        .merge(anno::routes())
        .merge(redline::routes())
        .merge(apfa::routes())
        .merge(anno_semantic::routes())
        .merge(smartcompute::routes())
        .merge(sentinel::routes())
        .merge(guardrail::routes())
        .merge(mcp::routes())
        .merge(openai::routes())
}
