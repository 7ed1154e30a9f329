//! Tests of the choice of an answer from the scores of a reranker and a reader.

use search::answer::reading::{Judge, Proposal, Reading, is_english, labelled};
use search::answer::{Source, terms};
use search::outline::Cursor;

const LEASE: &str = "Elm House has a garden. The tenant of Elm House pays 900 euros each month.";
const RENT: &str = "How much does the tenant of Elm House pay?";

/// The cited sentences if a reader marks `span` in a text with this margin.
fn cited(text: &str, question: &str, span: &str, score: f32) -> Vec<String> {
    let mut cursor = Cursor::new(text);
    let sources = [Source { title: "", outline: cursor.at(0), text }];
    let weights: Vec<_> = terms(question).into_iter().map(|stem| (stem, 1.0)).collect();
    let start = text.find(span).unwrap();
    let proposal = Proposal { source: 0, bytes: start..start + span.len(), relevance: 6.0, score };
    let (chosen, _) =
        Reading::new(question, question, &weights, &sources).choose(Judge::Reader, &[proposal]);
    chosen.into_iter().map(|sentence| text[sentence.bytes].to_owned()).collect()
}

#[test]
fn an_answer_is_the_whole_sentence_around_the_span_of_the_reader() {
    let wanted = ["The tenant of Elm House pays 900 euros each month."];
    assert_eq!(cited(LEASE, RENT, "900 euros", 8.0), wanted);
}

#[test]
fn a_reader_that_finds_no_answer_outweighs_the_words() {
    assert_eq!(cited(LEASE, RENT, "900 euros", -12.0), [""; 0]);
}

#[test]
fn the_words_overrule_a_hesitant_reader_if_the_name_is_another() {
    assert_eq!(cited(LEASE, RENT, "900 euros", 1.0).len(), 1);
    let question = "How much does the tenant of Oak Court pay?";
    assert_eq!(cited(LEASE, question, "900 euros", 1.0), [""; 0]);
}

#[test]
fn a_span_in_a_block_of_code_is_no_answer() {
    let text = "```\nThe tenant of Elm House pays 900 euros\n```";
    assert_eq!(cited(text, RENT, "900 euros", 12.0), [""; 0]);
}

#[test]
fn a_model_reads_the_title_and_the_headings_before_a_text() {
    let whole = "# Lease\n\n## Rent\n\n900 euros.";
    let mut cursor = Cursor::new(whole);
    let outline = cursor.at(whole.find('9').unwrap());
    let source = Source { title: "Elm House", outline, text: "900 euros." };
    assert_eq!(labelled(&source, source.text), "Elm House: Lease: Rent: 900 euros.");
}

#[test]
fn only_english_texts_are_english() {
    for (text, wanted) in [
        ("When is the deposit due?", true),
        ("Who is the mayor of São Paulo?", true),
        ("Wann ist die Kaution fällig?", false),
        ("押金什么时候到期？", false),
        ("Когда нужно внести залог for it?", false),
    ] {
        assert_eq!(is_english(text), wanted, "{text}");
    }
}
