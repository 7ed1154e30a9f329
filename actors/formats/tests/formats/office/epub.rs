//! The account of a book.

use super::files::epub;
use super::{check_import, check_scan};

#[test]
fn a_missing_or_encrypted_chapter_is_unread() {
    let missing = "?b.xhtml: damaged ZIP: b.xhtml: specified file not found in archive";
    check_import(epub("b.xhtml", &[]), &["One", missing]);
    check_import(epub("b.jpg", &[]), &["One", "?1 picture: text in pictures needs OCR"]);
    let locked = |second| {
        let list = format!(
            r#"<encryption><CipherReference URI="b.xhtml"/><CipherReference URI="{second}"/></encryption>"#
        );
        epub("b.xhtml", &[("b.xhtml", "<p>Two</p>"), ("META-INF/encryption.xml", &list)])
    };
    check_import(locked("font.otf"), &["One", "?b.xhtml: encrypted: save it without a password"]);
    check_import(locked("a.xhtml"), &["!encrypted: save it without a password"]);
}

#[test]
fn entries_outside_of_the_chapters_are_hidden_or_unread() {
    let entries = [
        ("b.svg", "<svg><text>T<tspan>wo</tspan></text><desc>Drawn</desc></svg>"),
        ("c.xhtml", "<p>Extra</p>"),
        ("toc.ncx", "<ncx><text>Contents</text></ncx>"),
        ("cover.jpg", "."),
        ("quiz.js", "."),
        ("style.css", "."),
    ];
    let file = epub("b.svg", &entries);
    let scripts = "?scripts: scripts are not read";
    let pictures = "?2 pictures: text in pictures needs OCR";
    check_import(&file, &["One\n\nTwo", scripts, pictures]);
    check_scan(&file, &["One\n\nTwo\nDrawn\nExtra\nContents", scripts, pictures]);
}
