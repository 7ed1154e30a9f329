//! Documents with their versions and redlines, search, and answers.

use utoipa_axum::router::OpenApiRouter;
use web::app::App;

pub mod answers;
mod documents;
pub mod search;

pub use documents::{
    Create, Granted, NUMBER_MAX, Named, NewText, Parts, Redliner, all, change_documents,
    check_title, history, metadata, new_id, read, redline, remove, required_version, store_batch,
    store_new, stored_document, text,
};

/// The routes of this crate.
pub fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().merge(documents::routes()).merge(search::routes()).merge(answers::routes())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    documents::portable::kinds().into_iter().chain(answers::portable()).collect()
}
