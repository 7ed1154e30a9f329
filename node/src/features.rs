//! The features of the binary.

use web::declaration::Declaration;

/// Exports and imports take the collections in this order. The rules of collections, in `protection`, follow the
/// documents, so that no retention deletes a document whose versions are still being imported.
pub(crate) fn all() -> Declaration {
    web::declaration()
        .merge(accounts::declaration())
        .merge(billing::declaration())
        .merge(people::declaration())
        .merge(cluster::declaration())
        .merge(regions::declaration())
        .merge(documents::declaration())
        .merge(jobs::declaration())
        .merge(pages::declaration())
        .merge(analyses::declaration())
        .merge(pipelines::declaration())
        .merge(protection::declaration())
        .merge(feed::declaration())
        .merge(analytics::declaration())
        .merge(compat::declaration())
}

#[cfg(test)]
mod tests;
