//! The text of RTF.

use super::{check_import, check_scan};

#[test]
fn bytes_are_decoded_by_the_code_page_of_their_font() {
    let fonts =
        r"{\fonttbl{\f0 Arial;}{\f1\fcharset128 Mincho;}{\f2\fcharset2{\*\panose 05}Symbol;}}";
    check_import(
        format!(r"{{\rtf1\ansicpg1251{fonts}\'e4\'e0 {{\f1\'8c_\'96\'f1}} 5 {{\f2 m}}g}}"),
        &["да 契約 5 µg"],
    );
    let unread = "?characters outside of ASCII: code page 437 is not supported";
    check_import(r"{\rtf1\pc caf\'e9}", &["café", unread]);
}

#[test]
fn unicode_replaces_its_fallback() {
    check_import(
        r"{\rtf1 \u8364?5 {\uc2\u22865\'8c\'5f}\u-10179?\u-8694?\uc0\u233 \{\\\}}",
        &[r"€5 契😊é{\}"],
    );
    check_import(r"{\rtf1 a{\upr{?}{\*\ud{\u937?}}}b}", &["aΩb"]);
}

#[test]
fn lists_tables_notes_and_boxes_are_read_as_in_a_docx() {
    let file = r"{\rtf1{\header Head\par}{\listtext  1.1\tab}10{\super 6}{\super\chftn}{\footnote\chftn  Note}
{\shp{\*\shpinst{\sp{\sn a}{\sv 1}}{\shptxt Box\par}}{\shprslt Box}} units\par
\trowd\intbl a\par b\cell\cell c\cell\row\pard {\*\moMath{\mf{\mnum 1}{\mden 12}}}}";
    check_import(file, &["1.1 10⁶[1] units\nBox\na b\t\tc\n(1)/(12)\n[1] Note\nHead"]);
}

#[test]
fn hidden_text_fields_and_unknown_groups_are_only_scanned() {
    let file = r"{\rtf1{\info{\title Title}{\author Ann}}It is {\v not }{\field{\*\fldinst REF a}{\fldrslt due}}{\*\new More}}";
    check_import(file, &["It is due"]);
    check_scan(file, &["It is due\nIt is not due\nREF a\nMore\nTitle\nAnn"]);
}

#[test]
fn pictures_objects_and_a_missing_end_are_unread() {
    let file =
        r"{\rtf1 One{\*\shppict{\pict\bin3 }}}}}{\nonshppict{\pict 00}}{\object{\*\objdata 00}}";
    let wanted = [
        "One",
        "?embedded objects: OLE objects in RTF are not read",
        "?1 picture: text in pictures needs OCR",
        "?the end: the file breaks off",
    ];
    check_import(file, &wanted);
    check_import(format!(r"{{\rtf1{}", "{".repeat(100_000)), &["!nested too deeply"]);
}
