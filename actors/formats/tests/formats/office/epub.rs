//! The account of a book.

use super::files::epub;
use super::{check_import, check_scan};
use crate::samples::zip;

#[test]
fn a_missing_or_encrypted_chapter_is_unread() {
    let missing = "?b.xhtml: damaged ZIP: b.xhtml: specified file not found in archive";
    check_import(epub("b.xhtml", &[]), &["One", missing]);
    check_import(
        epub("b.jpg", &[("b.jpg", ".")]),
        &["One", "?1 picture: text in pictures needs OCR"],
    );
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

#[test]
fn missing_entries_of_the_manifest_and_the_spine_are_unread() {
    check_scan(epub("b.jpg", &[]), &["One", "?b.jpg: it is missing from the book"]);
    let publication = r#"<package><item id="a" href="a.xhtml"/><item id="p" href="p.png"/>
        <item id="s" href="s.css"/><itemref idref="a"/><itemref idref="z"/></package>"#;
    let file = zip(&[
        ("META-INF/container.xml", r#"<container><rootfile full-path="all.opf"/></container>"#),
        ("all.opf", publication),
        ("a.xhtml", "<p>One<img src='p.png'/></p>"),
    ]);
    check_import(
        file,
        &["One", "?p.png: it is missing from the book", "?chapter z: it is missing from the book"],
    );
}

#[test]
fn the_picture_of_a_chapter_is_reported_once() {
    let file = epub("b.xhtml", &[("b.xhtml", "<img src='p.png'/>"), ("p.png", ".")]);
    check_import(file, &["One", "?1 picture: text in pictures needs OCR"]);
}
