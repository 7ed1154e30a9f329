//! Tests of the public API of the crate.

mod personal;
mod rules;
mod convert;
