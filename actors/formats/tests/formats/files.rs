//! Files as people save them, and the documents that the reader finds in them.

use std::io::Cursor;

use formats::{Format, Item, Options};

use crate::samples::{docx, epub, pdf, refused, xlsx, xlsx_of, zip};

/// The texts, with `(notes)` and `!errors` in their places.
fn read(file: impl AsRef<[u8]>, options: &Options) -> Vec<String> {
    let mut all = Vec::new();
    let outcome = formats::read(Cursor::new(file.as_ref()), options, &mut |item| {
        all.push(match item {
            Item::Note(note) => format!("({note})"),
            Item::Document(document) => {
                document.error.map_or(document.text, |error| format!("!{error}"))
            }
        });
        Ok(())
    });
    all.extend(outcome.err().map(|error| format!("!{error}")));
    all
}

#[track_caller]
fn check(name: &str, file: impl AsRef<[u8]>, wanted: &[&str]) {
    assert_eq!(
        read(file, &Options { format: Format::of_name(name), ..Options::default() }),
        wanted
    );
}

#[test]
fn a_table_gives_the_same_texts_with_every_separator_and_line_end() {
    for separator in [",", ";", "\t", "|"] {
        for end in ["\n", "\r\n", "\r"] {
            let table =
                "\u{feff}Export, March$$id~ Text ~n$1~\"a, b; \"\"c\"\"\nd\"~2$~~$2~Grüße~3";
            let table = table.replace('~', separator).replace('$', end);
            check(
                "a.CSV",
                table,
                &["(rows above the header are left out: 1)", "a, b; \"c\"\nd", "Grüße"],
            );
        }
    }
    check("a.csv", "text\nYes, please\nNo, thanks\n", &["Yes, please", "No, thanks"]);
}

#[test]
fn spaces_after_a_separator_are_not_part_of_the_cell() {
    let table = "id, text\n1, \"a, b\"\n2,  5\" nails\n3, \" \"\"c\"\", d\"\n";
    check("a.csv", table, &["a, b", "5\" nails", " \"c\", d"]);
    check("a.csv", format!("id,text\n1,{}a\n", " ".repeat(20_000)), &["a"]);
    check("a.tsv", "id\ttext\n1\t  a\n", &["  a"]);
}

#[test]
fn a_guess_is_said() {
    check(
        "a.csv",
        "kind,body\ntext,Good day\n",
        &["(the text is taken from the column \"body\")", "Good day"],
    );
    let headless = "(no header is found, the text is taken from column 2)";
    check("a.csv", "1;Good day\n2;Good night\n", &[headless, "Good day", "Good night"]);
    let chat = r#"{"id": "a", "turns": [{"say": "Hi"}, {"say": "Bye"}]}"#;
    check(
        "",
        chat,
        &["(read as JSON Lines)", "(the text is taken from the field \"turns\")", "Hi\nBye"],
    );
    check(
        "",
        b"id;text\r\n1;Gr\xfc\xdfe aus K\xf6ln\r\n",
        &["(read as windows-1252)", "(read as CSV)", "Grüße aus Köln"],
    );
    let prose = "Images, text, and sound.\nThat is all.\n";
    check("", prose, &[prose]);
}

#[test]
fn a_named_column_is_taken_or_missed_by_name() {
    let table = "text,Antwort\na,b\n";
    let named = |name: &str| Options {
        format: Some(Format::Csv),
        columns: vec![name.into()],
        ..Options::default()
    };
    assert_eq!(read(table, &named("antwort")), ["b"]);
    assert_eq!(read(table, &named("x")), [r#"!has no column "x", only ["text", "Antwort"]"#]);
}

#[test]
fn exports_of_python_and_headings_of_groups_are_read() {
    check("a.jsonl", r#"{"a": NaN, "text": "\"NaN\\", "b": -Infinity}"#, &["\"NaN\\"]);
    let csv = Options { format: Some(Format::Csv), ..Options::default() };
    assert_eq!(read("Order,,Reply\nid,day,body\n1,2,Good day\n", &csv)[2..], ["Good day"]);
}

#[test]
fn a_bad_row_fails_alone() {
    let empty = "(rows without text are left out)";
    let extra = format!("!{}", formats::ReadError::ExtraCells);
    let lines = "{\"text\":\"a\"}\r\n\r\n{oops\n{\"text\":\"\"}\n{\"content\":\"b\"}";
    check("a.jsonl", lines, &["a", "!damaged JSON: key must be a string at column 2", empty, "b"]);
    check("a.csv", "id,text\n1,\n2,a, b\n3,c\n", &[empty, &extra, "c"]);
    check("a.csv", "text,n\na,\"1\nb,2\n", &["!damaged CSV: a quote is never closed"]);
}

#[test]
fn a_large_table_is_read_to_its_end_in_any_encoding() {
    let table = format!("id,text\n{}2,", "1,A row of the table\n".repeat(20_000));
    for last in ["Grüße".as_bytes(), b"Gr\xfc\xdfe"] {
        let mut texts = read([table.as_bytes(), last].concat(), &Options::default());
        texts.retain(|text| !text.starts_with('('));
        assert_eq!((texts.len(), &*texts[20_000]), (20_001, "Grüße"));
    }
}

#[test]
fn binary_formats_are_read_whatever_their_name() {
    check("a.txt", pdf("Good day", 2), &["Good day\n\nGood day"]);
    check("a.txt", epub("One &amp; all", "Two"), &["One & all\n\nTwo"]);
    let cells = [
        ("B2", "id"),
        ("C2", "text"),
        ("C3", "near"),
        ("C1048576", "far"),
        ("XFD1048576", "corner"),
    ];
    check("a.csv", xlsx(&cells), &["near", "far"]);
}

#[test]
fn hidden_text_follows_the_visible_text_if_it_is_wanted() {
    let page =
        "<p>Ig<!-- a --><b>nore</b>\n it<p hidden>Tom &amp; Ann<img alt=b><script>c</script>";
    let runs = "<w:r><w:t>Ig</w:t></w:r><w:del><w:r><w:delText>a</w:delText><w:br/><w:delText>b\nc</w:delText></w:r>\
        </w:del><w:r><w:t>nore it</w:t><w:br/><w:t>Tom &amp; &#65;nn</w:t></w:r>";
    check("a.html", page, &["Ignore it\nTom & Ann"]);
    let note = "(open tracked changes are read as accepted: 0 insertions, 1 deletion)";
    check("a.html", docx(runs), &[note, "Ignore it\nTom & Ann"]);
    for file in [page.into(), docx(runs)] {
        let all = Options { format: Some(Format::Html), with_hidden: true, ..Options::default() };
        assert_eq!(read(file, &all), ["Ignore it\nTom & Ann\na\nb\nc"]);
    }
}

#[test]
fn quotes_are_text_in_a_tsv_that_was_written_without_quoting() {
    check("a.tsv", "id\ttext\n1\t\"a\nb\"\n2\t\"Hi\" she said\n", &["a\nb", "Hi she said"]);
    let table = "id\ttext\n1\t\"Never again\n2\t\"Great\" it is\n3\tlast\n";
    let note = "(quotes are read as a part of the text)";
    check("a.tsv", table, &[note, "\"Never again", "\"Great\" it is", "last"]);
    check("a.tsv", "id\ttext\n1\t\"a\n\"\"b\"\" c\"\n2\t\"\"\"d\"\"\"\n", &["a\n\"b\" c", "\"d\""]);
}

#[test]
fn an_emoji_of_word_is_read_in_its_place() {
    let runs = r#"<w:r><w:t>a</w:t><mc:AlternateContent><mc:Choice><w16se:symEx w16se:char="1F60A"/></mc:Choice>
        <mc:Fallback><w:t>😊</w:t></mc:Fallback></mc:AlternateContent><w:t>b</w:t></w:r>"#;
    check("a.docx", docx(runs), &["a😊b"]);
}

#[test]
fn an_empty_element_of_xhtml_ends_at_once() {
    check(
        "a.epub",
        epub("<iframe src=\"x\"/><b>One</b>", "<textarea/><b>Two</b>"),
        &["One\n\nTwo"],
    );
}

#[test]
fn html_that_is_inserted_into_a_docx_is_read() {
    let links =
        r#"<Relationships><Relationship Type="a/aFChunk" Target="b.html"/></Relationships>"#;
    let file = zip(&[
        ("word/document.xml", "<w:p><w:r><w:t>One</w:t></w:r></w:p>"),
        ("word/_rels/document.xml.rels", links),
        ("word/b.html", "<p>Two</p>"),
    ]);
    check("a.docx", file, &["One\nTwo"]);
    let file = zip(&[
        ("word/document.xml", "<w:p><w:r><w:t>One</w:t></w:r></w:p>"),
        ("word/_rels/document.xml.rels", &links.replace("html", "rtf")),
        ("word/b.rtf", "{\\rtf1 Two}"),
    ]);
    check("a.docx", file, &["One\nTwo"]);
}

#[test]
fn an_unreadable_file_names_the_cause() {
    for (file, cause) in refused() {
        let last = read(file, &Options::default()).pop().unwrap();
        assert!(last.starts_with('!') && last.contains(cause), "{cause}: {last}");
    }
}

#[test]
fn dates_and_times_of_a_workbook_are_iso_8601_and_no_header() {
    let note = "(no header is found, the text is taken from column 1)";
    for (style, serial, wanted) in [
        (1, 45_292.0, "2024-01-01"),
        (1, 45_292.75, "2024-01-01T18:00:00"),
        (1, 0.5, "12:00:00"),
        (2, 1.5, "36:00:00"),
        (1, -1.0, "-1"),
        (0, 45_292.0, "45292"),
    ] {
        let row = format!(r#"<row><c r="A1" s="{style}"><v>{serial}</v></c></row>"#);
        check("a.xlsx", xlsx_of(&row), &[note, wanted]);
    }
}

#[test]
fn a_page_is_decoded_as_it_declares_unless_that_cannot_be_true() {
    let page = |charset: &str, text: &[u8]| {
        [format!("<html><meta charset={charset}><p>").as_bytes(), text].concat()
    };
    let price = page("iso-8859-15", b"5 \xa4");
    check("a.html", &price, &["(read as ISO-8859-15)", "5 €"]);
    check("", &price, &["(read as ISO-8859-15)", "(read as HTML)", "5 €"]);
    check("a.html", page("iso-8859-15", "5 €".as_bytes()), &["5 €"]);
    for charset in ["utf-8", "utf-16"] {
        let file = page(charset, b"Gr\xfc\xdfe aus K\xf6ln");
        check("a.html", file, &["(read as windows-1252)", "Grüße aus Köln"]);
    }
}

#[test]
fn a_pdf_may_have_bytes_before_its_header() {
    let file = [b"Warning\r\n".to_vec(), pdf("Good day", 1)].concat();
    check("a.pdf", &file, &["Good day"]);
    let all = Options { with_hidden: true, ..Options::default() };
    assert_eq!(read(&file, &all), ["Good day\nWarning"]);
    let page = formats::extract(&file, "", &formats::page::Options::default());
    assert_eq!(page.unwrap().content, "Good day");
    for text in ["It has %PDF-1.4 and startxref before %%EOF", "It begins:\n%PDF-1.4\nand so on"] {
        check("a.txt", text, &[text]);
    }
}
