//! The content of web pages and files: extraction, crawls and watches.

use web::operations::Operations;

pub mod crawls;
pub mod extract;
pub mod watches;

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(extract::operations())
        .merge(crawls::operations())
        .merge(watches::operations())
}

/// The collections of this crate that move with a tenant.
pub fn portable() -> Vec<web::portable::Kind> {
    vec![watches::portable()]
}
