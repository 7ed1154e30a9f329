//! Rewrites a PDF in memory before its text is extracted, to work around defects of `pdf_extract` ("the library"). The
//! library skips the text operators `'` and `"`, interprets the pixels of images as operators, and panics on some
//! colours.
//!
//! A "form" here is a form `XObject`: a reusable content stream that a page draws with `Do`.

use pdf_extract::content::{Content, Operation};
use pdf_extract::{Dictionary, Document, Object, ObjectId, Stream};

use crate::error::ReadError;

/// Widths that are listed for one file. Further fonts stay as they are.
const WIDTHS_MAX: usize = 250_000;

/// Operators that show or place text, and that the library knows.
const KEPT: [&str; 18] = [
    "BT", "ET", "Do", "q", "Q", "cm", "T*", "Tc", "Td", "TD", "Tf", "Tj", "TJ", "TL", "Tm", "Ts",
    "Tw", "Tz",
];

/// Reduces the content streams of pages and forms to their text operators, and empties all images. Returns whether
/// every content stream could be parsed to its end.
pub(super) fn contents(document: &mut Document) -> Result<bool, ReadError> {
    let mut is_whole = true;
    let pages: Vec<_> = document.page_iter().collect();
    for page in pages {
        let bytes = document.get_page_content(page).map_err(damaged)?;
        let content = Content { operations: text_operations(&bytes, &mut is_whole)? };
        let stream = Stream::new(Dictionary::new(), content.encode().map_err(damaged)?);
        let id = document.add_object(stream);
        document.get_dictionary_mut(page).map_err(damaged)?.set("Contents", id);
    }
    for form in streams(document, b"Form") {
        let stream = document.get_object(form).and_then(Object::as_stream).map_err(damaged)?;
        let bytes = stream.get_plain_content().unwrap_or_else(|_| stream.content.clone());
        // No page may draw the form, so its damage does not fail the file.
        let operations = text_operations(&bytes, &mut is_whole);
        is_whole &= operations.is_ok();
        let mut operations = operations.unwrap_or_default();
        let resources = rename_fonts(document, form, &mut operations);
        let stream = stream_mut(document, form)?;
        stream.set_plain_content(Content { operations }.encode().map_err(damaged)?);
        if let Some(resources) = resources {
            stream.dict.set("Resources", resources);
        }
    }
    for image in streams(document, b"Image") {
        stream_mut(document, image)?.set_plain_content(Vec::new());
    }
    Ok(is_whole)
}

fn streams(document: &Document, subtype: &[u8]) -> Vec<ObjectId> {
    let is_wanted = |stream: &Stream| {
        stream.dict.get(b"Subtype").and_then(Object::as_name).is_ok_and(|name| name == subtype)
    };
    let found =
        document.objects.iter().filter(|(_, object)| object.as_stream().is_ok_and(is_wanted));
    found.map(|(id, _)| *id).collect()
}

fn stream_mut(document: &mut Document, id: ObjectId) -> Result<&mut Stream, ReadError> {
    document.get_object_mut(id).and_then(Object::as_stream_mut).map_err(damaged)
}

fn text_operations(bytes: &[u8], is_whole: &mut bool) -> Result<Vec<Operation>, ReadError> {
    let content = Content::decode_strict(bytes)
        .or_else(|_| Content::decode_strict(&without_comments(bytes)))
        .or_else(|_| {
            *is_whole = false;
            Content::decode(bytes)
        });
    let mut kept: Vec<Operation> = Vec::new();
    for mut operation in content.map_err(damaged)?.operations {
        match operation.operator.as_str() {
            // Both show their last operand on the next line.
            "'" | "\"" => {
                kept.push(Operation::new("T*", Vec::new()));
                kept.extend(operation.operands.pop().map(|text| Operation::new("Tj", vec![text])));
            }
            // Drops an empty `q` `Q` pair (save and restore the graphics state), which a removed drawing leaves.
            "Q" if kept.last().is_some_and(|last| last.operator == "q") => {
                kept.pop();
            }
            operator if KEPT.contains(&operator) => kept.push(operation),
            _ => {}
        }
    }
    Ok(kept)
}

/// Removes comment lines, because the library stops at a comment that is followed by a blank or indented line.
fn without_comments(bytes: &[u8]) -> Vec<u8> {
    let lines = bytes.split_inclusive(|byte| b"\r\n".contains(byte));
    lines.filter(|line| !line.trim_ascii_start().starts_with(b"%")).flatten().copied().collect()
}

/// Appends an object number to each font name that a form uses, and returns its resources with the new names. Otherwise
/// the library would use the page's font when a font of the form has the same name.
fn rename_fonts(
    document: &Document,
    form: ObjectId,
    operations: &mut [Operation],
) -> Option<Dictionary> {
    let stream = document.get_object(form).and_then(Object::as_stream).ok()?;
    let resources = document.get_dict_in_dict(&stream.dict, b"Resources").ok()?;
    let fonts = document.get_dict_in_dict(resources, b"Font").ok()?;
    let mut renamed: Option<Dictionary> = None;
    for operation in operations.iter_mut().filter(|operation| operation.operator == "Tf") {
        let Some(Object::Name(name)) = operation.operands.first_mut() else { continue };
        let Ok(font) = fonts.get(name) else { continue };
        let (number, _) = font.as_reference().unwrap_or(form);
        name.extend(format!("-of-{number}").into_bytes());
        renamed.get_or_insert_with(|| fonts.clone()).set(name.clone(), font.clone());
    }
    let (fonts, mut resources) = (renamed?, resources.clone());
    resources.set("Font", fonts);
    Some(resources)
}

/// Lists the width of each character of the composite fonts. The library ignores a width that is given for a range,
/// and then sees spaces between the letters of a word.
pub(super) fn widths(document: &mut Document) {
    let mut room = WIDTHS_MAX;
    let listed: Vec<_> = document
        .objects
        .iter()
        .filter_map(|(id, object)| {
            Some((*id, listed_widths(document, object.as_dict().ok()?, &mut room)?))
        })
        .collect();
    for (id, widths) in listed {
        if let Ok(font) = document.get_dictionary_mut(id) {
            font.set("W", widths);
        }
    }
}

fn listed_widths(document: &Document, font: &Dictionary, room: &mut usize) -> Option<Vec<Object>> {
    if !font.has(b"CIDSystemInfo") {
        return None;
    }
    let usual = font.get(b"DW").and_then(Object::as_float).unwrap_or(1000.0);
    let mut rest = font.get_deref(b"W", document).and_then(Object::as_array).ok()?.as_slice();
    let mut listed = Vec::new();
    loop {
        rest = match rest {
            [Object::Integer(first), Object::Integer(last), width, after @ ..] => {
                let count = u16::try_from(last.checked_sub(*first)?).ok()?;
                if width.as_float().ok()? != usual {
                    *room = room.checked_sub(usize::from(count) + 1)?;
                    let widths = vec![width.clone(); usize::from(count) + 1];
                    listed.extend([Object::Integer(*first), Object::Array(widths)]);
                }
                after
            }
            [first, widths, after @ ..] => {
                listed.extend([first.clone(), widths.clone()]);
                after
            }
            _ => return Some(listed),
        };
    }
}

fn damaged(error: pdf_extract::Error) -> ReadError {
    ReadError::damaged("PDF", error)
}
