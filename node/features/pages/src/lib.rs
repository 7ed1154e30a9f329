//! The content of web pages and files: extraction, crawls and watches.

use protocol::jobs::JobType;
use web::declaration::Declaration;
use web::operations::Operations;

pub mod crawls;
pub mod extract;
pub mod watches;
pub mod workloads;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    Declaration::of(operations)
        .merge(jobs::recurring::declaration::<watches::Watch>(watches::portable()))
        .workload(JobType::Extract, &workloads::extract::Extract)
        .workload(JobType::Crawl, &workloads::crawl::Crawl)
}

fn operations() -> Operations {
    Operations::new()
        .merge(extract::operations())
        .merge(crawls::operations())
        .merge(watches::operations())
}
