//! Sentences that contradict an answer, and those that only look so.

use search::answer::{Sentence, Source, contradictions, terms};
use search::outline::Outline;

/// Each text is a title, a colon and a sentence.
fn disagree(question: &str, texts: [&str; 2]) -> bool {
    let outline = &Outline::default();
    let sources = texts.map(|it| it.split_once(": ").unwrap()).map(|(title, text)| Source {
        title,
        outline,
        text,
    });
    let weights = Vec::from_iter(terms(question).into_iter().map(|stem| (stem, 1.0)));
    let chosen = Sentence { source: 0, bytes: 0..sources[0].text.len(), support: 0.9 };
    !contradictions(question, question, &weights, &sources, &[0, 1], &chosen).is_empty()
}

#[test]
fn another_value_for_the_same_thing_is_a_contradiction() {
    let fee = "What is the parking fee?";
    assert!(disagree(
        fee,
        ["Old: The parking fee is 40 euros.", "New: The parking fee is 65 euros."]
    ));
    assert!(disagree(
        fee,
        [
            "Old: The parking fee is 40 euros.",
            "New: The board has lately decided to raise the fee for parking to 65 euros."
        ]
    ));
    assert!(disagree(
        "When are the bins emptied?",
        ["A: Bins are emptied on Monday.", "B: Bins are emptied on Friday."]
    ));
    assert!(disagree("Are dogs allowed?", ["A: Dogs are allowed.", "B: Dogs are not allowed."]));
}

#[test]
fn the_same_value_or_another_subject_is_none() {
    assert!(!disagree(
        "What is the rent?",
        ["A: 3.1 The rent is 1,200.00 euros.", "B: 4.2 The rent is 1200 euros."]
    ));
    assert!(!disagree(
        "How long is the notice?",
        ["A: The notice is six weeks.", "B: The notice is 6 weeks."]
    ));
    assert!(!disagree(
        "What is the rent of Oak House?",
        ["Oak House: The rent is 900 euros.", "Elm House: The rent is 700 euros."]
    ));
    assert!(!disagree(
        "What is the fee in 2026?",
        ["Rules 2026: The fee is 65 euros.", "Rules 2024: The fee is 40 euros."]
    ));
}

#[test]
fn another_unit_or_order_of_values_is_a_contradiction() {
    let budget = |other| disagree("What is the budget?", ["A: The budget is $1,200.", other]);
    assert!(budget("B: The budget is €1,200.") && !budget("B: The budget is 1200 dollars."));
    assert!(disagree(
        "How long do rotations last?",
        ["A: Rotations last one year.", "B: Rotations last one month."]
    ));
    let texts = [
        "A: Servers keep it 30 days, and backups 60 days.",
        "B: Servers keep it 60 days, and backups 60 days.",
    ];
    assert!(disagree("How long do servers keep it?", texts));
    let texts = [
        "A: The Scrum Master leads the meeting of 15 minutes.",
        "B: The Scrum Master leads the meeting of 25 minutes.",
    ];
    assert!(!disagree("Who leads the meeting?", texts));
}

#[test]
fn an_amount_in_a_question_for_yes_or_no_does_not_choose_its_source() {
    assert!(disagree(
        "Do accounts end after 180 days?",
        ["A: Accounts end after 180 days.", "B: Accounts end after 90 days."]
    ));
    assert!(!disagree("Is room 12 free?", ["A: Room 12 is free.", "B: Room 13 is free."]));
}

#[test]
fn an_ordinal_is_a_value_in_a_sentence_and_in_a_step() {
    let day =
        |other| disagree("When is Family Day?", ["A: Family Day is the third Monday.", other]);
    assert!(day("B: Family Day is the second Monday.") && !day("B: Family Day is the 3rd Monday."));
    let steps = ["Closed:\n- Second Monday", "Closed:\n- 3rd Monday", "Open:\n- Second Monday"];
    assert_eq!(
        steps.map(|it| search::answer::differs_only_in_values("Closed:\n- Third Monday", it)),
        [true, false, false]
    );
}

#[test]
fn numbers_count_if_no_name_answers_but_not_those_that_both_sources_have() {
    assert!(disagree(
        "Who may ask for leave?",
        ["A: Staff of 1 year may ask for leave.", "B: Staff of 2 years may ask for leave."]
    ));
    let both = "A: Paid leave for a child is 14 days. Paid leave for a friend is 7 days.";
    assert!(!disagree("How long is paid leave?", [both, both]));
}

#[test]
fn numbers_are_compared_by_their_values_in_any_notation() {
    let differ = |pair: [&str; 2]| {
        let [one, other] = pair.map(|number| format!("A: The limit is {number} degrees."));
        disagree("What is the limit?", [&one, &other])
    };
    assert_eq!(
        [["1,5", "15"], ["-18", "18"], ["0.125", "125"], ["1.2.10", "1.2.1"]].map(differ),
        [true; 4]
    );
    assert_eq!([["40,00", "40"], ["1.200,50", "1,200.5"], ["1,5", "1.50"]].map(differ), [false; 3]);
}

#[test]
fn a_sentence_is_compared_under_its_own_heading() {
    let share = |kind, percent| {
        format!("Read on.\n\n## {kind}\n\nThe firm pays {percent}% of the premium.")
    };
    // The first document has two passages.
    let differs = |question: &str, other: String| {
        let outline = &Outline::default();
        let texts = [share("Medical", 75), share("Dental", 100), other];
        let sources = texts.each_ref().map(|text| Source { title: "Benefits", outline, text });
        let weights = Vec::from_iter(terms(question).into_iter().map(|stem| (stem, 1.0)));
        let chosen = Sentence { source: 0, bytes: 0..texts[0].len(), support: 0.9 };
        !contradictions(question, question, &weights, &sources, &[0, 0, 1], &chosen).is_empty()
    };
    let medical = "How much of the medical premium does the firm pay?";
    assert!(!differs(medical, share("Life", 90)));
    assert!(differs(medical, share("Medical", 100)));
    assert!(!differs("How much of the premium does the firm pay?", share("Dental", 100)));
}

#[test]
fn a_rate_has_an_amount_and_a_unit() {
    let differs = |other| {
        disagree("What is the desk stipend?", ["A: The desk stipend is $200/month.", other])
    };
    assert!(differs(
        "B: Each office now offers its staff a $350/month stipend towards a shared desk."
    ));
    assert!(differs("B: The desk stipend is $200/year."));
    assert!(!differs("B: The desk stipend is $200 per month."));
}

#[test]
fn cells_of_html_tables_are_compared_by_their_values() {
    let differ = |question, cells: [&str; 2]| {
        let rows = cells.map(|it| format!("A: <tr><td>Harvest Supper</td><td>{it}</td></tr>"));
        disagree(question, [&rows[0], &rows[1]])
    };
    let price = "How much is the Harvest Supper?";
    assert!(differ(price, ["$7k", "$8k"]) && !differ(price, ["$7k", "<b>$7k</b>"]));
    assert!(differ("When is the Harvest Supper?", ["Last Monday in May", "First Monday in May"]));
}
