//! Collects the parsers of the request types while an API document is made, so that a test can compare each with its
//! schema. The types are in other crates, so this cannot be compiled for tests only.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytes::Bytes;

use super::{BodyDigests, FromShape, parse};
use crate::error::Problem;

/// Parses a body as one request type.
pub type Reader = fn(&Bytes) -> Result<(), Problem>;
/// Readers by the names of their schemas.
pub type Readers = BTreeMap<&'static str, Reader>;

thread_local! {
    static NOTED: RefCell<Option<Readers>> = const { RefCell::new(None) };
}

/// Runs `describe`, and also returns the readers of all types that it has described.
pub fn collect<T>(describe: impl FnOnce() -> T) -> (T, Readers) {
    NOTED.set(Some(Readers::new()));
    let described = describe();
    (described, NOTED.take().unwrap_or_default())
}

/// Notes the reader of a type during [`collect`].
pub fn note<T: FromShape>(name: &'static str) {
    NOTED.with_borrow_mut(|noted| {
        if let Some(readers) = noted {
            readers.insert(name, |body| {
                parse::<T>(body, false, BodyDigests::of_nothing(), None).map(drop)
            });
        }
    });
}
