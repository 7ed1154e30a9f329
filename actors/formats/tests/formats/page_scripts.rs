//! The links and the text of pages that are made for scripts.

use formats::page::{Options, of_html};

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
