//! Exports after some of their proposals were accepted.

use formats::export::{self, Basis, Export, Fate, Formatting, Proposal, Redline};

use super::{applied, body, file, received, text};
use crate::office::export::{BODY, NOTE, NOTES, NUMBERING, basis, entry, table};
use crate::office::files::{docx, run};

#[test]
fn any_choice_of_their_changes_is_exported_with_its_form() {
    let ours = file("#Pay within 30 days.\n#It ends in May.\nSigned by both");
    let theirs = [
        body("{+S #The scope is repairs.\n}#Pay within {-S 30}{+S 10} days.\n#It ends in May."),
        table(&[["Kettle", "40"], ["Stove", "90"]]),
        format!("<w:p>{}{NOTE}</w:p>", run("Signed by both")),
    ];
    let old = text(&ours);
    let round = received(&ours, &old, &docx(&theirs.concat(), &[NUMBERING, NOTES]));
    let signs = ["scope", ">10<", "<w:tbl>", "<w:footnoteReference"];
    assert_eq!(round.changes.len(), signs.len(), "{:?}", round.changes);
    for choice in 0..1 << signs.len() {
        let is_chosen: [bool; 4] = std::array::from_fn(|index| choice & (1 << index) != 0);
        let changes = round.changes.iter().zip(is_chosen);
        let chosen: Vec<&Proposal> = changes.filter_map(|(it, is)| is.then_some(it)).collect();
        let new = applied(&old, chosen.iter().flat_map(|it| it.parts.clone()).collect());
        let accepted = Some(chosen.iter().flat_map(|it| it.ids.clone()).collect());
        let pieces = [(&*old, Fate::Deleted(0)), (&*new, Fate::Inserted(0))];
        let request = Export {
            redline: Redline::new(pieces, vec![export::Revision::default()]),
            old: basis(&ours),
            new: Some(Basis { bytes: round.comparison.len(), accepted }),
            ..Export::default()
        };
        let files = [&ours[..], &round.comparison].concat();
        let exported = export::docx(&files, request).expect("a file");
        assert_eq!(exported.formatting, Formatting::Kept, "{new}: {:?}", exported.notes);
        let xml = entry(&exported.bytes, BODY);
        assert_eq!(signs.map(|sign| xml.contains(sign)), is_chosen, "{new}");
    }
}

#[test]
fn a_round_names_the_references_that_it_makes_stale() {
    let ours = file("#Fees\n#Term\nSee clause 2.");
    let theirs = file("#Fees\n{+S #Audit\n}#Term\nSee clause 2.");
    let notes = received(&ours, &text(&ours), &theirs).notes;
    assert_eq!(notes, ["check the references to these clauses: 2 (now 3)"]);
}

#[test]
fn a_clause_that_is_left_alone_keeps_its_counted_number() {
    let ours = file("#Fees are due.\n#Tax is extra.\nSigned");
    let round = received(&ours, &text(&ours), &file("#Tax is extra.\nSigned"));
    let accepted = Some(round.changes.iter().flat_map(|it| it.ids.clone()).collect());
    let request = Export {
        redline: Redline::new([("2. Tax is extra.\nSigned", Fate::Kept)], Vec::new()),
        old: Basis { bytes: round.comparison.len(), accepted },
        ..Export::default()
    };
    let exported = export::docx(&round.comparison, request).expect("a file");
    assert_eq!(exported.formatting, Formatting::Kept, "{:?}", exported.notes);
    assert_eq!(text(&exported.bytes), "1. Tax is extra.\nSigned");
}
