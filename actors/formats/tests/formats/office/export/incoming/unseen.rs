//! Notes about the differences that no text shows.

use super::{received, text};
use crate::office::files::{docx, links, run, run_with};

fn file(runs: &str, address: &str, picture: &str) -> Vec<u8> {
    let links = links(&[("hyperlink", address), ("image", "media/a.png")]);
    let others = [("word/_rels/document.xml.rels", &*links), ("word/media/a.png", picture)];
    docx(&format!("<w:p>{}{runs}</w:p>", run("See ")), &others)
}

fn field(instruction: &str, text: &str) -> String {
    format!("<w:fldSimple w:instr='{instruction}'>{}</w:fldSimple>", run(text))
}

fn notes(ours: &[u8], theirs: &[u8]) -> Vec<String> {
    received(ours, &text(ours), theirs).notes
}

#[test]
fn changed_links_fields_pictures_and_hidden_text_are_named() {
    let both = format!(
        r#"<w:hyperlink r:id="hyperlink">{}</w:hyperlink><w:r><w:drawing><wp:docPr name="Plan"/><a:blip r:embed="image"/></w:drawing></w:r>"#,
        run("terms ")
    );
    let ours = file(&(both.clone() + &field("REF fees", "4")), "https://example.com/1", "old");
    let theirs = both + &field("REF term", "4") + &run_with("<w:vanish/>", "No refunds");
    let wanted = [
        r#"their file adds the hidden text "No refunds""#,
        r#"the link "terms" now leads to "https://example.com/2" instead of "https://example.com/1""#,
        r#"their file replaces the picture "Plan""#,
        r#"the field "4" now has the instruction "REF term" instead of "REF fees""#,
    ];
    assert_eq!(notes(&ours, &file(&theirs, "https://example.com/2", "new"))[..4], wanted);
    assert_eq!(notes(&ours, &ours), [""; 0]);
}

#[test]
fn notes_are_bounded_and_quote_the_place_where_long_addresses_differ() {
    let [ours, theirs] = ["old", "new"].map(|end| {
        let address = format!("HYPERLINK https://example.com/{}/{end}", "ä".repeat(400));
        file(&(0..60).map(|it| field(&address, &format!("{it} "))).collect::<String>(), "", "")
    });
    let notes = notes(&ours, &theirs);
    assert!(notes.len() == 50 && notes.iter().all(|note| note.chars().count() <= 300));
    assert!(notes[0].contains("/new") && notes[49].ends_with("not listed"), "{notes:?}");
}
