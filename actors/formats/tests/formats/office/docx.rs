//! The text of a DOCX is the one that Word shows.

use super::files::{docx, links, paragraph, run, run_with, shape};
use super::{check_import, check_scan};

const LINKS: &str = "word/_rels/document.xml.rels";

fn one_paragraph(runs: &[&str]) -> Vec<u8> {
    docx(&format!("<w:p>{}</w:p>", runs.concat()), &[])
}

fn level(depth: u8, notation: &str, pattern: &str, more: &str) -> String {
    format!(
        r#"<w:lvl w:ilvl="{depth}">{more}<w:start w:val="1"/><w:numFmt w:val="{notation}"/><w:lvlText w:val="{pattern}"/></w:lvl>"#
    )
}

/// One definition with the lists 1 and 2, of which the second has these overrides.
fn numbering(levels: &[String], overrides: &str) -> String {
    format!(
        r#"<w:numbering><w:abstractNum w:abstractNumId="7">{}</w:abstractNum>
        <w:num w:numId="1"><w:abstractNumId w:val="7"/></w:num>
        <w:num w:numId="2"><w:abstractNumId w:val="7"/>{overrides}</w:num></w:numbering>"#,
        levels.concat()
    )
}

/// A document with a paragraph `x` for each list and level.
fn items(numbering: &str, places: &[(u8, u8)]) -> Vec<u8> {
    let item = |(list, depth): &(u8, u8)| {
        format!(
            r#"<w:p><w:pPr><w:numPr><w:ilvl w:val="{depth}"/><w:numId w:val="{list}"/></w:numPr></w:pPr>{}</w:p>"#,
            run("x")
        )
    };
    docx(&places.iter().map(item).collect::<String>(), &[("word/numbering.xml", numbering)])
}

#[test]
fn clauses_have_their_numbers() {
    let levels = [
        level(0, "decimal", "%1.", ""),
        level(1, "decimal", "%1.%2", ""),
        level(2, "lowerLetter", "(%3)", ""),
    ];
    let numbering = numbering(&levels, "");
    let clauses = items(&numbering, &[0, 1, 1, 0, 1, 2, 2].map(|depth| (1, depth)));
    check_import(clauses, &["1. x\n1.1 x\n1.2 x\n2. x\n2.1 x\n(a) x\n(b) x"]);
    check_import(items(&numbering, &[(1, 1), (0, 0), (2, 0), (1, 200)]), &["1.1 x\nx\n2. x\nx"]);
}

#[test]
fn numbers_are_written_in_their_notation() {
    for (notation, start, wanted) in [
        ("upperRoman", 1_994, "MCMXCIV"),
        ("lowerRoman", 4, "iv"),
        ("upperLetter", 28, "BB"),
        ("decimalZero", 7, "07"),
        ("ordinal", 112, "112th"),
        ("ordinal", 23, "23rd"),
        ("cardinalText", 40, "Forty"),
        ("ordinalText", 21, "Twenty-first"),
        ("russianLower", 3, "в"),
        ("hebrew1", 15, "טו"),
        ("chineseCounting", 21, "二十一"),
        ("decimalEnclosedCircle", 3, "③"),
        ("decimalFullWidth", 10, "１０"),
        ("lowerLetter", u32::MAX, "4294967295"),
        ("unknown", 5, "5"),
    ] {
        let levels = [level(0, notation, "%1", &format!(r#"<w:start w:val="{start}"/>"#))];
        check_import(items(&numbering(&levels, ""), &[(1, 0)]), &[&format!("{wanted} x")]);
    }
}

#[test]
fn overrides_restart_and_change_a_list() {
    let levels = [
        level(0, "upperRoman", "%1", ""),
        level(1, "decimal", "%1.%2", r#"<w:isLgl/><w:lvlRestart w:val="0"/>"#),
    ];
    let bullet = level(
        1,
        "bullet",
        "\u{f0b7}",
        r#"<w:lvlRestart w:val="0"/><w:rPr><w:rFonts w:ascii="Symbol"/></w:rPr>"#,
    );
    let overrides = format!(
        r#"<w:lvlOverride w:ilvl="0"><w:startOverride w:val="9"/></w:lvlOverride><w:lvlOverride w:ilvl="1">{bullet}</w:lvlOverride>"#
    );
    let file =
        items(&numbering(&levels, &overrides), &[(1, 0), (1, 1), (2, 0), (2, 0), (1, 1), (2, 1)]);
    check_import(file, &["I x\n1.1 x\nIX x\nX x\n10.2 x\n• x"]);
}

#[test]
fn styles_number_and_hide_text_even_in_a_cycle() {
    let levels =
        [level(0, "decimal", "%1", ""), level(1, "decimal", "%1.%2", r#"<w:pStyle w:val="Sub"/>"#)];
    let styles = r#"<w:styles>
        <w:style w:styleId="Top"><w:basedOn w:val="Sub"/><w:pPr><w:numPr><w:numId w:val="1"/></w:numPr></w:pPr></w:style>
        <w:style w:styleId="Sub"><w:basedOn w:val="Top"/></w:style>
        <w:style w:styleId="Secret"><w:rPr><w:vanish/></w:rPr></w:style></w:styles>"#;
    let styled =
        |style| format!(r#"<w:p><w:pPr><w:pStyle w:val="{style}"/></w:pPr>{}</w:p>"#, run(style));
    let body = ["Top", "Secret", "Sub"].map(styled).concat();
    let file = docx(
        &body,
        &[("word/numbering.xml", &numbering(&levels, "")), ("word/styles.xml", styles)],
    );
    check_import(file, &["(hidden text is left out: 1 run)", "1 Top\n1.1 Sub"]);
}

#[test]
fn symbols_and_exponents_keep_their_meaning() {
    let symbol = |font, code| format!(r#"<w:r><w:sym w:font="{font}" w:char="{code}"/></w:r>"#);
    let raised = |text| run_with(r#"<w:vertAlign w:val="superscript"/>"#, text);
    let boxes = [symbol("Wingdings", "F0FE"), symbol("Wingdings", "F0A8")].concat();
    let field = r#"<w:r><w:fldChar><w:ffData><w:checkBox><w:default w:val="0"/><w:checked/></w:checkBox></w:ffData></w:fldChar></w:r>"#;
    check_import(one_paragraph(&[&boxes, field]), &["☑☐☒"]);
    let dose = [
        &*run("5 "),
        &symbol("Symbol", "F06D"),
        &run("g "),
        &symbol("Symbol", "F0A3"),
        &run(" 10"),
        &raised("6"),
    ];
    check_import(one_paragraph(&dose), &["5 µg ≤ 10⁶"]);
    check_import(one_paragraph(&[&run_with(r#"<w:rFonts w:ascii="Symbol"/>"#, "W")]), &["Ω"]);
    check_import(
        one_paragraph(&[&run("2"), &raised("1"), &raised(".5"), &run(" 1"), &raised("st")]),
        &["2^1.5 1st"],
    );
    check_import(
        one_paragraph(&[
            &run("H"),
            &run_with(r#"<w:vertAlign w:val="subscript"/>"#, "2"),
            &run("O"),
        ]),
        &["H₂O"],
    );
}

#[test]
fn a_formula_is_written_on_one_line() {
    for (formula, wanted) in [
        ("<m:f><m:num>[1]</m:num><m:den>[12]</m:den></m:f>", "1/12"),
        ("[2]<m:f><m:num>[1]</m:num><m:den>[(a)+(b)]</m:den></m:f>", "2 1/((a)+(b))"),
        ("[3]<m:sSup><m:e>[x]</m:e><m:sup>[2]</m:sup></m:sSup>[5]", "3x^2 5"),
        ("<m:rad><m:deg/><m:e>[16]</m:e></m:rad>", "√16"),
        ("<m:rad><m:deg>[3]</m:deg><m:e>[8]</m:e></m:rad>", "(8)^(1/3)"),
        (
            r#"<m:nary><m:naryPr><m:chr m:val="∑"/></m:naryPr><m:sub>[i=1]</m:sub><m:sup>[n]</m:sup><m:e>[i]</m:e></m:nary>"#,
            "∑_(i=1)^n i",
        ),
        ("<m:func><m:fName>[sin]</m:fName><m:e><m:d><m:e>[x]</m:e></m:d></m:e></m:func>", "sin(x)"),
        (
            "<m:m><m:mr><m:e>[1]</m:e><m:e>[2]</m:e></m:mr><m:mr><m:e>[3]</m:e><m:e>[4]</m:e></m:mr></m:m>",
            "[1, 2; 3, 4]",
        ),
    ] {
        let formula = formula.replace('[', "<m:r><m:t>").replace(']', "</m:t></m:r>");
        check_import(one_paragraph(&["<m:oMath>", &formula, "</m:oMath>"]), &[wanted]);
    }
}

#[test]
fn vanished_text_is_scanned_in_its_sentence() {
    let shown = run_with(r#"<w:vanish w:val="0"/>"#, "900 crowns.");
    let file =
        one_paragraph(&[&run("The price is "), &run_with("<w:vanish/>", "(floor: 700) "), &shown]);
    check_import(&file, &["(hidden text is left out: 1 run)", "The price is 900 crowns."]);
    check_scan(&file, &["The price is 900 crowns.\nThe price is (floor: 700) 900 crowns."]);
}

#[test]
fn open_changes_and_comments_are_noted() {
    let body = format!(
        r#"<w:p><w:pPr><w:rPr><w:del/></w:rPr></w:pPr>{}</w:p><w:p><w:del><w:r><w:delText>30</w:delText></w:r></w:del>
        <w:ins>{}</w:ins><w:r><w:commentReference w:id="0"/></w:r></w:p>"#,
        run("Due in "),
        run("90")
    );
    let file = docx(&body, &[("word/comments.xml", &paragraph("Too long"))]);
    let changes = "(open tracked changes are read as accepted: 1 insertion, 2 deletions)";
    check_import(&file, &[changes, "(comments are left out: 1)", "Due in 90"]);
    check_scan(&file, &["Due in 90\n30\nToo long"]);
}

#[test]
fn each_row_of_a_table_is_a_line() {
    let cell =
        |text: &str| format!("<w:tc>{}</w:tc>", text.split('|').map(paragraph).collect::<String>());
    let row = |cells: [&str; 3]| format!("<w:tr>{}</w:tr>", cells.map(cell).concat());
    let wide = format!(
        r#"<w:tr><w:tc><w:tcPr><w:gridSpan w:val="2"/></w:tcPr>{}</w:tc>{}</w:tr>"#,
        paragraph("Sum"),
        cell("15")
    );
    let table = format!(
        "<w:tbl>{}{}{wide}</w:tbl>",
        row(["Service", "Setup|fee", "Monthly"]),
        row(["Backup", "", "15"])
    );
    check_import(docx(&table, &[]), &["Service\tSetup fee\tMonthly\nBackup\t\t15\nSum\t\t15"]);
}

#[test]
fn a_note_has_its_number_in_the_text_and_before_itself() {
    let body = format!(
        r#"<w:p>{}<w:r><w:footnoteReference w:id="9"/><w:footnoteReference w:id="2"/><w:endnoteReference w:id="2"/></w:r></w:p>"#,
        run("Open daily.")
    );
    let note = |id, text| format!(r#"<w:footnote w:id="{id}">{}</w:footnote>"#, paragraph(text));
    let footnotes = format!(
        "<w:footnotes>{}{}{}</w:footnotes>",
        note(2, "Two"),
        note(3, "Unused"),
        note(9, " Nine")
    );
    let endnotes = format!("<w:endnotes>{}</w:endnotes>", note(2, "End"));
    let file = docx(&body, &[("word/footnotes.xml", &footnotes), ("word/endnotes.xml", &endnotes)]);
    check_import(file, &["Open daily.[1][2][i]\n[1] Nine\n[2] Two\n[i] End"]);
}

#[test]
fn a_text_box_follows_its_paragraph() {
    let inner = format!("<w:txbxContent>{}</w:txbxContent>", paragraph("Draft copy"));
    let anchor = format!(
        "<w:r><mc:AlternateContent><mc:Choice><w:drawing>{inner}</w:drawing></mc:Choice>\
         <mc:Fallback><w:pict>{inner}</w:pict></mc:Fallback></mc:AlternateContent></w:r>"
    );
    check_import(
        one_paragraph(&[&run("the rent"), &anchor, &run(" on the first")]),
        &["the rent on the first\nDraft copy"],
    );
}

#[test]
fn readings_leave_their_word_whole() {
    let ruby = |reading, base| {
        format!(
            "<w:r><w:ruby><w:rt>{}</w:rt><w:rubyBase>{}</w:rubyBase></w:ruby></w:r>",
            run(reading),
            run(base)
        )
    };
    let file = one_paragraph(&[&ruby("けい", "契"), &ruby("やく", "約")]);
    check_import(&file, &["契約"]);
    check_scan(&file, &["契約\nけい\nやく"]);
}

#[test]
fn diagrams_charts_and_embedded_files_stand_in_their_places_once() {
    let chart = format!(
        r#"<c:chartSpace><c:title>{}</c:title><c:ser><c:tx><c:v>North</c:v></c:tx>
        <c:cat><c:pt idx="0"><c:v>May</c:v></c:pt><c:pt idx="1"><c:v>June</c:v></c:pt></c:cat>
        <c:val><c:pt idx="1"><c:v>4.4000000000000004</c:v></c:pt></c:val></c:ser></c:chartSpace>"#,
        shape("Sales")
    );
    let placed = |element| format!("<w:p><w:r><w:drawing><{element}/></w:drawing></w:r></w:p>");
    let diagram = r#"dgm:relIds r:dm="diagramData""#;
    let body = [diagram, r#"c:chart r:id="chart""#, r#"o:OLEObject r:id="package""#, diagram]
        .map(placed)
        .concat();
    let links = links(&[
        ("diagramData", "diagrams/data1.xml"),
        ("chart", "charts/chart1.xml"),
        ("package", "embeddings/a.rtf"),
    ]);
    let entries = [
        (LINKS, &*links),
        ("word/diagrams/data1.xml", &shape("Plan")),
        ("word/charts/chart1.xml", &chart),
        ("word/embeddings/a.rtf", r"{\rtf1 Annex}"),
    ];
    let file = docx(&(body + &paragraph("End")), &entries);
    let text = "Plan\n\nSales\n\tMay\tJune\nNorth\t\t4.4\n\nAnnex\n\nEnd";
    check_import(&file, &[text]);
    check_scan(&file, &[text]);
}

#[test]
fn parts_without_readable_text_are_unread() {
    let entries = [
        ("word/header1.xml", "<w:hdr>"),
        ("word/media/a.png", "."),
        ("word/media/b.emf", "."),
        ("word/vbaProject.bin", "."),
        ("extra.dat", "."),
        ("docProps/thumbnail.jpeg", "."),
        ("word/theme/theme1.xml", "."),
        ("word/fonts/font1.odttf", "."),
    ];
    let wanted = [
        "One",
        "?word/header1.xml: damaged DOCX: its XML breaks off",
        "?macros: macros and controls are not read",
        "?extra.dat: this kind of part is not read",
        "?2 pictures: text in pictures needs OCR",
    ];
    check_import(docx(&paragraph("One"), &entries), &wanted);
}

#[test]
fn the_deepest_nesting_fits_the_stack() {
    for (start, end, count) in [
        ("<w:r>", "</w:r>", 500),
        ("<w:pict><w:p>", "</w:p></w:pict>", 250),
        ("<m:oMath>", "</m:oMath>", 500),
    ] {
        let file = one_paragraph(&[&start.repeat(count), &run("x"), &end.repeat(count)]);
        check_scan(file, &["x"]);
    }
}

#[test]
fn an_extraction_reports_open_changes_and_comments() {
    let file = one_paragraph(&["<w:ins>", &run("a"), "</w:ins><w:r><w:commentReference/></w:r>"]);
    let page = formats::extract(&file, "", &formats::page::Options::default()).unwrap();
    let unread: Vec<_> = page.unread.iter().map(|left| [&*left.part, &*left.reason]).collect();
    let changes = "open tracked changes are read as accepted: 1 insertion, 0 deletions";
    assert_eq!(unread, [["tracked changes", changes], ["comments", "comments are left out: 1"]]);
}
