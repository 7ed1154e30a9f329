//! The structure of office files, and text that must say what the file says.

use structure::{Kind, Place};

use super::files::{docx, odf, paragraph, pptx, run, shape};
use crate::imported::Imported;

const NUMBERING: (&str, &str) = (
    "word/numbering.xml",
    r#"<w:numbering><w:abstractNum w:abstractNumId="0">
    <w:lvl w:ilvl="0"><w:start w:val="1"/><w:numFmt w:val="decimal"/><w:lvlText w:val="%1."/></w:lvl>
    <w:lvl w:ilvl="1"><w:start w:val="1"/><w:numFmt w:val="lowerLetter"/><w:lvlText w:val="(%2)"/></w:lvl>
    </w:abstractNum><w:num w:numId="1"><w:abstractNumId w:val="0"/></w:num></w:numbering>"#,
);

fn styled(properties: &str, text: &str) -> String {
    let runs = if text.is_empty() { String::new() } else { run(text) };
    format!("<w:p><w:pPr>{properties}</w:pPr>{runs}</w:p>")
}

fn clause(level: u8, more: &str, text: &str) -> String {
    styled(
        &format!(r#"<w:numPr><w:ilvl w:val="{level}"/><w:numId w:val="1"/></w:numPr>{more}"#),
        text,
    )
}

/// Cells are separated by `|`. One with `v` begins a merge downwards, and `^` goes on with it.
fn table(rows: &[&str]) -> String {
    let cell = |text: &str| match text.strip_prefix("v ") {
        Some(text) => format!(
            r#"<w:tc><w:tcPr><w:vMerge w:val="restart"/></w:tcPr>{}</w:tc>"#,
            paragraph(text)
        ),
        None if text == "^" => "<w:tc><w:tcPr><w:vMerge/></w:tcPr><w:p/></w:tc>".to_owned(),
        None => format!("<w:tc>{}</w:tc>", paragraph(text)),
    };
    let row =
        |cells: &&str| format!("<w:tr>{}</w:tr>", cells.split('|').map(cell).collect::<String>());
    format!("<w:tbl>{}</w:tbl>", rows.iter().map(row).collect::<String>())
}

fn text_of(body: &[String]) -> String {
    Imported::of(docx(&body.concat(), &[NUMBERING])).text
}

#[test]
fn the_empty_paragraph_of_a_section_break_takes_no_number() {
    let body = [paragraph("Cover"), clause(0, "<w:sectPr/>", ""), clause(0, "", "Fees.")];
    assert_eq!(text_of(&body).replace("\n\n", "\n"), "Cover\n1. Fees.");
}

#[test]
fn a_heading_that_runs_into_its_paragraph_keeps_its_number() {
    let title = clause(0, "<w:rPr><w:vanish/><w:specVanish/></w:rPr>", "Terms");
    let body = [
        clause(0, "", "Sale"),
        clause(1, "", "First."),
        title,
        paragraph(". These apply:"),
        clause(1, "", "Second."),
        clause(0, "", "Notices"),
    ];
    assert_eq!(
        text_of(&body),
        "1. Sale\n(a) First.\n2. Terms. These apply:\n(a) Second.\n3. Notices"
    );
}

#[test]
fn a_style_takes_its_list_from_its_base() {
    let styles = r#"<w:styles><w:style w:type="paragraph" w:styleId="A"><w:pPr><w:numPr><w:numId w:val="1"/></w:numPr></w:pPr></w:style>
        <w:style w:type="paragraph" w:styleId="B"><w:basedOn w:val="A"/><w:pPr><w:numPr><w:ilvl w:val="1"/></w:numPr></w:pPr></w:style></w:styles>"#;
    let body =
        styled(r#"<w:pStyle w:val="A"/>"#, "Fees.") + &styled(r#"<w:pStyle w:val="B"/>"#, "Tax.");
    assert_eq!(
        Imported::of(docx(&body, &[NUMBERING, ("word/styles.xml", styles)])).text,
        "1. Fees.\n(a) Tax."
    );
}

#[test]
fn cells_stay_in_their_columns_and_a_merged_cell_stands_in_each_of_its_rows() {
    let late = table(&["Item|Debit|Credit", "120"])
        .replace("</w:tr><w:tr>", r#"</w:tr><w:tr><w:trPr><w:gridBefore w:val="2"/></w:trPr>"#);
    assert_eq!(text_of(&[late]), "Item\tDebit\tCredit\n\t\t120");
    let merged = table(&["Plan|Hours", "v Gold|2", "^|8", "v Silver|6", "^|48"]);
    assert_eq!(text_of(&[merged]), "Plan\tHours\nGold\t2\nGold\t8\nSilver\t6\nSilver\t48");
}

#[test]
fn headings_and_tables_become_markdown() {
    let wanted = "# Fees\n\nThese are the fees.\n\n| Item | Debit | Credit |\n| --- | --- | --- |\n| Refund |  | 120 |";
    let body = [
        styled(r#"<w:outlineLvl w:val="0"/>"#, "Fees"),
        paragraph("These are the fees."),
        table(&["Item|Debit|Credit", "Refund||120"]),
    ];
    let row = |cells: [&str; 3]| {
        let cells = cells
            .map(|cell| format!("<table:table-cell><text:p>{cell}</text:p></table:table-cell>"));
        format!("<table:table-row>{}</table:table-row>", cells.concat())
    };
    let rows = row(["Item", "Debit", "Credit"]) + &row(["Refund", "", "120"]);
    let open = format!(
        r#"<text:h text:outline-level="1">Fees</text:h><text:p>These are the fees.</text:p><table:table>{rows}</table:table>"#
    );
    let page = "<html><h1>Fees</h1><p>These are the fees.<table><tr><th>Item<th>Debit<th>Credit<tr><td>Refund<td><td>120</table>";
    for file in [docx(&body.concat(), &[]), odf("text", "", &open, &[]), page.into()] {
        assert_eq!(Imported::of(file).markdown(), wanted);
    }
}

#[test]
fn an_optional_style_of_rtf_does_not_take_its_text_away() {
    let file = r"{\rtf1\ansi{\fonttbl{\f0 Times;}}\pard The deposit is {\f0\b\*\cs7\cf0 not }refunded.\par}";
    assert_eq!(Imported::of(file).text, "The deposit is not refunded.");
}

#[test]
fn a_slide_is_read_as_it_is_seen_and_its_blocks_name_it() {
    let boxed = |(y, text): (u32, &str)| {
        let frame = format!(
            r#"<p:sp><p:spPr><a:xfrm><a:off x="9" y="{y}00000"/><a:ext cx="7000000" cy="90000"/></a:xfrm></p:spPr>"#
        );
        shape(text).replace("<p:sp>", &frame)
    };
    let boxes = [(4, "Open in Leeds."), (10, "Close in York."), (2, "Approved:"), (8, "Rejected:")]
        .map(boxed);
    let title = shape("Plan")
        .replace("<p:sp>", r#"<p:sp><p:nvSpPr><p:nvPr><p:ph type="title"/></p:nvPr></p:nvSpPr>"#);
    let read = Imported::of(pptx(
        &shape("One."),
        &format!("<p:sld><p:spTree>{}{title}</p:spTree></p:sld>", boxes.concat()),
        &[],
    ));
    assert_eq!(read.text, "One.\nPlan\nApproved:\nOpen in Leeds.\nRejected:\nClose in York.");
    assert_eq!(
        (read.block("Plan").kind, read.block("York").place.clone()),
        (Kind::Heading(2), Some(Place::Slide(2)))
    );
}
