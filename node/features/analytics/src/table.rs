//! A table that is read one page at a time.

use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use protocol::Time;
use web::error::Problem;

/// The type of a column. Each may have nulls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Integer,
    Number,
    Boolean,
    Text,
    Time,
    Date,
}

/// A value of a row, of the kind of its column.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cell {
    Null,
    Integer(i64),
    Number(f64),
    Boolean(bool),
    Text(String),
    Time(Time),
    /// A day, counted from 1970-01-01.
    Date(u32),
}

pub(crate) type Row = Vec<Cell>;
pub(crate) type Columns = &'static [(&'static str, Kind)];

/// Named columns, and the pages of their rows.
pub(crate) struct Table {
    pub(crate) name: &'static str,
    pub(crate) columns: Columns,
    pub(crate) pages: BoxStream<'static, Result<Vec<Row>, Problem>>,
}

impl Table {
    /// `read` gets a position, and gives its rows and the next position.
    pub(crate) fn new<P, F>(
        name: &'static str,
        columns: Columns,
        first: P,
        read: impl Fn(P) -> F + Send + 'static,
    ) -> Self
    where
        P: Send + 'static,
        F: Future<Output = Result<(Vec<Row>, Option<P>), Problem>> + Send + 'static,
    {
        let pages = stream::try_unfold(Some(first), move |position: Option<P>| {
            let page = position.map(&read);
            async move {
                let Some(page) = page else { return Ok(None) };
                page.await.map(Some)
            }
        });
        Self { name, columns, pages: pages.boxed() }
    }
}

/// A row of values that convert to cells.
macro_rules! row {
    ($($value:expr),+ $(,)?) => { vec![$($crate::table::Cell::from($value)),+] };
}

pub(crate) use row;

macro_rules! cells {
    ($($type:ty => |$value:ident| $cell:expr),+ $(,)?) => {$(
        impl From<$type> for Cell {
            fn from($value: $type) -> Self {
                $cell
            }
        }
    )+};
}

cells!(
    u64 => |value| Self::Integer(i64::try_from(value).unwrap_or(i64::MAX)),
    u32 => |value| Self::Integer(value.into()),
    u16 => |value| Self::Integer(value.into()),
    f64 => |value| Self::Number(value),
    bool => |value| Self::Boolean(value),
    String => |value| Self::Text(value),
    &str => |value| Self::Text(value.to_owned()),
    Time => |value| Self::Time(value),
);

impl<T: Into<Self>> From<Option<T>> for Cell {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl Cell {
    /// About the memory that it takes.
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + if let Self::Text(text) = self { text.len() } else { 0 }
    }
}
