//! Tests of the public API of the crate.

mod convert;
mod personal;
mod rules;
