//! Tests of the readers.

mod files;
mod mail;
mod page;
mod pdf;
mod rows;
mod samples;
