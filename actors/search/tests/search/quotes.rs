//! Tests of answers by words: which parts of a text are quoted, and which evidence counts. All texts are model-written.

use crate::answers::{cited, weighed};

const KILN: &str = "# Kilnlog

Kilnlog records the firings of a pottery. The Python client needs Python 3.9 or newer.

## Layout

```
client/python/    the Python client; version.txt has its version
client/go/        the Go client, which needs no other package
```

## Sensors

To add a sensor to the kiln, plug it in and run `kilnlog pair`.

```
kilnlog sensor mute s2      # a kiln ignores this sensor until you add it again
kilnlog sensor remove s2    # takes the sensor out of the kiln
```

## Sharing

**2. Each guest** needs an invitation, valid for two days:

```
kilnlog invite --out invitation     # copy the invitation to the guest
```

## Limitations

- Nothing in the archive is compressed.
- Kilnlog runs on FreeBSD only.";

const LEASE: &str = "The landlord repairs the roof and the heating, while the tenant keeps the garden tidy and clears \
    snow from the path in winter.\n\nThe annual meeting is held in May in the large hall on the ground floor. Staff \
    have twenty days of paid leave each year, and may carry five of these days over to the next year if their manager \
    agrees in writing.";

const CHINESE: &str = "青石公寓的押金为三个月的租金，应在签订合同后七日内支付。房东负责维修屋顶和暖气。\
    租户每年可以免费使用一次搬家服务。\n\n公司的年度会议在五月举行。员工每年有二十天带薪假期。食堂在工作日的中午开放。";

const GERMAN: &str = "Die Kaution ist am 3. Mai fällig. Der Vermieter repariert das Dach und die Heizung. Hunde sind \
    in der Wohnung verboten.";

#[track_caller]
fn check(text: &str, question: &str, answer: &str) {
    assert_eq!(cited("", text, question), answer, "{question}");
}

#[test]
fn a_block_of_code_is_no_answer() {
    let version = "The Python client needs Python 3.9 or newer.";
    check(KILN, "Which Python version does the client need?", version);
    let sensor = "To add a sensor to the kiln, plug it in and run `kilnlog pair`.";
    check(KILN, "How do I add a sensor to the kiln?", sensor);
}

#[test]
fn a_passage_that_begins_inside_a_block_of_code_is_code_up_to_the_fence() {
    let code = "step --again\n".repeat(200);
    let text = format!("```\n{code}# the oven cools overnight\n```\nThe glaze dries overnight.");
    check(&text, "Does the oven cool overnight?", "");
    check(&text, "Does the glaze dry overnight?", "The glaze dries overnight.");
}

#[test]
fn the_words_of_different_rows_do_not_add_up() {
    let table = "Plan\tNote\nGold\tbilled to the account of the firm at the end of each quarter\n\
                 Basic\tincludes telephone support";
    check(table, "Does Gold include telephone support?", "");
    check(table, "Does Basic include telephone support?", "Basic\tincludes telephone support");
}

#[test]
fn a_row_is_quoted_whole() {
    let row = "| Gold | Billed yearly. Includes telephone support. |";
    check(
        &format!("| Plan | Note |\n|---|---|\n{row}"),
        "Does Gold include telephone support?",
        row,
    );
}

#[test]
fn a_thing_is_defined_by_the_sentence_below_its_heading() {
    check(KILN, "What is Kilnlog?", "Kilnlog records the firings of a pottery.");
}

#[test]
fn a_citation_ends_with_its_sentence_and_outside_of_markup() {
    let guest = "**2. Each guest** needs an invitation, valid for two days:";
    check(KILN, "How long is an invitation valid?", guest);
    for sentence in [
        "**The glaze dries overnight.**",
        "The glaze dries overnight (see p. 4. It has a chart) in the shed.",
        "Ito et al. found that the glaze dries overnight.",
        "The glaze dries overnight after `wait . now` has run.",
    ] {
        check(
            &format!("Clay is cheap. {sentence} Wood is dear."),
            "Does the glaze dry overnight?",
            sentence,
        );
    }
}

#[test]
fn an_item_of_a_numbered_list_ends_with_its_line() {
    let item = "1. The glaze dries overnight on the long shelf beside the door";
    check(
        &format!("Work in this order.\n{item}\n2. The kiln is loaded"),
        "Does the glaze dry overnight?",
        item,
    );
}

#[test]
fn a_statement_about_everything_answers_for_one_thing() {
    check(KILN, "Are files in the archive compressed?", "Nothing in the archive is compressed.");
}

#[test]
fn an_irregular_plural_matches_its_singular() {
    check("A mouse is welcome.", "Are mice welcome?", "A mouse is welcome.");
    check("A PDF is welcome.", "Are PDFs welcome?", "A PDF is welcome.");
}

#[test]
fn a_negated_question_needs_a_negated_sentence() {
    let rooms = "The attic room has a window. The cellar room has no window.";
    check(rooms, "Which room doesn't have a window?", "The cellar room has no window.");
    check("Rooms on the first floor have a balcony.", "Which rooms don't have a balcony?", "");
}

#[test]
fn a_question_for_yes_or_no_is_answered_with_or_without_a_negation() {
    check("Dogs are not allowed.", "Are dogs allowed?", "Dogs are not allowed.");
    check("Dogs are allowed.", "Aren't dogs allowed?", "Dogs are allowed.");
}

#[test]
fn a_long_question_is_refused_like_a_short_one() {
    let long = "My sister is coming to stay for a few days next year and wants to bring her large dog, which barks at \
                night and digs in the garden, so are pets allowed?";
    check(LEASE, "Are pets allowed?", "");
    check(LEASE, long, "");
}

#[test]
fn words_that_the_text_lacks_never_raise_the_confidence() {
    let mut question = "Who repairs the roof".to_owned();
    let mut before = weighed("", LEASE, &question).1;
    for word in ["shed", "barn", "stable", "porch", "tower", "chapel", "mill", "forge"] {
        question = format!("{question} or {word}");
        let confidence = weighed("", LEASE, &question).1;
        assert!(confidence < before, "{question}: {confidence} after {before}");
        before = confidence;
    }
}

#[test]
fn sentences_that_fit_equally_well_lower_the_confidence() {
    let confidence = |count| {
        let text: String =
            (0..count).map(|day| format!("The rent is due on day {day}. ")).collect();
        weighed("", &text, "When is the rent due?").1
    };
    assert!(confidence(1) > 0.8 && confidence(8) < 0.6, "{} {}", confidence(1), confidence(8));
}

#[test]
fn single_chinese_characters_are_no_evidence() {
    check(CHINESE, "火星的两颗卫星是在哪一年被天文学家发现的？", "");
    check(CHINESE, "租户可以在公寓里养狗或者其他宠物吗？", "");
}

#[test]
fn a_chinese_question_finds_its_sentence() {
    check(CHINESE, "谁负责维修屋顶？", "房东负责维修屋顶和暖气。");
}

#[test]
fn function_words_of_other_languages_are_no_evidence() {
    for (text, question) in [
        (GERMAN, "Wer ist der Trainer, und was ist das Ziel der Mannschaft in der Liga?"),
        (
            "Le loyer de la maison est dans le contrat.",
            "Quel est le nom de la reine dans le film ?",
        ),
        ("El alquiler de la casa es de 900 euros.", "¿Cuál es el nombre de la reina?"),
    ] {
        check(text, question, "");
    }
}

#[test]
fn a_german_question_finds_its_sentence_in_other_forms() {
    check(GERMAN, "Wann ist die Kaution fällig?", "Die Kaution ist am 3. Mai fällig.");
    check(GERMAN, "Ist ein Hund in den Wohnungen verboten?", "Hunde sind in der Wohnung verboten.");
}

#[test]
fn a_row_of_an_html_table_is_quoted_whole_or_not_at_all() {
    let other = "<tr><td>Spring Fair</td><td>April 2</td></tr>";
    let cut = "<tr>\n    <td>Harvest Supper</td>";
    let open = format!("{cut}\n    <td>October 9</td>");
    let question = "When is the Harvest Supper?";
    for row in [format!("{open}\n  </tr>"), open] {
        check(&format!("<table>\n  {other}{row}\n</table>"), question, &row);
    }
    check(&format!("<table>\n  {other}\n  {cut}"), question, "");
}

#[test]
fn a_quote_goes_on_after_a_line_that_was_wrapped_before_a_capital() {
    let sentence = "The glaze dries overnight on the long shelf beside the door,\n    \
                    unless a member has asked for a place in the\n    Community Drying Room.";
    check(&format!("Clay is cheap.\n\n{sentence}"), "Does the glaze dry overnight?", sentence);
}

#[test]
fn a_sentence_in_the_first_line_of_a_wrapped_paragraph_is_no_heading() {
    let wrapped =
        "The Guild is the kiln keeper. Apart from the cases in Section\n4, guests stay outside.";
    let ask = |text: &str| weighed("", &format!("Rules\n\n{text}"), "Who is the kiln keeper?");
    assert_eq!(ask(wrapped).0, "The Guild is the kiln keeper.");
    assert_eq!(ask(wrapped), ask(&wrapped.replace('\n', " ")));
}
