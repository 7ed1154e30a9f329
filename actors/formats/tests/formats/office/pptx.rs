//! The slides of a PPTX.

use super::files::{pptx, shape};
use super::{check_import, check_scan};

#[test]
fn slides_come_in_the_order_of_the_presentation() {
    let table = format!(
        "<a:tbl><a:tr><a:tc>{}</a:tc><a:tc>{}</a:tc></a:tr></a:tbl>",
        shape("a"),
        shape("b")
    );
    check_import(pptx(&shape("One"), &table, &[]), &["One\na\tb"]);
}

#[test]
fn notes_and_hidden_slides_and_shapes_are_only_scanned() {
    let covered =
        shape("Shape").replace("<p:sp>", r#"<p:sp><p:nvSpPr><p:cNvPr hidden="1"/></p:nvSpPr>"#);
    let first = format!("<p:sld>{}{covered}</p:sld>", shape("One"));
    let second = format!(r#"<p:sld show="0">{}</p:sld>"#, shape("Slide"));
    let file = pptx(&first, &second, &[("ppt/notesSlides/notesSlide1.xml", &shape("Note"))]);
    check_import(&file, &["One"]);
    check_scan(&file, &["One\nShape\nSlide\nNote"]);
}

#[test]
fn paragraphs_keep_their_numbers_and_exponents() {
    let item = |level, scheme| {
        format!(
            r#"<a:p><a:pPr lvl="{level}"><a:buAutoNum type="{scheme}"/></a:pPr><a:r><a:t>x</a:t></a:r></a:p>"#
        )
    };
    let list = [
        item(0, "arabicPeriod"),
        item(1, "alphaLcParenR"),
        item(0, "arabicPeriod"),
        item(1, "alphaLcParenR"),
    ];
    let power =
        r#"<a:p><a:r><a:t>10</a:t></a:r><a:r><a:rPr baseline="30000"/><a:t>-3</a:t></a:r></a:p>"#;
    let slide = |paragraphs: &str| format!("<p:sld>{paragraphs}</p:sld>");
    check_import(
        pptx(&slide(&list.concat()), &slide(power), &[]),
        &["1. x\na) x\n2. x\na) x\n10⁻³"],
    );
}

#[test]
fn a_damaged_slide_is_unread() {
    let unread = "?ppt/slides/slide2.xml: damaged PPTX: its XML breaks off";
    check_import(pptx("<p:sld>", &shape("Two"), &[]), &["Two", unread]);
}
