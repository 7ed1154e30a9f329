//! Seeded random redlines of a file that has each kind of text. The checks do not use those of the export.

use formats::export::Formatting;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{BODY, NOTE, NOTES, NUMBERING, clause, entry, exported, table};
use crate::office::files::{docx, paragraph, run, run_with};
use crate::office::read;

const ROUNDS: u64 = 200;
const UNTOUCHED: &str = "<w:p  w:rsidR='1'><w:r><w:t>First &#38; last</w:t></w:r><!-- so --></w:p>";

fn sample() -> Vec<u8> {
    let raised = run_with(r#"<w:vertAlign w:val="superscript"/>"#, "2");
    let link = format!("<w:hyperlink>{}{}</w:hyperlink>", run("our we"), run("b site"));
    let control = format!("<w:sdt><w:sdtContent>{}</w:sdtContent></w:sdt>", run(" of Acme Ltd"));
    let boxed = format!(
        "<w:r><w:pict><w:txbxContent>{}</w:txbxContent></w:pict></w:r>",
        paragraph("In a box")
    );
    let body = [
        UNTOUCHED.to_owned(),
        paragraph("The parties agree"),
        format!("<w:p>{}{link}{control}</w:p><w:p/>", run("Größe: see ")),
        clause("Fees are due"),
        clause("Rent is fixed"),
        format!(
            "<w:p>{}{raised}{}{}</w:p>",
            run("Ten m"),
            run(" and "),
            run_with("<w:strike/>", "no more")
        ),
        table(&[["Item one", " Price "], ["", "Five euros"]]),
        format!(
            "<w:p>{}<w:r><w:tab/><w:t>x y</w:t><w:br/><w:t>z</w:t></w:r>{boxed}</w:p>",
            run("Tab")
        ),
        format!("<w:p>{}{NOTE}</w:p>", run("The end")),
    ];
    docx(&body.concat(), &[NUMBERING, NOTES])
}

fn text(file: &[u8]) -> String {
    read(file, false).into_iter().find(|item| !item.starts_with('(')).unwrap_or_default()
}

/// The words, without the numbers of clauses.
fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().filter(|word| !["1.", "2."].contains(word)).collect()
}

/// The file with the names of its marks exchanged, so that the reader rejects its changes.
fn inverted(file: &[u8]) -> Vec<u8> {
    let xml = entry(file, BODY).replace("w:delText", "w:t").replace("w:del", "w:was");
    let xml = xml.replace("w:ins", "w:del").replace("w:was", "w:ins");
    crate::samples::zip(&[(BODY, &xml), NUMBERING, NOTES])
}

#[test]
fn an_export_gives_the_new_text_when_accepted_and_the_old_one_when_rejected() {
    let file = sample();
    let old = text(&file);
    let places = old.find("parties").expect("a word")..old.find(" end").expect("a word");
    let mut formatted = 0;
    for seed in 0..ROUNDS {
        let mut random = StdRng::seed_from_u64(seed);
        let start = old.floor_char_boundary(random.random_range(places.clone()));
        let length = [0, 3, 10, 40][random.random_range(0..4)];
        let end = old.floor_char_boundary((start + length).min(places.end));
        let added = ["", "new", " a & b ", "\n", "\nA line", "x\ty"][random.random_range(0..6)];
        let [head, removed, tail] = [&old[..start], &old[start..end], &old[end..]];
        let marked = format!("{head}[-{removed}-]{{+{added}+}}{tail}");
        let export = exported(&file, &marked);
        assert_eq!(words(&text(&export.bytes)), words(&[head, added, tail].concat()), "{marked}");
        assert_eq!(words(&text(&inverted(&export.bytes))), words(&old), "{marked}");
        if export.formatting != Formatting::Plain {
            assert!(entry(&export.bytes, BODY).contains(UNTOUCHED), "{marked}");
            formatted += 1;
        }
    }
    // The others join the paragraph that has the note with a text box or a row.
    assert!(formatted >= ROUNDS * 90 / 100, "{formatted}");
}
