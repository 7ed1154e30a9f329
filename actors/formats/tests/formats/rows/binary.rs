//! Workbooks in the binary formats of Excel.

use std::io::{Cursor, Write as _};

use zip::write::SimpleFileOptions;

use super::{import, named, read, scan};

/// A cell with its row and its column.
type Cell<'a> = (u16, u16, &'a str);

const CELLS: [Cell<'_>; 4] = [(0, 0, "text"), (0, 1, "Price"), (1, 0, "Lid"), (1, 1, "five")];

fn utf_16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn words(words: &[u32]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

fn xls(cells: &[Cell<'_>]) -> Vec<u8> {
    let record = |kind: u16, data: &[u8]| {
        [&kind.to_le_bytes(), &(data.len() as u16).to_le_bytes(), data].concat()
    };
    let begin = |kind: u32| record(0x809, &words(&[kind << 16 | 0x600, 0, 0, 0]));
    let sheet = record(0x85, &[&words(&[39])[..], b"\0\0\x03\0One"].concat());
    let mut stream = [begin(5), sheet, record(0xa, &[]), begin(0x10)].concat();
    for &(row, column, text) in cells {
        let head = [row, column, 0, text.len() as u16].map(u16::to_le_bytes).concat();
        stream.extend(record(0x204, &[&head[..], b"\0", text.as_bytes()].concat()));
    }
    stream.extend(record(0xa, &[]));
    container("Workbook", stream)
}

/// The older container of Office: a header, a table of sectors, a directory and one stream of eight sectors.
fn container(name: &str, mut stream: Vec<u8>) -> Vec<u8> {
    const FREE: u32 = u32::MAX;
    const END: u32 = FREE - 1;
    const TABLE: u32 = FREE - 2;
    let filled = |mut bytes: Vec<u8>, length: usize, byte: u8| {
        bytes.resize(length, byte);
        bytes
    };
    let entry = |name: &str, kind: u8, child: u32, start: u32, size: u32| {
        let name_bytes = 2 * name.len() as u8 + 2;
        let head = [filled(utf_16(name), 64, 0), vec![name_bytes, 0, kind, 1]].concat();
        [filled([head, words(&[FREE, FREE, child])].concat(), 116, 0), words(&[start, size, 0])]
            .concat()
    };
    let mark = filled(b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1".to_vec(), 24, 0);
    let fields = words(&[0x3_003e, 0x9_fffe, 6, 0, 0, 1, 1, 0, 4096, END, 0, END, 0, 0]);
    let table = words(&[TABLE, END, 3, 4, 5, 6, 7, 8, 9, END]);
    let unused = filled([vec![0; 68], words(&[FREE; 3])].concat(), 128, 0);
    let directory =
        [entry("Root Entry", 5, 1, END, 0), entry(name, 2, FREE, 2, 4096), unused.repeat(2)];
    stream.resize(4096, 0);
    let header = filled([mark, fields].concat(), 512, 0xff);
    [header, filled(table, 512, 0xff), directory.concat(), stream].concat()
}

fn xlsb(cells: &[Cell<'_>]) -> Vec<u8> {
    let record = |kind: u8, data: &[u8]| {
        let kind = if kind < 0x80 { vec![kind] } else { vec![kind, 1] };
        [&kind[..], &[data.len() as u8], data].concat()
    };
    let string = |text: &str| [words(&[text.len() as u32]), utf_16(text)].concat();
    let name = record(0x9c, &[words(&[0, 1]), string("a"), string("One")].concat());
    let book = [name, record(0x90, &[]), record(0x9d, &[0; 26]), record(0x84, &[])].concat();
    let mut sheet = [record(0x81, &[]), record(0x94, &[0; 16]), record(0x91, &[])].concat();
    for &(row, column, text) in cells {
        sheet.extend(record(0, &words(&[row.into(), 0, 0, 0, 0])));
        sheet.extend(record(6, &[words(&[column.into(), 0]), string(text)].concat()));
    }
    sheet.extend([record(0x92, &[]), record(0x82, &[])].concat());
    let link = |kind: &str, to: &str| {
        let kind =
            format!("http://schemas.openxmlformats.org/officeDocument/2006/relationships/{kind}");
        let link = format!(r#"<Relationship Id="a" Type="{kind}" Target="{to}"/>"#);
        format!("<Relationships>{link}</Relationships>").into_bytes()
    };
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in [
        ("_rels/.rels", link("officeDocument", "xl/workbook.bin")),
        ("xl/workbook.bin", book),
        ("xl/_rels/workbook.bin.rels", link("worksheet", "worksheets/sheet1.bin")),
        ("xl/worksheets/sheet1.bin", sheet),
        ("xl/comments1.bin", vec![1]),
    ] {
        zip.start_file(name, SimpleFileOptions::default()).expect("in memory");
        zip.write_all(&bytes).expect("in memory");
    }
    zip.finish().expect("in memory").into_inner()
}

#[test]
fn xls_gives_its_cells_and_names_the_kinds_of_parts_that_are_not_read() {
    let parts =
        "comments, text boxes, pictures, headers, formulas and properties, if there are any";
    assert_eq!(read("", xls(&CELLS), &scan()), [format!("Lid\nfive [{parts}]")]);
    assert_eq!(read("", xls(&CELLS), &named(&["price"])), ["five"]);
    let other = container("PowerPoint Document", Vec::new());
    assert_eq!(read("", other, &scan()), ["!not text but PPT, or another older file of Office"]);
}

#[test]
fn a_huge_rectangle_is_refused_in_xls_and_costs_nothing_in_xlsb() {
    let corners = [(0, 0, "text"), (1, 0, "near"), (65_535, 255, "far")];
    let refusal = "!too large: more than 1500938 cells, with the empty ones between";
    assert_eq!(read("", xls(&corners), &scan()), [refusal]);
    let parts = "headers, footers, prompts, formulas and unused strings, if there are any";
    let texts = ["near", "far"].map(|text| format!("{text} [xl/comments1.bin] [{parts}]"));
    assert_eq!(read("", xlsb(&corners), &scan()), texts);
}

#[test]
fn xlsb_is_imported_with_all_its_columns() {
    assert_eq!(read("", xlsb(&CELLS), &import()), ["text: Lid\nPrice: five [xl/comments1.bin]"]);
}
