//! Reads text out of files and web pages, in a process with limits.

mod archive;
mod content;
mod docx;
mod epub;
mod error;
mod file;
mod frame;
pub mod html;
mod mail;
mod markup;
mod package;
mod packed;
pub mod page;
mod pdf;
pub mod process;
mod rows;
mod sink;
pub mod text;
mod title;
pub mod worker;
mod xml;

pub use content::{Origin, Place, UNREAD_MAX, Unread, bounded};
pub use error::ReadError;
pub use file::read;
pub use sink::{Document, Format, Item, Options};
pub use title::{TITLE_CHARS_MAX, title_of};
