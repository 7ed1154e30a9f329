//! Tests of splitting long documents into windows and of merging their results.

use protocol::windows::OVERLAP;
use serde_json::json;

use super::*;

fn windows(text: &str) -> Vec<Document> {
    cut(Document::new("book", text))
}

/// Where a window says that it lies.
fn range(window: &Document) -> (usize, usize) {
    let (id, Place { start, end, .. }) = place(&window.id).unwrap();
    assert_eq!(id, "book");
    (start as usize, end as usize)
}

#[test]
fn windows_overlap_and_say_where_they_lie() {
    let text = "wörter ".repeat(10_000);
    let (characters, windows) = (text.trim_end().chars().collect::<Vec<_>>(), windows(&text));
    assert_eq!(windows.len(), 4);
    for window in &windows {
        let (start, end) = range(window);
        assert_eq!(window.content, characters[start..end].iter().collect::<String>());
        assert!(end - start <= CHARACTERS_MAX && window.content.starts_with("wörter"));
    }
    let ranges: Vec<_> = windows.iter().map(range).collect();
    assert_eq!((ranges[0].0, ranges[3].1), (0, characters.len()));
    assert!(ranges.windows(2).all(|pair| pair[0].1 >= pair[1].0 + OVERLAP));
}

#[test]
fn only_a_document_that_is_too_long_is_cut() {
    let full = "ä".repeat(CHARACTERS_MAX);
    for text in [full.clone(), format!("{full}\n\n")] {
        let windows = windows(&text);
        assert_eq!((windows.len(), &*windows[0].id, &windows[0].content), (1, "book", &full));
    }
    // Without white space it is cut inside of words.
    let second = (CHARACTERS_MAX - OVERLAP - 1, CHARACTERS_MAX + 1);
    let ranges: Vec<_> = windows(&format!("{full}ä")).iter().map(range).collect();
    assert_eq!(ranges, [(0, CHARACTERS_MAX), second]);
}

#[test]
fn results_of_windows_wait_for_each_other() {
    let mut results = Results::default();
    let mut push = |id: &'static str| results.push(id, id);
    assert_eq!(push("a"), [Group::Single("a")]);
    assert_eq!(push("b#0-20000/39000"), []);
    let b = vec![(0, "b#0-20000/39000"), (19_500, "b#19500-39000/39000")];
    assert_eq!(push("b#19500-39000/39000"), [Group::Windows("b".to_owned(), b)]);
    // One in the middle is missing.
    assert_eq!(push("c#0-20000/59000"), []);
    let c = ["c#0-20000/59000", "c#39000-59000/59000"].map(Group::Single);
    assert_eq!(push("c#39000-59000/59000"), c);
    // An id of another document that looks like a window.
    assert_eq!(push("d#0-5/5"), [Group::Single("d#0-5/5")]);
    assert_eq!(push("e#0-20000/39000"), []);
    assert_eq!(results.end(), [Group::Single("e#0-20000/39000")]);
}

#[test]
fn the_worst_window_decides_and_places_are_those_of_the_document() {
    let finding = |risk: u8, cached: bool, spans: &[(u64, u64, &str)]| -> Finding {
        let reasons: Vec<_> = spans.iter().map(|(_, _, reason)| reason).collect();
        let span = |(start, end, reason): &(u64, u64, &str)| json!({"start": start, "end": end, "reason": reason});
        let spans: Vec<_> = spans.iter().map(span).collect();
        let all = json!({"doc_id": "window", "risk": risk, "quarantine": risk >= 70,
            "reasons": reasons, "spans": spans, "cached": cached, "sha256": "of the window"});
        serde_json::from_value(all).unwrap()
    };
    let first = finding(20, true, &[(5, 9, "x"), (19_990, 20_000, "y")]);
    let second = finding(90, false, &[(490, 520, "y")]);
    let whole = join("book".to_owned(), vec![(0, first), (19_500, second)]).unwrap();
    let spans = whole.spans.iter().map(|span| (span.start, span.end, &*span.reason));
    assert_eq!(spans.collect::<Vec<_>>(), [(5, 9, "x"), (19_990, 20_020, "y")]);
    assert_eq!((&*whole.doc_id, whole.risk, whole.quarantine), ("book", 90, true));
    assert_eq!((whole.reasons, whole.cached), (vec!["y".to_owned(), "x".to_owned()], false));
    assert_eq!(whole.sha256, None);
}
