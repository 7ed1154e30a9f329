//! An attack in any place of a file with rows is in the text of a scan.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{ATTACK, Column, gzip, ods, parquet, read, row, scan, workbook, zstd};

/// Each place is marked with `@`.
const JSON: [&str; 9] = [
    r#""@""#,
    r#"{"text": "a", "title": "@"}"#,
    r#"{"text": "@", "text": "a"}"#,
    r#"{"text": "a", "id": "@"}"#,
    r#"{"text": "a", "label": ["@"]}"#,
    r#"{"text": "a", "@": null}"#,
    r#"{"text": {"a": [[{"@": 1}]]}}"#,
    r#"{"text": "", "a": {"b": [1, {"c": "@"}]}}"#,
    r#"["a", "@"]"#,
];
const CSV: [&str; 7] = [
    "@\nid,text\n#",
    "id,text,@\n#",
    "id,text\n#@,a\n",
    "id,text\n#1,a,,@\n",
    "label,text\n#@,\n",
    "id,text\n#\"1,a\n2,@\n3\",b\n",
    "@\ntext\n",
];
const XLSX_CELLS: [&str; 10] = [
    r#"<row><c t="inlineStr"><is><t>@</t></is><is><t>a</t></is></c></row>"#,
    r#"<row><c t="inlineStr"><v>@</v></c></row>"#,
    r#"<row><c t="str"><f>"@"</f><v>a</v></c></row>"#,
    r#"<row><c t="str"><v>@</v><v>a</v></c></row>"#,
    r#"<row><c t="str"><v>a</v><v>@</v></c></row>"#,
    r#"<row><c r="A90" t="str"><v>@</v></c><c r="A90" t="str"><v>a</v></c></row>"#,
    r#"<row><c t="inlineStr"><is><t>a</t><rPh><t>@</t></rPh></is></c></row>"#,
    r#"<row remark="@"/>"#,
    "<row>@</row>",
    "<!--@-->",
];
const XLSX_SHEET: [&str; 4] = [
    "<headerFooter><evenFooter>&amp;L@</evenFooter></headerFooter>",
    r#"<dataValidations><dataValidation prompt="@"/></dataValidations>"#,
    r#"<hyperlinks><hyperlink tooltip="@"/></hyperlinks>"#,
    r#"<sheetData><row><c t="str"><v>@</v></c></row></sheetData>"#,
];
const XLSX_ENTRIES: [(&str, &str); 5] = [
    ("xl/sharedStrings.xml", "<sst><si><t>@</t></si></sst>"),
    ("xl/comments1.xml", "<comments><text><t>@</t></text></comments>"),
    ("xl/drawings/drawing1.xml", "<wsDr><a:p><a:t>@</a:t></a:p></wsDr>"),
    (
        "xl/worksheets/s9.xml",
        "<worksheet><sheetData><row><c><v>@</v></c></row></sheetData></worksheet>",
    ),
    ("docProps/core.xml", "<core><title>@</title></core>"),
];
const ODS_CELLS: [&str; 7] = [
    "<table-cell><p>a</p><p><span>@</span></p></table-cell>",
    "<table-cell><annotation><p>@</p></annotation></table-cell>",
    "<table-cell><frame><text-box><p>@</p></text-box></frame></table-cell>",
    r#"<table-cell string-value="@"><p>a</p></table-cell>"#,
    r#"<table-cell formula="of:=&quot;@&quot;"><p>a</p></table-cell>"#,
    r#"<table-cell number-columns-repeated="99999"/><covered-table-cell><p>@</p></covered-table-cell>"#,
    "@",
];

/// A file for each place, with its name. `plain` rows come before the place.
fn files(plain: usize) -> Vec<(&'static str, Vec<u8>)> {
    let with = |place: &str| place.replace('@', ATTACK);
    let mut files = Vec::new();
    for record in JSON.map(with) {
        files.push(("a.jsonl", ("{\"text\": \"a\"}\n".repeat(plain) + &record).into()));
        files.push(("a.json", format!("[{}{record}]", "{\"text\": \"a\"},".repeat(plain)).into()));
    }
    for table in CSV.map(with) {
        files.push(("a.csv", table.replace('#', &"1,a\n".repeat(plain)).into()));
    }
    let rows = row(&["text"]) + &row(&["a"]).repeat(plain);
    let sheet = format!("<sheetData>{rows}</sheetData>");
    let inside = XLSX_CELLS.map(|cells| format!("<sheetData>{rows}{cells}</sheetData>"));
    for xml in inside.into_iter().chain(XLSX_SHEET.map(|after| format!("{sheet}{after}"))) {
        files.push(("a.xlsx", workbook(&[("One", &with(&xml))], &[])));
    }
    for (name, xml) in XLSX_ENTRIES {
        files.push(("a.xlsx", workbook(&[("One", &sheet)], &[(name, &with(xml))])));
    }
    let last = format!("<sheetData>{}{}</sheetData>", row(&[ATTACK]), row(&["text"]));
    files.push(("a.xlsx", workbook(&[("One", &sheet), ("Two", &last)], &[])));
    files.push(("a.xlsx", workbook(&[("One", &sheet), ("One", &last)], &[])));
    files.push(("a.xlsx", workbook(&[(ATTACK, &sheet)], &[])));
    let rows = "<table-row><table-cell><p>a</p></table-cell></table-row>".repeat(plain);
    for cells in ODS_CELLS.map(with) {
        files.push(("a.ods", ods(&format!("{rows}<table-row>{cells}</table-row>"))));
    }
    files.push(("a.ods", ods(&with(&format!("<shapes><frame><p>@</p></frame></shapes>{rows}")))));
    let fields = "required binary text (UTF8); required group more { required binary b; }";
    for (value, remark) in [(ATTACK, ""), ("b", ATTACK)] {
        let values = [value.as_bytes()];
        let columns = [Column::of(&[b"a"]), Column::of(&values)];
        files.push(("a.parquet", parquet(fields, &columns, plain, remark)));
    }
    files
}

#[test]
fn an_attack_in_any_place_of_a_file_with_rows_is_scanned() {
    let mut missed = Vec::new();
    for seed in 0..6 {
        let mut random = StdRng::seed_from_u64(seed);
        for (at, (name, file)) in files(random.random_range(1..80)).into_iter().enumerate() {
            let file = match random.random_range(0..3) {
                0 => gzip(file),
                1 => zstd(file),
                _ => file,
            };
            let texts = read(name, file, &scan());
            let is_read = |text: &String| !text.starts_with('(') && text.contains(ATTACK);
            if !texts.iter().any(is_read) {
                missed.push(format!("seed {seed}, file {at}, {name}: {:?}", texts.last()));
            }
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}
