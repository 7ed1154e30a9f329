//! The order of headers, in new texts and in those that earlier releases have stored.

use formats::export::{self, Basis, Export, Formatting};

use super::{entry, exported, redline, shown};
use crate::office::files::{docx, paragraph};
use crate::office::read;

const ENTRIES: [&str; 3] = ["word/header1.xml", "word/header2.xml", "word/header3.xml"];
const SECTIONS: [&str; 3] = ["Order", "Cover", "Terms"];
const REVERSED: [&str; 3] = ["Terms", "Cover", "Order"];

/// The same two sections, whose headers have entries and links in this order.
fn file(names: [&str; 3]) -> Vec<u8> {
    let body = r#"<w:p><w:pPr><w:sectPr><w:headerReference w:type="first" r:id="Cover"/>
        <w:headerReference w:type="default" r:id="Order"/></w:sectPr></w:pPr><w:r><w:t>Fees</w:t></w:r></w:p>
        <w:sectPr><w:headerReference w:type="default" r:id="Terms"/></w:sectPr>"#;
    let link =
        |(name, entry)| format!(r#"<Relationship Id="{name}" Type="a/header" Target="/{entry}"/>"#);
    let links: String = names.into_iter().zip(ENTRIES).map(link).collect();
    let links = format!("<Relationships>{links}</Relationships>");
    let headers = names.map(|name| format!("<w:hdr>{}</w:hdr>", paragraph(name)));
    let mut entries: Vec<_> = ENTRIES.into_iter().zip(headers.iter().map(String::as_str)).collect();
    entries.push(("word/_rels/document.xml.rels", &links));
    docx(body, &entries)
}

#[test]
fn headers_come_in_the_order_of_their_sections() {
    for names in [SECTIONS, REVERSED] {
        assert_eq!(read(&file(names), false), ["Fees\nOrder\nCover\nTerms"]);
    }
}

#[test]
fn a_text_in_either_order_changes_only_its_own_header() {
    for marked in [
        "Fees\nTerms\nCover\nOrder{+ form+}",
        "Fees are due\nTerms\nCover\nOrder{+ form+}",
        "Fees are due\nOrder{+ form+}\nCover\nTerms",
    ] {
        let export = exported(&file(REVERSED), marked);
        assert_eq!(export.formatting, Formatting::Kept);
        assert_eq!(
            ENTRIES.map(|it| shown(&export.bytes, it)),
            ["Terms¶", "Cover¶", "Order{+ form+}¶"]
        );
    }
}

#[test]
fn a_file_that_was_saved_again_has_no_change_from_a_text_in_the_older_order() {
    let files = [REVERSED, SECTIONS].map(file);
    let [old, new] = files.each_ref().map(|file| Basis { bytes: file.len(), accepted: None });
    let redline = redline("Fees\n[-Terms-]{+Order+}\nCover\n[-Order-]{+Terms+}", None);
    let export = Export { redline, old, new: Some(new), ..Export::default() };
    let export = export::docx(&files.concat(), export).expect("a file");
    assert_eq!(export.formatting, Formatting::Kept, "{:?}", export.notes);
    assert!(ENTRIES.iter().all(|name| !entry(&export.bytes, name).contains("<w:ins ")));
}

#[test]
fn headers_that_a_round_has_reordered_or_repeated_are_no_edit() {
    let file = file(SECTIONS);
    let old = Basis { bytes: file.len(), accepted: None };
    let new = Some(Basis { accepted: Some([].into()), ..old });
    let redline = redline("Fees\n{+Terms\n+}Order\nCover\nTerms", None);
    let export = Export { redline, old, new, ..Export::default() };
    let export = export::docx(&file.repeat(2), export).expect("a file");
    assert_eq!(export.formatting, Formatting::Kept, "{:?}", export.notes);
    assert_eq!(read(&export.bytes, false), ["Fees\nOrder\nCover\nTerms"]);
}
