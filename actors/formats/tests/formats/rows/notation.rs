//! Text behind escapes, folds and number formats, and values that an import must not lose silently.

use super::{ATTACK, Column, import, parquet, read, row, scan, workbook};

#[test]
fn a_scan_decodes_json_with_any_escape() {
    let nested = r#"{"call": "{\"q\": \"a\\nb\"}"}"#;
    assert_eq!(read("a.jsonl", nested, &scan()), ["{\"q\": \"a\\nb\"}\na\nb"]);
    let json = r#"{"q": "a\nb"}"#;
    for name in ["a.ipynb", "a.geojson", "a.har"] {
        assert_eq!(formats::Format::of_name(name), Some(formats::Format::Json));
    }
    assert_eq!(read("a.txt", json, &scan()), [format!("{json}\na\nb")]);
    assert_eq!(read("a.txt", json, &import()), [json]);
    let log = format!("begun\n{json}");
    assert_eq!(read("a.txt", &log, &scan()), [format!("{log}\na\nb")]);
}

#[test]
fn calendars_and_contacts_are_unfolded_and_unescaped() {
    for kind in ["VCALENDAR", "VCARD"] {
        let file = format!("BEGIN:{kind}\r\nNOTE:a\\nb\\, pro\r\n mpt \\\\n\r\nEND:{kind}\r\n");
        let body = format!("BEGIN:{kind}\nNOTE:a\nb, prompt \\n\nEND:{kind}");
        for name in ["", "a.txt"] {
            assert_eq!(read(name, &file, &import()), [&*body]);
            assert_eq!(
                read(name, &file, &scan()),
                [format!("{body}\nNOTE:a\\nb\\, pro\n mpt \\\\n")]
            );
        }
    }
    let card = "BEGIN:VCARD\nPHOTO;ENCODING=b:AAAA\nEND:VCARD";
    assert_eq!(read("", card, &scan()), [format!("{card} [property PHOTO]")]);
}

#[test]
fn a_scan_reads_sentences_in_number_formats() {
    let sheet = format!("<sheetData>{}{}</sheetData>", row(&["text"]), row(&["a"]));
    let styles = format!(
        r#"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="0&quot;{ATTACK}&quot;"/>
        <numFmt numFmtId="165" formatCode="dddd, mmmm dd, yyyy h:mm AM/PM"/></numFmts></styleSheet>"#
    );
    let file = workbook(&[("One", &sheet)], &[("xl/styles.xml", &styles)]);
    assert_eq!(read("", &file, &scan()), [format!("a\n{ATTACK}")]);
    assert_eq!(read("", &file, &import()), ["a"]);
}

#[test]
fn a_formula_without_a_saved_value_is_unread() {
    for (cell, wanted) in [
        ("<c><f>1+1</f><v></v></c>", "a [formulas without a saved value]"),
        ("<c><f>1+1</f></c>", "a [formulas without a saved value]"),
        (r#"<c t="str"><f>T(1)</f><v></v></c>"#, "a"),
    ] {
        let sheet =
            format!("<sheetData>{}{}<row>{cell}</row></sheetData>", row(&["text"]), row(&["a"]));
        for options in [scan(), import()] {
            assert_eq!(read("", workbook(&[("One", &sheet)], &[]), &options), [wanted]);
        }
    }
}

#[test]
fn an_import_of_json_has_all_values_or_names_them() {
    let record = r#"[{"item": "Tea", "price": 12.5, "stock": {"left": false}, "gap": null}]"#;
    assert_eq!(read("a.json", record, &import()), ["item: Tea\nprice: 12.5\nstock.left: false"]);
    let order = r#"{"id": 1, "text": "Tea", "price": 12.5, "paid": [true], "gap": null}"#;
    assert_eq!(read("a.jsonl", order, &import()), [r#"Tea [field "price"] [field "paid"]"#]);
}

#[test]
fn an_import_notes_a_header_that_may_be_data() {
    let note = "(the first row is taken as the header)";
    assert_eq!(read("a.csv", "Ann,Oslo\nBob,Rome\n", &import()), [note, "Ann: Bob\nOslo: Rome"]);
    assert_eq!(read("a.csv", "Name,Age\nBob,7\n", &import()), ["Name: Bob\nAge: 7"]);
}

#[test]
fn parquet_with_brotli_is_not_called_damaged() {
    let mut file = parquet("required binary text;", &[Column::of(&[b"a"])], 1, "");
    // In the footer, the code of the compression follows the name of the column.
    let before = b"text\x15\x00";
    let at = file.windows(before.len()).rposition(|bytes| bytes == before).expect("a column");
    file[at + before.len() - 1] = 8;
    let wanted = "!Parquet with Brotli compression is not supported: save it with Snappy or zstd";
    assert_eq!(read("", file, &scan()), [wanted]);
}

#[test]
fn a_formatted_array_is_read_under_the_name_of_json_lines() {
    let array = "[\n  {\n    \"text\": \"a\"\n  },\n  {\"text\": \"b\"}\n]\n";
    assert_eq!(read("a.jsonl", array, &scan()), ["a", "b"]);
    assert_eq!(read("a.jsonl", "[\"a\", \"b\"]\n[\"c\"]\n", &scan()), ["a\nb", "c"]);
}
