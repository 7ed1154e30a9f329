//! Fonts, encodings and directions of writing.

use super::{Sample, hex, line, stream};

const UNKNOWN: &str = "page 1: some glyphs stand for no known character";

/// A page with a font whose codes from 1 have these meanings, and all the same width.
fn mapped(glyphs: &[&str], operators: &str) -> Sample {
    let pairs = (1..).zip(glyphs).map(|(code, text)| format!("<{code:04X}> <{}>\n", hex(text)));
    let map = format!("{} beginbfchar\n{}endbfchar\n", glyphs.len(), pairs.collect::<String>());
    let font = "<</Subtype/Type0/BaseFont/A/Encoding/Identity-H/ToUnicode 5 0 R\
        /DescendantFonts[<</CIDSystemInfo<<>>/FontDescriptor<<>>/DW 0/W[1 99 500]>>]>>";
    Sample {
        font: font.into(),
        objects: vec![stream("", &map)],
        ..Sample::of(&line(700, &format!("/G 12 Tf {operators}")))
    }
}

/// Reads a line that has these glyphs from left to right.
fn printed(glyphs: &[&str]) -> Vec<String> {
    let codes: String = (1..=glyphs.len()).map(|code| format!("{code:04X}")).collect();
    mapped(glyphs, &format!("<{codes}> Tj")).imported()
}

/// Reads a line with one glyph for each character of the pieces. Pieces in Hebrew or Arabic are printed backwards.
fn printed_pieces(pieces: &[&str]) -> Vec<String> {
    let mut glyphs = Vec::new();
    for piece in pieces {
        let start = glyphs.len();
        glyphs.extend(piece.split_inclusive(|_| true));
        if !piece.is_ascii() {
            glyphs[start..].reverse();
        }
    }
    printed(&glyphs)
}

fn collection(ordering: &str, encoding: &str, descriptor: &str, operators: &str) -> Sample {
    let font = format!(
        "<</Subtype/Type0/BaseFont/A/Encoding/{encoding}/DescendantFonts[<</Subtype/CIDFontType0\
        /CIDSystemInfo<</Registry(Adobe)/Ordering({ordering})/Supplement 2>>/FontDescriptor<<{descriptor}>>>>]>>"
    );
    Sample { font, ..Sample::of(&line(700, &format!("/G 12 Tf {operators}"))) }
}

#[test]
fn characters_that_share_a_width_stay_one_word() {
    assert_eq!(mapped(&["4", "2"], "<0001> Tj 6 0 Td <0002> Tj").imported(), ["42"]);
}

#[test]
fn hebrew_and_arabic_are_read_from_the_right() {
    assert_eq!(printed_pieces(&["הסכם שכירות לשנה אחת"]), ["הסכם שכירות לשנה אחת"]);
    assert_eq!(printed_pieces(&[" שקלים", "1,250", "מחיר "]), ["מחיר 1,250 שקלים"]);
    assert_eq!(printed_pieces(&[" جديد.", "PDF file", "هذا ملف "]), ["هذا ملف PDF file جديد."]);
    assert_eq!(
        printed_pieces(&["The word ", "שלום", " means peace."]),
        ["The word שלום means peace."]
    );
    let from_right = "30 0 Td <0001> Tj -6 0 Td <0002> Tj -12 0 Td <0003> Tj";
    assert_eq!(mapped(&["א", "ב", "ג"], from_right).imported(), ["אב ג"]);
}

#[test]
fn brackets_from_the_right_open_before_they_close() {
    for line in ["שנה (אחת) בלבד", "שנה )אחת( בלבד"] {
        assert_eq!(printed_pieces(&[line]), ["שנה (אחת) בלבד"]);
    }
}

#[test]
fn ligatures_and_joined_forms_become_their_letters() {
    assert_eq!(printed(&["o", "\u{fb03}", "c", "e"]), ["office"]);
    assert_eq!(printed(&["\u{fee1}", "\u{fefc}", "\u{feb3}"]), ["سلام"]);
    let vowel = "[<0001> <0003> 500 <0002>] TJ";
    assert_eq!(mapped(&["ب", "ح", "\u{64f}"], vowel).imported(), ["ح\u{64f}ب"]);
}

#[test]
fn the_predefined_encodings_of_east_asia_are_read() {
    let contract = "本合同自签字之日起生效";
    for (ordering, encoding, codes, wanted) in [
        ("GB1", "UniGB-UCS2-H", &*hex(contract), contract),
        ("GB1", "GBK-EUC-H", "b1bebacfcdacd7d4c7a9d7d6d6aec8d5c6f0c9fad0a7", contract),
        ("GB1", "Identity-H", "045007710e35", "辩汉题"),
        ("CNS1", "ETen-B5-H", "a4a4a4e5", "中文"),
        ("Japan1", "90ms-RKSJ-H", "93fa967b41", "日本A"),
        ("Korea1", "KSCms-UHC-H", "c7d1b1db", "한글"),
    ] {
        assert_eq!(
            collection(ordering, encoding, "", &format!("<{codes}> Tj")).imported(),
            [wanted]
        );
    }
}

#[test]
fn an_embedded_font_of_a_known_collection_needs_no_map() {
    let (program, _) = hayro_font::StandardFont::Courier.get_font_data();
    let digits: String = (*program).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    let mut sample = collection("GB1", "GBK-EUC-H", "/FontFile3 5 0 R", "<b1bebacf> Tj");
    sample.objects.push(stream("/Filter/ASCIIHexDecode", &format!("{digits}>")));
    assert_eq!(sample.imported(), ["本合"]);
}

#[test]
fn a_vertical_column_is_one_line() {
    let columns = "<93fa> Tj 0 -12 Td <967b> Tj -16 12 Td <8cea> Tj";
    assert_eq!(collection("Japan1", "90ms-RKSJ-V", "", columns).imported(), ["日本\n語"]);
}

#[test]
fn a_glyph_without_a_meaning_costs_only_itself() {
    assert_eq!(mapped(&["5", "g"], "<000100090002> Tj").imported(), ["5\u{fffd}g", UNKNOWN]);
    assert_eq!(printed(&["ab", "", "c"]), ["abc", UNKNOWN]);
    assert_eq!(printed(&["a", "\u{e000}"]), ["a\u{fffd}", UNKNOWN]);
    assert_eq!(
        mapped(&["a"], "<0009> Tj").imported(),
        [format!("!has no text that can be read; {UNKNOWN}")]
    );
    let spelled = "/Span<</ActualText(A longer word)>>BDC <0009> Tj EMC";
    assert_eq!(mapped(&["a"], spelled).imported(), ["A longer word"]);
}

#[test]
fn a_code_that_the_map_lacks_has_the_meaning_of_the_encoding() {
    let sample = Sample {
        font: "<</Subtype/Type1/BaseFont/ABCDEF+CMMI10/FirstChar 65/LastChar 65/Widths[600]/ToUnicode 5 0 R>>".into(),
        objects: vec![stream("", "1 beginbfchar <41> <22c6> endbfchar")],
        ..Sample::of(&line(700, "/G 12 Tf <4142> Tj"))
    };
    assert_eq!(sample.imported(), ["⋆B"]);
}

#[test]
fn a_missing_font_is_guessed_and_reported() {
    let guessed = "page 1: a font is missing or damaged, so its characters are guessed";
    assert_eq!(Sample::of(&line(700, "/Missing 12 Tf (One) Tj")).imported(), ["One", guessed]);
}
