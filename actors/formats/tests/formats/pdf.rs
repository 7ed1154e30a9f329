//! Builds PDFs and reads them, for the tests of pages, scripts and other parts.

use std::io::Cursor;

use formats::{Item, Options};

use crate::samples::pdf_file;

mod layout;
mod pages;
mod parts;
mod revisions;
mod scripts;

const HELVETICA: &str = "<</Type/Font/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding>>";

/// A PDF of one page, which has Helvetica as `/F`. The fields are further entries of its dictionaries.
#[derive(Clone, Default)]
struct Sample {
    content: String,
    catalog: String,
    page: String,
    resources: String,
    /// The dictionary of the font `/G`.
    font: String,
    /// Further objects, which are numbered from 5.
    objects: Vec<String>,
    trailer: String,
}

impl Sample {
    fn of(content: &str) -> Self {
        Self { content: content.to_owned(), ..Self::default() }
    }

    /// A page with the word `One`, and these objects.
    fn with(objects: &[&str]) -> Self {
        let objects = objects.iter().map(|&object| object.to_owned()).collect();
        Self { objects, ..Self::of(&line(700, "(One) Tj")) }
    }

    fn file(&self) -> Vec<u8> {
        let Self { content, catalog, page, resources, font, objects, trailer } = self;
        let font = if font.is_empty() { HELVETICA } else { font };
        let resources = format!("<</Font<</F{HELVETICA}/G{font}>>{resources}>>");
        let first = [
            format!("<</Type/Catalog/Pages 2 0 R{catalog}>>"),
            "<</Type/Pages/Kids[3 0 R]/Count 1/MediaBox[0 0 612 792]>>".to_owned(),
            format!("<</Type/Page/Parent 2 0 R/Contents 4 0 R/Resources{resources}{page}>>"),
            stream("", content),
        ];
        pdf_file(first.iter().chain(objects).map(|object| object.clone().into()).collect(), trailer)
    }

    fn imported(&self) -> Vec<String> {
        read(&self.file(), false)
    }

    fn scanned(&self) -> Vec<String> {
        read(&self.file(), true)
    }
}

/// The text or the `!error`, and then each unread part.
fn read(file: &[u8], with_hidden: bool) -> Vec<String> {
    let mut all = Vec::new();
    let options = Options { with_hidden, ..Options::default() };
    let outcome = formats::read(Cursor::new(file), &options, &mut |item| {
        if let Item::Document(document) = item {
            all.push(document.text);
            all.extend(
                document.unread.iter().map(|left| format!("{}: {}", left.part, left.reason)),
            );
        }
        Ok(())
    });
    all.extend(outcome.err().map(|error| format!("!{error}")));
    all
}

/// Operators that start a line of 12 points at this height.
fn line(height: i32, operators: &str) -> String {
    format!("BT /F 12 Tf 14 TL 50 {height} Td {operators} ET\n")
}

fn stream(entries: &str, data: &str) -> String {
    format!("<<{entries}/Length {}>>\nstream\n{data}\nendstream", data.len())
}

/// A form `XObject` with Helvetica as `/F`.
fn form(content: &str) -> String {
    stream(&format!("/Subtype/Form/BBox[0 0 612 792]/Resources<</Font<</F{HELVETICA}>>>>"), content)
}

/// The digits of a text in UTF-16.
fn hex(text: &str) -> String {
    text.encode_utf16().map(|unit| format!("{unit:04X}")).collect()
}
