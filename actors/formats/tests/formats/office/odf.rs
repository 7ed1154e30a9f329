//! The text of ODT and ODP.

use super::files::odf;
use super::{check_import, check_scan, read};

fn odt(styles: &str, body: &str) -> Vec<u8> {
    odf("text", styles, body, &[])
}

#[test]
fn lists_and_headings_have_their_numbers() {
    let styles = r#"<text:outline-style><text:outline-level-style text:level="1" style:num-format="I"/>
        <text:outline-level-style text:level="2" style:num-format="1" text:display-levels="2"/></text:outline-style>
        <text:list-style style:name="L"><text:list-level-style-number text:level="1" style:num-format="1" style:num-suffix="."/>
        <text:list-level-style-number text:level="2" style:num-format="a" style:num-prefix="(" style:num-suffix=")"/></text:list-style>"#;
    let body = r#"<text:h text:outline-level="1">Fees</text:h>
        <text:list text:style-name="L"><text:list-item><text:p>a</text:p><text:p>more</text:p>
          <text:list><text:list-item><text:p>b</text:p></text:list-item></text:list></text:list-item></text:list>
        <text:h text:outline-level="2">Terms</text:h>
        <text:list text:style-name="L" text:continue-numbering="true"><text:list-item><text:p>c</text:p></text:list-item></text:list>
        <text:list text:style-name="L"><text:list-item><text:p>d</text:p></text:list-item>
          <text:list-item text:start-value="7"><text:p>e</text:p></text:list-item></text:list>"#;
    check_import(odt(styles, body), &["I Fees\n1. a\nmore\n(a) b\nI.1 Terms\n2. c\n1. d\n7. e"]);
}

#[test]
fn notes_frames_and_headers_follow_the_sentence() {
    let styles = r#"<style:style style:name="Up"><style:text-properties style:text-position="super 58%"/></style:style>"#;
    let body = r#"<text:p>
        10<text:span text:style-name="Up">6</text:span><text:s text:c="2"/>or <draw:frame text:anchor-type="as-char"><draw:object xlink:href="./Object 1"/></draw:frame><text:note>
        <text:note-citation>1</text:note-citation><text:note-body><text:p>Note</text:p></text:note-body></text:note><draw:frame>
        <draw:text-box><text:p>Box</text:p></draw:text-box><svg:desc>Unseen</svg:desc></draw:frame>
        units</text:p>"#;
    let common = "<office:document-styles><office:master-styles><style:master-page><style:header><text:p>Head</text:p>\
        </style:header></style:master-page></office:master-styles></office:document-styles>";
    let formula =
        "<math><mfrac><mn>1</mn><mn>12</mn></mfrac><annotation>1 over 12</annotation></math>";
    let file =
        odf("text", styles, body, &[("styles.xml", common), ("Object 1/content.xml", formula)]);
    check_import(file, &["10⁶  or 1 over 12[1] units\nBox\n[1] Note\nHead"]);
}

#[test]
fn hidden_and_deleted_text_and_comments_are_only_scanned() {
    let styles = r#"<style:style style:name="Secret"><style:text-properties text:display="none"/></style:style>"#;
    let body = r#"<text:tracked-changes><text:deletion><text:p>Old</text:p></text:deletion></text:tracked-changes>
        <text:p>It is <text:span text:style-name="Secret">not </text:span>due</text:p>
        <text:p>now<office:annotation><text:p>Why?</text:p></office:annotation></text:p>"#;
    let changes = "(open tracked changes are read as accepted: 0 insertions, 1 deletion)";
    check_import(odt(styles, body), &[changes, "(comments are left out: 1)", "It is due\nnow"]);
    check_scan(odt(styles, body), &["It is due\nnow\nOld\nIt is not due\nWhy?"]);
}

#[test]
fn cells_are_repeated_up_to_a_limit() {
    let table = |count: u32, inner: &str| {
        format!(
            r#"<table:table-row table:number-rows-repeated="{count}"><table:table-cell table:number-columns-repeated="{count}">{inner}</table:table-cell></table:table-row>"#
        )
    };
    check_import(odt("", &table(2, "<text:p>x</text:p>")), &["x\tx\nx\tx"]);
    let nested = (0..20).fold("<text:p>x</text:p>".to_owned(), |inner, _| table(u32::MAX, &inner));
    let text = read(&odt("", &nested), false).concat();
    assert!(text.starts_with("x x") && text.len() < 2 << 20, "{} bytes", text.len());
}

#[test]
fn speaker_notes_and_hidden_slides_are_only_scanned() {
    let styles = r#"<style:style style:name="Off"><style:drawing-page-properties presentation:visibility="hidden"/></style:style>"#;
    let slides = r#"<draw:page><draw:frame><text:p>One</text:p></draw:frame><presentation:notes><text:p>Note</text:p></presentation:notes></draw:page>
        <draw:page draw:style-name="Off"><text:p>Slide</text:p></draw:page><draw:page><text:p>Three</text:p></draw:page>"#;
    let file = odf("presentation", styles, slides, &[]);
    check_import(&file, &["One\nThree"]);
    check_scan(&file, &["One\nThree\nNote\nSlide"]);
}

#[test]
fn a_document_with_a_password_is_refused() {
    let file = odf("text", "", "", &[("META-INF/manifest.xml", "<manifest:encryption-data/>")]);
    check_import(file, &["!encrypted: save it without a password"]);
}
