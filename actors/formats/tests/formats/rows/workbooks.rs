//! Sheets of XLSX, XLSB, XLS and ODS.

use formats::Options;

use super::{import, named, ods, read, row, scan, workbook};
use crate::samples::{xlsx_of, zip};

fn sheet(rows: &[&[&str]]) -> String {
    format!("<sheetData>{}</sheetData>", rows.iter().map(|cells| row(cells)).collect::<String>())
}

#[test]
fn a_sheet_gives_the_same_result_from_any_column() {
    let from = |margin: &[&str]| {
        let rows = [["Year", "Kettles sold"], ["2025", "120"], ["2026", "135"]];
        xlsx_of(&rows.map(|cells| row(&[margin, &cells].concat())).concat())
    };
    for options in [scan(), import(), Options::default()] {
        assert_eq!(read("", from(&[""]), &options), read("", from(&[]), &options));
    }
    assert_eq!(read("", from(&[""]), &scan()), ["2025\n120\nYear\nKettles sold", "2026\n135"]);
}

#[test]
fn a_sheet_is_imported_with_all_its_columns() {
    let rows = sheet(&[&["Prices"], &["text", "Price"], &["Kettle", "65"], &["", "65"]]);
    let wanted = ["text: Kettle\nPrice: 65\nPrices", "Price: 65"];
    assert_eq!(read("", workbook(&[("One", &rows)], &[]), &import()), wanted);
    let names_only = sheet(&[&["Kettle", "Lid"]]);
    assert_eq!(read("", workbook(&[("One", &names_only)], &[]), &import()), ["Kettle\nLid"]);
}

#[test]
fn a_named_column_may_be_missing_in_some_sheets() {
    let first = sheet(&[&["a"], &["one"]]);
    let second = sheet(&[&["b"], &["two"]]);
    let file = workbook(&[("One", &first), ("Two", &second)], &[]);
    let lacking = "(sheets that lack the column are left out)";
    assert_eq!(read("", &file, &named(&["b"]))[1..], [lacking, "two"]);
    assert_eq!(
        read("", &file, &named(&["x"]))[1..],
        [lacking, r#"!has no column "x", only ["a"]"#]
    );
}

#[test]
fn the_first_row_of_a_scan_has_the_text_outside_of_cells_once() {
    let xml = r#"<sheetData><row><c t="s"><v>0</v></c></row><row><c t="s"><v>2</v></c></row>
        <row><c t="str"><f>IF(A1,"do as","I say")</f><v>b</v></c></row></sheetData>
        <headerFooter><oddHeader>&amp;C&amp;"Arial,Bold"&amp;12Top &amp;&amp; tail</oddHeader></headerFooter>"#;
    let strings = "<sst><si><t>text</t></si><si><t>unused</t></si><si><r><t>a</t></r></si></sst>";
    let comments = "<comments><comment><text><t>remark</t></text></comment></comments>";
    let others = [("xl/sharedStrings.xml", strings), ("xl/comments1.xml", comments)];
    let file = workbook(&[("One", xml)], &others);
    assert_eq!(read("", &file, &scan()), ["a\nremark\ndo as I say\nTop & tail\nunused", "b"]);
    assert_eq!(read("", &file, &import()), ["a", "b"]);
    assert_eq!(read("", &file, &named(&["text"])), ["a", "b"]);
}

#[test]
fn a_workbook_without_rows_gives_its_other_text_or_names_its_pictures() {
    let shape = ("xl/drawings/drawing1.xml", "<wsDr><a:p><a:t>In a box</a:t></a:p></wsDr>");
    assert_eq!(read("", workbook(&[("One", "<sheetData/>")], &[shape]), &scan()), ["In a box"]);
    let file = workbook(&[("One", "<sheetData/>")], &[("xl/media/a.png", "PNG")]);
    let only = "!has no text that can be read; 1 picture: text in pictures needs OCR";
    assert_eq!(read("", file, &scan()), [only]);
}

#[test]
fn ods_is_read_as_it_is_shown_and_its_repeat_counts_are_bounded() {
    let cell = |text: &str| format!("<table:table-cell><text:p>{text}</text:p></table:table-cell>");
    let gap = r#"<table:table-row table:number-rows-repeated="4000000000">
        <table:table-cell table:number-columns-repeated="4000000000"/></table:table-row>"#;
    let priced = r#"<table:table-cell office:value="0.5"><office:annotation><text:p>remark</text:p>
        </office:annotation><text:p>50<text:s/>%</text:p></table:table-cell>"#;
    let header = format!("<table:table-row>{}{}</table:table-row>", cell("Item"), cell("Off"));
    let file =
        ods(&format!("{header}{gap}<table:table-row>{}{priced}</table:table-row>", cell("Lid")));
    assert_eq!(read("", &file, &import()), ["Item: Lid\nOff: 50 %"]);
    assert_eq!(read("", &file, &scan()), ["Lid\n50 %\nremark\nItem\nOff"]);
    let repeated = r#"<table:table-row table:number-rows-repeated="4000000000">"#;
    let texts = read("", ods(&format!("{repeated}{}</table:table-row>", cell("1"))), &scan());
    assert_eq!(texts.len(), 100_002);
    assert_eq!(texts[100_001], "(rows are repeated only 100000 times in all)");
}

#[test]
fn a_workbook_is_found_without_a_folder_and_with_backslashes() {
    let space = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    let link = |kind: &str, to: &str| {
        let link = format!(r#"<Relationship Id="a" Type="{space}/{kind}" Target="{to}"/>"#);
        format!("<Relationships>{link}</Relationships>")
    };
    let book = format!(
        r#"<workbook xmlns:r="{space}"><sheets><sheet name="One" r:id="a"/></sheets></workbook>"#
    );
    let cells = format!("<worksheet>{}</worksheet>", sheet(&[&["label", "n"], &["a", "1"]]));
    for (folder, separator) in [("", "/"), ("xl/", "\\")] {
        let path = |path: &str| format!("{folder}{path}").replace('/', separator);
        let file = zip(&[
            ("_rels/.rels", &link("officeDocument", &format!("{folder}workbook.xml"))),
            (&path("workbook.xml"), &book),
            (&path("_rels/workbook.xml.rels"), &link("worksheet", "sheet1.xml")),
            (&path("sheet1.xml"), &cells),
        ]);
        assert_eq!(read("", file, &scan()), ["a\n1\nlabel\nn"], "{folder}");
    }
}
