//! Reads text out of files and web pages, in a process with limits.

mod archive;
mod calendar;
mod content;
mod docx;
mod epub;
mod error;
mod file;
mod flow;
mod frame;
pub mod html;
mod mail;
mod markup;
mod numerals;
mod odf;
mod ooxml;
mod package;
mod packed;
pub mod page;
mod pdf;
mod pptx;
pub mod process;
mod rows;
mod rtf;
mod sink;
mod style_names;
mod symbols;
pub mod text;
mod title;
pub mod worker;
mod xml;

pub use content::{Origin, Place, UNREAD_MAX, Unread, bounded};
pub use docx::is_docx;
pub use error::ReadError;
pub use file::read;
pub use sink::{Document, Format, Item, Options};
pub use title::{TITLE_CHARS_MAX, title_of};
