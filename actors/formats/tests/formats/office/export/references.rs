//! References to clauses that Word renumbers.

use super::{NUMBERING, clause, exported};
use crate::office::files::{docx, run};

const INSERTED: &str = "1. Fees\n{+2. Audit\n+}2. Term\n3. Law";

/// The clauses that the note names, for a file with three clauses and a paragraph of these runs.
fn named(runs: &str, clauses: &str, marked: &str) -> String {
    let term = clause("Term").replace("</w:p>", r#"<w:bookmarkStart w:name="_Ref1"/></w:p>"#);
    let body = format!("{}{term}{}<w:p>{runs}</w:p>", clause("Fees"), clause("Law"));
    let notes = exported(&docx(&body, &[NUMBERING]), &format!("{clauses}\n{marked}")).notes;
    notes
        .iter()
        .filter_map(|it| it.strip_prefix("check the references to these clauses: "))
        .collect()
}

#[test]
fn a_field_is_named_also_if_its_code_has_several_runs() {
    let border = |kind| format!(r#"<w:r><w:fldChar w:fldCharType="{kind}"/></w:r>"#);
    let code = |code| format!("<w:r><w:instrText>{code}</w:instrText></w:r>");
    let complex = [
        border("begin"),
        code(" REF _R"),
        code(r"ef1 \r \h"),
        border("separate"),
        run("2"),
        border("end"),
    ];
    let simple = format!(r#"<w:fldSimple w:instr="REF _Ref1 \w">{}</w:fldSimple>"#, run("2"));
    for field in [complex.concat(), simple] {
        assert_eq!(named(&(run("See ") + &field), INSERTED, "See 2"), "2 (now 3)");
    }
}

#[test]
fn typed_references_to_renumbered_moved_and_deleted_clauses_are_named() {
    let text = "Clauses 1, 2(b) and 3 survive (see clause\u{a0}3).";
    for [clauses, wanted] in [
        [INSERTED, "2 (now 3), 3 (now 4)"],
        ["1. Fees\n[-2. Term\n-]3. Law", "2 (deleted), 3 (now 2)"],
        ["1. Fees\n[-2. Term\n-]3. Law{+\n3. Term+}", "2 (now 3), 3 (now 2)"],
        ["1. Fees\n2. [-Term-]{+Notice+}\n3. Law", ""],
    ] {
        assert_eq!(named(&run(text), clauses, text), wanted);
    }
}

#[test]
fn corrected_references_laws_and_amounts_are_not_named() {
    assert_eq!(named(&run("See clause 2."), INSERTED, "See clause [-2-]{+3+}."), "");
    let text = "Section 2 of the Harbour Act applies for 3 years.";
    assert_eq!(named(&run(text), INSERTED, text), "");
}
