//! Tests of the choice of sentences for an answer.

use std::sync::Arc;

use search::answer::{Candidates, Source, in_context, subject, terms};
use search::outline::{Cursor, Outline};
use search::passages::passages;
use search::text::{Analysed, Store, TextIndex};

const RUNBOOK: &str = "# Torley runbook\n\nThis page describes how the team operates the service in production, and what \
    to check before any change is rolled out.\n\n## Logging\n\nLogs are retained for 30 days.";

/// The cited sentences for a question about one document.
pub(crate) fn cited(title: &str, text: &str, question: &str) -> String {
    weighed(title, text, question).0
}

/// The cited sentences and their confidence.
pub(crate) fn weighed(title: &str, text: &str, question: &str) -> (String, f32) {
    let mut cursor = Cursor::new(text);
    let parts =
        passages(text).into_iter().map(|bytes| (cursor.at(bytes.start).clone(), &text[bytes]));
    let parts: Vec<_> = parts.collect();
    let sources: Vec<_> =
        parts.iter().map(|(outline, text)| Source { title, outline, text }).collect();
    let weights: Vec<_> = terms(question).into_iter().map(|stem| (stem, 1.0)).collect();
    let (chosen, confidence) =
        Candidates::new(question, question, &weights, &sources).choose(&[], 0);
    let sentences = Vec::from_iter(chosen.into_iter().map(|it| &sources[it.source].text[it.bytes]));
    (sentences.join(" "), confidence)
}

#[test]
fn a_sentence_answers_together_with_the_lines_that_it_stands_under() {
    let table = "| Plan | Price |\n|---|---|\n".to_owned()
        + &"| Basic | 5 EUR |\n".repeat(100)
        + "| Gold | 9 EUR |";
    let faq =
        "Hotel Elm\n\nCan I bring my dog?\nYes, for 5 euros.\n\nWhen is check-in?\nFrom 2 pm.";
    for (title, text, question, answer) in [
        ("", "The rent is 900.", "What is the rent?", "The rent is 900."),
        (
            "Lease of Elm Court",
            "The rent is 900.",
            "What is the rent of Elm Court?",
            "The rent is 900.",
        ),
        ("", RUNBOOK, "How long does Torley keep logs?", "Logs are retained for 30 days."),
        (
            "",
            "Project Elm\nOwner: Sales\nBudget: 900",
            "What is the budget of project Elm?",
            "Budget: 900",
        ),
        ("", &table, "What does the Gold plan cost?", "| Gold | 9 EUR |"),
        ("", faq, "hi, when is check-in at hotel elm", "From 2 pm."),
        ("", "## Notice period\n\nThree months.", "What is the notice period?", "Three months."),
        ("", "The Elm is our mower. It weighs 4 kg.", "How heavy is the Elm?", "It weighs 4 kg."),
        (
            "",
            "The manager approves requests.",
            "Who approves requests?",
            "The manager approves requests.",
        ),
    ] {
        assert_eq!(cited(title, text, question), answer, "{question}");
    }
}

#[test]
fn a_sentence_about_another_thing_or_fact_is_no_answer() {
    let firms = "Two firms remain. Acme employs 40 people. Birch was founded in 1950.";
    assert_eq!(cited("", firms, "In which year was Birch founded?"), "Birch was founded in 1950.");
    for (text, question) in [
        (firms, "When was Acme founded?"),
        ("Acme employs 40 people. The budget of Birch is 5 euros.", "What is the budget of Acme?"),
        ("The annual revenue of Acme is 5 euros.", "What is the annual budget of Acme?"),
        ("The code of the tarvo pump is 17.", "What is the code of the melin pump?"),
        ("Project Elm\nOwner: Sales", "What is the status of project Elm?"),
        (RUNBOOK, "How long does Norby keep logs?"),
        ("Type \"Does it run on Linux?\" Then press the key.", "Does it run on Linux?"),
        (firms, "?"),
    ] {
        assert_eq!(cited("", text, question), "", "{question}");
    }
}

#[test]
fn a_passage_is_found_by_its_title_and_its_headings() {
    let dir = tempfile::tempdir().unwrap();
    let mut index = TextIndex::open(
        Arc::new(Store::open(dir.path(), encryption::Keyring::random()).unwrap()),
        "a".to_owned(),
    )
    .unwrap();
    index.insert(1, Analysed::new("Handbook", RUNBOOK));
    let found = |word| crate::by_words(&index, word).hits.len();
    assert_eq!(["Handbook", "Torley", "logging"].map(found), [2, 2, 1]);
}

#[test]
fn a_follow_up_takes_the_rest_from_earlier_questions() {
    let first = "What is the rent of Elm House?";
    for (later, searched) in [
        (&["When is its deposit due?"][..], "When is its deposit due? Elm House"),
        (&["What about Oak Court?"], "What is the rent of Oak Court?"),
        (&["And Oak Court?", "When is it due?"], "When is it due? Oak Court"),
        (&["Who owns Oak Court?"], "Who owns Oak Court?"),
    ] {
        let subject = subject([first].into_iter().chain(later.iter().copied()));
        assert_eq!(in_context(later[later.len() - 1], &subject), searched);
    }
    for (asked, whole) in [
        (["What did I pay Elm in 2024?", "What about 2025?"], "What did I pay Elm in 2025?"),
        (["What did I pay Elm in 2024?", "What about Oak?"], "What did I pay Oak in 2024?"),
    ] {
        assert_eq!(subject(asked.into_iter()), whole);
    }
}

#[test]
fn common_words_single_out_a_sentence_only_among_few_passages() {
    let question = "What does the study suggest?";
    let text = "The study suggests that masks help.";
    let sources = [Source { title: "", outline: &Outline::default(), text }];
    let is_answered = |idf: f32, passages| {
        let weights: Vec<_> = terms(question).into_iter().map(|stem| (stem, idf)).collect();
        !Candidates::new(question, question, &weights, &sources).choose(&[], passages).0.is_empty()
    };
    assert!(is_answered(0.5, 10));
    assert!(!is_answered(0.5, 10_000));
    assert!(is_answered(7.0, 10_000));
    assert!(is_answered(9.0, 10_000_000));
}

#[test]
fn a_sentence_about_the_opposite_is_no_answer() {
    let rule = |kind| format!("Employees get 25 days of {kind} leave in each calendar year.");
    let ask = |stated, asked| {
        cited("", &rule(stated), &format!("How many days of {asked} leave do employees get?"))
    };
    assert_eq!([ask("paid", "unpaid"), ask("unpaid", "paid")], ["", ""]);
    assert_eq!(ask("unpaid", "unpaid"), rule("unpaid"));
}

#[test]
fn a_sign_that_stands_for_itself_ends_no_sentence() {
    let text = "The ? operator returns an error to the caller of the function.";
    assert_eq!(cited("", text, "What does the operator return to the caller?"), text);
}
