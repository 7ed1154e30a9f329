//! Files whose rows are documents: JSON, CSV, Parquet and workbooks. All are read as streams, and one set of rules
//! chooses the text of a row.

mod choice;
pub(crate) mod json;
mod node;
pub(crate) mod parquet;
mod record;
pub(crate) mod separated;
mod table;
pub(crate) mod workbook;
