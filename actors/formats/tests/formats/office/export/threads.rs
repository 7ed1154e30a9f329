//! Comments in exports. `«` and `»` mark the range of one.

use std::io::Cursor;

use formats::export::{self, Comments, Export, Exported, Fate, Formatting, Message, Thread};

use super::{BODY, NOTE, NOTES, basis, clauses, entry, exported, redline, shown, table};
use crate::office::files::{docx, links, paragraph, run, run_with};

pub(super) const COMMENTS: &str = "word/comments.xml";
const STATES: &str = "word/commentsExtended.xml";
const LINKS: &str = "word/_rels/document.xml.rels";

/// A paragraph that the comment with this id covers.
pub(super) fn commented(id: usize, text: &str) -> String {
    let end =
        format!(r#"<w:commentRangeEnd w:id="{id}"/><w:r><w:commentReference w:id="{id}"/></w:r>"#);
    format!(r#"<w:p><w:commentRangeStart w:id="{id}"/>{}{end}</w:p>"#, run(text))
}

/// A file with comments by `Counsel`. Their ids count from 0, and those of their paragraphs from `A0`.
pub(super) fn with_comments(body: &str, texts: &[&str], states: &str) -> Vec<u8> {
    let comment = |(id, text): (usize, &&str)| {
        let content = format!(r#"<w:p w14:paraId="A{id}">{}</w:p>"#, run(text));
        format!(
            r#"<w:comment w:id="{id}" w:author="Counsel" w:date="2026-02-01T09:00:00.5">{content}</w:comment>"#
        )
    };
    let comments: String = texts.iter().enumerate().map(comment).collect();
    let linked = [
        ("comments", "comments.xml"),
        ("commentsExtended", "states.xml"),
        ("people", "people.xml"),
        ("image", "logo.png"),
    ];
    let entries = [
        (COMMENTS, &*format!("<w:comments>{comments}</w:comments>")),
        ("word/states.xml", &format!("<w15:commentsEx>{states}</w15:commentsEx>")),
        ("word/commentsIds.xml", "<commentsIds/>"),
        ("word/people.xml", r#"<w15:people><w15:person w15:author="Counsel"/></w15:people>"#),
        ("word/_rels/comments.xml.rels", &links(&[("image", "sketch.png"), ("image", "logo.png")])),
        ("word/sketch.png", ""),
        ("word/logo.png", ""),
        (LINKS, &links(&linked)),
        ("[Content_Types].xml", r#"<Types><Override PartName="/word/comments.xml"/></Types>"#),
    ];
    docx(body, &entries)
}

fn message(author: &str, text: &str) -> Message {
    Message {
        author: author.to_owned(),
        date: "2026-02-02T10:00:00Z".to_owned(),
        text: text.to_owned(),
    }
}

/// A request with one thread, at the marked range.
fn request(file: &[u8], marked: &str) -> Export {
    let pieces = redline(marked, None).pieces.into_iter();
    let new: String =
        pieces.filter(|it| !matches!(it.fate, Fate::Deleted(_))).map(|it| it.text).collect();
    let range = new.find('«').expect("a start")..new.replace('«', "").find('»').expect("an end");
    let threads =
        vec![Thread { range, messages: vec![message("Counsel", "Why?")], ..Thread::default() }];
    let redline = redline(&marked.replace(['«', '»'], ""), None);
    Export { redline, old: basis(file), threads, ..Export::default() }
}

#[track_caller]
fn write(file: &[u8], export: Export) -> Exported {
    let exported = export::docx(file, export).expect("a file");
    assert!(file.is_empty() || exported.formatting == Formatting::Kept, "{:?}", exported.notes);
    exported
}

#[track_caller]
fn check(file: &[u8], marked: &str, wanted: &str) -> Vec<u8> {
    let bytes = write(file, request(file, marked)).bytes;
    assert_eq!(shown(&bytes, BODY), wanted);
    bytes
}

#[test]
fn an_anchor_splits_runs_and_keeps_their_formatting() {
    let file = docx(
        &format!("<w:p>{}{}</w:p>", run("Café &amp; bar "), run_with("<w:b/>", "30 days")),
        &[],
    );
    check(&file, "Café «& bar 30» days", "Café «&amp; bar *30»* days¶");
    check(&file, "Café«» & bar 30 days", "Café«» &amp; bar *30 days¶");
    check(&clauses(), "«1. Fees\n2. Te»rm\nSigned", "#«Fees¶#Te»rm¶Signed¶");
    check(&clauses(), "1. Fees\n«2.» Term\nSigned", "#Fees¶#«»Term¶Signed¶");
    check(&[], "a\r\nb «c» d", "a¶b «c» d¶");
    check(&[], "«»", "«»¶");
}

#[test]
fn an_anchor_reaches_cells_and_the_marks_of_notes_and_stays_in_the_body() {
    check(&docx(&table(&[["a", "b c"]]), &[]), "a\tb «c»", "a¶b «c»¶|");
    let file = docx(&format!("<w:p>{}{NOTE}{}</w:p>", run("Fees"), run(" apply")), &[NOTES]);
    let text = crate::office::read(&file, false).concat();
    let bytes = check(&file, &text.replace("note", "«note»"), "Fees«» apply¶");
    assert_eq!(entry(&bytes, NOTES.0), NOTES.1);
    assert_eq!(shown(&bytes, COMMENTS), "Why?¶In a note, header or footer: note¶");
    check(&file, &format!("«{text}»"), "«Fees apply»¶");
}

#[test]
fn an_anchor_covers_inserted_replaced_and_deleted_text() {
    let file = docx(&paragraph("a b c"), &[]);
    check(&file, "a {+x «y» z +}b c", "a {+x «y» z +}b c¶");
    check(&file, "a «[-b-]{+x+}» c", "a «[-b-]{+x+}» c¶");
    check(&file, "a «»[-b -]c", "a «[-b -]»c¶");
}

#[test]
fn a_comment_in_a_tracked_paragraph_has_no_range_and_goes_away_with_it() {
    for [marked, wanted] in [
        ["«»[-1. Fees\n-]2. Term\nSigned", "#[-Fees-]¶-#Term¶Signed¶"],
        ["1. Fees\n2. Term«»[-\nSigned-]", "#Fees¶#Term¶[-Signed-]¶-"],
        ["1. Fees\n{+2. «Tax»\n+}2. Term\nSigned", "#Fees¶#{+Tax+}¶+#Term¶Signed¶"],
    ] {
        let xml = entry(&check(&clauses(), marked, wanted), BODY);
        let (_, rest) = xml.split_once("<w:commentReference").expect("a comment");
        assert!(rest.contains("</w:del>") || rest.contains("</w:ins>"), "{xml}");
    }
}

#[test]
fn a_comment_in_a_text_box_covers_the_box() {
    let text_box =
        format!("<w:r><w:pict><w:txbxContent>{}</w:txbxContent></w:pict></w:r>", paragraph("b c"));
    check(&docx(&format!("<w:p>{}{text_box}</w:p>", run("a")), &[]), "a\nb «c»", "a«b c¶»¶");
}

#[test]
fn a_comment_on_a_header_stands_in_the_body_and_names_its_words_once() {
    let header = format!("<w:hdr>{}</w:hdr>", paragraph("First draft"));
    let file = docx(&paragraph("Fees"), &[("word/header1.xml", &header)]);
    let marked = crate::office::read(&file, false).concat().replace("draft", "«draft»");
    let returned = check(&file, &marked, "Fees«»¶");
    let round = export::receive(&returned, &export::Receive::default()).expect("a round");
    assert_eq!(round.threads[0].messages, [message("Counsel", "Why?")]);
    let bytes = check(&returned, &marked, "Fees«»¶");
    assert_eq!(entry(&bytes, "word/header1.xml"), header);
    assert_eq!(shown(&bytes, COMMENTS), "Why?¶In a note, header or footer: draft¶");
}

#[test]
fn a_reply_has_anchors_of_its_own_and_names_the_last_paragraph_of_its_parent() {
    let file = docx(&format!(r#"<w:p w14:paraId="00000001">{}</w:p>"#, run("a b")), &[]);
    let mut export = request(&file, "a «b»");
    export.threads[0].messages = vec![message("Seller", "One\nTwo"), message("Buyer <A>", "No")];
    export.threads[0].is_resolved = true;
    let bytes = write(&file, export).bytes;
    assert_eq!(shown(&bytes, BODY), "a ««b»»¶");
    let comments = entry(&bytes, COMMENTS);
    assert!(comments.contains(r#"One</w:t></w:r></w:p><w:p w14:paraId="00000002">"#));
    assert!(comments.contains(r#"w:author="Buyer &lt;A&gt;" w:date="2026-02-02T10:00:00Z""#));
    assert!(
        entry(&bytes, STATES).contains(r#""00000003" w15:paraIdParent="00000002" w15:done="1""#)
    );
}

#[test]
fn the_threads_of_a_file_keep_their_replies_dates_and_states() {
    let states = r#"<commentEx paraId="A0" done="1"/><commentEx paraId="A1" paraIdParent="a0"/>
        <commentEx paraId="A2" paraIdParent="A1"/>"#;
    let file =
        with_comments(&(commented(0, "a") + &paragraph("b")), &["Ask", "Answer", "Thanks"], states);
    let bytes = check(&file, "a\n«b»", "«««a»»»¶«b»¶");
    assert_eq!(shown(&bytes, COMMENTS), "Ask¶Answer¶Thanks¶Why?¶");
    assert!(entry(&bytes, COMMENTS).contains("2026-02-01T09:00:00Z"));
    assert_eq!(entry(&bytes, STATES).matches(r#"Parent="00000001" w15:done="1""#).count(), 2);
}

#[test]
fn a_given_thread_replaces_only_the_nearest_equal_comment_of_the_file() {
    let file = with_comments(&(commented(0, "a") + &commented(1, "b")), &["Why?", "Why?"], "");
    let mut export = request(&file, "a\n«b»");
    export.threads[0].messages.push(message("Buyer", "Tax"));
    let Exported { bytes, notes, .. } = write(&file, export);
    assert_eq!(shown(&bytes, BODY), "«a»¶««b»»¶");
    assert_eq!(notes, ["comments of uploaded files stay in the export (comments: 1)"]);
}

#[test]
fn our_private_comment_is_counted_in_a_note() {
    let file = with_comments(&commented(0, "Pay in 30 days"), &["We can go to 90"], "");
    let Exported { bytes, notes, .. } = exported(&file, "Pay in 45 days");
    assert_eq!(entry(&bytes, COMMENTS), entry(&file, COMMENTS));
    assert_eq!(notes, ["comments of uploaded files stay in the export (comments: 1)"]);
}

#[test]
fn our_private_comment_leaves_no_trace_if_only_given_threads_are_wanted() {
    let file = with_comments(&commented(0, "Pay in 30 days"), &["We can go to 90"], "");
    let redline = redline("Pay in [-30-]{+45+} days", Some("A first offer"));
    let export =
        Export { redline, old: basis(&file), comments: Comments::Given, ..Export::default() };
    let bytes = write(&file, export).bytes;
    let names = [BODY, LINKS, "word/logo.png", "[Content_Types].xml"];
    assert_eq!(zip::ZipArchive::new(Cursor::new(&bytes)).expect("an archive").len(), names.len());
    let all = names.map(|name| entry(&bytes, name)).concat();
    assert!(!["comment", "people", "Counsel", "offer"].iter().any(|it| all.contains(it)), "{all}");
}

#[test]
fn a_range_inside_a_character_or_beyond_the_text_still_gives_a_comment() {
    for range in [1..3, 2..99, 99..100] {
        let mut export = request(&[], "«»éé");
        export.threads[0].range = range;
        assert_eq!(shown(&write(&[], export).bytes, COMMENTS), "Why?¶");
    }
}

#[test]
fn a_reply_that_only_the_file_has_joins_the_given_thread() {
    let states = r#"<commentEx paraId="A1" paraIdParent="A0"/>"#;
    let file = with_comments(&commented(0, "a"), &["Why?", "Tax"], states);
    let Exported { bytes, notes, .. } = write(&file, request(&file, "«a»"));
    assert_eq!(shown(&bytes, COMMENTS), "Why?¶Tax¶");
    assert_eq!(notes, ["comments of uploaded files stay in the export (comments: 1)"]);
}
