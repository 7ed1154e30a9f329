//! Exports from our file to a file of the other side.

use std::collections::BTreeSet;

use formats::export::{self, Comments, Export, Exported, Fate, Formatting, Redline, Revision};

use super::threads::{COMMENTS, commented, with_comments};
use super::{BODY, NOTE, NOTES, NUMBERING, basis, clause, entry, redline, shown, table};
use crate::office::files::{docx, links, paragraph, run};

const FEES: &str = "The buyer pays within 30 days.";
const TERM: &str = "This agreement lasts for two years.";
const LAW: &str = "The law of Ireland governs every dispute about it.";
const LINKS: &str = "word/_rels/document.xml.rels";

fn revision(author: &str) -> Revision {
    Revision { author: author.to_owned(), date: "2026-01-31T12:00:00Z".to_owned(), comment: None }
}

/// The request for one version by `Uploader`.
fn request(ours: &[u8], theirs: &[u8]) -> Export {
    let [old, new] =
        [ours, theirs].map(|file| crate::office::read(file, false).pop().expect("a text"));
    let pieces = [(&*old, Fate::Deleted(0)), (&*new, Fate::Inserted(0))];
    let redline = Redline::new(pieces, vec![revision("Uploader")]);
    Export { redline, old: basis(ours), new: Some(basis(theirs)), ..Export::default() }
}

#[track_caller]
fn write(ours: &[u8], theirs: &[u8], export: Export) -> Exported {
    let exported = export::docx(&[ours, theirs].concat(), export).expect("a file");
    assert_eq!(exported.formatting, Formatting::Kept, "{:?}", exported.notes);
    assert!(exported.notes.concat().is_ascii());
    exported
}

#[track_caller]
fn compared(ours: &[u8], theirs: &[u8]) -> Exported {
    write(ours, theirs, request(ours, theirs))
}

fn lines(texts: &[&str]) -> Vec<u8> {
    docx(&texts.iter().copied().map(paragraph).collect::<String>(), &[])
}

fn numbered(texts: &[&str]) -> Vec<u8> {
    docx(&texts.iter().copied().map(clause).collect::<String>(), &[NUMBERING])
}

/// A paragraph with a tracked insertion at its end.
fn extended(text: &str, author: &str, more: &str) -> String {
    let origin = format!(r#"w:id="1" w:author="{author}" w:date="2026-03-01T08:00:00Z""#);
    format!("<w:p>{}<w:ins {origin}>{}</w:ins></w:p>", run(text), run(more))
}

fn authors(file: &[u8]) -> Vec<String> {
    let xml = entry(file, BODY);
    let all = xml.split(r#"w:author=""#).skip(1).filter_map(|rest| rest.split('"').next());
    all.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect()
}

#[test]
fn their_comments_join_ours_and_those_of_versions_once() {
    let ours = with_comments(
        &(commented(0, FEES) + &commented(1, LAW) + &paragraph(TERM)),
        &["Both", "Ours"],
        "",
    );
    let body = commented(0, &FEES.replace("30", "10")) + &paragraph(LAW) + &commented(1, TERM);
    let theirs = with_comments(&body, &["Both", "Theirs"], "");
    let redline = redline(
        &format!("The buyer pays within [-30-]{{+10+}} days.\n{LAW}\n{TERM}"),
        Some("Version"),
    );
    let export = Export { redline, ..request(&ours, &theirs) };
    let Exported { bytes, notes, .. } = write(&ours, &theirs, export.clone());
    assert_eq!(shown(&bytes, COMMENTS), "Both¶Version¶Ours¶Theirs¶");
    assert_eq!(
        shown(&bytes, BODY),
        format!("«The buyer pays within «[-30-]{{+10+}}» days.»¶«{LAW}»¶«{TERM}»¶")
    );
    assert_eq!(notes, ["comments of uploaded files stay in the export (comments: 3)"]);
    let bytes = write(&ours, &theirs, Export { comments: Comments::Given, ..export }).bytes;
    assert!(!(entry(&bytes, BODY) + &entry(&bytes, LINKS)).contains("comment"));
}

#[test]
fn their_authors_and_dates_stay() {
    let body =
        extended(FEES, "Tax adviser", " Tax is extra.") + &extended(TERM, "Counsel", " It renews.");
    let Exported { bytes, notes, .. } = compared(&lines(&[FEES, TERM]), &docx(&body, &[]));
    assert_eq!(authors(&bytes), ["Counsel", "Tax adviser"]);
    assert!(entry(&bytes, BODY).contains("2026-03-01T08:00:00Z"));
    assert!(notes.is_empty(), "{notes:?}");
}

#[test]
fn their_untracked_change_is_counted() {
    let body = extended(FEES, "Seller", " Tax is extra.") + &paragraph("It is not liable.");
    let Exported { bytes, notes, .. } =
        compared(&lines(&[FEES, "It is liable."]), &docx(&body, &[]));
    assert_eq!(authors(&bytes), ["Seller", "Uploader"]);
    assert_eq!(
        notes,
        ["the newer file has untracked edits beside its tracked changes (places: 1)"]
    );
}

#[test]
fn our_edits_before_and_after_their_file_keep_their_authors() {
    let ours = lines(&["Pay in 30 days.", TERM]);
    let theirs = docx(
        &(paragraph("Pay in 45 days.") + &extended(TERM, "Seller", " It renews twice by itself.")),
        &[],
    );
    let pieces = [
        ("Pay in ", Fate::Kept),
        ("30", Fate::Deleted(0)),
        ("45", Fate::Inserted(0)),
        (" days.\n", Fate::Kept),
        (TERM, Fate::Kept),
        (" It renews ", Fate::Inserted(1)),
        ("once", Fate::Inserted(2)),
        (" by itself.", Fate::Inserted(1)),
    ];
    let redline = Redline::new(pieces, ["Before", "Uploader", "After"].map(revision).into());
    let Exported { bytes, notes, .. } =
        write(&ours, &theirs, Export { redline, ..request(&ours, &theirs) });
    assert_eq!(authors(&bytes), ["After", "Before", "Seller"]);
    assert!(notes.is_empty(), "{notes:?}");
}

#[test]
fn their_new_clause_is_one_insertion() {
    let bytes = compared(&numbered(&[FEES, TERM]), &numbered(&[FEES, LAW, TERM])).bytes;
    assert_eq!(shown(&bytes, BODY), format!("#{FEES}¶#{{+{LAW}+}}¶+#{TERM}¶"));
}

#[test]
fn their_new_table_and_its_heading_keep_their_form() {
    let heading =
        format!(r#"<w:p><w:pPr><w:pStyle w:val="Heading1"/></w:pPr>{}</w:p>"#, run("Prices"));
    let body = [paragraph(FEES), heading, table(&[["Kettle", "40"]]), paragraph(TERM)].concat();
    let xml = entry(&compared(&lines(&[FEES, TERM]), &docx(&body, &[])).bytes, BODY);
    assert!(xml.contains("<w:tbl>") && xml.contains("Heading1"), "{xml}");
}

#[test]
fn their_new_footnote_is_a_footnote() {
    let term = format!("<w:p>{}{NOTE}</w:p>", run(TERM));
    let fees = format!("<w:p>{}{}</w:p>", run(FEES), NOTE.replace('7', "8"));
    let added =
        format!(r#"<w:footnote w:id="8">{}</w:footnote></w:footnotes>"#, paragraph("Working days"));
    let theirs = docx(&(fees + &term), &[(NOTES.0, &NOTES.1.replace("</w:footnotes>", &added))]);
    let bytes = compared(&docx(&(paragraph(FEES) + &term), &[NOTES]), &theirs).bytes;
    assert_eq!(entry(&bytes, BODY).matches("<w:footnoteReference").count(), 2);
    assert!(shown(&bytes, NOTES.0).contains("{+Working days+}"));
}

#[test]
fn their_split_clause_keeps_its_words() {
    let level =
        r#"</w:lvl><w:lvl w:ilvl="1"><w:start w:val="1"/><w:lvlText w:val="%1.%2"/></w:lvl>"#;
    let file = |body: String| {
        docx(&(body + &clause(TERM)), &[(NUMBERING.0, &NUMBERING.1.replace("</w:lvl>", level))])
    };
    let item = |text| clause(text).replace("<w:numId", r#"<w:ilvl w:val="1"/><w:numId"#);
    let ours = file(clause(
        "The seller shall deliver the goods to the port and insure them for the voyage.",
    ));
    let items = ["deliver the goods to the port; and", "insure them for the voyage."].map(item);
    let xml =
        entry(&compared(&ours, &file(clause("The seller shall:") + &items.concat())).bytes, BODY);
    assert_eq!(xml.matches("insure").count(), 1, "{xml}");
    assert_eq!(xml.matches(r#"<w:ilvl w:val="1"/>"#).count(), 2, "{xml}");
}

#[test]
fn their_moved_clause_is_a_move() {
    let theirs = lines(&[FEES, TERM, "Notices are written.", &LAW.replace("Ireland", "Malta")]);
    let bytes = compared(&lines(&[LAW, FEES, TERM, "Notices are written."]), &theirs).bytes;
    assert!(entry(&bytes, BODY).contains("<w:moveTo "));
}

#[test]
fn their_new_footer_is_a_footer() {
    let body = paragraph(FEES)
        + r#"<w:sectPr><w:footerReference w:type="default" r:id="footer"/></w:sectPr>"#;
    let footer = format!("<w:ftr>{}</w:ftr>", paragraph("Subject to contract"));
    let theirs = docx(
        &body,
        &[("word/footer1.xml", &footer), (LINKS, &links(&[("footer", "footer1.xml")]))],
    );
    let xml = entry(&compared(&lines(&[FEES]), &theirs).bytes, BODY);
    assert!(xml.contains("footerReference") && !xml.contains("Subject"), "{xml}");
}

#[test]
fn their_headers_in_other_order_are_no_change() {
    let file = |ids: [usize; 2]| {
        let [first, last] = ids.map(|id| {
            format!(r#"<w:sectPr><w:headerReference w:type="default" r:id="h{id}"/></w:sectPr>"#)
        });
        let body =
            format!("<w:p><w:pPr>{first}</w:pPr>{}</w:p>{}{last}", run(FEES), paragraph(TERM));
        let names = ids.map(|id| format!("word/header{id}.xml"));
        let headers =
            ["Order form", "Standard terms"].map(|it| format!("<w:hdr>{}</w:hdr>", paragraph(it)));
        let links = [1, 2].map(|id| {
            format!(r#"<Relationship Id="h{id}" Type="a/header" Target="header{id}.xml"/>"#)
        });
        let links = format!("<Relationships>{}</Relationships>", links.concat());
        docx(&body, &[(&names[0], &headers[0]), (&names[1], &headers[1]), (LINKS, &links)])
    };
    let bytes = compared(&file([1, 2]), &file([2, 1])).bytes;
    let all = [BODY, "word/header1.xml", "word/header2.xml"].map(|name| shown(&bytes, name));
    assert_eq!(all.concat(), format!("{FEES}¶{TERM}¶Order form¶Standard terms¶"));
}

#[test]
fn an_unreadable_newer_file_gives_a_redline_of_the_texts_that_is_not_called_kept() {
    let ours = lines(&["a b"]);
    let export = Export {
        redline: redline("a [-b-]{+c+}", None),
        old: basis(&ours),
        new: Some(basis(b"PK")),
        ..Export::default()
    };
    let exported = export::docx(&[&ours[..], b"PK"].concat(), export).expect("a file");
    assert_eq!(shown(&exported.bytes, BODY), "a [-b-]{+c+}¶");
    assert_eq!(exported.formatting, Formatting::Partial);
    assert!(exported.notes[0].starts_with("only the text of the newer file"));
}

#[test]
fn a_reference_that_their_new_clause_makes_stale_is_named() {
    let last = "Clause 2 survives.";
    let notes = compared(&numbered(&[FEES, TERM, last]), &numbered(&[FEES, LAW, TERM, last])).notes;
    assert_eq!(notes, ["check the references to these clauses: 2 (now 3)"]);
}
