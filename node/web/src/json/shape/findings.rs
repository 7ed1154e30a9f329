//! The mistakes in a body, each with its JSON pointer.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt::Display;

use crate::error::{InvalidField, MISTAKES_MAX, Problem};
use crate::foreign;

/// The mistakes so far.
#[derive(Debug, Default)]
pub(in crate::json) struct ValidationErrors {
    mistakes: RefCell<Vec<InvalidField>>,
    /// Values that are too long, which become a 413. The pair is the maximum and the length of the first.
    excess: RefCell<Vec<InvalidField>>,
    first_excess: Cell<Option<(u64, u64)>>,
    /// The pointers of unknown fields, if these are no mistakes.
    unknown: Option<RefCell<BTreeSet<String>>>,
}

impl ValidationErrors {
    pub(in crate::json) fn new(ignores_unknown: bool) -> Self {
        Self { unknown: ignores_unknown.then(RefCell::default), ..Self::default() }
    }

    pub(super) fn add_unknown(&self, at: Pointer<'_>) {
        let Some(unknown) = &self.unknown else {
            return self.add(at, "is not a field of this request");
        };
        let mut unknown = unknown.borrow_mut();
        if unknown.len() < foreign::NAMES_MAX {
            unknown.insert(at.pattern());
        }
    }

    pub(in crate::json) fn take_unknown(&self) -> BTreeSet<String> {
        self.unknown.as_ref().map(RefCell::take).unwrap_or_default()
    }

    pub(super) fn add(&self, at: Pointer<'_>, detail: impl Display) {
        list(&self.mistakes, at, detail);
    }

    pub(super) fn note_excess(&self, at: Pointer<'_>, (high, got): (usize, usize), detail: String) {
        let first = self.first_excess.get().or(Some((high as u64, got as u64)));
        self.first_excess.set(first);
        list(&self.excess, at, detail);
    }

    /// Reports 413 before 422: sizes are checked before content.
    pub(in crate::json) fn conclude(self) -> Result<(), Problem> {
        if let Some((limit, got)) = self.first_excess.get() {
            return Err(Problem::parts_too_large(limit, got, self.excess.into_inner()));
        }
        match self.mistakes.into_inner() {
            none if none.is_empty() => Ok(()),
            mistakes => Err(Problem::validation(mistakes)),
        }
    }
}

fn list(mistakes: &RefCell<Vec<InvalidField>>, at: Pointer<'_>, detail: impl Display) {
    let mut mistakes = mistakes.borrow_mut();
    if mistakes.len() < MISTAKES_MAX {
        mistakes.push(InvalidField { pointer: at.render(), detail: detail.to_string() });
    }
}

/// Position in the tree. It is a chain on the stack, so that a path costs nothing until a mistake needs it.
#[derive(Clone, Copy)]
pub(super) enum Pointer<'a> {
    Root,
    Key(&'a Pointer<'a>, &'a str),
    Index(&'a Pointer<'a>, usize),
}

impl Pointer<'_> {
    /// The pointer with `*` for each index, so that a field of all items of a list is named once.
    fn pattern(self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Key(parent, key) => format!("{}/{}", parent.pattern(), escape(key)),
            Self::Index(parent, _) => format!("{}/*", parent.pattern()),
        }
    }

    fn render(self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Key(parent, key) => format!("{}/{}", parent.render(), escape(key)),
            Self::Index(parent, index) => format!("{}/{index}", parent.render()),
        }
    }
}

/// Escapes a key for a JSON pointer.
pub(in crate::json) fn escape(key: &str) -> Cow<'_, str> {
    if key.contains(['~', '/']) {
        return key.replace('~', "~0").replace('/', "~1").into();
    }
    key.into()
}
