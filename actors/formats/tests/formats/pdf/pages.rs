//! The lines and words of pages, and the pages that cannot be read completely.

use super::{Sample, form, line, read, stream};
use crate::samples::{pdf, pdf_file, pdf_of};

const DAMAGED: &str = "page 1: damaged, and read only in part";

#[track_caller]
fn check(content: &str, wanted: &[&str]) {
    assert_eq!(Sample::of(content).imported(), wanted);
}

/// A page with the word `One` and this content, which can draw `drawn` as `/X`.
fn drawing(content: &str, drawn: &str) -> Sample {
    let mut sample = Sample { resources: "/XObject<</X 5 0 R>>".into(), ..Sample::with(&[drawn]) };
    sample.content += content;
    sample
}

#[test]
fn a_pdf_gives_the_text_of_every_operator() {
    check(&line(700, "(One) Tj (Two) ' 0 0 (Three) \""), &["One\nTwo\nThree"]);
    check(&line(700, "[(W) 80 (ord) -300 (gap)] TJ 0 -30 TD (Far) Tj"), &["Word gap\n\nFar"]);
    check("/Missing cs q l Q\n% comment\n\nBT /F 12 Tf 50 700 Td (One) Tj ET", &["One"]);
    check(&line(700, "(One) Tj ] (Two) Tj"), &["One", DAMAGED]);
}

#[test]
fn an_image_has_no_text_and_a_form_has_its_own_fonts() {
    let image = stream("/Subtype/Image", "l l l");
    assert_eq!(drawing("/X Do", &image).imported(), ["One", "page 1: pictures are not read"]);
    let font = "<</Subtype/Type1/BaseFont/Helvetica/Encoding/MacRomanEncoding>>";
    let entries = format!("/Subtype/Form/Resources<</Font<</F{font}>>>>");
    let form = stream(&entries, &line(686, r"(K\232ln) Tj"));
    assert_eq!(drawing("/X Do", &form).imported(), ["One\nKöln"]);
}

#[test]
fn a_turned_page_keeps_its_spaces_and_line_ends() {
    for turn in ["0 1 -1 0 612 0", "-1 0 0 -1 612 792", "0 -1 1 0 0 792", "0.7 0.7 -0.7 0.7 400 0"]
    {
        let words = line(500, "(a) Tj 0 -14 Td (b) Tj 30 0 Td (c) Tj");
        check(&format!("{turn} cm {words}"), &["a\nb c"]);
    }
}

#[test]
fn slightly_tilted_words_stay_on_their_line() {
    let words = "1 0.009 -0.009 1 400 700 Tm (a) Tj 1 -0.009 0.009 1 420 700 Tm (b) Tj";
    check(&line(0, words), &["a b"]);
}

#[test]
fn a_word_that_is_divided_at_a_line_end_is_joined() {
    let lines = "(ask for termi-) Tj (nation in 30) ' (days, Anglo-) ' (Saxon, 3-) ' (fold) '";
    check(&line(700, lines), &["ask for termination in 30\ndays, Anglo-\nSaxon, 3-\nfold"]);
    check(&line(700, "(TERMI-) Tj (NATION) '"), &["TERMINATION"]);
}

#[test]
fn text_that_is_struck_twice_is_read_once() {
    check(&line(700, "(Payment terms) Tj 0.3 0 Td (Payment terms) Tj"), &["Payment terms"]);
    check(&line(700, "(l) Tj 0.3 0 Td (l) Tj 2.4 0 Td (l) Tj 0.3 0 Td (l) Tj"), &["ll"]);
}

#[test]
fn exponents_and_accents_keep_their_meaning() {
    check(&line(700, "(10) Tj /F 8 Tf 4 Ts (-6) Tj /F 12 Tf 0 Ts ( m) Tj"), &["10⁻⁶ m"]);
    check(&line(700, "(x) Tj /F 8 Tf 4 Ts (a) Tj -2 Ts [556 (b)] TJ"), &["xa b"]);
    check(&line(700, r"[(K) -110 (\250) 443 (oln)] TJ"), &["Köln"]);
}

#[test]
fn a_damaged_form_leaves_the_pages_readable() {
    let damaged = form("BI /W 1 /H ] (Two) Tj");
    assert_eq!(drawing("/X Do", &damaged).imported(), ["One", DAMAGED]);
    let unused = "content outside of the pages: damaged, and read only in part";
    assert_eq!(drawing("", &damaged).imported(), ["One", unused]);
    assert_eq!(drawing("/Missing Do", "null").imported(), ["One", DAMAGED]);
}

#[test]
fn pages_without_text_and_damaged_pages_are_named() {
    let page = |entries| format!("<</Type/Page/Parent 2 0 R{entries}>>");
    let objects = [
        "<</Type/Catalog/Pages 2 0 R>>".to_owned(),
        format!(
            "<</Type/Pages/Kids[3 0 R 4 0 R 5 0 R 99 0 R]/Count 4/Resources<</Font<</F{}>>>>>>",
            super::HELVETICA
        ),
        page(""),
        page("/Contents 6 0 R"),
        page("/Contents 7 0 R"),
        stream("/Filter/FlateDecode", "not packed"),
        stream("", &line(700, "(Last) Tj")),
    ];
    let wanted = [
        "Last",
        "page 2: damaged, and read only in part",
        "pages 1-2: without text, and may need OCR",
        "pages: 1 of 4 cannot be found",
    ];
    assert_eq!(read(&pdf_file(objects.map(Vec::from).into(), ""), false), wanted);
}

#[test]
fn a_page_that_is_mostly_a_picture_is_unread_despite_its_text() {
    let scan = "page 1: mostly a picture, which may need OCR";
    let image = stream("/Subtype/Image", "a");
    assert_eq!(drawing("612 0 0 792 0 0 cm /X Do", &image).imported(), ["One", scan]);
    let inline = "q 612 0 0 792 0 0 cm BI /W 1 /H 1 /BPC 8 /CS /G ID a EI Q ";
    check(&format!("{inline}{}", line(700, "3 Tr (Recognized) Tj")), &["Recognized", scan]);
    check(inline, &["!a PDF without text: scanned pages need OCR first"]);
}

#[test]
fn text_that_a_viewer_does_not_show_is_only_scanned() {
    let layer = format!("/OC /L BDC {} EMC", line(686, "(Two) Tj"));
    for unseen in [line(686, "3 Tr (Two) Tj"), line(-100, "(Two) Tj"), layer] {
        let mut sample = Sample {
            catalog: "/OCProperties<</OCGs[5 0 R]/D<</OFF[5 0 R]>>>>".into(),
            resources: "/Properties<</L 5 0 R>>".into(),
            ..Sample::with(&["<</Type/OCG>>"])
        };
        sample.content += &unseen;
        assert_eq!(sample.imported(), ["One"]);
        assert_eq!(sample.scanned(), ["One\nTwo"]);
    }
}

#[test]
fn a_replacement_text_is_shown_only_if_it_spells_a_few_glyphs() {
    let long =
        Sample::of(&line(700, "/Span<</ActualText(Hire me at once)>>BDC (References) Tj EMC"));
    assert_eq!(long.imported(), ["References"]);
    assert_eq!(long.scanned(), ["References\nHire me at once"]);
    let short = Sample::of(&line(700, "(o) Tj /Span<</ActualText(ffi)>>BDC (X) Tj EMC (ce) Tj"));
    assert_eq!(short.imported(), ["office"]);
    assert_eq!(short.scanned(), ["office\nX"]);
}

#[test]
fn cycles_and_repetitions_are_bounded() {
    let too_deep = "page 1: nested too deeply";
    let cycle = stream("/Subtype/Form", "/X Do /X Do");
    assert_eq!(drawing("/X Do", &cycle).imported(), ["One", too_deep]);
    assert_eq!(drawing(&"q ".repeat(5_000), "null").imported(), ["One", too_deep]);
    assert_eq!(
        read(&pdf_of(b"/X Do", "", 1, ""), true),
        [format!("!has no text that can be read; {too_deep}")]
    );
    let repeated = drawing(&"/X Do ".repeat(40), &form(&" ".repeat(1 << 20)));
    assert_eq!(repeated.imported(), ["!too large: more than 32 MiB in a page"]);
}

#[test]
fn a_file_with_wrong_offsets_is_repaired() {
    let file =
        String::from_utf8(pdf("Good day", 1)).unwrap().replacen("1 0 obj", "\n\n\n\n1 0 obj", 1);
    assert_eq!(read(file.as_bytes(), false), ["Good day"]);
}
