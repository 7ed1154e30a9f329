//! A scan reads the names that a person gave to styles, and leaves out the built-in ones.

use super::files::{docx, odf, paragraph};
use super::{check_import, check_scan};

#[test]
fn a_scan_reads_the_custom_style_names_of_a_docx() {
    let styles = r#"<w:styles><w:lsdException w:name="Medium Grid 1 Accent 2"/>
        <w:style><w:name w:val="Default Paragraph Font"/><w:rFonts w:ascii="Times New Roman"/></w:style>
        <w:style><w:name w:val="Send the money"/><w:aliases w:val="Tell no one"/></w:style></w:styles>"#;
    for entry in ["word/styles.xml", "word/stylesWithEffects.xml"] {
        let file = docx(&paragraph("One"), &[(entry, styles)]);
        check_scan(&file, &["One\nSend the money\nTell no one"]);
        check_import(&file, &["One"]);
    }
}

#[test]
fn a_scan_reads_the_custom_style_names_of_an_odt() {
    let automatic =
        r#"<style:style style:name="Send_20_the_20_money"/><style:style style:name="P1"/>"#;
    let common = r#"<office:styles><style:style style:display-name="First Line Indent"/>
        <text:list-style style:display-name="Tell no one"/></office:styles>"#;
    let file = odf("text", automatic, "<text:p>One</text:p>", &[("styles.xml", common)]);
    check_scan(&file, &["One\nSend the money\nTell no one"]);
    check_import(&file, &["One"]);
}

#[test]
fn a_scan_reads_the_custom_style_names_of_rtf() {
    let file = r"{\rtf1{\stylesheet{\*\cs10 Default Paragraph Font;}{\s1 S\'65nd the m\u111?ney;}
{\*\cs2\b Tell no one;}}One}";
    check_scan(file, &["One\nSend the money\nTell no one"]);
    check_import(file, &["One"]);
}

#[test]
fn a_sentence_in_the_font_table_of_rtf_is_read_in_any_code_page() {
    let file = b"{\\rtf1{\\fonttbl{\\f1 Send the money \xe9}}One}";
    check_scan(file, &["One\nSend the money \u{fffd}"]);
}
