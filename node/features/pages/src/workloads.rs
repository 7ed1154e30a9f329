//! The types of jobs that fetch pages.

pub mod crawl;
pub(crate) mod extract;
mod retries;
