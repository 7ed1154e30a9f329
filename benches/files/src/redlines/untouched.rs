//! Checks that an export has the bytes of each paragraph that its redline does not touch.

use std::io::{Cursor, Read as _};

use anyhow::Result;
use zip::ZipArchive;

use super::Counts;

pub(super) fn check(
    name: &str,
    files: [&[u8]; 2],
    touched: &str,
    counts: &mut Counts,
) -> Result<()> {
    let mut original = ZipArchive::new(Cursor::new(files[0]))?;
    let mut export = ZipArchive::new(Cursor::new(files[1]))?;
    for number in 0..original.len() {
        let mut entry = original.by_index(number)?;
        let mut old = Vec::new();
        let mut new = Vec::new();
        entry.read_to_end(&mut old)?;
        export.by_name(&entry.name()?)?.read_to_end(&mut new)?;
        let [old, new] = [&old, &new].map(|bytes| String::from_utf8_lossy(bytes));
        for paragraph in paragraphs(&old) {
            if paragraph.split("<w:br").any(|line| is_touched(line, touched)) {
                continue;
            }
            if new.contains(paragraph) {
                counts.add("untouched paragraphs with the same XML", 1);
            } else if has_only_gained_a_comment(paragraph, &new) {
                counts.add("untouched paragraphs that anchor a comment", 1);
            } else {
                counts.add("untouched paragraphs with OTHER XML", 1);
                println!("{name}: other XML for {:?}", texts(paragraph).collect::<String>());
            }
        }
    }
    Ok(())
}

/// The paragraphs that have no text box.
fn paragraphs(xml: &str) -> impl Iterator<Item = &str> {
    xml.split_inclusive("</w:p>").filter_map(|piece| {
        let start = piece.rfind("<w:p>").max(piece.rfind("<w:p "))?;
        Some(&piece[start..]).filter(|it| it.ends_with("</w:p>") && !it.contains("txbxContent"))
    })
}

/// A line without letters cannot be found in the text, and counts as touched.
fn is_touched(line: &str, touched: &str) -> bool {
    let words = texts(line).flat_map(|text| text.split(|next: char| !next.is_alphabetic()));
    words.filter(|word| !["amp", "lt", "gt", "quot"].contains(word)).all(|it| touched.contains(it))
}

fn has_only_gained_a_comment(paragraph: &str, xml: &str) -> bool {
    let content = paragraph.find("</w:pPr>").or_else(|| paragraph.find('>')).unwrap_or(0);
    xml.contains(&paragraph[content + 1..].replace("</w:p>", "<w:commentRangeStart"))
}

fn texts(paragraph: &str) -> impl Iterator<Item = &str> {
    paragraph
        .split_inclusive("</w:t>")
        .filter_map(|it| it.strip_suffix("</w:t>")?.rsplit('>').next())
}
