//! Tests of the check of a language model's claims. The texts are model-written.

use search::answer::{Source, check_claims};
use search::outline::Outline;

const DEPOSIT: &str = "The deposit for Alder Lodge is 2400 euros.";
const ALDER: &str = "The deposit for Alder Lodge is 2400 euros. Pets are not allowed, but bikes are allowed. \
    The lease ends on 31 May 2028. Notice takes three months.";
const OAK: &str = "The rent of Oak House is 700 euros a month. The caretaker is Mrs. Ash.";

/// The supporting sentences of each claim, after the number of their source.
fn support(question: &str, answer: &str, texts: &[&str]) -> Vec<String> {
    let outline = &Outline::default();
    let sources: Vec<_> = texts.iter().map(|text| Source { title: "", outline, text }).collect();
    let claims = check_claims(question, answer, &sources).into_iter().map(|claim| {
        let cited = claim.support.into_iter();
        cited.map(|by| format!("{} {}", by.source + 1, &texts[by.source][by.bytes])).collect()
    });
    claims.collect()
}

fn is_supported(claim: &str, text: &str) -> bool {
    let found = support("", claim, &[text]);
    assert_eq!(found.len(), 1, "{claim}");
    !found[0].is_empty()
}

/// Asserts for one text which claims it supports and which it does not.
#[track_caller]
fn check(text: &str, supported: &[&str], unsupported: &[&str]) {
    let missed = supported.iter().filter(|claim| !is_supported(claim, text));
    let passed = unsupported.iter().filter(|claim| is_supported(claim, text));
    let wrong: Vec<_> = missed.chain(passed).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_claim_is_found_with_any_mark_or_none() {
    for form in [
        "X.",
        "X [2].",
        "X.[2]",
        "[2] X.",
        "X[^2].",
        "X [1].",
        "X [2, 7].",
        "X [1][2].",
        "X【2】.",
        "X (Passage 2).",
        "According to passage 2, X.",
        "1. X.",
        "**X**.",
    ] {
        let answer = form.replace('X', "the deposit for Alder Lodge is 2400 euros");
        assert_eq!(support("", &answer, &[OAK, ALDER]), [format!("2 {DEPOSIT}")], "{form}");
    }
}

#[test]
fn a_mark_decides_between_equal_sources() {
    for (answer, source) in [("Pets stay.", 1), ("Pets stay [2].", 2), ("[^2] Pets stay.", 2)] {
        assert_eq!(support("", answer, &["Pets stay."; 3]), [format!("{source} Pets stay.")]);
    }
}

#[test]
fn each_sentence_of_an_answer_is_checked_alone() {
    let texts = ["Pets are welcome. The rent is 900 euros.", "The deposit is due in May."];
    let answer =
        "The rent is 900 euros [1]. The deposit is due in May.[2] The rent is 950 euros [1].";
    let wanted = ["1 The rent is 900 euros.", "2 The deposit is due in May.", ""];
    assert_eq!(support("", answer, &texts), wanted);
}

#[test]
fn a_number_matches_in_another_notation() {
    let supported = [
        "The deposit is 2,400 euros.",
        "The deposit is 2.400 euros.",
        "The deposit is €2,400.00.",
        "The deposit is 2\u{202F}400 euros.",
        "2400 euros.",
        "Notice takes 3 months.",
        "The lease ends on May 31st, 2028.",
    ];
    check(ALDER, &supported, &[]);
    check("The crate weighs 1,250kg.", &["The crate weighs 1250 kg."], &[]);
}

#[test]
fn another_number_is_unsupported() {
    let unsupported = [
        "The deposit for Alder Lodge is 24 euros.",
        "The deposit for Alder Lodge is 2,400.50 euros.",
        "The deposit for Alder Lodge is [9999] euros.",
        "The deposit for Alder Lodge is 2028 euros.",
        "The lease of Alder Lodge ends on 31 May 2400.",
        "Notice for Alder Lodge takes two months.",
    ];
    check(ALDER, &[], &unsupported);
    check(
        "The rate is 3.5 percent.",
        &[],
        &["The rate is 5.3 percent.", "The rate is 35 percent."],
    );
}

#[test]
fn a_claim_that_turns_a_negation_around_is_unsupported() {
    check(
        ALDER,
        &[
            "Pets are not allowed.",
            "No pets are allowed.",
            "No, pets aren't allowed at Alder Lodge.",
            "At Alder Lodge, pets are never allowed.",
            "Bikes are allowed.",
            "No, the deposit is 2400 euros.",
        ],
        &[
            "Pets are allowed.",
            "Yes, pets are allowed at Alder Lodge.",
            "Bikes aren’t allowed.",
            "The deposit for Alder Lodge is not 2400 euros.",
            "No deposit above 2400 euros is due for Alder Lodge.",
        ],
    );
    check("Pets, dogs included, are not allowed.", &[], &["Pets are allowed."]);
    check(
        "Rules\nNot allowed:\n- pets\n- grills",
        &["Pets are not allowed."],
        &["Pets are allowed."],
    );
    check(
        "The rent is 900 euros without heating.",
        &["The rent is 900 euros."],
        &["The rent is 900 euros with heating."],
    );
    check("Haustiere sind nicht erlaubt.", &[], &["Haustiere sind erlaubt."]);
    check("这里不允许养宠物。", &["不允许养宠物。"], &["这里允许养宠物。"]);
}

#[test]
fn a_word_in_the_place_of_another_is_unsupported() {
    // SmolLM2-360M-Instruct wrote this claim.
    check(OAK, &[], &["The deposit for Oak House is 700 euros a month."]);
    check(OAK, &[], &["The rent of Oak House is 700 euros a week."]);
    check("Pets are prohibited at Alder Lodge.", &[], &["Pets are allowed at Alder Lodge."]);
    check(
        "Elm House costs 900 euros. Oak House costs 700 euros.",
        &["Oak House costs 700 euros."],
        &["Elm House costs 700 euros.", "Birch House costs 900 euros."],
    );
}

#[test]
fn a_claim_may_have_some_words_of_its_own() {
    check(ALDER, &["The deposit amounts to 2400 euros."], &[]);
    check(ALDER, &["The lease of Alder Lodge ends on 31 May 2028."], &[]);
    check(OAK, &["Mrs. Ash is the caretaker of Oak House."], &[]);
}

#[test]
fn an_invention_with_the_words_of_the_passages_is_unsupported() {
    let answer = "The deposit for Alder Lodge is paid to Mrs. Ash.";
    assert_eq!(support("", answer, &[ALDER, OAK]), [""]);
    assert_eq!(support("", answer, &[&format!("The caretaker is Mrs. Ash. {DEPOSIT}")]), [""]);
}

#[test]
fn a_claim_that_joins_two_sentences_cites_both() {
    let answer = "The deposit is 2400 euros and the lease ends on 31 May 2028.";
    assert_eq!(
        support("", answer, &[ALDER]),
        [format!("1 {DEPOSIT}1 The lease ends on 31 May 2028.")]
    );
    assert_eq!(support("", &answer.replace("2028", "2029"), &[ALDER]), [""]);
}

#[test]
fn a_title_names_the_subject_of_a_claim() {
    let outline = &Outline::default();
    let sources = ["Elm Court", "Oak Court"].map(|title| Source {
        title,
        outline,
        text: "The rent is 900 €.",
    });
    let claims = check_claims("", "The rent of Oak Court is 900 €.", &sources);
    assert_eq!(claims[0].support[0].source, 1);
}

#[test]
fn an_echo_of_the_question_is_unsupported() {
    // SmolLM2-360M-Instruct gave the first answer.
    assert_eq!(support("Who looks after Oak House?", "Oak House", &[OAK]), [""]);
    assert_eq!(support("Who is the caretaker?", "Who is the caretaker?", &[OAK]), [""]);
}

#[test]
fn a_question_in_a_passage_supports_nothing() {
    check("Are pets allowed? Ask the owner.", &[], &["Pets are allowed."]);
}

#[test]
fn a_true_claim_about_another_name_is_unsupported() {
    let answer = "The rent is 700 euros a month.";
    assert_eq!(support("What is the rent of Birch House?", answer, &[OAK]), [""]);
    assert_ne!(support("What is the rent of Oak House?", answer, &[OAK]), [""]);
}

#[test]
fn halves_of_parallel_clauses_support_no_claim() {
    check(
        "The tenant pays for water, and the landlord pays for heating.",
        &[
            "The landlord pays for heating.",
            "The tenant pays for water.",
            "The landlord pays for heating, and the tenant pays for water.",
        ],
        &["Yes, the tenant pays for heating.", "The landlord pays for water."],
    );
    check(
        "The tenant pays for water and pays for heating.",
        &["The tenant pays for water and heating."],
        &[],
    );
}

#[test]
fn a_bare_title_answers_only_a_question_about_its_sentence() {
    let text = "The rent at Lindenhof is 950 euros. Pets are not allowed.";
    let source = Source { title: "Lindenhof", outline: &Outline::default(), text };
    let sources = [source];
    let cited = |question| check_claims(question, "Lindenhof", &sources)[0].support.len();
    assert_eq!(cited("Are pets allowed?"), 0);
    assert_eq!(cited("Where is the rent 950 euros?"), 1);
}
