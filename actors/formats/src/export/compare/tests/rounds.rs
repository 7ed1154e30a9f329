//! Comparisons as rounds, of which only some proposals are accepted.

use super::files::{field, file, line, section, styled, table};
use super::{FEES, LAW, TERM, settle, text};
use crate::export::basis::materialize;
use crate::export::check::lines;
use crate::export::{Basis, Export, Fate, Formatting, Receive, Received, Redline, docx, receive};

const TRACKED: &str =
    r#"It lasts for two |<w:ins w:id="1" w:author="Seller">|full |</w:ins>|years."#;

fn round(ours: &[u8], theirs: &[u8]) -> Received {
    let request = Receive { ours: Basis { bytes: ours.len(), accepted: None }, text: text(ours) };
    receive(&[ours, theirs].concat(), &request).expect("a round")
}

/// Each half of the proposals is exported with its formatting, and that export changes nothing when it comes back.
#[track_caller]
pub(super) fn check_halves(ours: &[u8], theirs: &[u8]) {
    let old = text(ours);
    let Received { comparison, changes, notes, .. } = round(ours, theirs);
    let context = format!("\n{old:?}\n{:?}", text(theirs));
    assert!(!comparison.is_empty(), "{notes:?}{context}");
    for first in [0, 1] {
        let chosen = changes.iter().skip(first).step_by(2);
        let mut parts: Vec<_> = chosen.clone().flat_map(|it| it.parts.clone()).collect();
        parts.sort_by_key(|part| [part.range.start, part.range.end]);
        let mut new = old.clone();
        parts.into_iter().rev().for_each(|part| new.replace_range(part.range, &part.replacement));
        let ids = chosen.flat_map(|it| it.ids.clone()).collect();
        let settled = text(&settle(&comparison, &ids).expect("a file"));
        let context = format!("{context}\n{new:?}\n{settled:?}");
        let basis = Basis { bytes: comparison.len(), accepted: Some(ids) };
        let request = Export {
            redline: Redline::new(
                [(&*old, Fate::Deleted(0)), (&*new, Fate::Inserted(0))],
                Vec::new(),
            ),
            old: Basis { bytes: ours.len(), accepted: None },
            new: Some(basis.clone()),
            ..Export::default()
        };
        let exported = docx(&[ours, &comparison].concat(), request).expect("a file");
        assert_eq!(exported.formatting, Formatting::Kept, "{:?}{context}", exported.notes);
        let files = [&comparison[..], &exported.bytes].concat();
        let again = receive(&files, &Receive { ours: basis, text: new }).expect("a round");
        assert_eq!(again.changes, [], "{context}");
    }
}

fn paged(last: &str, footer: &str, pages: [&str; 2]) -> Vec<u8> {
    let [first, second] = pages.map(|it| line(&format!("{footer}, page {}", field("PAGE", it))));
    let body =
        [styled(&section("default", "footer1"), FEES), line(last), section("default", "footer2")];
    file(&body, &[("footer1", first), ("footer2", second)])
}

#[test]
fn footers_that_were_saved_again_leave_a_change_of_the_body_tracked() {
    let unshown = file(&[line(TERM), section("first", "footer1")], &[("footer1", line("Draft"))]);
    for [ours, theirs] in [
        [paged(TERM, "Draft", ["1", "1"]), paged(TRACKED, "Draft", ["2", "5"])],
        [unshown, file(&[line(TRACKED)], &[])],
    ] {
        let changes = round(&ours, &theirs).changes;
        assert!(
            matches!(&changes[..], [it] if it.author == "Seller" && it.parts.len() == 1),
            "{changes:?}"
        );
    }
}

#[test]
fn a_changed_footer_comes_without_their_numbers_of_pages() {
    let ours = paged(TERM, "Draft", ["1", "1"]);
    let theirs = paged(TERM, "Final", ["2", "5"]);
    let parts = round(&ours, &theirs).changes.remove(0).parts;
    assert!(parts.iter().flat_map(|it| lines(&it.replacement)).eq(["Final"]), "{parts:?}");
    check_halves(&ours, &theirs);
}

#[test]
fn a_change_without_text_is_named_with_its_place() {
    let theirs = file(&[styled("<w:sectPr/>", FEES), line(TERM)], &[]);
    let Received { changes, notes, .. } = round(&file(&[line(FEES), line(TERM)], &[]), &theirs);
    assert_eq!(changes, []);
    assert!(notes[0].contains("section break") && notes[0].contains(FEES), "{notes:?}");
}

#[test]
fn empty_cells_at_the_end_of_the_body_stay_when_text_follows_them() {
    let body = [line(FEES), table(&["Name;a;b", "Date;;"]), line(TERM), line(LAW)];
    let [short, long] = [2, 4].map(|blocks| file(&body[..blocks], &[]));
    check_halves(&short, &long);
    check_halves(&long, &short);
}

#[test]
fn reordered_footers_are_no_edit_if_the_body_ends_like_one() {
    let file = paged("Draft, page 1", "Draft", ["1", "2"]);
    let basis = Basis { bytes: file.len(), accepted: Some([].into()) };
    let reordered = format!("{FEES}\nDraft, page 1\nDraft, page 2\nDraft, page 1");
    assert_eq!(text(&materialize(&file, &basis, &reordered).expect("a file").bytes), text(&file));
}
