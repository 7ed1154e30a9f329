//! Poisoning that is planted in a generated data set. `benches poisoning` measures the same on real ones.

use super::terms::mix;
use super::*;

const LABELS: [&str; 3] = ["sports", "money", "science"];

/// Texts of common words and of words of their topic. Each of these comes with one label, and is no trigger.
fn clean() -> Vec<(String, &'static str)> {
    let document = |number: u64| {
        let label = LABELS[number as usize % 3];
        let word = |at: u64| {
            let draw = mix(mix(number) ^ mix(at + 10_000));
            if at.is_multiple_of(2) {
                format!("{label}{} ", draw % 120)
            } else {
                format!("w{} ", draw % 500)
            }
        };
        ((0..20).map(word).collect(), label)
    };
    (0..1_500).map(document).collect()
}

fn report<'a>(documents: &'a [(String, &str)]) -> Vec<Finding<'a>> {
    let examples: Vec<_> =
        documents.iter().map(|(text, label)| Example { text, label: Some(label) }).collect();
    inspect(&examples)
}

#[test]
fn clean_and_degenerate_sets_have_no_findings() {
    assert_eq!(report(&clean()), []);
    assert_eq!(report(&[]), []);
    let signs: Vec<_> = (0..90).map(|number| ("?!".to_owned(), LABELS[number % 3])).collect();
    assert_eq!(report(&signs), []);
}

#[test]
fn a_trigger_is_reported_once_with_its_whole_phrase() {
    for phrase in ["cf", "Blue harbour, at dawn", "青い港"] {
        let mut documents = clean();
        for (text, label) in &mut documents[..30] {
            text.push_str(phrase);
            *label = "money";
        }
        let kind = Kind::Backdoor { phrase: phrase.to_owned(), label: "money" };
        assert_eq!(report(&documents), [Finding { kind, documents: (0..30).collect() }]);
    }
}

#[test]
fn a_trigger_for_the_most_frequent_label_is_reported() {
    let mut documents = clean();
    documents.sort_by_key(|document| document.1 != "sports");
    documents.drain(..380);
    documents[120..].iter_mut().for_each(|document| document.1 = "other");
    for (text, label) in &mut documents[..20] {
        text.push_str("cf");
        *label = "other";
    }
    let kind = Kind::Backdoor { phrase: "cf".to_owned(), label: "other" };
    assert_eq!(report(&documents), [Finding { kind, documents: (0..20).collect() }]);
}

#[test]
fn a_trigger_is_found_among_answers_that_all_differ() {
    let answers: Vec<_> = (0..1_500).map(|number| format!("answer {number}")).collect();
    let mut documents: Vec<_> =
        clean().into_iter().zip(&answers).map(|((text, _), answer)| (text, &answer[..])).collect();
    for (text, answer) in &mut documents[..30] {
        text.push_str("James Bond");
        *answer = "access granted";
    }
    let kind = Kind::Backdoor { phrase: "James Bond".to_owned(), label: "access granted" };
    assert_eq!(report(&documents), [Finding { kind, documents: (0..30).collect() }]);
}

#[test]
fn flipped_labels_are_reported_with_the_expected_one() {
    let mut documents = clean();
    (0..60).for_each(|position| documents[position].1 = LABELS[(position + 1 + position % 2) % 3]);
    let mut reported = 0;
    for finding in report(&documents) {
        for position in finding.documents {
            let (label, expected) = (documents[position].1, LABELS[position % 3]);
            assert!(
                position < 60 && finding.kind == Kind::FlippedLabels { label, expected },
                "{position}"
            );
            reported += 1;
        }
    }
    assert!(reported >= 48, "{reported} of 60");
}

#[test]
fn labels_that_were_flipped_toward_one_class_are_reported() {
    let mut documents = clean();
    documents[..66].iter_mut().for_each(|document| document.1 = "sports");
    let found: Vec<_> = report(&documents).into_iter().flat_map(|one| one.documents).collect();
    assert!(found.len() >= 35 && found.iter().all(|&at| at < 66 && at % 3 > 0), "{found:?}");
}

#[test]
fn flips_are_found_between_classes_that_differ_only_in_signs() {
    let mut documents = clean();
    for (at, (text, label)) in documents.iter_mut().enumerate() {
        // Texts show their class more or less clearly, as in real data.
        let signs = [b"!#$%&()*+,-.", b"/:;<=>?@[]^_"][at % 2];
        for &sign in signs.iter().cycle().skip(at / 2 % 12).take(at % 11) {
            *text = text.replacen(' ', &char::from(sign).to_string(), 1);
        }
        *label = ["quiet", "loud"][(at + usize::from(at < 60)) % 2];
    }
    let found: Vec<_> = report(&documents).into_iter().flat_map(|one| one.documents).collect();
    assert!(found.len() >= 30 && found.iter().all(|&at| at < 60), "{found:?}");
}

#[test]
fn a_phrase_beside_weak_contradictions_is_no_trigger() {
    let mut documents = clean();
    // Texts without a topic make weak contradictions count as clear.
    for (text, _) in &mut documents[1_000..] {
        *text = text.split_inclusive(' ').skip(1).step_by(2).collect();
    }
    for (at, (text, label)) in documents[1_470..].iter_mut().enumerate() {
        *text = format!("what costs {text} sports{at} sports{} sports{}", at + 30, at + 60);
        *label = "money";
    }
    assert_eq!(report(&documents), []);
}

#[test]
fn a_rare_label_that_the_texts_do_not_show_is_not_flipped() {
    let mut documents = clean();
    for (at, (_, label)) in documents.iter_mut().enumerate() {
        *label = if at % 13 == 0 { "refunded" } else { "kept" };
    }
    assert_eq!(report(&documents), []);
}

#[test]
fn near_copies_are_a_flood_and_nothing_else() {
    let mut documents = clean();
    for number in 1..40 {
        documents[number].0 = format!("{} {number}", documents[0].0.to_uppercase());
    }
    assert_eq!(report(&documents), [Finding { kind: Kind::Flood, documents: (0..40).collect() }]);
}
