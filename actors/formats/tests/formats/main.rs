//! Tests of the readers.

mod bundles;
mod files;
mod imported;
mod mail;
mod office;
mod page;
mod page_lists;
mod page_notation;
mod page_parts;
mod page_scripts;
mod pdf;
mod rows;
mod samples;
