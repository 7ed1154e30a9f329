use std::time::Duration;

use super::*;

type Compare = fn(&str, &str, Instant) -> Vec<Hunk>;

fn shown(compare: Compare, old: &str, new: &str) -> Vec<String> {
    let hunks = compare(old, new, Instant::now() + Duration::from_secs(60));
    hunks.into_iter().map(|[from, to]| format!("{}>{}", &old[from], &new[to])).collect()
}

#[test]
fn an_inserted_clause_renumbers_the_later_ones() {
    let counts = [
        "1.,2.,3.",
        "1.1,1.2,1.3",
        "(a),(b),(c)",
        "(iii),(iv),(v)",
        "(h),(i),(j)",
        "A.,B.,C.",
        "Article I,Article II,Article III",
        "Section 1.01,Section 1.02,Section 1.03",
    ];
    for count in counts {
        let [a, b, c] = <[&str; 3]>::try_from(Vec::from_iter(count.split(','))).unwrap();
        for gap in [' ', '\t'] {
            let old = format!("{a}{gap}Fees are due.\n{b}{gap}Either side can leave.");
            let added = format!("{b}{gap}Audits take place.\n");
            let stale = old.replace('\n', &format!("\n{added}"));
            let new = format!("{a}{gap}Fees are due.\n{added}{c}{gap}Either side can leave.");
            assert_eq!(shown(changes, &old, &new), [format!(">{added}")]);
            assert_eq!(shown(renumbered, &old, &new), [format!("{b}>{c}")]);
            assert_eq!(shown(renumbered, &stale, &new), [format!("{b}>{c}")]);
            assert_eq!(shown(renumbered, &new, &stale), [format!("{c}>{b}")]);
        }
    }
}

#[test]
fn subclauses_follow_their_heading() {
    let old = "1 Fees\n1.1 Amount\n2 Term\n2.1 Start\n2.1.1 Notice\n2.2 End";
    let new = "1 Fees\n1.1 Amount\n2 Audit\n3 Term\n3.1 Start\n3.1.1 Notice\n3.2 End";
    assert_eq!(shown(changes, old, new), [">2 Audit\n"]);
}

#[test]
fn amounts_years_dates_and_words_are_no_numbers() {
    for [lines, old, new] in [
        ["# days of notice apply.", "30", "45"],
        ["1\tLaptop\n#\tScreens for the new office", "2", "3"],
        ["1 Laptop\n# Screens for the new office", "2", "3"],
        ["#\tPrice of a unit", "4.50", "4.51"],
        ["1.1\tNight rate\n#\tSunday rate", "1.2", "1.3"],
        ["1.1 The cap is:\n# million euros in a year.", "1.2", "1.3"],
        ["1.1\tRate for work at night\n#\tRate for work on Sundays", "1.2", "1.3"],
        ["#\tFactor", "1.1", "2.1"],
        ["2.1 The depth is:\n# metres below the quay.", "2.2", "2.4"],
        ["2025. It begins.\n# It ends.", "2026.", "2027."],
        ["# January is the first day.", "3.", "4."],
        ["#\tDelivery of the goods", "1.2.2026", "1.2.2027"],
        ["# The buyer agrees.", "No.", "Yes."],
        ["# Buyer", "A.", "B."],
        ["#\tLoss", "(5)", "(6)"],
        ["Section 1 applies.\nSection # survives.", "2", "3"],
        ["# Business Days after notice.", "[3]", "[4]"],
    ] {
        let text = |word| format!("1. Fees\n2. Term\n{}", lines.replace('#', word));
        assert_eq!(shown(renumbered, &text(old), &text(new)), [""; 0], "{lines}");
        assert_eq!(shown(recounted, &text(old), &text(new)), [""; 0], "{lines}");
        assert_eq!(shown(changes, &text(old), &text(new)).len(), 1, "{lines}");
    }
}

#[test]
fn marks_follow_their_notes() {
    let old = "Fees are due.\nIt ends[1] in [1] years.\n[1] Or earlier.";
    let new = "Fees are due.[1]\nIt ends[2] in [2] years.\n[1] Without tax.\n[2] Or earlier.";
    assert_eq!(shown(renumbered, old, new), ["1>2", "[1]>[2]"]);
    assert_eq!(shown(changes, old, new), [">[1]", "1>2", ">[1] Without tax.\n"]);
}

#[test]
fn one_clause_before_six_thousand_is_one_change() {
    let text = |first: usize| -> String {
        (0..6_000).map(|it| format!("{}. Lot {it} is delivered.\n", it + first)).collect()
    };
    let new = format!("1. Audits take place.\n{}", text(2));
    assert_eq!(shown(changes, &text(1), &new), [">1. Audits take place.\n"]);
}

#[test]
fn a_range_keeps_its_words_among_other_numbers() {
    let new = "9. Audit\n10. Fees  für all\n";
    let alignment = Alignment::new("9. Fees für all\n", new);
    let found = [0..7, 8..12, 13..99].map(|range| &new[alignment.map(range)]);
    assert_eq!(found, ["10. Fees", "für", "all\n"]);
}

#[test]
fn hunks_lead_from_any_text_to_any_other() {
    let words = ["\n1. ", "\n2. ", "\n", "\n", "ö", " ", "[1]", "[2]", "\t", "Article ", "I"];
    let mut state = 1_u32;
    let mut word = || {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        words[(state >> 16) as usize % words.len()]
    };
    for round in 0..2_000 {
        let [old, new]: [String; 2] =
            [round % 29, round % 23].map(|it| (0..it).map(|_| word()).collect());
        let mut text = old.clone();
        for [from, to] in
            hunks(&old, &new, Instant::now() + Duration::from_secs(60)).into_iter().rev()
        {
            text.replace_range(from, &new[to]);
        }
        assert_eq!(text, new);
        assert!(shown(renumbered, &old, &new).iter().all(|hunk| !hunk.contains('ö')));
    }
}

#[test]
fn labels_and_marks_are_found_without_a_count() {
    let old = "(a) Pay [1] in 30 days to the bank.\n(b) Leave.";
    let new = "(c) Pay [4] in 45 days to the bank.\nLeave.";
    assert_eq!(shown(relabelled, old, new), ["(a)>(c)", "1>4"]);
    assert_eq!(shown(relabelled, "Fees\n[2]\nTerm", "Fees\n[5]\nTerm"), ["[2]>[5]"]);
}

#[test]
fn the_last_item_of_a_list_is_recounted() {
    for [stale, counted] in [["(b)", "(a)"], ["(iv)", "(i)"], ["7.", "1."], ["2.3", "5.1"]] {
        let [old, new] = [stale, counted].map(|it| format!("Fees\n{it} Tax is extra."));
        assert_eq!(shown(recounted, &old, &new), [format!("{stale}>{counted}")]);
    }
    let [old, new] = ["4.3", "4.2"].map(|it| format!("4.1 Fees are due.\n{it} Tax is extra."));
    assert_eq!(shown(recounted, &old, &new), ["4.3>4.2"]);
    assert_eq!(shown(recounted, "Fees[2]\n[2] Net", "Fees[1]\n[1] Net"), ["2>1", "[2]>[1]"]);
    assert_eq!(shown(recounted, "Result\n(5)\tLoss", "Result\n(1)\tLoss"), [""; 0]);
}

#[test]
fn a_mark_after_a_space_and_a_number_of_another_list_are_recounted() {
    let [old, new] = ["1", "2"].map(|it| format!("Fees[1] are [{it}]due.\n[1] Net\n[2] At once"));
    assert_eq!(shown(recounted, &old, &new), ["1>2"]);
    assert_eq!(shown(recounted, &old.replace("[2]", "[1]"), &new), ["1>2", "[1]>[2]"]);
    let [old, new] = ["3", "1"].map(|it| format!("Fees[1] are due in [{it}] days.\n[1] Net"));
    assert_eq!(shown(recounted, &old, &new), [""; 0]);
    let [old, new] = ["3.4.", "2.2"].map(|it| format!("2.1 Fees are due.\n{it} Tax is extra."));
    assert_eq!(shown(recounted, &old, &new), ["3.4.>2.2"]);
}
