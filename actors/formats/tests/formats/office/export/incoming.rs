//! The other side's file as proposals. In a text, `{+S new}` and `{-S old}` are tracked by the author `S`, and `{>S }`
//! and `{<S }` are moved. In a result, `?` is the author of an untracked change.

mod decided;
mod random;
mod unseen;

use std::time::{Duration, Instant};

use formats::export::{self, Basis, Part, Receive, Received};

use super::{NOTE, NOTES, NUMBERING, clause, table};
use crate::office::files::{docx, links, paragraph, run};
use crate::office::read;

const DATE: &str = "2026-01-31T12:00:00Z";

fn mark(name: &str, author: &str) -> String {
    format!(r#"w:{name} w:id="1" w:author="{author}" w:date="{DATE}""#)
}

/// A paragraph for each line, with its end inside of the marks that are open. `#` begins a numbered one.
fn body(marked: &str) -> String {
    let mut open = Vec::new();
    let mut xml = String::new();
    for line in marked.lines() {
        let mut runs = String::new();
        let mut rest = line;
        while !rest.is_empty() {
            let (text, after) = rest.split_at(rest.find(['{', '}']).unwrap_or(rest.len()));
            runs += &tracked(&text.replace('#', ""), &open);
            if after.starts_with('{') {
                let sign = "+-><".find(&after[1..2]).expect("a sign");
                open.push([["ins", "del", "moveTo", "moveFrom"][sign], &after[2..3]]);
                rest = &after[4..];
            } else {
                open.pop_if(|_| !after.is_empty());
                rest = after.get(1..).unwrap_or_default();
            }
        }
        let end: String = open.iter().map(|[name, by]| format!("<{}/>", mark(name, by))).collect();
        let list =
            if line.contains('#') { r#"<w:numPr><w:numId w:val="1"/></w:numPr>"# } else { "" };
        xml += &format!("<w:p><w:pPr>{list}<w:rPr>{end}</w:rPr></w:pPr>{runs}</w:p>");
    }
    xml
}

fn tracked(text: &str, open: &[[&str; 2]]) -> String {
    let wrap = |xml: String, [name, by]: &[&str; 2]| {
        let xml = if *name == "del" { xml.replace("w:t>", "w:delText>") } else { xml };
        format!("<{}>{xml}</w:{name}>", mark(name, by))
    };
    if text.is_empty() { String::new() } else { open.iter().rev().fold(run(text), wrap) }
}

fn file(marked: &str) -> Vec<u8> {
    docx(&body(marked), &[NUMBERING])
}

fn text(file: &[u8]) -> String {
    read(file, false).into_iter().find(|item| !item.starts_with('(')).unwrap_or_default()
}

fn applied(text: &str, mut parts: Vec<Part>) -> String {
    parts.sort_by_key(|part| (part.range.start, part.range.end));
    assert!(parts.windows(2).all(|pair| pair[0].range.end <= pair[1].range.start), "{parts:?}");
    let mut text = text.to_owned();
    parts.into_iter().rev().for_each(|part| text.replace_range(part.range, &part.replacement));
    text
}

/// Also checks that all proposals together lead to their text.
#[track_caller]
fn received(ours: &[u8], our_text: &str, theirs: &[u8]) -> Received {
    let request =
        Receive { ours: Basis { bytes: ours.len(), accepted: None }, text: our_text.to_owned() };
    let received = export::receive(&[ours, theirs].concat(), &request).expect("changes");
    let found =
        applied(our_text, received.changes.iter().flat_map(|it| it.parts.clone()).collect());
    let wanted = text(theirs);
    let numbers =
        structure::clauses::relabelled(&found, &wanted, Instant::now() + Duration::from_secs(60));
    let numbers =
        numbers.into_iter().map(|[range, new]| Part { range, replacement: wanted[new].to_owned() });
    let found = applied(&found, numbers.collect());
    let [found, wanted] = [&found, &wanted].map(|text| -> Vec<Vec<_>> {
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        lines.map(|line| line.split_whitespace().collect()).collect()
    });
    assert_eq!(found, wanted, "{our_text}");
    received
}

fn shown(our_text: &str, received: &Received) -> Vec<String> {
    let mut shown = Vec::new();
    for change in &received.changes {
        assert_eq!(change.date, if change.is_untracked { "" } else { DATE });
        let author = if change.is_untracked { "?" } else { &change.author };
        for Part { range, replacement } in &change.parts {
            shown.push(format!(
                "{author} {}>{}",
                our_text[range.clone()].trim(),
                replacement.trim()
            ));
        }
    }
    shown
}

#[track_caller]
fn check_files(ours: &[u8], theirs: &[u8], wanted: &[&str]) {
    let our_text = text(ours);
    assert_eq!(shown(&our_text, &received(ours, &our_text, theirs)), wanted);
    let untracked = export::untracked(&our_text, theirs).expect("parts");
    assert_eq!(!untracked.is_empty(), wanted.iter().any(|it| it.starts_with('?')), "{untracked:?}");
}

#[track_caller]
fn check(ours: &str, theirs: &str, wanted: &[&str]) {
    check_files(&file(ours), &file(theirs), wanted);
}

#[test]
fn each_change_has_its_author_and_an_untracked_one_has_none() {
    check(
        "#Pay within 30 days.\n#The seller is liable.\n#It ends in May.",
        "#Pay within {-S 30}{+S 10} days.\n#The seller is not liable.\n#It ends in May.{+C  It renews.}",
        &["S 30>10", "? >not", "C >It renews."],
    );
}

#[test]
fn an_untracked_edit_beside_or_inside_a_tracked_one_makes_it_untracked() {
    let ours = "The buyer may not sell the goods within 300 days.";
    for (theirs, wanted) in [
        ("may {-S sell}{+S rent} the goods within 300", "? not sell>rent"),
        ("{-S may sell}{+S rents} the goods within 300", "? may not sell>rents"),
        ("may not sell the goods within {-S 20}{+S 10}", "? 300>10"),
        ("may not sell the goods within {-S about 300}{+S 10}", "? 300>10"),
        ("may not sell the goods within {-S 3}{+S 4}0", "? 300>40"),
        ("may not sell the goods within {+S 10}", "? 300>10"),
        ("may not sell the {+S new }old {+S red }goods within 300", "? >new old red"),
    ] {
        check(ours, &format!("The buyer {theirs} days."), &[wanted]);
    }
}

#[test]
fn an_amount_at_the_beginning_of_a_line_is_no_renumbering() {
    check(
        "The fee is\n1.5 times the rent",
        "The {+S new }fee is\n2.5 times the rent",
        &["S >new", "? 1.5>2.5"],
    );
}

#[test]
fn a_change_stays_tracked_where_the_comparison_has_other_borders() {
    check("It is very very late", "It is {-S very }very late", &["S very>"]);
    check("The licensor pays it", "The licens{-S or}{+S ee} pays it", &["S licensor>licensee"]);
    check("Pay in 30 days", "{-S Pay in 30 days}{+S Pay in 10 days}", &["S 30>10"]);
}

#[test]
fn our_own_changes_count_only_if_they_were_undone() {
    let ours = "Pay in 60 days to the bank.";
    check(ours, "Pay in {-B 30}{+B 60} days to the {+S new }bank.", &["S >new"]);
    check(ours, "Pay in {-A 30}{+A 60} days to the {+A new }bank.", &["A >new"]);
    check(ours, "Pay in 30 days to the {+S new }bank.", &["? 60>30", "S >new"]);
}

#[test]
fn a_deletion_inside_of_an_insertion_belongs_to_its_own_author() {
    check("Pay in 60 days", "Pay in {-B 30}{+B {-S 60}}{+S 45} days", &["S 60>45"]);
    check("Pay in 60 days", "Pay in 60 {+C {-S working }}days", &[]);
}

#[test]
fn a_replacement_is_one_proposal_of_its_latest_author() {
    check(
        "Audit twice a year",
        "Audit {-B twice}{+B {-S once}}{+S thrice} a year",
        &["S twice>thrice"],
    );
    check(
        "Audit twice a year",
        "Audit {-B twice}{+C at most }{+S once} a year",
        &["S twice>at most once"],
    );
    check(
        "It ends.",
        "It ends.{+S  It renews.}{+C  Fees rise.}",
        &["S >It renews.", "C >Fees rise."],
    );
}

#[test]
fn both_ends_of_a_move_are_tracked() {
    let moved = "#The fees are due on the first day of a month.\n";
    let ours = file(&format!("{moved}#It ends in May.\nSigned"));
    let theirs = file(&format!("{{<S {moved}}}#It ends in May.\n{{>S {moved}}}Signed"));
    let shown = shown(&text(&ours), &received(&ours, &text(&ours), &theirs));
    assert!(shown.len() == 2 && shown.iter().all(|part| part.starts_with('S')), "{shown:?}");
}

#[test]
fn a_new_clause_a_row_and_a_note_are_tracked_by_their_marks() {
    check("#Fees\n#Term", "{+S #Scope\n}#Fees\n#Term", &["S >1. Scope"]);
    let rows = table(&[["Tax", "9"], ["Rent", "5"]]);
    let deleted =
        rows.replacen("<w:tr>", &format!("<w:tr><w:trPr><{}/></w:trPr>", mark("del", "S")), 1);
    check_files(&docx(&rows, &[]), &docx(&deleted, &[]), &["S Tax\t9>"]);
    let noted = format!(
        "<w:p>{}<{}>{NOTE}</w:ins></w:p>{}",
        run("Fees are due"),
        mark("ins", "S"),
        paragraph("End")
    );
    check_files(&file("Fees are due\nEnd"), &docx(&noted, &[NOTES]), &["S >[1]", "S >[1] A note"]);
}

#[test]
fn a_number_from_tracked_formatting_is_tracked() {
    let change = format!("<{}><w:pPr/></w:pPrChange></w:pPr>", mark("pPrChange", "S"));
    let theirs = docx(&clause("Fees are due").replace("</w:pPr>", &change), &[NUMBERING]);
    assert_eq!(export::untracked("Fees are due", &theirs), Ok(Vec::new()));
}

#[test]
fn a_file_without_tracking_has_only_untracked_changes_and_needs_no_warning() {
    let ours = "Größe: 5 m\r\n\r\nPay in 30 days\r\n";
    let theirs = file("Größe: 5 m\n\nPay in 30 weeks");
    assert_eq!(shown(ours, &received(&[], ours, &theirs)), ["? days>weeks"]);
    assert_eq!(export::untracked(ours, &theirs), Ok(Vec::new()));
}

#[test]
fn a_comment_on_new_words_covers_the_words_that_they_replace() {
    let start = r#"<w:commentRangeStart w:id="5"/><w:ins "#;
    let end = r#"</w:ins><w:commentRangeEnd w:id="5"/><w:r><w:commentReference w:id="5"/></w:r>"#;
    let body = body("Größe\nPay in {-S thirty}{+S 10} days")
        .replace("<w:ins ", start)
        .replace("</w:ins>", end);
    let comments = format!(
        r#"<w:comments><w:comment w:id="5">{}</w:comment></w:comments>"#,
        paragraph("Usual")
    );
    let links = links(&[("comments", "comments.xml")]);
    let theirs =
        docx(&body, &[("word/comments.xml", &comments), ("word/_rels/document.xml.rels", &links)]);
    let ours = "Größe\r\nPay in thirty days";
    let thread = received(&[], ours, &theirs).threads.remove(0);
    assert_eq!([&ours[thread.range], &thread.quote], ["thirty", "10"]);
}

#[test]
fn texts_are_compared_if_our_file_is_damaged_and_their_damaged_file_is_refused() {
    let ours = "Pay in 30 days";
    let received = received(b"no archive", ours, &file("Pay in {-S 30}{+S 10} days"));
    assert_eq!(shown(ours, &received), ["S 30>10"]);
    assert!(received.comparison.is_empty() && received.notes[0].starts_with("only the texts"));
    assert!(export::receive(b"no archive", &Receive::default()).is_err());
}

#[test]
fn a_new_clause_beside_an_open_change_of_ours_is_tracked() {
    let ours = "#Fees are due.\n#We audit once a year.\n#It ends in May.";
    let audit = "#We audit {-U twice}{+U once} a year.";
    let rest = "{-T #Other remedies stay.\n}#It ends in May.";
    let costs = "{+S \n#Each bears its costs.}";
    check(
        ours,
        &format!("#Fees are due.\n{audit}{costs}\n{rest}"),
        &["S >3. Each bears its costs."],
    );
    check(
        ours,
        &format!("#Fees are due.{costs}\n{audit}\n{rest}"),
        &["S >2. Each bears its costs."],
    );
}
