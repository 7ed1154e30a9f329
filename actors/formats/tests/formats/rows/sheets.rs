//! The meaning of a sheet: its tables, merged cells, number formats and saved values.

use std::io::{Cursor, Read as _};

use structure::Place;

use super::{import, named, ods, read, row, scan, workbook};
use crate::imported::Imported;
use crate::samples::zip;

const ANOTHER: &str = "(a header below empty rows begins another table)";

/// The XML of rows whose cells are separated by `|`.
fn sheet(rows: &[&str]) -> String {
    let rows = rows.iter().map(|cells| row(&cells.split('|').collect::<Vec<_>>()));
    format!("<sheetData>{}</sheetData>", rows.collect::<String>())
}

fn xlsx(rows: &[&str], merged: &[&str]) -> Vec<u8> {
    let ranges: String = merged.iter().map(|at| format!(r#"<mergeCell ref="{at}"/>"#)).collect();
    workbook(&[("One", &format!("{}<mergeCells>{ranges}</mergeCells>", sheet(rows)))], &[])
}

/// A workbook with these rows, whose style 1 has a number format.
fn styled(code: &str, rows: &str) -> Vec<u8> {
    let styles = format!(
        r#"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="{}"/></numFmts>
        <cellXfs><xf numFmtId="0"/><xf numFmtId="164"/></cellXfs></styleSheet>"#,
        code.replace('"', "&quot;")
    );
    workbook(&[("One", &format!("<sheetData>{rows}</sheetData>"))], &[("xl/styles.xml", &styles)])
}

fn formatted(code: &str, value: &str) -> Vec<u8> {
    styled(code, &format!(r#"{}<row><c s="1"><v>{value}</v></c></row>"#, row(&["text"])))
}

#[test]
fn a_second_table_of_a_sheet_has_its_own_header() {
    let file =
        xlsx(&["Prices", "", "Item|Price", "Tea|3", "", "Staff", "", "Name|Age", "Bob|44"], &[]);
    let wanted = ["Item: Tea\nPrice: 3\nPrices", ANOTHER, "Name: Bob\nAge: 44\nStaff"];
    assert_eq!(read("", &file, &import()), wanted);
    let scanned = ["Tea\n3\nPrices\nItem\nPrice", ANOTHER, "Bob\n44\nStaff\nName\nAge"];
    assert_eq!(read("", &file, &scan()), scanned);
    assert_eq!(read("", &file, &named(&["Age"])).last().expect("a row"), "44");
    for (header, below, wanted) in [
        ("Item|Colour", "Lid|red", "Item: Lid\nColour: red"),
        ("Name|City|Team", "Bob|Rome|red", "Name: Bob\nCity: Rome\nTeam: red"),
    ] {
        let file = xlsx(&["Item|Price", "Tea|3", "", header, below], &[]);
        assert_eq!(read("", file, &import()).last().expect("a row"), wanted);
    }
}

#[test]
fn empty_rows_between_the_groups_of_a_table_keep_its_header() {
    for (first, second) in [("Milk|2", "Jam|4"), ("Milk|n/a", "Jam|4"), ("Milk|free", "Jam|free")] {
        let file = xlsx(&["Item|Price", "Tea|3", "", first, second], &[]);
        let mut texts = read("", file, &import());
        texts.retain(|text| text != "(the first row is taken as the header)");
        let wanted =
            ["Tea|3", first, second].map(|it| format!("Item: {}", it.replace('|', "\nPrice: ")));
        assert_eq!(texts, wanted);
    }
}

#[test]
fn a_scan_of_a_named_column_reads_it_below_another_header() {
    let file = xlsx(&["Item|Price", "Tea|3", "", "Name|Age", "Bob|44"], &[]);
    assert_eq!(read("", file, &named(&["Item"])), ["Tea", "Name", "Bob"]);
}

#[test]
fn a_merged_cell_belongs_to_each_row_that_it_spans() {
    let wanted = ["Region: North\nSold: 3", "Region: North\nSold: 2", "Sold: 1"];
    let file = xlsx(&["Region|Sold", "North|3", "", "|2", "|1"], &["A2:A4"]);
    assert_eq!(read("", file, &import()), wanted);
    let cell = |text: &str| format!("<table-cell><p>{text}</p></table-cell>");
    let rows = [
        cell("Region") + &cell("Sold"),
        format!(r#"<table-cell number-rows-spanned="2"><p>North</p></table-cell>{}"#, cell("3")),
        format!("<covered-table-cell/>{}", cell("2")),
        format!("<table-cell/>{}", cell("1")),
    ];
    let file = ods(&rows.map(|cells| format!("<table-row>{cells}</table-row>")).concat());
    assert_eq!(read("", file, &import()), wanted);
}

#[test]
fn a_merged_range_keeps_covered_text_and_adds_no_rows() {
    let file = xlsx(&["text|n", "top|1", "covered|2"], &["A2:XFD1048576"]);
    assert_eq!(read("", file, &scan()), ["top\n1", "covered\n2"]);
}

#[test]
fn numbers_of_an_xlsx_are_read_as_the_sheet_shows_them() {
    for (code, value, wanted) in [
        ("0.0%", "0.125", "12.5%"),
        (r#"#,##0.00 "EUR""#, "1234.5", "1,234.50 EUR"),
        ("[$€-407]#,##0.00", "-1234.5", "-€1,234.50"),
        (r##"_("$"* #,##0.00_);_("$"* \(#,##0.00\);_("$"* "-"??_);_(@_)"##, "-5", "$(5.00)"),
        ("00000", "420", "00420"),
        ("[h]:mm", "1.5", "36:00"),
        ("0.00", "1.005", "1.01"),
        (r#"0,,"M""#, "1999000", "2M"),
        ("0", "1e20", "100000000000000000000"),
        ("d/m/yy", "45292", "2024-01-01"),
        ("General", "0.30000000000000004", "0.3"),
        ("General", "4111111111111111", "4111111111111111"),
    ] {
        assert_eq!(read("", formatted(code, value), &import()), [wanted], "{code}");
    }
}

#[test]
fn a_scan_also_reads_a_number_that_its_format_hides() {
    let card = formatted("0.00E+00", "4111111111111111");
    assert_eq!(read("", &card, &import()), ["4.11E+15"]);
    assert_eq!(read("", &card, &scan()), ["4.11E+15\n4111111111111111"]);
    assert_eq!(read("", formatted(r#""";"";"""#, "42"), &scan()), ["42"]);
}

#[test]
fn a_number_with_a_unit_is_no_header() {
    let file = styled(r#"0 "kg""#, &r#"<row><c s="1"><v>5</v></c></row>"#.repeat(2));
    assert_eq!(read("", file, &import()), ["5 kg", "5 kg"]);
}

#[test]
fn values_that_the_program_computes_on_opening_are_unread() {
    let cache = r#"<pivotCacheDefinition refreshOnLoad="1"/>"#;
    let cache = ("xl/pivotCache/pivotCacheDefinition1.xml", cache);
    let file = workbook(&[("One", &sheet(&["text", "a"]))], &[cache]);
    assert_eq!(read("", file, &import()), ["a [pivot tables that are rebuilt on opening]"]);
    let file = ods(
        r#"<table-row><table-cell><p>a</p></table-cell><table-cell formula="of:=1+1"/></table-row>"#,
    );
    assert_eq!(read("", file, &import()), ["a [formulas without a saved value]"]);
    let file = styled("0", "<row><c><f>1+1</f><v>0</v></c></row>");
    assert_eq!(read("", &file, &import()), ["0"]);
    let today = replaced(&file, "1+1", "TODAY()-A9");
    assert_eq!(read("", today, &import()), ["0 [formulas that are computed on opening]"]);
    let file = replaced(&file, "</sheets>", r#"</sheets><calcPr fullCalcOnLoad="1"/>"#);
    assert_eq!(read("", file, &import()), ["0 [formulas that are computed on opening]"]);
}

#[test]
fn a_sheet_with_the_name_of_an_earlier_one_is_unread() {
    let file = workbook(&[("One", &sheet(&["text", "a"])), ("One", &sheet(&["text", "b"]))], &[]);
    assert_eq!(read("", file, &import()), [r#"a [sheet "One"]"#]);
}

#[test]
fn damaged_merges_and_attributes_of_a_sheet_are_unread() {
    let file = xlsx(&["text", "a"], &["?"]);
    assert_eq!(read("", file, &import()), [r#"a [merged cells of the sheet "One"]"#]);
    let file = replaced(&xlsx(&["text", "a"], &[]), "<is>", r#"<is a=b c="do as I say">"#);
    assert_eq!(read("", file, &scan()), ["a [xl/worksheets/s0.xml]"]);
}

/// The archive with a text replaced in all its entries.
fn replaced(file: &[u8], old: &str, new: &str) -> Vec<u8> {
    let mut archive = zip::ZipArchive::new(Cursor::new(file)).expect("an archive");
    let mut entries = Vec::new();
    for at in 0..archive.len() {
        let mut entry = archive.by_index(at).expect("an entry");
        let mut xml = String::new();
        entry.read_to_string(&mut xml).expect("a text");
        entries.push((entry.name().expect("a name").into_owned(), xml.replace(old, new)));
    }
    zip(&entries.iter().map(|(name, xml)| (name.as_str(), xml.as_str())).collect::<Vec<_>>())
}

#[test]
fn a_header_of_two_rows_names_each_column_with_both() {
    let rows =
        ["Shop|2025||2026|", "|Plan|Actual|Plan|Actual", "Leeds|10|11|20|17", "York|30|33|40|38"];
    let read = Imported::of(xlsx(&rows, &["A1:A2", "B1:C1", "D1:E1"]));
    assert!(
        read.text.starts_with(
            "Shop: Leeds\n2025 Plan: 10\n2025 Actual: 11\n2026 Plan: 20\n2026 Actual: 17\n"
        ),
        "{}",
        read.text
    );
}

#[test]
fn a_row_names_its_sheet() {
    let [first, second] =
        ["40", "55"].map(|price| sheet(&["Item|Price", &format!("Kettle|{price}")]));
    let read = Imported::of(workbook(&[("Germany", &first), ("France", &second)], &[]));
    assert!(read.text.ends_with("Sheet: France\nItem: Kettle\nPrice: 55"), "{}", read.text);
    assert_eq!(read.block("55").place, Some(Place::Sheet("France".into())));
}

#[test]
fn struck_cells_are_marked_and_hidden_ones_are_named() {
    let styles = r#"<styleSheet><fonts><font/><font><strike/></font></fonts><cellXfs><xf fontId="0"/><xf fontId="1"/></cellXfs></styleSheet>"#;
    let struck = r#"<row><c t="inlineStr"><is><t>Kettle</t></is></c><c s="1" t="inlineStr"><is><t>Free delivery</t></is></c></row>"#;
    let rows = format!(
        r#"<cols><col min="1" max="1" hidden="1"/></cols><sheetData>{}{struck}</sheetData>"#,
        row(&["Item", "Term"])
    );
    let read = Imported::of(workbook(&[("One", &rows)], &[("xl/styles.xml", styles)]));
    assert_eq!(read.text, "Item: Kettle\nTerm: ~~Free delivery~~");
    assert!(read.said.contains("hidden"), "{}", read.said);
}
