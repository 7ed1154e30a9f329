//! Adds a field to a struct whose bytes are released. The encoding has no names of fields, so the new one travels in
//! an `Option` that the struct already has. While it has its default value, the bytes are those of the release.

use serde::{Deserialize, Serialize};

/// An `Option` that may carry an added value. Without one, it is encoded like the `Option`.
#[derive(Serialize, Deserialize)]
pub(crate) enum Carrier<T, A> {
    Nothing,
    Just(T),
    With(Option<T>, A),
}

impl<'a, T, A: Default + PartialEq> Carrier<&'a T, &'a A> {
    pub(crate) fn of(value: Option<&'a T>, added: &'a A) -> Self {
        if *added == A::default() {
            return value.map_or(Self::Nothing, Self::Just);
        }
        Self::With(value, added)
    }
}

impl<T, A: Default> Carrier<T, A> {
    pub(crate) fn parts(self) -> (Option<T>, A) {
        match self {
            Self::Nothing => (None, A::default()),
            Self::Just(value) => (Some(value), A::default()),
            Self::With(value, added) => (value, added),
        }
    }
}

/// Implements the encoding of a struct from its released fields in their order. `option + added` names an `Option`
/// and the field that it carries.
macro_rules! extended {
    (@value $value:expr) => { &$value };
    (@value $option:expr, $added:expr) => { $crate::codec::Carrier::of($option.as_ref(), &$added) };
    ($type:ty { $($field:ident $(+ $added:ident)?),* }) => {
        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                let fields = ($($crate::codec::extended!(@value self.$field $(, self.$added)?),)*);
                serde::Serialize::serialize(&fields, to)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let ($($field,)*) = serde::Deserialize::deserialize(from)?;
                $($(let ($field, $added) = $crate::codec::Carrier::parts($field);)?)*
                Ok(Self { $($field, $($added,)?)* })
            }
        }
    };
}

pub(crate) use extended;

#[cfg(test)]
mod tests {
    use crate::codec::{decode, encode};

    #[derive(Debug, PartialEq)]
    struct Row {
        first: u8,
        end: Option<u64>,
        note: String,
        last: bool,
    }

    extended!(Row { first, end + note, last });

    #[test]
    fn a_struct_without_the_added_value_keeps_its_bytes() {
        for end in [None, Some(7)] {
            let row = Row { first: 1, end, note: String::new(), last: true };
            assert_eq!(encode(&row), encode(&(1_u8, end, true)));
        }
    }

    #[test]
    fn an_added_value_is_read_back() {
        for end in [None, Some(7)] {
            let row = Row { first: 1, end, note: "added".to_owned(), last: true };
            assert_eq!(decode(&encode(&row).unwrap()), Ok(row));
        }
    }
}
