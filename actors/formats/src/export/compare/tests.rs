//! Comparisons of small files. Each is settled with all changes, with none, with each alone, and with all but each.

mod files;
mod random;
mod rounds;

use self::files::{
    BODY, cited, clause, entry, field, file, line, note, numbering, section, styled, table,
};
use super::{Change, Compared, Credits, compare, settle};
use crate::export::check::lines;
use crate::export::original::Original;
use crate::export::{Basis, Receive, receive};

const FEES: &str = "The buyer pays monthly.";
const TERM: &str = "It lasts for two years.";
const LAW: &str = "Irish law governs every dispute.";

fn text(file: &[u8]) -> String {
    Original::read(file).expect("a file").text
}

fn settled(compared: &Compared, accepted: &[Change]) -> Vec<u8> {
    settle(&compared.bytes, &accepted.iter().map(|change| change.id).collect()).expect("a file")
}

fn applied(old: &str, new: &str, changes: &[Change]) -> String {
    let mut parts: Vec<_> = changes.iter().flat_map(|change| change.parts.clone()).collect();
    parts.sort_by_key(|[from, to]| [from.start, from.end, to.start]);
    let mut text = old.to_owned();
    parts.into_iter().rev().for_each(|[from, to]| text.replace_range(from, &new[to]));
    text
}

#[track_caller]
fn checked(ours: &[u8], theirs: &[u8]) -> Compared {
    let [old, new] = [ours, theirs].map(text);
    let context = format!("\n{old:?}\n{new:?}");
    let compared = compare(ours, theirs, &Credits::default()).expect(&context);
    let result = |changes: &[Change]| text(&settled(&compared, changes));
    let all = &compared.changes[..];
    assert!(lines(&result(all)).eq(lines(&new)), "accepted: {context}");
    assert!(lines(&result(&[])).eq(lines(&old)), "rejected: {context}");
    let uncounted =
        |text: String| lines(&text.replace(char::is_numeric, "")).collect::<Vec<_>>().join("\n");
    for at in 0..all.len() {
        for some in [&all[at..=at], &[&all[..at], &all[at + 1..]].concat()] {
            assert_eq!(
                uncounted(applied(&old, &compared.text, some)),
                uncounted(result(some)),
                "{context}"
            );
        }
    }
    compared
}

/// Each change is given as its parts, in the form `old>new`.
#[track_caller]
fn check(ours: &[u8], theirs: &[u8], wanted: &[&str]) -> Compared {
    let compared = checked(ours, theirs);
    let old = text(ours);
    let new = &compared.text;
    let shown = |change: &Change| {
        let parts = change.parts.iter().cloned();
        Vec::from_iter(parts.map(|[from, to]| format!("{}>{}", old[from].trim(), new[to].trim())))
            .join(" & ")
    };
    assert_eq!(compared.changes.iter().map(shown).collect::<Vec<_>>(), wanted);
    compared
}

#[track_caller]
fn check_unchanged(ours: &[u8], theirs: &[u8]) {
    assert!(compare(ours, theirs, &Credits::default()).expect("a comparison").changes.is_empty());
    let request = Receive { ours: Basis { bytes: ours.len(), accepted: None }, text: text(ours) };
    assert_eq!(receive(&[ours, theirs].concat(), &request).expect("a round").changes, []);
}

fn numbered(texts: &[&str]) -> Vec<u8> {
    file(&texts.iter().copied().map(clause).collect::<Vec<_>>(), &[numbering("%1.")])
}

fn with_footer(pages: &str, text: &str) -> Vec<u8> {
    file(&[line(FEES), section(pages, "footer1")], &[("footer1", line(text))])
}

#[test]
fn other_runs_and_empty_paragraphs_are_no_change() {
    let saved = [line("The bu|yer |<w:proofErr/>|pays monthly. "), line(""), line(TERM)];
    check_unchanged(&file(&[line(FEES), line(TERM)], &[]), &file(&saved, &[]));
}

#[test]
fn a_typed_tab_that_is_saved_as_a_space_is_no_change() {
    check_unchanged(&file(&[table(&["a\tb;c"])], &[]), &file(&[table(&["a b;c"])], &[]));
}

#[test]
fn words_at_the_edges_of_a_paragraph_are_decided_apart_from_its_neighbors() {
    let ours = file(&[line(&format!("Fees: {FEES}")), line(TERM)], &[]);
    let theirs = file(&[line(LAW), line(&format!("{FEES} Always."))], &[]);
    check(&ours, &theirs, &[&format!(">{LAW}"), "Fees:>", ">Always.", &format!("{TERM}>")]);
}

#[test]
fn the_number_of_a_page_is_no_change() {
    let [ours, theirs] =
        ["1", "14"].map(|page| with_footer("default", &format!("Page {}", field("PAGE", page))));
    check_unchanged(&ours, &theirs);
}

#[test]
fn a_footer_that_no_page_shows_may_go_but_not_come_unnoticed() {
    let bare = file(&[line(FEES)], &[]);
    check_unchanged(&with_footer("first", "Draft"), &bare);
    check(&bare, &with_footer("first", "Draft"), &[">Draft"]);
    check(&with_footer("default", "Draft"), &bare, &["Draft>"]);
}

#[test]
fn a_new_section_and_its_footer_are_tracked() {
    let ours = file(&[line(FEES), line(TERM)], &[]);
    let body = [styled(&section("default", "footer1"), FEES), line(TERM)];
    let compared = checked(&ours, &file(&body, &[("footer1", line("Draft"))]));
    let sections =
        |changes| entry(&settled(&compared, changes), BODY).matches("</w:sectPr></w:pPr>").count();
    assert_eq!([sections(&[]), sections(&compared.changes)], [0, 1]);
}

#[test]
fn a_new_clause_is_one_change() {
    check(&numbered(&[FEES, TERM]), &numbered(&[LAW, FEES, TERM]), &[&format!(">1. {LAW}")]);
}

#[test]
fn a_table_with_a_new_column_is_one_change_and_brings_its_grid() {
    let with_grid = |rows: [&str; 2]| {
        let columns = "<w:gridCol/>".repeat(rows[0].split(';').count());
        let grid = format!("<w:tbl><w:tblGrid>{columns}</w:tblGrid>");
        file(&[table(&rows).replace("<w:tbl>", &grid), line(FEES)], &[])
    };
    let compared = checked(
        &with_grid(["Item;Price", "Kettle;40"]),
        &with_grid(["Item;Price;Tax", "Kettle;40;8"]),
    );
    assert_eq!(compared.changes.len(), 1);
    let columns =
        |taken: &[Change]| entry(&settled(&compared, taken), BODY).matches("<w:gridCol").count();
    assert_eq!([columns(&[]), columns(&compared.changes)], [2, 3]);
}

#[test]
fn a_table_with_only_new_rows_is_one_change() {
    let [ours, theirs] =
        [["a;b", "c;d"], ["e;f", "g;h"]].map(|rows| file(&[table(&rows), line(FEES)], &[]));
    assert_eq!(checked(&ours, &theirs).changes.len(), 1);
}

#[test]
fn a_clause_in_the_place_of_an_empty_paragraph_is_one_change() {
    let ours = file(&[clause(FEES), line("")], &[numbering("%1.")]);
    check(&ours, &numbered(&[FEES, TERM]), &[&format!(">2. {TERM}")]);
}

#[test]
fn a_moved_clause_is_one_change_with_its_new_words() {
    let theirs = numbered(&[FEES, TERM, &LAW.replace("Irish", "Maltese")]);
    let compared = checked(&numbered(&[LAW, FEES, TERM]), &theirs);
    assert!(matches!(compared.changes[..], [Change { is_move: true, .. }]));
    assert!(entry(&compared.bytes, BODY).contains("Maltese</w:t></w:r></w:ins><w:moveTo "));
}

#[test]
fn the_note_of_a_moved_clause_passes_one_that_may_stay() {
    let notes = [("footnotes", note("Of Dublin", 1) + &note("Or less", 2))];
    let ours = [cited(LAW, 1), line(FEES), cited(TERM, 2), line("Signed")];
    checked(&file(&ours, &notes), &file(&[line(FEES), line("Signed"), cited(LAW, 1)], &notes));
}

#[test]
fn another_way_to_number_comes_from_the_newer_file() {
    let theirs = file(&[clause(FEES), clause(TERM)], &[numbering("Article %1")]);
    check(&numbered(&[FEES, TERM]), &theirs, &["1.>Article 1 & 2.>Article 2"]);
    check(&file(&[line(FEES), line(TERM)], &[]), &theirs, &[">Article 1", ">Article 2"]);
}

#[test]
fn a_new_paragraph_brings_its_style() {
    let style =
        r#"<w:style w:styleId="Warning"><w:name w:val="Warning"/><w:rPr><w:b/></w:rPr></w:style>"#;
    let body = [line(FEES), styled(r#"<w:pStyle w:val="Warning"/>"#, TERM)];
    let compared = checked(&file(&body[..1], &[]), &file(&body, &[("styles", style.to_owned())]));
    assert!(entry(&compared.bytes, "word/styles.xml").contains("<w:b/>"));
}

#[test]
fn cells_and_rows_are_decided_apart_and_a_new_table_as_a_whole() {
    let ours = file(&[table(&["Item;Price", "Kettle;40"]), line(FEES)], &[]);
    let theirs = file(&[table(&["Item;Price", "Kettle;45", "Cup;5"]), line(FEES)], &[]);
    check(&ours, &theirs, &["40>45", ">Cup\t5"]);
    let compared = check(&file(&[line(FEES)], &[]), &ours, &[">Item\tPrice\nKettle\t40"]);
    assert!(!entry(&settled(&compared, &[]), BODY).contains("<w:tbl"));
}

#[test]
fn a_note_comes_and_goes_with_its_mark() {
    let ours = file(&[line(FEES), cited(TERM, 1)], &[("footnotes", note("Or less", 1))]);
    let notes = note("In euros", 1) + &note("Or less", 2);
    let theirs = file(&[cited(FEES, 1), cited(TERM, 2)], &[("footnotes", notes)]);
    let compared = check(&ours, &theirs, &[">[1] & >[1] In euros"]);
    assert!(!entry(&settled(&compared, &[]), "word/footnotes.xml").contains("euros"));
    let first_id = |file: &[u8]| {
        entry(file, BODY).split("<w:footnoteReference ").nth(1).map(|it| it[..8].to_owned())
    };
    for file in [&compared.bytes, &settled(&compared, &[])] {
        assert_eq!(first_id(file).as_deref(), Some(r#"w:id="1""#));
    }
    check(&theirs, &ours, &["[1]> & [1] In euros>"]);
}

#[test]
fn a_changed_reference_stays_a_field_and_brings_its_bookmark() {
    let reference =
        |name, number| format!("Clause {} survives.", field(&format!("REF {name}"), number));
    let target =
        format!(r#"<w:bookmarkStart w:id="1" w:name="term"/>|{TERM}|<w:bookmarkEnd w:id="1"/>"#);
    let ours = numbered(&[FEES, TERM, &reference("fees", "1")]);
    let compared = check(&ours, &numbered(&[FEES, &target, &reference("term", "2")]), &["1>2"]);
    let xml = entry(&settled(&compared, &compared.changes), BODY);
    let counts = ["REF fees", "REF term", r#"w:name="term""#, "<w:fldChar "]
        .map(|it| xml.matches(it).count());
    assert_eq!(counts, [0, 1, 1, 3]);
}

#[test]
fn other_formatting_of_the_same_words_gets_a_note() {
    let theirs = file(&[styled(r#"<w:jc w:val="center"/>"#, FEES)], &[]);
    let notes = check(&file(&[line(FEES)], &[]), &theirs, &[]).notes;
    assert_eq!(notes, ["the newer file formats some paragraphs differently, which is not tracked"]);
}

#[test]
fn a_stored_comparison_is_settled_by_the_ids_of_its_marks() {
    let marked = r#"<w:ins w:id="65537">|a|</w:ins><w:ins w:id="65538">|b|</w:ins><w:ins w:id="131073">|c|</w:ins>"#;
    assert_eq!(text(&settle(&file(&[line(marked)], &[]), &[1].into()).expect("a file")), "ac");
}

#[test]
fn bodies_that_share_no_paragraph_are_one_change() {
    let theirs = file(&[line(LAW), line(""), line("Signed")], &[]);
    for ours in [&[line(FEES), line(""), line(TERM)][..], &[line(FEES)], &[line("")]] {
        assert_eq!(checked(&file(ours, &[]), &theirs).changes.len(), 1);
    }
}
