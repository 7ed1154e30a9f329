//! Paragraphs, tables and running heads, from the positions of the words on pages.

use structure::Kind;

use super::{read, stream};
use crate::imported::Imported;
use crate::samples::pdf_file;

/// Pages with Courier as `/F`, whose letters are 6 points wide at size 10, and a bold font as `/B`.
fn file(pages: &[String], entries: &str) -> Vec<u8> {
    let font =
        |name| format!("<</Type/Font/Subtype/Type1/BaseFont/{name}/Encoding/WinAnsiEncoding>>");
    let kids: String = (0..pages.len()).map(|page| format!("{} 0 R ", 3 + 2 * page)).collect();
    let fonts = format!("/F{}/B{}", font("Courier"), font("Helvetica-Bold"));
    let mut objects = vec![
        "<</Type/Catalog/Pages 2 0 R>>".to_owned(),
        format!(
            "<</Type/Pages/Kids[{kids}]/Count {}/MediaBox[0 0 612 792]/Resources<</Font<<{fonts}>>>>>>",
            pages.len()
        ),
    ];
    for page in pages {
        objects.push(format!(
            "<</Type/Page/Parent 2 0 R/Contents {} 0 R{entries}>>",
            objects.len() + 2
        ));
        objects.push(stream("", page));
    }
    pdf_file(objects.into_iter().map(String::into_bytes).collect(), "")
}

fn page(content: String) -> Imported {
    Imported::of(file(&[content], ""))
}

fn at(x: usize, y: usize, text: &str) -> String {
    format!("BT /F 10 Tf {x} {y} Td ({text}) Tj ET\n")
}

fn lines(step: usize, lines: &[&str]) -> String {
    lines.iter().enumerate().map(|(number, line)| at(90, 650 - step * number, line)).collect()
}

/// Each cell with its row and its column, in the order of reading.
fn cells(rows: &[&str]) -> Vec<(usize, usize, String)> {
    let row = |(y, cells): (usize, &&str)| {
        let cell = |(x, cell)| (y, x, at(72 + 110 * x, 650 - 14 * y, cell));
        cells.split('|').enumerate().map(cell).collect::<Vec<_>>()
    };
    rows.iter().enumerate().flat_map(row).collect()
}

fn drawn(cells: Vec<(usize, usize, String)>) -> String {
    cells.into_iter().map(|(.., cell)| cell).collect()
}

#[test]
fn struck_words_are_marked() {
    let redline = at(72, 700, "Invoices are due within 3045 days.")
        + "216 703 12 0.6 re f 228 698.5 12 0.6 re f";
    assert_eq!(page(redline).text, "Invoices are due within ~~30~~45 days.");
    let note = "/Annots[<</Subtype/StrikeOut/F 4/Rect[162 697 180 708]/QuadPoints[162 708 180 708 162 697 180 697]>>]";
    let noted = Imported::of(file(&[at(72, 700, "The tenant may not keep a dog.")], note));
    assert_eq!(noted.text, "The tenant may ~~not~~ keep a dog.");
}

#[test]
fn words_under_a_black_box_are_only_scanned() {
    let blacked =
        file(&[at(72, 700, "The settlement sum is 84000 euros.") + "202 696 34 13 re f"], "");
    assert_eq!(Imported::of(&blacked).text, "The settlement sum is █ euros.");
    assert!(read(&blacked, true)[0].contains("sum is 84000 euros"));
}

#[test]
fn words_that_are_drawn_again_above_a_box_stay() {
    let line = at(72, 700, "The sum is 84000 euros.");
    let read = page(format!("{line} 0.9 g 60 690 200 30 re f 0 g {line}"));
    assert_eq!(read.text, "The sum is 84000 euros.");
}

#[test]
fn bold_text_that_is_struck_in_different_pieces_stands_once() {
    let strikes = at(72, 700, "Total") + &at(72, 700, "Total due") + &at(108, 700, "due now");
    assert_eq!(page(strikes).text, "Total due now");
}

#[test]
fn a_sentence_goes_on_across_the_running_heads_of_two_pages() {
    let bodies: [&[&str]; 4] = [
        &[
            "The landlord keeps the roof, the gutters and the outer walls in good repair.",
            "If the rent is late, the tenant owes a charge of",
        ],
        &["40 euros for each week.", "The garden belongs to the ground floor."],
        &["Bicycles stand in the cellar."],
        &["The boiler is serviced every October."],
    ];
    let whole = |(number, body): (usize, &[&str])| {
        at(72, 760, "Birch Court lease")
            + &lines(12, body)
            + &at(280, 40, &format!("Page {number} of 4"))
    };
    let lease = Imported::of(file(&Vec::from_iter((1..).zip(bodies).map(whole)), ""));
    assert!(lease.text.contains("a charge of 40 euros"), "{}", lease.text);
    assert_eq!([lease.block("charge").page(), lease.block("40 euros").page()], [Some(1), Some(2)]);
    assert_eq!(
        (lease.text.matches("Birch Court").count(), lease.block("Birch Court").kind),
        (1, Kind::Margin)
    );
    assert!(!lease.markdown().contains("Birch Court"));
}

#[test]
fn pages_keep_their_numbers_after_umlauts_and_a_blank_page() {
    let pages =
        [at(72, 600, r"Gr\374\337e aus K\366ln."), String::new(), at(72, 600, "The third page.")];
    let read = Imported::of(file(&pages, ""));
    assert_eq!([read.block("Köln").page(), read.block("third").page()], [Some(1), Some(3)]);
}

#[test]
fn numbered_headings_at_the_top_of_pages_are_no_running_heads() {
    let article = |number| {
        format!("BT /B 14 Tf 72 740 Td (ARTICLE {number}) Tj ET\n")
            + &at(72, 700, &format!("This is the rule {number} of the club."))
    };
    let read = Imported::of(file(&[1, 2, 3].map(article), ""));
    assert!(
        (1..=3).all(|number| read.markdown().contains(&format!("# ARTICLE {number}"))),
        "{}",
        read.markdown()
    );
}

#[test]
fn the_area_of_a_block_is_on_the_page_as_it_is_shown() {
    // The middle of the words is at 102 and 603.
    for (entries, wanted) in
        [("", [16, 23]), ("/Rotate 90", [76, 16]), ("/CropBox[52 403 252 803]", [25, 48])]
    {
        let read = Imported::of(file(&[at(72, 600, "Ten signs.")], entries));
        let [left, top, right, bottom] = read.block("Ten").area.expect("an area");
        assert_eq!([(left + right) / 200, (top + bottom) / 200], wanted, "{entries}");
    }
}

#[test]
fn cells_keep_their_columns_in_any_order_of_drawing() {
    let rows = ["Date|Item|Debit|Credit", "3 May|Rent|900.00|", "4 May|Refund||120.00"];
    let orders: [fn(usize, usize) -> usize; 3] =
        [|y, x| 9 * y + x, |y, x| 9 * x + y, |y, x| 9 * y + 8 - x];
    for order in orders {
        let mut cells = cells(&rows);
        cells.sort_by_key(|&(y, x, _)| order(y, x));
        assert_eq!(page(drawn(cells)).text, rows.join("\n").replace('|', "\t"));
    }
}

#[test]
fn a_table_goes_on_across_pages_with_one_header() {
    let pages =
        [["Room|Rent", "Attic|410", "Cellar|180"], ["Room|Rent", "Studio|650", "Garage|90"]];
    let read = Imported::of(file(&pages.map(|rows| drawn(cells(&rows))), ""));
    assert_eq!(read.text, "Room\tRent\nAttic\t410\nCellar\t180\nStudio\t650\nGarage\t90");
    assert_eq!(read.block("Studio").page(), Some(2));
}

#[test]
fn the_numbers_of_lines_leave_the_sentences() {
    let mut body = vec![
        "The court orders the defendant to pay",
        "500 dollars to the plaintiff within",
        "days that the clerk will set.",
    ];
    body.resize(12, "So ordered.");
    let numbers: String =
        (0..12).map(|line| at(40, 650 - 24 * line, &(line + 1).to_string())).collect();
    let read = page(numbers + &lines(24, &body));
    assert!(
        read.text.starts_with(
            "The court orders the defendant to pay 500 dollars to the plaintiff within days"
        ),
        "{}",
        read.text
    );
}

#[test]
fn lines_in_double_spacing_are_one_paragraph() {
    let body = [
        "The hearing is set for March. The witness may not",
        "leave the country before the trial has ended, unless",
        "the judge agrees.",
    ];
    assert_eq!(page(lines(20, &body)).text, body.join(" "));
}

#[test]
fn a_watermark_stands_outside_of_the_text() {
    let mark = "q 0.8 g BT /B 90 Tf 0.7 0.7 -0.7 0.7 150 280 Tm (DRAFT) Tj ET Q\n";
    let read = page(
        at(72, 420, "The buyer pays the price on the day of")
            + mark
            + &at(72, 408, "the delivery."),
    );
    assert_eq!(read.text, "The buyer pays the price on the day of the delivery.\n\nDRAFT");
}

#[test]
fn a_ticked_box_stands_before_its_word() {
    let form = at(72, 600, "Married:    Yes    No")
        + "172 599 9 9 re S 172 599 m 181 608 l S 172 608 m 181 599 l S";
    assert_eq!(page(form).text, "Married: Yes ☒ No");
}

#[test]
fn a_table_that_is_drawn_last_stands_above_the_text_below_it() {
    let table = drawn(cells(&["Room|Rent", "Attic|410", "Cellar|180"]));
    let read = page(at(72, 690, "These are free.") + &at(72, 590, "Ask for others.") + &table);
    assert_eq!(
        read.text,
        "These are free.\n\nRoom\tRent\nAttic\t410\nCellar\t180\n\nAsk for others."
    );
}

#[test]
fn amounts_between_two_rules_are_rows_also_without_a_first_cell() {
    let across = [712, 692, 640, 620].map(|y| format!("60 {y} m 500 {y} l S "));
    let down = [60, 160, 280, 400, 500].map(|x| format!("{x} 712 m {x} 620 l S "));
    let rows = [
        (698, "Number|Payee|Work|Amount"),
        (678, "|Baker|Roof|37.50"),
        (664, "|Smith|Gate|21.00"),
        (650, "|Mason|Wall|12.10"),
        (626, "A7|Bank|Fee|9.20"),
    ];
    let row = |(y, row): (usize, &str)| -> String {
        [70, 170, 290, 410].iter().zip(row.split('|')).map(|(&x, cell)| at(x, y, cell)).collect()
    };
    let read = page(across.concat() + &down.concat() + &rows.map(row).concat());
    assert_eq!(read.text, rows.map(|(_, row)| row.replace('|', "\t")).join("\n"));
}
