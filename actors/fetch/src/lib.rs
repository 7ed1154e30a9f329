//! Calls the URLs that tenants name, and reads the main content of pages and files in parser processes.

pub mod extract;
pub mod outbound;
pub mod parsers;
