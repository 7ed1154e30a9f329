//! Tests of inference, of Markdown, and of blocks through edits.

use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::{BLOCKS_MAX, Block, Kind, Place, Structure, diff};

fn shown(structure: &Structure, text: &str) -> Vec<String> {
    let show = |block: &Block| {
        let page = block.page().map(|page| format!(" p{page}")).unwrap_or_default();
        format!("{:?}{page}: {}", block.kind, &text[block.bytes.clone()])
    };
    structure.blocks().iter().map(show).collect()
}

/// A text with a line, and a page, for each block.
fn paged(lines: &[(Kind, &str)]) -> (String, Structure) {
    let mut text = String::new();
    let mut blocks = Vec::new();
    for (page, (kind, line)) in (1..).zip(lines) {
        let block = Block::new(*kind, text.len()..text.len() + line.len());
        blocks.push(Block { place: Some(Place::Page(page)), area: Some([0; 4]), ..block });
        text.extend([line, "\n"]);
    }
    let structure = Structure::of_file(&text, blocks);
    (text, structure)
}

fn replaced(structure: &Structure, old: &str, new: &str) -> Option<Structure> {
    structure.followed(old, new, vec![[0..old.len(), 0..new.len()]])
}

#[test]
fn plain_text_has_headings_items_and_rows() {
    let text = "Lease\n\n1. Notice\n1.1 It is 30 days.\n(a) Or less.\nItem\tFee\n\t120\nThe end.";
    let wanted = [
        "Heading(1): Lease",
        "Heading(2): 1. Notice",
        "Item(1): 1.1 It is 30 days.",
        "Item(2): (a) Or less.",
        "Row: Item\tFee",
        "Row: \t120",
        "Paragraph: The end.",
    ];
    let structure = Structure::inferred(text);
    assert_eq!(shown(&structure, text), wanted);
    let contexts = Vec::from_iter(structure.contexts(text));
    assert_eq!([1, 5].map(|block| contexts[block].section), [Some("1. Notice"), Some("1.1")]);
    assert_eq!([3, 5, 6].map(|block| contexts[block].header), [None, Some("Item\tFee"), None]);
}

#[test]
fn markdown_has_its_signs_and_no_heading_in_code() {
    let text = "## Fees\r\n| a | b\\|c |\r\n|---|---|\r\n| 1 | |\r\n```sh\r\n# no\r\n```\r\n> Said";
    let structure = Structure::inferred(text);
    let wanted = [
        "Heading(2): ## Fees",
        "Row: | a | b\\|c |",
        "Row: | 1 | |",
        "Code: # no",
        "Quote: > Said",
    ];
    assert_eq!(shown(&structure, text), wanted);
    let row = structure.contexts(text).nth(2).unwrap();
    assert_eq!((row.section, row.header), (Some("Fees"), Some("| a | b\\|c |")));
    let cells = structure.cells(text, &structure.blocks()[1]).map(|cell| &text[cell]);
    assert_eq!(Vec::from_iter(cells), [" a ", " b\\|c "]);
}

#[test]
fn markdown_keeps_numbers_and_empty_cells_and_escapes_markup() {
    let (text, structure) = paged(&[
        (Kind::Heading(1), "Fees <b>"),
        (Kind::Paragraph, "7. See [a](b)"),
        (Kind::Paragraph, "• # of days."),
        (Kind::Row, "Item\tDebit\tCredit"),
        (Kind::Row, "A|B\t\t120"),
        (Kind::Margin, "Draft"),
    ]);
    let wanted = "# Fees \\<b>\n\n- 7\\. See [a]\\(b)\n- \\# of days.\n\n\
                  | Item | Debit | Credit |\n| --- | --- | --- |\n| A\\|B |  | 120 |";
    assert_eq!(structure.markdown(&text), wanted);
}

#[test]
fn new_and_moved_lines_get_blocks_of_their_own() {
    let (old, structure) = paged(&[
        (Kind::Heading(1), "Fees"),
        (Kind::Paragraph, "Irish law governs."),
        (Kind::Heading(1), "Term of the lease"),
        (Kind::Paragraph, "It runs for two years. It renews."),
        (Kind::Paragraph, "Notices are given in writing."),
    ]);
    let new = "Costs\nTerm of the lease\n(a) A new clause.\nIt runs for two years.\nIt renews.\n\
               Notices are given in writing.\nIrish law governs.\n";
    let wanted = [
        "Heading(1) p1: Costs",
        "Heading(1) p3: Term of the lease",
        "Item(2) p3: (a) A new clause.",
        "Paragraph p4: It runs for two years.",
        "Paragraph p4: It renews.",
        "Paragraph p5: Notices are given in writing.",
        "Paragraph p2: Irish law governs.",
    ];
    assert_eq!(shown(&replaced(&structure, &old, new).unwrap(), new), wanted);
    assert_eq!(replaced(&structure, &old, "Dear all, the party is on Friday at six.\n"), None);
}

#[test]
fn every_word_keeps_its_page_through_redlines_and_new_texts() {
    let mut random = StdRng::seed_from_u64(75);
    for _ in 0..150 {
        let line =
            |page: u32| (0..8).map(|word| format!("p{page}ö{word}x")).collect::<Vec<_>>().join(" ");
        let lines: Vec<String> = (1..=12).map(line).collect();
        let (mut text, mut structure) =
            paged(&Vec::from_iter(lines.iter().map(|it| (Kind::Paragraph, &**it))));
        for round in 0..10 {
            let cuts: Vec<usize> = text.match_indices([' ', '\n']).map(|(at, _)| at).collect();
            let first = random.random_range(0..cuts.len());
            let last = (first + random.random_range(0..10)).min(cuts.len() - 1);
            let words = ["", " new", "\nA new line.", " one\n\ntwo"][random.random_range(0..4)];
            let new = [&text[..cuts[first]], words, &text[cuts[last]..]].concat();
            let hunk = [cuts[first]..cuts[last], cuts[first]..cuts[first] + words.len()];
            let followed = match round % 2 {
                0 => structure.followed(&text, &new, vec![hunk]),
                _ => replaced(&structure, &text, &new),
            };
            text = new;
            structure = Structure::decode(&followed.unwrap().encode().unwrap(), &text).unwrap();
            for word in text.split_whitespace() {
                let start = word.as_ptr().addr() - text.as_ptr().addr();
                let [block] = &structure.blocks()[structure.touching(&(start..start + word.len()))]
                else {
                    panic!("{word} is not in one block of {text:?}")
                };
                let page =
                    word.strip_prefix('p').and_then(|rest| rest.split('ö').next()?.parse().ok());
                assert!(page.is_none() || block.page() == page, "{word} in {block:?} of {text:?}");
            }
        }
    }
}

#[test]
fn stored_blocks_that_do_not_fit_the_text_are_refused() {
    let stored = Structure::inferred("a\nbc").encode().unwrap();
    assert!(Structure::decode(&stored, "a\nbc").is_some());
    assert_eq!(["a\nb", "äbc"].map(|text| Structure::decode(&stored, text)), [None, None]);
    assert_eq!(Structure::decode(b"junk", ""), None);
}

#[test]
fn the_last_block_covers_the_lines_beyond_the_limit() {
    let text = "a\n".repeat(2 * BLOCKS_MAX);
    let structure = Structure::inferred(&text);
    assert_eq!(structure.blocks().len(), BLOCKS_MAX);
    assert_eq!(structure.blocks()[BLOCKS_MAX - 1].bytes.end, text.len());
}

#[test]
fn a_merge_keeps_both_changes_and_prefers_the_first() {
    let merged = |base, first, second| {
        diff::merged(base, first, second, Instant::now() + Duration::from_secs(9))
    };
    assert_eq!(
        merged("In 30 days.", "In 60 days.", "In 30 days.\n\nAnnex"),
        "In 60 days.\n\nAnnex"
    );
    assert_eq!(merged("In 30 days.", "In 60 days.", "In 90 days."), "In 60 days.");
    assert_eq!(merged("", "A note.", "The scan."), "A note.\n\nThe scan.");
    let around = merged("One\nTwo\nFour\nFive\n", "One\nFive\n", "One\nTwo\nThree\nFour\nFive\n");
    assert_eq!(around, "One\nThree\nFive\n");
}

#[test]
fn the_name_of_a_section_is_short_whatever_its_line() {
    let text = format!("1.1{}Fees\nThey are due.", " ".repeat(5_000));
    let structure = Structure::inferred(&text);
    let longest = structure.contexts(&text).filter_map(|it| Some(it.section?.len())).max();
    assert_eq!(longest, Some(crate::HEADING_BYTES_MAX));
}

#[test]
fn a_numbered_clause_begins_a_section() {
    let text = "Terms\n 1. Use\n1.1 Access. The customer may use it.\n(a) Also at home.\n1.2 It ends in May.\n42.7 percent agree.";
    let structure = Structure::inferred(text);
    let sections = Vec::from_iter(structure.contexts(text).filter_map(|context| context.section));
    assert_eq!(sections, ["Terms", "1. Use", "1.1 Access", "1.1 Access", "1.2", "1.2"]);
}

#[test]
fn a_clause_goes_on_with_the_numbers_of_the_headings_and_a_caption_begins_no_section() {
    let text = "Terms\n1. Use\nIt is free.\n2. Fees. They are due in May.\nTable 2 Fees by Month\nMay\t9\n\
                1. Pay by card.\n2. Keep the receipt.\n3. Wait. It takes a day.\nExhibit A - Names\nOne\tTwo";
    let structure = Structure::inferred(text);
    let mut sections = Vec::from_iter(structure.contexts(text).filter_map(|it| it.section));
    sections.dedup();
    assert_eq!(sections, ["Terms", "1. Use", "2. Fees", "Exhibit A - Names"]);
}

#[test]
fn a_lettered_item_in_the_style_of_a_heading_begins_no_section() {
    let text = "1. Use\n2. End\na. if the rent is late; or\n(b) It ends in May.\nc. Notices\n";
    let mut start = 0;
    let heading = |line: &str| {
        let bytes = start..start + line.len();
        start = bytes.end + 1;
        Block { kind: Kind::Heading(2), bytes, place: None, area: None }
    };
    let structure = Structure::of_file(text, text.lines().map(heading).collect());
    let sections = Vec::from_iter(structure.contexts(text).filter_map(|it| it.section));
    assert_eq!(sections, ["1. Use", "2. End", "2. End", "2. End", "c. Notices"]);
}
