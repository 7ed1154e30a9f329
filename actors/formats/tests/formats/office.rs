//! Documents, presentations and books, and the account that the reader gives of them.

mod attacks;
mod blocks;
mod docx;
mod epub;
mod export;
mod files;
mod odf;
mod pptx;
mod rtf;
mod struck;
mod styles;

use std::io::Cursor;

use formats::{Item, Options};

/// The text with `(notes)` before it and `?unread parts` after it, or the `!error`.
fn read(file: &[u8], with_hidden: bool) -> Vec<String> {
    let mut all = Vec::new();
    let options = Options { with_hidden, ..Options::default() };
    let outcome = formats::read(Cursor::new(file), &options, &mut |item| {
        match item {
            Item::Note(note) => all.push(format!("({note})")),
            Item::Document(document) => {
                all.push(document.text);
                all.extend(
                    document.unread.iter().map(|left| format!("?{}: {}", left.part, left.reason)),
                );
            }
        }
        Ok(())
    });
    all.extend(outcome.err().map(|error| format!("!{error}")));
    all
}

#[track_caller]
fn check_import(file: impl AsRef<[u8]>, wanted: &[&str]) {
    assert_eq!(read(file.as_ref(), false), wanted);
}

#[track_caller]
fn check_scan(file: impl AsRef<[u8]>, wanted: &[&str]) {
    assert_eq!(read(file.as_ref(), true), wanted);
}
