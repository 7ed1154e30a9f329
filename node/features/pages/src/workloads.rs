//! The types of jobs that fetch pages.

pub mod cause;
pub mod crawl;
pub(crate) mod extract;
pub mod reading;
mod retries;
