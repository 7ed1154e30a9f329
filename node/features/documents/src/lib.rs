//! Documents with their versions and redlines, search, and answers.

use web::operations::Operations;

pub mod answers;
mod documents;
pub mod search;

pub use documents::{
    Create, Granted, NUMBER_MAX, Named, NewText, Parts, Redliner, all, change_documents,
    check_title, history, metadata, new_id, read, redline, remove, required_version, store_batch,
    store_new, stored_document, text,
};

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(documents::operations())
        .merge(search::operations())
        .merge(answers::operations())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    documents::portable::kinds().into_iter().chain(answers::portable()).collect()
}
