//! Tests of the readers.

mod files;
mod mail;
mod office;
mod page;
mod pdf;
mod rows;
mod samples;
