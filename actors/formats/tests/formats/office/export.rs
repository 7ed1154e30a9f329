//! Redlines as DOCX files and as pages. `[-old-]` and `{+new+}` mark the changes in a text.

mod cells;
mod incoming;
mod margins;
mod pairs;
mod random;
mod references;
mod threads;

use std::io::{Cursor, Read as _};

use formats::export::{self, Basis, Export, Exported, Fate, Formatting, Redline, Revision};

use super::files::{docx, links, paragraph, run, run_with};

const BODY: &str = "word/document.xml";
const NUMBERING: (&str, &str) = (
    "word/numbering.xml",
    r#"<w:numbering><w:abstractNum w:abstractNumId="0"><w:lvl w:ilvl="0"><w:start w:val="1"/>
    <w:lvlText w:val="%1."/></w:lvl></w:abstractNum><w:num w:numId="1"><w:abstractNumId w:val="0"/></w:num></w:numbering>"#,
);
const NOTES: (&str, &str) = (
    "word/footnotes.xml",
    r#"<w:footnotes><w:footnote w:id="7"><w:p><w:r><w:t>A note</w:t></w:r></w:p></w:footnote></w:footnotes>"#,
);
const NOTE: &str = r#"<w:r><w:footnoteReference w:id="7"/></w:r>"#;

fn redline(marked: &str, comment: Option<&str>) -> Redline {
    let mut pieces = Vec::new();
    let mut rest = marked;
    while let Some(at) = ["[-", "{+"].iter().filter_map(|mark| rest.find(mark)).min() {
        let is_deleted = rest[at..].starts_with('[');
        let (end, fate) =
            if is_deleted { ("-]", Fate::Deleted(0)) } else { ("+}", Fate::Inserted(0)) };
        let (text, after) = rest[at + 2..].split_once(end).expect("a closed mark");
        pieces.extend([(&rest[..at], Fate::Kept), (text, fate)]);
        rest = after;
    }
    pieces.push((rest, Fate::Kept));
    let author = "Buyer <\"A\">".to_owned();
    let date = "2026-01-31T12:00:00Z".to_owned();
    Redline::new(pieces, vec![Revision { author, date, comment: comment.map(str::to_owned) }])
}

fn exported(file: &[u8], marked: &str) -> Exported {
    written(file, redline(marked, None))
}

fn written(file: &[u8], redline: Redline) -> Exported {
    export::docx(file, Export { redline, old: basis(file), ..Export::default() }).expect("a file")
}

fn basis(file: &[u8]) -> Basis {
    Basis { bytes: file.len(), accepted: None }
}

fn entry(file: &[u8], name: &str) -> String {
    let mut xml = String::new();
    let mut zip = zip::ZipArchive::new(Cursor::new(file)).expect("an archive");
    zip.by_name(name).expect("the entry").read_to_string(&mut xml).expect("UTF-8");
    xml
}

/// The changes of an entry in the notation of the tests. `¶` ends a paragraph and `|` a row, each with `+` or `-` if it
/// is tracked; `*` begins a bold run and `#` a numbered paragraph.
fn shown(file: &[u8], name: &str) -> String {
    let mut shown = String::new();
    let [mut end, mut row] = [""; 2];
    let mut is_in_row_properties = false;
    for (tag, text) in entry(file, name).split('<').filter_map(|piece| piece.split_once('>')) {
        let name = tag.split(' ').next().unwrap_or_default();
        let sign = if name == "w:ins" { "+" } else { "-" };
        match name {
            "w:ins" | "w:del" if tag.ends_with('/') && is_in_row_properties => row = sign,
            "w:ins" | "w:del" if tag.ends_with('/') => end = sign,
            "w:trPr" | "/w:trPr" => is_in_row_properties = name == "w:trPr",
            "/w:p" => shown.extend(["¶", std::mem::take(&mut end)]),
            "/w:tr" => shown.extend(["|", std::mem::take(&mut row)]),
            "w:ins" => shown += "{+",
            "/w:ins" => shown += "+}",
            "w:del" => shown += "[-",
            "/w:del" => shown += "-]",
            "w:b/" => shown += "*",
            "w:numPr" => shown += "#",
            "w:br/" => shown += "↵",
            "w:commentRangeStart" => shown += "«",
            "w:commentRangeEnd" => shown += "»",
            _ => {}
        }
        shown += text;
    }
    shown
}

#[track_caller]
fn check(file: &[u8], marked: &str, formatting: Formatting, wanted: &str) -> Vec<String> {
    let exported = exported(file, marked);
    assert_eq!((&*shown(&exported.bytes, BODY), exported.formatting), (wanted, formatting));
    exported.notes
}

fn clause(text: &str) -> String {
    format!(r#"<w:p><w:pPr><w:numPr><w:numId w:val="1"/></w:numPr></w:pPr>{}</w:p>"#, run(text))
}

fn clauses() -> Vec<u8> {
    docx(&[clause("Fees"), clause("Term"), paragraph("Signed")].concat(), &[NUMBERING])
}

fn table(rows: &[[&str; 2]]) -> String {
    let cell = |text| format!("<w:tc>{}</w:tc>", paragraph(text));
    let rows = rows.iter().map(|cells| format!("<w:tr>{}</w:tr>", cells.map(cell).concat()));
    format!("<w:tbl>{}</w:tbl>", rows.collect::<String>())
}

#[test]
fn a_change_splits_runs_and_takes_the_formatting_of_the_replaced_text() {
    let file =
        docx(&format!("<w:p>{}{}</w:p>", run("Pay in "), run_with("<w:b/>", "30 days net")), &[]);
    let wanted = "Pay [-in -][-*30-]{+*within 60+}* days net¶";
    check(&file, "Pay [-in 30-]{+within 60+} days net", Formatting::Kept, wanted);
}

#[test]
fn paragraphs_are_split_joined_inserted_and_deleted() {
    let file = docx(&["a b", "c", "d", "e"].map(paragraph).concat(), &[]);
    let wanted = "a¶+ b¶-{+, +}c¶{+new+}¶+[-d-]¶-e¶";
    check(&file, "a{+\n+} b[-\n-]{+, +}c{+\nnew+}\n[-d\n-]e", Formatting::Kept, wanted);
}

#[test]
fn an_insertion_that_goes_on_in_a_new_paragraph_has_no_untracked_end_inside() {
    let file = docx(&["a", "b"].map(paragraph).concat(), &[]);
    check(&file, "a{+.\nnew+}\nb", Formatting::Kept, "a{+.+}¶+{+new+}¶b¶");
}

#[test]
fn the_last_paragraph_keeps_an_untracked_end() {
    let file = docx(&["a", "b"].map(paragraph).concat(), &[]);
    check(&file, "a\nb{+\nc+}", Formatting::Kept, "a¶b¶+{+c+}¶");
    check(&file, "a[-\nb-]", Formatting::Kept, "a¶-[-b-]¶");
}

#[test]
fn a_deleted_line_of_a_paragraph_leaves_its_end() {
    let lines = format!("<w:p>{}<w:r><w:br/></w:r>{}</w:p>", run("a"), run("b"));
    let file = docx(&(lines + &paragraph("c")), &[]);
    check(&file, "a[-\nb-]\nc", Formatting::Kept, "a[-↵-][-b-]¶c¶");
}

#[test]
fn an_inserted_clause_is_numbered_by_word() {
    let wanted = "#Fees¶#{+Tax+}¶+#Term¶Signed¶";
    let notes = check(
        &clauses(),
        "1. Fees\n{+2. Tax\n+}[-2-]{+3+}. Term\nSigned",
        Formatting::Kept,
        wanted,
    );
    assert_eq!(notes, [""; 0]);
}

#[test]
fn a_deleted_clause_renumbers_the_next_ones_with_a_note() {
    let notes = check(
        &clauses(),
        "[-1. Fees\n-]2. Term\nSigned",
        Formatting::Kept,
        "#[-Fees-]¶-#Term¶Signed¶",
    );
    assert!(notes[0].contains("numbers differ"));
}

#[test]
fn a_number_that_word_would_not_count_becomes_text() {
    let wanted = "#Fees¶#[-Term-]¶-{+7+}{+. +}{+Term+}¶+Signed¶";
    check(&clauses(), "1. Fees\n[-2-]{+7+}. Term\nSigned", Formatting::Partial, wanted);
}

#[test]
fn a_break_in_a_clause_makes_no_further_number() {
    check(
        &clauses(),
        "1. Fees\n2. {+A\n+}Term\nSigned",
        Formatting::Kept,
        "#Fees¶#{+A+}{+↵+}Term¶Signed¶",
    );
}

#[test]
fn rows_are_changed_inserted_and_deleted() {
    let file = docx(&(table(&[["a", ""], ["c", "d"]]) + &paragraph("z")), &[]);
    let wanted = "a¶{+b+}¶|[-c-]¶-[-d-]¶-|-{+e+}¶+{+f+}¶+|+z¶";
    check(&file, "a\t{+b+}\n[-c\td\n-]{+e\tf\n+}z", Formatting::Kept, wanted);
}

#[test]
fn a_change_across_cells_replaces_the_row() {
    let file = docx(&(table(&[["a", "b"]]) + &paragraph("z")), &[]);
    let wanted = "[-a-]¶-[-b-]¶-|-{+a+}{+ +}{+b+}¶+z¶";
    check(&file, "a[-\t-]{+ +}b\nz", Formatting::Partial, wanted);
}

#[test]
fn a_change_in_a_formula_replaces_the_formula() {
    let file = docx(
        &format!("<w:p>{}<m:oMath><m:r><m:t>x+1</m:t></m:r></m:oMath></w:p>", run("So ")),
        &[],
    );
    check(&file, "So x+[-1-]{+2+}", Formatting::Kept, "So [-x+1-]{+x++}{+2+}¶");
}

#[test]
fn a_field_is_deleted_with_its_result() {
    let border = |kind| format!(r#"<w:r><w:fldChar w:fldCharType="{kind}"/></w:r>"#);
    let code = "<w:r><w:instrText>REF a</w:instrText></w:r>".to_owned();
    let runs = [run("See "), border("begin"), code, border("separate"), run("two"), border("end")];
    let file = docx(&format!("<w:p>{}</w:p>", runs.concat()), &[]);
    check(&file, "See [-two-]{+3+}", Formatting::Kept, "See [--][-REF a-][--][-two-]{+3+}[--]¶");
}

#[test]
fn notes_and_repeated_headers_get_their_changes() {
    let header = format!("<w:hdr>{}</w:hdr>", paragraph("Draft"));
    let others = [NOTES, ("word/header1.xml", &header), ("word/header2.xml", &header)];
    let file = docx(&format!("<w:p>{}{NOTE}</w:p>", run("a")), &others);
    let bytes = exported(&file, "a[1]\n[1] A [-note-]{+remark+}\n[-Draft-]{+Final+}").bytes;
    assert_eq!(shown(&bytes, NOTES.0), "A [-note-]{+remark+}¶");
    assert_eq!(shown(&bytes, "word/header2.xml"), "[-Draft-]{+Final+}¶");
    assert_eq!(entry(&bytes, BODY), entry(&file, BODY));
}

#[test]
fn a_note_is_deleted_with_its_mark() {
    let file = docx(&format!("<w:p>{}{NOTE}</w:p>", run("a")), &[NOTES]);
    let exported = exported(&file, "a[-[1]-]\n[1] A note");
    assert_eq!(shown(&exported.bytes, NOTES.0), "[-A note-]¶-");
    assert!(exported.notes[0].contains("a note is deleted"));
}

#[test]
fn a_change_that_word_cannot_track_gives_a_plain_file_and_a_note() {
    let file = docx(&format!("<w:p>{}<w:r><w:checkBox/></w:r></w:p>", run("Agreed ")), &[]);
    let notes = check(&file, "Agreed [-☐-]{+☒+}", Formatting::Plain, "Agreed [-☐-]{+☒+}¶");
    assert!(notes[0].contains("are lost"));
}

#[test]
fn tracked_changes_of_the_original_are_accepted_with_a_note() {
    let deleted = r#"<w:del w:id="3"><w:r><w:delText>gone</w:delText></w:r></w:del>"#;
    let inserted = run_with(r#"<w:rPrChange w:id="5"><w:rPr><w:b/></w:rPr></w:rPrChange>"#, "b c");
    let first =
        format!(r#"<w:p><w:pPr><w:rPr><w:del w:id="2"/></w:rPr></w:pPr>{}</w:p>"#, run("a "));
    let earlier = format!(r#"{first}<w:p>{deleted}<w:ins w:id="4">{inserted}</w:ins></w:p>"#);
    let marked = "a [-b-]{+x+} c";
    let notes = check(&docx(&earlier, &[]), marked, Formatting::Kept, "a [-b-]{+x+} c¶");
    assert_eq!(notes, ["the original has tracked changes of its own, which are accepted"]);
}

#[test]
fn hidden_text_of_the_original_gets_a_note() {
    let body = format!("<w:p>{}{}</w:p>", run("a b"), run_with("<w:vanish/>", " waived"));
    let notes = exported(&docx(&body, &[]), "a [-b-]{+x+}").notes;
    assert_eq!(notes, ["the original has hidden text, which stays in the file"]);
}

#[test]
fn a_change_covers_a_whole_amount() {
    let file = docx(&paragraph("Pay 1,100,000.50, now."), &[]);
    let wanted = "Pay [-1,100,000.50-]{+1,050,000.50+}, now.¶";
    check(&file, "Pay 1,[-100-]{+050+},000.50, now.", Formatting::Kept, wanted);
}

#[test]
fn a_comment_covers_its_change_and_joins_those_of_the_original() {
    let comments =
        format!(r#"<w:comments><w:comment w:id="2">{}</w:comment></w:comments>"#, paragraph("Old"));
    let links = links(&[("comments", "remarks.xml")]);
    let others = [("word/remarks.xml", &*comments), ("word/_rels/document.xml.rels", &links)];
    let redline = redline("a [-b-]{+x+} c", Some("Too\nlong"));
    let bytes = written(&docx(&paragraph("a b c"), &others), redline).bytes;
    assert_eq!(shown(&bytes, BODY), "a «[-b-]{+x+}» c¶");
    assert_eq!(shown(&bytes, "word/remarks.xml"), "Old¶Too¶long¶");
    assert!(entry(&bytes, "word/remarks.xml").contains(r#"w:id="4" w:author="Buyer &lt;&quot;A"#));
}

#[test]
fn the_comment_on_a_new_paragraph_goes_away_with_it() {
    let file = docx(&["a", "b"].map(paragraph).concat(), &[]);
    let bytes = written(&file, redline("a\n{+new\n+}b", Some("Why"))).bytes;
    assert_eq!(shown(&bytes, BODY), "a¶{+new+}{++}¶+b¶");
}

#[test]
fn earlier_edits_are_applied_without_tracking() {
    let redline = redline("2. [-Term-]{+Notice+}\nSigned today", None);
    let bytes = written(&clauses(), redline).bytes;
    assert_eq!(shown(&bytes, BODY), "#[-Term-]{+Notice+}¶Signed today¶");
}

#[test]
fn forbidden_characters_are_replaced_with_a_note() {
    let notes =
        check(&[], "a\r\n{+\0<\u{ffff}+}", Formatting::Plain, "a¶{+\u{fffd}&lt;\u{fffd}+}¶");
    assert!(notes[0].contains("U+FFFD"));
}

#[test]
fn a_page_has_the_text_of_users_only_as_text() {
    let page = export::page("<i>", &redline("<p> [-a-]{+<script>+}", Some("</li>")));
    let wanted = [
        "<h1>&lt;i&gt;</h1>",
        "&lt;p&gt; <del datetime=\"2026-01-31T12:00:00Z\" title=\"Buyer &lt;&quot;A&quot;&gt;, 2026",
        ">&lt;script&gt;</ins>",
        ">&lt;/li&gt;</p>",
    ];
    assert!(wanted.iter().all(|piece| page.contains(piece)), "{page}");
}
