//! Files with appended updates, whose earlier revisions are still in them.

use super::{Sample, line, read, stream};

const REPLACED: &str = "earlier revisions: replaced or deleted content is not read";

/// Appends an update that sets one object, or deletes it.
fn updated(file: &[u8], number: usize, object: Option<&str>) -> Vec<u8> {
    let mut file = String::from_utf8(file.to_vec()).expect("ASCII");
    let previous = file.lines().nth_back(1).expect("an offset").to_owned();
    let mut entry = "0000000000 00001 f".to_owned();
    if let Some(object) = object {
        entry = format!("{:010} 00000 n", file.len());
        file += &format!("{number} 0 obj\n{object}\nendobj\n");
    }
    let table = file.len();
    file +=
        &format!("xref\n{number} 1\n{entry} \ntrailer\n<</Size 9/Root 1 0 R/Prev {previous}>>\n");
    format!("{file}startxref\n{table}\n%%EOF\n").into()
}

#[test]
fn a_replaced_page_is_unread_in_a_scan() {
    let file = updated(&Sample::with(&[]).file(), 4, Some(&stream("", &line(700, "(Two) Tj"))));
    assert_eq!(read(&file, true), ["Two", REPLACED]);
    assert_eq!(read(&file, false), ["Two"]);
    let claimed = Sample { catalog: "/Linearized 1".into(), ..Sample::with(&[]) };
    let file = updated(&claimed.file(), 4, Some(&stream("", &line(700, "(Two) Tj"))));
    assert_eq!(read(&file, true), ["Two", REPLACED]);
}

#[test]
fn replaced_strings_and_properties_are_hidden_text() {
    let file = Sample::with(&["<</Title(Old)>>"]).file();
    assert_eq!(read(&updated(&file, 5, Some("<</Title(New)>>")), true), ["One\nNew\nOld"]);
    let file = Sample::with(&[&stream("/Subtype/XML", "<a>Old</a>")]).file();
    assert_eq!(read(&updated(&file, 5, Some("<<>>")), true), ["One\nOld"]);
}

#[test]
fn a_deleted_object_is_hidden_text() {
    let file = Sample::with(&["<</Title(Old)>>"]).file();
    assert_eq!(read(&updated(&file, 5, None), true), ["One\nOld"]);
}

#[test]
fn a_signature_and_a_replaced_blank_appearance_leave_nothing_unread() {
    let file = Sample::with(&[&stream("/Subtype/Form", "/Tx BMC EMC")]).file();
    let filled = updated(&file, 5, Some(&stream("/Subtype/Form", "q Q")));
    let signed = updated(&filled, 6, Some("<</ByteRange[0 1]/Contents<3082>>>"));
    assert_eq!(read(&signed, true), ["One"]);
}

#[test]
fn the_first_table_of_a_linearized_file_and_a_keyword_on_a_page_are_no_revisions() {
    let file = String::from_utf8(Sample::with(&[]).file()).expect("ASCII");
    let head = "%PDF-1.4\n9 0 obj\n<</Linearized 1>>\nendobj\ntrailer\n<<>>\nstartxref\n0\n%%EOF\n";
    assert_eq!(read(file.replacen("%PDF-1.4\n", head, 1).as_bytes(), true), ["One"]);
    assert_eq!(Sample::of(&line(700, "(startxref) Tj")).scanned(), ["startxref"]);
}

#[test]
fn revisions_beyond_the_limit_are_unread() {
    let file = (0..17).fold(Sample::with(&[]).file(), |file, _| updated(&file, 5, Some("<<>>")));
    assert_eq!(read(&file, true), ["One", "earlier revisions: only the first 16 are read"]);
}

#[test]
fn a_sentence_in_the_key_of_a_property_is_hidden_text() {
    let sample = Sample::with(&["<</Send#20the#20money 1>>"]);
    assert_eq!(sample.scanned(), ["One\nSend the money"]);
}
