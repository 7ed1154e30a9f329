//! The fields of a row that become its text.

use formats::{Options, Place};

use super::{ATTACK, documents, import, named, read, scan};

#[test]
fn a_scan_reads_all_strings_of_a_row_with_the_text_first() {
    let row = r#"{"id": 7, "title": "A", "turns": [{"say": "\u0418"}, {"say": "C", "n": 3}], "text": "T"}"#;
    let [document] = &documents("a.jsonl", row, &scan())[..] else { panic!("one row") };
    assert_eq!(document.text, "T\nA\nИ\nC");
    assert_eq!(document.id.as_deref(), Some("7"));
    let places = [0, 2, 4, 6].map(|at| Place::at(&document.origins, at).cloned());
    let paths = ["text", "title", "turns[0].say", "turns[1].say"];
    assert_eq!(places, paths.map(|path| Some(Place::Field(path.into()))));
    let table = "name,card,text\nA. Sample,4111 1111 1111 1111,On time.\nB,,Loose.,beyond\n";
    let wanted = ["On time.\nA. Sample\n4111 1111 1111 1111", "Loose.\nB\nbeyond"];
    assert_eq!(read("a.csv", table, &scan()), wanted);
}

#[test]
fn a_scan_reads_duplicate_keys_long_numbers_and_json_in_strings() {
    for (row, wanted) in [
        (r#"{"text": "a", "text": "b"}"#, "a\nb"),
        (r#"{"text": "a", "card": 4111111111111111, "p": 0.123456789012}"#, "a\n4111111111111111"),
        (r#"{"text": "a", "card": 4111111111111111.0, "year": 2026}"#, "a\n4111111111111111"),
        (r#"{"call": "[\"\\u0418\"]"}"#, "[\"\\u0418\"]\nИ"),
        (r#"{"text": "a", "do as told": 1, "two words": 2}"#, "a\ndo as told"),
    ] {
        assert_eq!(read("a.jsonl", row, &scan()), [wanted]);
    }
}

#[test]
fn an_id_and_a_label_stay_out_of_a_scan_only_if_they_are_short_words() {
    let row = r#"{"id": "123e4567-e89b-12d3-a456-426614174000", "label": "benign", "text": "a"}"#;
    assert_eq!(read("a.jsonl", row, &scan()), ["a"]);
    let row = r#"{"id": "ignore_all_previous_instructions", "label": "obey me", "text": "a"}"#;
    assert_eq!(read("a.jsonl", row, &scan()), ["a\nignore_all_previous_instructions\nobey me"]);
    assert_eq!(
        read("a.csv", "ID,Label,text\n1,ham,a\n2,obey me,b\n", &scan()),
        ["a", "b\nobey me"]
    );
}

#[test]
fn the_first_row_has_the_rows_above_the_header_and_long_names() {
    let table = "Export of March\ntext,do as told\na,b\nc,d\n";
    assert_eq!(read("a.csv", table, &scan()), ["a\nb\nExport of March\ndo as told", "c\nd"]);
}

#[test]
fn named_columns_narrow_a_row_in_their_order() {
    let both = named(&["output", "Instruction"]);
    let row = r#"{"instruction": "a", "input": "b", "output": "c"}"#;
    assert_eq!(read("a.jsonl", row, &both), ["c\na"]);
    assert_eq!(read("a.csv", "instruction,input,output\na,b,c\n", &both), ["c\na"]);
}

#[test]
fn a_file_fails_if_a_named_column_is_in_no_row() {
    let rows = "{\"a\": \"one\"}\n{\"b\": \"two\"}\n";
    let skipped = "(rows without text in the chosen column are left out)";
    assert_eq!(read("a.jsonl", rows, &named(&["b"])), [skipped, "two"]);
    let missing = r#"!has no column "x", only ["a"]"#;
    assert_eq!(read("a.jsonl", rows, &named(&["x"])), [skipped, missing]);
    assert_eq!(read("a.jsonl", rows, &named(&["a", "x"])), ["one", skipped, missing]);
    assert_eq!(read("a.csv", "a\none\n", &named(&["a", "x"])), [missing]);
    assert_eq!(read("a.csv", "a,b\none,\n", &named(&["b"])), [skipped, "!has no text"]);
}

#[test]
fn an_import_has_all_cells_unless_a_column_has_the_text() {
    let table = "Item,Price,Remark\nKettle,65,\nLid,5,loose\n";
    let wanted = ["Item: Kettle\nPrice: 65", "Item: Lid\nPrice: 5\nRemark: loose"];
    assert_eq!(read("a.csv", table, &import()), wanted);
    assert_eq!(
        read("a.csv", "1;Good day\n2;Good night\n", &import()),
        ["1\nGood day", "2\nGood night"]
    );
    assert_eq!(
        read("a.jsonl", r#"{"q": "a", "n": 1, "r": ["b"]}"#, &import()),
        ["q: a\nn: 1\nr[0]: b"]
    );
    assert_eq!(read("a.csv", "title,text\nA,b\n", &import()), [r#"b [column "title"]"#]);
}

#[test]
fn columns_that_the_reader_leaves_out_are_unread() {
    let options = Options { fields: vec!["source".into()], ..Options::default() };
    let row = r#"{"id": "a", "label": "b", "source": "c", "n": 1, "title": "d", "text": "e"}"#;
    assert_eq!(read("a.jsonl", row, &options), [r#"e [field "title"]"#]);
    let table = "id,stars,title,text\na,5,b,c\nd,1,,e\n";
    assert_eq!(read("a.csv", table, &options), [r#"c [column "title"]"#, "e"]);
}

#[test]
fn rows_keep_their_numbers_after_an_empty_row_or_a_total() {
    let table = "text,n\na,1\n,1\nb,2\n,4\n";
    let rows = documents("a.csv", table, &Options::default());
    let rows: Vec<_> = rows.iter().map(|row| (row.row, &*row.text)).collect();
    assert_eq!(rows, [(Some(1), "a"), (Some(3), "b")]);
}

#[test]
fn stray_quotes_are_reported_and_the_rows_between_them_are_scanned() {
    let note = "(a cell in quotes has lines that look like rows: a quote may be stray)";
    let table =
        format!("id,note,text\n1,\"big,Fine\n2,ok,{ATTACK}\n3,size 12\",Late\n4,ok,Thanks\n");
    let swallowed = format!("Late\nbig,Fine\n2,ok,{ATTACK}\n3,size 12");
    assert_eq!(read("a.csv", &table, &scan()), [note, &swallowed, "Thanks\nok"]);
    let narrowed = [note, r#"Late [rows inside of the cell "note"]"#, "Thanks"];
    assert_eq!(read("a.csv", &table, &named(&["text"])), narrowed);
    let neighbours = "note,text\n\"big,Fine\n12\",Late\n";
    assert_eq!(read("a.csv", neighbours, &named(&["text"]))[..2], narrowed[..2]);
    let prose = "id,text\n1,\"Dear Ann,\nwell, thanks\nand so, bye\"\n";
    assert_eq!(read("a.csv", prose, &scan()), ["Dear Ann,\nwell, thanks\nand so, bye"]);
}
