//! Tests of the readers.

mod files;
mod page;
mod samples;
