//! The rules of markup, without a cluster.

use protocol::documents::markup::{Round, Signature, Source};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use structure::ranges::Edits;

use super::*;

const TEXT: &str =
    "1. The buyer pays in 30 days.\n2. The seller is liable.\n3. Irish law applies.\n";

fn editor() -> Participant {
    Participant { by: Signature::default(), may_edit: true }
}

/// A change of the other side that replaces `old`, which stands before `next`.
fn change(old: &str, next: &str, replacement: &str) -> Suggestion {
    let start = TEXT.find(&format!("{old}{next}")).unwrap();
    let part = Part {
        anchor: Anchor::at(TEXT, start..start + old.len()),
        replacement: replacement.into(),
    };
    Suggestion { parts: vec![part], source: Some(Source::default()), ..Suggestion::default() }
}

fn comment(texts: &[&str]) -> Comment {
    Comment {
        anchor: change("30 days", "", "").parts.remove(0).anchor,
        awaited: Some("10 days".into()),
        messages: texts
            .iter()
            .map(|&text| Message { text: text.into(), ..Message::default() })
            .collect(),
        ..Comment::default()
    }
}

fn round(markup: &mut Markup, suggestions: Vec<Suggestion>, comments: Vec<Comment>) -> Vec<u32> {
    let theirs = Markup { suggestions, comments, rounds: vec![Round::default()], last_id: 0 };
    receive(markup, TEXT, theirs, TEXT, &Signature::default())
}

fn accepted(
    markup: &mut Markup,
    text: &str,
    ids: &[u32],
    counted: Option<&str>,
) -> Result<String, Misfit> {
    let verdicts = ids.iter().map(|&id| (id, Verdict::Accept)).collect();
    let ids = decide(markup, &verdicts, &editor())?.accepted;
    let Accepted { text: new, undo } = accept(markup, text, &ids, 2, counted)?;
    let undo = Vec::from_iter(undo.into_iter().map(|it| it.splice));
    assert_eq!(edit::apply(&new, &undo).as_deref(), Some(text));
    Ok(new)
}

fn numbered(text: &str) -> String {
    (1..).zip(text.lines()).map(|(number, line)| format!("{number}{}\n", &line[1..])).collect()
}

#[test]
fn a_round_gives_their_text_in_any_order_of_decisions() {
    let mut random = StdRng::seed_from_u64(1);
    for _ in 0..200 {
        let mut markup = Markup::default();
        let changes = vec![
            change("30", "", "10"),
            change("", "2.", "2. Tax is extra.\n"),
            change("", "2.", "3. Küchen cost more.\n"),
            change("2. The seller is liable.\n", "", ""),
            change("Irish", "", "Maltese"),
        ];
        let mut ids = round(&mut markup, changes, Vec::new());
        ids.extend(ids.clone());
        ids.shuffle(&mut random);
        let mut text = TEXT.to_owned();
        for some in ids.chunks(random.random_range(1..4)) {
            let counted = numbered(&accepted(&mut markup.clone(), &text, some, None).unwrap());
            text = accepted(&mut markup, &text, some, Some(&counted)).unwrap();
            assert_eq!(text, counted);
        }
        assert_eq!(
            text,
            "1. The buyer pays in 10 days.\n2. Tax is extra.\n3. Küchen cost more.\n4. Maltese law applies.\n"
        );
    }
}

#[test]
fn an_insertion_is_outdated_when_its_sentence_goes_or_gets_the_word() {
    for new in [TEXT.replace("2. The seller is liable.\n", ""), TEXT.replace("is l", "is not l")] {
        let mut markup = Markup::default();
        round(
            &mut markup,
            vec![change("", "liable", "not "), change("Irish", "", "Maltese")],
            Vec::new(),
        );
        follow(&mut markup, &Edits::between(TEXT, &new), &new);
        assert!(matches!(accepted(&mut markup, &new, &[1], None), Err(Misfit::Suggestion(1, _))));
        assert_eq!(accepted(&mut markup, &new, &[2], None), Ok(new.replace("Irish", "Maltese")));
    }
}

#[test]
fn of_two_suggestions_for_the_same_words_only_one_applies() {
    let mut markup = Markup::default();
    round(&mut markup, vec![change("30", "", "10")], Vec::new());
    round(&mut markup, vec![change("30 days", "", "a week")], Vec::new());
    assert!(accepted(&mut markup.clone(), TEXT, &[1, 2], None).is_err());
    let text = accepted(&mut markup, TEXT, &[1], None).unwrap();
    assert!(accepted(&mut markup, &text, &[2], None).is_err());
}

#[test]
fn a_file_that_comes_back_adds_only_its_news_and_a_comment_finds_its_words() {
    let mut markup = Markup::default();
    assert_eq!(
        round(&mut markup, vec![change("30 days", "", "10 days")], vec![comment(&["Why?"])]),
        [1, 2]
    );
    assert_eq!(
        round(&mut markup, vec![change("30", "", "10")], vec![comment(&["Why?", "Why?"])]),
        [3]
    );
    let text = accepted(&mut markup, TEXT, &[1], None).unwrap();
    assert_eq!(markup.comments[0].anchor, Anchor::at(&text, 21..28));
}

#[test]
fn replies_that_come_back_as_comments_are_not_added_again() {
    let mut markup = Markup::default();
    round(&mut markup, Vec::new(), vec![comment(&["Why?", "Agreed"])]);
    let flat = || ["Agreed", "Why?", "Agreed"].map(|text| comment(&[text])).into();
    assert_eq!(round(&mut markup, Vec::new(), flat()), [3]);
    assert!(round(&mut markup, Vec::new(), flat()).is_empty());
}

#[test]
fn a_round_names_the_suggestions_that_they_have_declined_and_accepted() {
    let mut markup = Markup::default();
    let mut sent =
        vec![change("30", "", "10"), change("seller", "", "maker"), change("Irish", "", "Maltese")];
    round(&mut markup, sent.clone(), Vec::new());
    sent.pop();
    sent[0].source = Some(Source { is_untracked: true, ..Source::default() });
    assert!(round(&mut markup, sent, Vec::new()).is_empty());
    let [missing, agreed] = &markup.rounds[1].notes[..] else { panic!("{markup:?}") };
    assert!(missing.starts_with("their file lacks") && missing.ends_with(": 3"), "{missing}");
    assert_eq!(agreed, "they have accepted these suggestions: 1");
}

#[test]
fn a_reply_to_an_internal_reply_is_internal() {
    let mut markup = Markup::default();
    round(&mut markup, Vec::new(), vec![comment(&["Why?"])]);
    let replies = [(1, true), (2, false), (1, false)]
        .map(|(to, is_internal)| NewMark::Reply(to, Message { is_internal, ..Message::default() }));
    add(&mut markup, TEXT, replies.into(), Unit::Char, &editor()).unwrap();
    assert_eq!(
        Vec::from_iter(markup.messages().map(|it| it.is_internal)),
        [false, true, true, false]
    );
}
