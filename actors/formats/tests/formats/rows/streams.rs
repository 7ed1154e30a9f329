//! JSON, packed files and Parquet, which are read as streams.

use formats::{Format, Options};

use super::{Column, documents, gzip, import, named, parquet, read, scan, zstd};

const LINES: &str = "{\"text\": \"a\"}\n{\"text\": \"b\"}\n";

#[test]
fn each_record_of_json_is_a_decoded_document() {
    let escaped = "[\n {\n  \"text\": \"\\u0418 \\\"]},\"\n },\n \"b\", 5, [\"c\"], {\"n\": NaN, \"t\": \"d\"}\n]";
    let wanted = ["И \"]},", "b", "(rows without text are left out)", "c", "d"];
    assert_eq!(read("a.json", escaped, &scan()), wanted);
    assert_eq!(read("a.json", LINES, &scan()), ["a", "b"]);
    assert_eq!(read("a.json", "{\n\"text\": \"a\"}{\"text\":\n\"b\"}", &scan()), ["a", "b"]);
    assert_eq!(read("", "[{\"text\": \"a\"}]", &scan()), ["(read as JSON)", "a"]);
    assert_eq!(
        read("", "[{\"text\": \"a\"}] is a list", &scan()),
        ["[{\"text\": \"a\"}] is a list"]
    );
}

#[test]
fn one_object_is_one_document_without_a_row() {
    let [document] = &documents("a.json", "{\n \"a\": [\"b\", \"c\"]\n}\n", &scan())[..] else {
        panic!("one document")
    };
    assert_eq!((document.row, &*document.text), (None, "b\nc"));
    assert_eq!(read("a.json", "{\"a\": 1}", &scan()), ["{\"a\": 1}"]);
}

#[test]
fn damaged_json_gives_its_rows_or_its_text() {
    let cut = "[{\"text\": \"a\"}, {oops}, {\"text\": \"b\"}, {\"text\": \"c";
    let damaged = "!damaged JSON: key must be a string at column 2";
    assert_eq!(read("a.json", cut, &scan()), ["a", damaged, "b", "!damaged JSON: it breaks off"]);
    let settings = "{\n // remark\n \"a\": \"\\u0418\",\n}";
    let note = "(read as text, because it is not a JSON object or array)";
    let text = format!("{settings} [characters that are written as codes]");
    assert_eq!(read("a.json", settings, &scan()), [note, &text]);
}

#[test]
fn packed_files_are_read_by_their_inner_name_or_by_a_guess() {
    let unknown = Options { format: Some(Format::Text), ..scan() };
    for pack in [|text: &str| gzip(text), |text: &str| zstd(text)] {
        let members = [pack(&LINES[..20]), pack(&LINES[20..])].concat();
        assert_eq!(read("a.JSONL.gz", &members, &scan()), ["a", "b"]);
        assert_eq!(read("data.zst", &members, &unknown), ["(read as JSON Lines)", "a", "b"]);
        assert_eq!(read("a.csv.zst", pack("x,y\na,b\n"), &scan()), ["a\nb"]);
        assert_eq!(read("a.txt.gz", pack("Good day"), &scan()), ["Good day"]);
        let long = format!("\u{feff}[{}\"end\"]", "{\"text\": \"Grüße\"},".repeat(30_000));
        let texts = read("a.json.gz", pack(&long), &scan());
        assert_eq!((texts.len(), &*texts[0], &*texts[30_000]), (30_001, "Grüße", "end"));
    }
    let legacy = gzip(b"text\nGr\xfc\xdfe aus K\xf6ln\n");
    assert_eq!(read("a.csv.gz", legacy, &scan()), ["(read as windows-1252)", "Grüße aus Köln"]);
    assert_eq!(read("a.gz", gzip(gzip("a")), &scan()), ["!nested too deeply"]);
}

#[test]
fn a_packed_file_that_breaks_off_gives_its_rows_and_then_an_error() {
    for (name, rows) in [("a.jsonl", LINES), ("a.csv", "text\na\nb\n")] {
        for (format, file) in [("gzip", gzip(rows)), ("zstd", zstd(rows))] {
            let texts = read(name, [&file[..], &file[..8]].concat(), &scan());
            assert_eq!(texts[..2], ["a", "b"]);
            assert!(texts[2].starts_with(&format!("!damaged {format}")), "{texts:?}");
        }
    }
}

#[test]
fn a_file_that_unpacks_beyond_the_limit_is_refused_before_its_first_row() {
    let bomb = [zstd(LINES), zstd(vec![b'\n'; 16 << 20]).repeat(64)].concat();
    let limit = 256 + ((bomb.len() * 1_000) >> 20);
    let refusal = format!("!too large: more than {limit} MiB when it is unpacked");
    assert_eq!(read("a.jsonl.zst", bomb, &scan()), [refusal]);
}

#[test]
fn a_row_beyond_the_limit_ends_the_file() {
    let long = zstd(vec![b'x'; 33 << 20]);
    for (name, first) in
        [("a.jsonl", "\"a\"\n\""), ("a.json", "[\"a\", \""), ("a.csv", "text\na\n\"")]
    {
        let texts = read(name, [zstd(first), long.clone()].concat(), &scan());
        assert_eq!(texts, ["a", "!too large: more than 32 MiB in one row"], "{name}");
    }
}

fn chats(groups: usize) -> Vec<u8> {
    let fields = "required binary id (UTF8); required binary image; required binary text (UTF8); \
        optional group turns (LIST) { repeated group list { required group element { \
        required binary say (UTF8); } } }";
    let turns =
        Column { values: &[b"Hi", b"Bye"], defined: Some(&[2, 2, 0]), repeated: Some(&[0, 1, 0]) };
    let ids = Column::of(&[b"x", b"y"]);
    let images = Column::of(&[b"\x89PNG\0", b"old"]);
    parquet(fields, &[ids, images, Column::of(&[b"a", b"b"]), turns], groups, "short")
}

#[test]
fn parquet_gives_its_rows_with_nested_values_and_names_binary_columns() {
    let both = ["a\nHi\nBye [column \"image\"]", "b\nold"];
    assert_eq!(read("a.txt", chats(2), &scan()), both.repeat(2));
    assert_eq!(read("", chats(1), &named(&["text"])), ["a", "b"]);
    let first = documents("", chats(1), &scan()).remove(0);
    assert_eq!(first.id.as_deref(), Some("x"));
    assert_eq!(first.origins[2].place.name(), "turns[1].say");
    let columns = [Column::of(&[b"Lid"]), Column::of(&[b"loose"])];
    let table = parquet("required binary item (UTF8); required binary state;", &columns, 1, "");
    assert_eq!(read("", table, &import()), ["item: Lid\nstate: loose"]);
}

#[test]
fn damaged_parquet_gives_the_rows_before_the_damage() {
    let mut file = chats(2);
    assert!(read("", &file[..file.len() - 9], &scan())[0].starts_with("!damaged Parquet"));
    let second_group = memchr::memmem::find_iter(&file, b"\x01\0\0\0x").nth(1).expect("a page");
    file[second_group - 14..second_group].fill(0xff);
    let texts = read("", file, &named(&["text"]));
    assert_eq!(texts[..2], ["a", "b"]);
    assert!(texts[2].starts_with("!damaged Parquet"), "{texts:?}");
}

#[test]
fn parquet_stops_when_its_rows_are_no_longer_wanted() {
    let file = std::io::Cursor::new(chats(2));
    let outcome = formats::read(file, &scan(), &mut |_| Err(std::io::Error::other("gone")));
    assert_eq!(outcome, Err(formats::ReadError::Unavailable("gone".into())));
}
