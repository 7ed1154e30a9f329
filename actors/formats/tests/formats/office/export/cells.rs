//! Tabs and line breaks in cells, and text that only looks like a table or a note.

use formats::export::Formatting::{Kept, Partial};

use super::{BODY, NUMBERING, check, clause, entry, exported, table};
use crate::office::files::{docx, paragraph};

fn prices() -> Vec<u8> {
    docx(&(table(&[["a b", "c d"], ["e", "f"]]) + &clause("z")), &[NUMBERING])
}

#[test]
fn a_typed_line_break_stays_in_its_cell() {
    for [marked, wanted] in [
        ["a{+\nx+} b\tc d", "a{+↵+}{+x+} b¶c d¶"],
        ["a b{+\nx+}\tc d", "a b{+↵+}{+x+}¶c d¶"],
        ["a b\tc[- -]{+\n+}d", "a b¶c[- -]{+↵+}d¶"],
        ["a b\tc d{+\nx+}", "a b¶c d{+↵+}{+x+}¶"],
    ] {
        check(&prices(), &format!("{marked}\ne\tf\n1. z"), Kept, &format!("{wanted}|e¶f¶|#z¶"));
    }
}

#[test]
fn a_typed_tab_stays_in_its_cell() {
    let marked = "a{+\tx+} b\tc d\ne\tf\n1. z";
    check(&prices(), marked, Kept, "a{+x+} b¶c d¶|e¶f¶|#z¶");
    assert!(entry(&exported(&prices(), marked).bytes, BODY).contains("<w:tab/>"));
}

#[test]
fn a_break_or_tab_of_an_earlier_version_stays_in_its_cell() {
    check(&prices(), "a\nb\tc [-d-]{+x+}\ne\tf\n1. z", Kept, "a↵b¶c [-d-]{+x+}¶|e¶f¶|#z¶");
    check(&prices(), "a[-\t-]{+, +}b\tc d\ne\tf\n1. z", Kept, "a[--]{+, +}b¶c d¶|e¶f¶|#z¶");
}

#[test]
fn a_new_column_or_a_divided_row_gets_its_cells() {
    for (marked, cells) in
        [("a b\tc d{+\tx+}\ne\tf{+\ty+}\n1. z", 10), ("a b\tc{+\nx\t+} d\ne\tf\n1. z", 8)]
    {
        assert_eq!(
            entry(&exported(&prices(), marked).bytes, BODY).matches("<w:tc>").count(),
            cells
        );
    }
}

#[test]
fn a_typed_table_or_note_is_not_called_kept() {
    let file = docx(&paragraph("Fees"), &[]);
    for marked in ["Fees{+\nItem\tPrice\nKettle\t40+}", "Fees{+[1]\n[1] Without tax+}"] {
        let export = exported(&file, marked);
        assert_eq!(export.formatting, Partial);
        assert_eq!(export.notes, ["a new table or note is written as ordinary text"]);
    }
    assert_eq!(exported(&file, "Fees{+\n(a)\tRent\n(b)\tTax+}").formatting, Kept);
}
