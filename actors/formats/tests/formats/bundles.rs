//! ZIP archives of files, and the messages of Outlook.

use std::io::{Cursor, Write as _};

use crate::imported::Imported;
use crate::samples::zip;

fn paths(file: &[u8]) -> Option<Vec<String>> {
    let mut paths = Vec::new();
    formats::bundle::unpack(Cursor::new(file), &mut |path, _| paths.push(path)).then_some(paths)
}

/// A message with these streams, whose strings are in a code page unless they are in Unicode.
fn message(code_page: u32, streams: &[(&str, &[u8])]) -> Vec<u8> {
    let mut file = cfb::CompoundFile::create(Cursor::new(Vec::new())).expect("in memory");
    let fixed = [
        &[0; 32][..],
        &0x3ffd_0003_u32.to_le_bytes(),
        &[0; 4],
        &u64::from(code_page).to_le_bytes(),
    ]
    .concat();
    for (name, content) in [&[("__properties_version1.0", &fixed[..])], streams].concat() {
        if let Some((folder, _)) = name.split_once('/') {
            file.create_storage_all(folder).expect("in memory");
        }
        file.create_stream(name)
            .and_then(|mut stream| stream.write_all(content))
            .expect("in memory");
    }
    file.into_inner().into_inner()
}

#[test]
fn an_archive_has_its_files_without_those_of_macos() {
    let file = zip(&[
        ("a/one.txt", "One."),
        ("__MACOSX/a/._one.txt", "\0\u{5}"),
        ("a/.DS_Store", "\0"),
        ("b.bin", "\0\0\u{1}"),
    ]);
    assert_eq!(paths(&file).expect("files"), ["a/one.txt", "b.bin"]);
    let read = Imported::of(&file);
    assert_eq!(read.markdown(), "# a/one.txt\n\nOne.");
    assert!(read.said.starts_with("b.bin: "), "{}", read.said);
    assert_eq!(paths(&crate::samples::docx("")), None);
}

#[test]
fn the_names_of_an_older_archive_are_decoded() {
    let name = "采购合同和付款条件.txt";
    let older = encoding_rs::GBK.encode(name).0;
    let mut file = zip(&[(&"x".repeat(older.len()), "One.")]);
    for start in memchr::memmem::find_iter(&file.clone(), &vec![b'x'; older.len()]) {
        file[start..][..older.len()].copy_from_slice(&older);
    }
    assert_eq!(paths(&file).expect("files"), [name]);
}

#[test]
fn a_message_is_read_in_its_code_page_with_its_attachments() {
    let [subject, body] = ["報價單", "請於五月付款。"].map(|text| encoding_rs::BIG5.encode(text).0);
    let file = message(
        950,
        &[
            ("__substg1.0_0037001E", &subject),
            ("__substg1.0_1000001E", &body),
            ("__attach_version1.0_#00000000/__substg1.0_3707001E", b"bill.pdf"),
            (
                "__attach_version1.0_#00000000/__substg1.0_37010102",
                &crate::samples::pdf("Pay 75 euros.", 1),
            ),
        ],
    );
    let text = Imported::of(file).text;
    assert!(
        ["Subject: 報價單", "請於五月付款。", "Pay 75 euros."]
            .iter()
            .all(|part| text.contains(part)),
        "{text}"
    );
}

#[test]
fn a_message_with_only_html_has_its_text() {
    let file = message(
        1252,
        &[("__substg1.0_10130102", b"<html><style>p {}</style><p>See you <b>soon</b>.")],
    );
    assert_eq!(Imported::of(file).text.trim(), "See you soon.");
}
