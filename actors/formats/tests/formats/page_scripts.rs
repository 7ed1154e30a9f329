//! The links and the text of pages that are made for scripts.

use formats::page::{Options, of_html};
use serde_json::json;

use crate::page::PROSE;

fn links(html: &str, frames: bool) -> Vec<String> {
    let page = of_html(html, &Options { all_links: true, frames, ..Options::default() });
    page.links.into_iter().map(|(url, _)| url).collect()
}

#[test]
fn a_crawl_with_frames_finds_the_contents_inside_noscript() {
    let html = format!(
        "<nav><NOSCRIPT><iframe src=toc.html></iframe></NOSCRIPT></nav><p>{PROSE}<p>{PROSE}\
        <!-- <noscript><iframe src=old.html></iframe></noscript> --><a href=next.html>Next</a>"
    );
    assert_eq!(links(&html, false), ["next.html"]);
    assert_eq!(links(&html, true), ["next.html", "toc.html"]);
    assert_eq!(links(&format!("<meta name=robots content=noindex>{html}"), true).len(), 2);
    assert!(links(&format!("<meta name=robots content=nofollow>{html}"), true).is_empty());
}

/// The content with `P` for two times [`PROSE`], or the unread part. `TEXT` in the data stands for the same.
fn text(body: &str, kind: &str, data: impl std::fmt::Display) -> String {
    let prose = format!("{PROSE} {PROSE}");
    let html =
        format!("<div id=root>{body}</div><script type='application/{kind}'>{data}</script>");
    let page = of_html(&html.replace("TEXT", &prose), &Options::default());
    match page.unread.first() {
        Some(unread) => format!("!{}", unread.part),
        None => page.content.replace(&prose, "P").replace("\n\n", " | "),
    }
}

#[test]
fn only_a_shell_takes_its_text_from_json_ld() {
    let news = json!({"@graph": [{"headline": "Winter", "articleBody": "TEXT\na <b &amp; c"}]});
    assert_eq!(text("Loading...", "ld+json", &news), "Winter | P | a <b & c");
    assert_eq!(text("<p>TEXT</p>", "ld+json", &news), "P");
    let answer = json!({"@type": "Answer", "text": "<p>TEXT</p>"});
    let question = json!({"@type": "Question", "name": "Why?", "acceptedAnswer": answer});
    assert_eq!(text("", "ld+json", json!({"mainEntity": [question]})), "Why? | P");
    let product = json!({"@type": ["Product"], "name": "Hive", "description": "TEXT"});
    assert_eq!(text("", "ld+json", product), "Hive | P");
}

#[test]
fn a_shell_takes_its_text_from_the_data_of_a_framework() {
    let data = json!({"props": {"post": {"body_html": "<p>TEXT</p><p hidden>draft</p>"}}});
    assert_eq!(text("", "json", &data), "P");
    assert_eq!(text("", "javascript", format!("window.__INITIAL_STATE__ = {data}; go()")), "P");
}

#[test]
fn a_shell_without_prose_of_its_own_needs_scripts() {
    let teaser = json!({"@type": "WebSite", "description": "TEXT"});
    assert_eq!(text("", "ld+json", teaser), "!scripts");
    assert_eq!(text("", "json", "[".repeat(10_000)), "!scripts");
    for data in [
        json!({"cookieNotice": {"body": "TEXT"}}),
        json!({"body": "f(a.b[0], 1); ".repeat(30)}),
        json!([{"body": "One. TEXT"}, {"body": "Two. TEXT"}]),
    ] {
        assert_eq!(text("", "json", &data), "!scripts", "{data}");
    }
}
