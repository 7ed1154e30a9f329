//! Tests of the readers.

mod page;
