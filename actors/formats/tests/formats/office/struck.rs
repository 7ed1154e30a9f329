//! Struck text has marks, and a scan also reads its paragraph without them.

use super::files::{docx, odf, pptx, run, run_with};
use super::{check_import, read};

#[track_caller]
fn check(file: impl AsRef<[u8]>) {
    check_import(&file, &["Pay ~~80~~65 now"]);
    let scanned = read(file.as_ref(), true);
    assert!(scanned[0].contains("Pay 8065 now"), "{scanned:?}");
}

#[test]
fn struck_runs_of_a_docx_share_their_marks() {
    let runs = [
        run("Pay"),
        run_with("<w:strike/>", " 8"),
        run_with("<w:dstrike/>", "0"),
        run_with(r#"<w:strike w:val="0"/>"#, "65 now"),
    ];
    check(docx(&format!("<w:p>{}</w:p>", runs.concat()), &[]));
}

#[test]
fn struck_text_of_a_slide_is_marked() {
    let slide = r#"<p:sld><p:sp><p:txBody><a:p><a:r><a:t>Pay </a:t></a:r><a:r><a:rPr strike="sngStrike"/><a:t>80</a:t></a:r>
        <a:r><a:rPr strike="noStrike"/><a:t>65 now</a:t></a:r></a:p></p:txBody></p:sp></p:sld>"#;
    check(pptx(slide, "<p:sld/>", &[]));
}

#[test]
fn struck_text_of_an_odt_is_marked() {
    let style = r#"<style:style style:name="s"><style:text-properties style:text-line-through-style="solid"/></style:style>"#;
    let body = r#"<text:p>Pay <text:span text:style-name="s">80</text:span>65 now</text:p>"#;
    check(odf("text", style, body, &[]));
}

#[test]
fn struck_text_of_rtf_is_marked() {
    check(r"{\rtf1 Pay {\strike 8}\striked1 0\plain 65 now\par}");
}
