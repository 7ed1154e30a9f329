//! The parts of a page that an extraction keeps, and its account of those that it leaves out.

use formats::extract;
use formats::page::{Options, Page, decode_declared, of_html};

use crate::page::{PROSE, article};
use crate::samples::pdf_of;

fn options() -> Options {
    Options { url: Some("https://bees.test/".to_owned()), confidence: true, ..Options::default() }
}

fn page(html: &str) -> Page {
    of_html(html, &options())
}

/// The content on one line, with `P` for [`PROSE`].
fn text(html: &str) -> String {
    page(html).content.replace(PROSE, "P").replace("\n\n", " | ")
}

fn parts(page: &Page) -> Vec<&str> {
    page.unread.iter().map(|unread| &*unread.part).collect()
}

fn urls(page: &Page) -> Vec<&str> {
    page.links.iter().map(|link| link.0.trim_start_matches("https://bees.test")).collect()
}

#[test]
fn prose_stays_although_its_class_resembles_boilerplate() {
    let warning = "<p class=related>Never refuel while running.</p>";
    assert_eq!(text(&article(warning)), "P | Never refuel while running. | P");
    let price = "<div class=share-price>Share price: 44 euros</div>";
    assert_eq!(text(&article(price)), "P | Share price: 44 euros | P");
    for boilerplate in [
        "<p class=related>Read also <a href=/wasps>our story on wasps</a>.</p>",
        "<p class=related>More stories like this one:</p>",
        "<div class=social>Share this article</div>",
        "<div class=comments><p>I liked this story a lot.</p></div>",
    ] {
        assert_eq!(text(&article(boilerplate)), "P | P", "{boilerplate}");
    }
}

#[test]
fn folded_panels_stay_with_their_questions() {
    for html in [
        "<div class=accordion><h3><button aria-expanded=false>Dogs?</button></h3><div class=collapse><p>Yes.</p></div></div>",
        "<h3 class=accordion-header><button aria-controls=a>Dogs?</button></h3><div id=a hidden><p>Yes.</p></div>",
        "<div><button>Dogs?</button><div style='display:none'>Yes.</div></div>",
        "<button role=tab aria-controls=a>Dogs?</button><div role=tabpanel id=a aria-hidden=true><p>Yes.</p></div>",
        "<details><summary>Dogs?</summary><p>Yes.</p></details>",
    ] {
        assert_eq!(text(&article(html)), "P | Dogs? | Yes. | P", "{html}");
    }
    assert_eq!(
        text(&article("<button aria-expanded=false>Share</button><p hidden>Copied</p>")),
        "P | P"
    );
}

#[test]
fn notes_of_the_article_stay() {
    for html in [
        "<aside class='admonition warning' role=note><p>Never refuel.</p></aside>",
        "<aside role=doc-footnote>Never refuel.</aside>",
        "<aside>Never refuel.</aside>",
        "<div class='callout sidebar'><a href=/a>Never</a> refuel.</div>",
    ] {
        assert_eq!(text(&article(html)), "P | Never refuel. | P", "{html}");
        assert_eq!(page(&article(html)).confidence, Some(1.0), "{html}");
    }
    let body = format!("<p>{PROSE}</p>").repeat(4);
    let html = format!(
        "<article><div class=content>{body}</div><footer class=footnotes>Not in May.</footer></article>\
        <aside class=note>We have moved.</aside>"
    );
    assert_eq!(text(&html), "P | P | P | P | Not in May.");
}

#[test]
fn a_dropped_sentence_lowers_the_confidence() {
    for name in ["aside", "div"] {
        let page = page(&article(&format!(
            "<{name} class=sidebar>Never refuel while the engine runs.</{name}>"
        )));
        assert!(!page.content.contains("refuel") && page.confidence < Some(0.95), "{page:?}");
    }
}

#[test]
fn a_streamed_part_replaces_its_fallback() {
    let html = format!(
        r#"<main><!--$?--><template id="B:0"></template><p>Loading…</p><!--/$--><p>End</p></main>
        <div hidden id="S:1"><p>{PROSE}</p><template id="P:2"></template></div>
        <div hidden id="S:2"><p>More</p></div><script>$RS("S:2","P:2");$RC("B:0","S:1")</script>"#
    );
    assert_eq!(text(&html), "P | More | End");
    let inside_itself = r#"<div hidden id="S:0">Text<template id="B:0"></template></div><script>$RC("B:0","S:0")</script>"#;
    assert_eq!(text(inside_itself), "Text");
}

#[test]
fn noscript_is_read_if_there_is_no_other_text() {
    let html = format!(
        "<div id=app></div><noscript><main><p>{PROSE}</p></main></noscript><script src=a></script>"
    );
    assert_eq!(text(&html), "P");
    assert_eq!(page(&html).unread, []);
    assert_eq!(text(&article("<noscript>Enable scripts</noscript>")), "P | P");
    assert_eq!(text("<p>10 EUR</p><noscript>Enable scripts</noscript>"), "10 EUR");
}

#[test]
fn a_page_that_needs_scripts_says_so() {
    for body in [
        "",
        "<p>Loading…</p>",
        "<p>Shop</p><div id=root></div>",
        "<noscript>Turn on scripts</noscript>",
    ] {
        let page = page(&format!("<body>{body}<script src=a.js></script>"));
        assert_eq!(parts(&page), ["scripts"], "{body}");
        assert!(page.confidence <= Some(0.5));
    }
    assert_eq!(page("<p>10 EUR</p><script src=a.js></script>").unread, []);
}

#[test]
fn an_empty_element_of_xhtml_ends_at_once() {
    let html = format!(
        r#"<?xml version="1.0"?><html xmlns="http://www.w3.org/1999/xhtml"><head><title/><script src="a.js"/></head>
        <body><textarea/><p><del/>{PROSE}</p></body></html>"#
    );
    for media_type in ["", "application/xhtml+xml"] {
        assert_eq!(extract(html.as_bytes(), media_type, &options()).unwrap().content, PROSE);
    }
}

#[test]
fn frames_are_links_and_unread() {
    let frameset =
        "<html><frameset cols='20%,80%'><frame src=/menu><frame src=/main></frameset></html>";
    for all_links in [false, true] {
        let page = of_html(frameset, &Options { all_links, ..options() });
        assert_eq!(urls(&page), ["/menu", "/main"]);
        assert_eq!(parts(&page), ["frame https://bees.test/menu", "frame https://bees.test/main"]);
    }
    let html = article("<iframe src=/prices></iframe><iframe src=/counter hidden></iframe>")
        + "<iframe src=/ad></iframe>";
    let page = page(&html);
    assert_eq!(parts(&page), ["frame https://bees.test/prices"]);
    assert_eq!(page.confidence, Some(0.9));
}

#[test]
fn links_to_pictures_come_last() {
    let photos: String =
        (0..2_500).map(|number| format!("<a href='/{number}.JPG?w=1'>photo</a>")).collect();
    let page =
        of_html(&(photos + "<a href=/about>about</a>"), &Options { all_links: true, ..options() });
    assert_eq!(urls(&page)[..2], ["/about", "/0.JPG?w=1"]);
}

#[test]
fn only_a_meta_element_declares_the_encoding() {
    let meta = "<meta charset=windows-1251>";
    for head in [
        &format!("<script src=a.js charset=utf-8></script>{meta}"),
        &format!("<!-- <meta charset=latin1> --><a title='<meta charset=latin1>'>{meta}"),
        &format!("<meta name=a content='charset=latin1'><meta charset=unknown>{meta}"),
        "<META CONTENT='text/html; charset = Windows-1251' HTTP-EQUIV=Content-Type>",
        "<?xml version='1.0' encoding='windows-1251'?>",
    ] {
        let bytes = [head.as_bytes(), b"\xe4"].concat();
        assert!(decode_declared(&bytes, "text/html").unwrap().ends_with('д'), "{head}");
        assert_eq!(decode_declared(&bytes, "text/plain"), None, "{head}");
    }
    assert_eq!(decode_declared(b"<p>charset=latin1 \xe4", "text/html; not-charset=latin1"), None);
    assert_eq!(
        decode_declared("\u{feff}д".as_bytes(), "text/html; charset=\"latin1\"").unwrap(),
        "д"
    );
    assert!(decode_declared(b"<meta charset=utf-16>\xff\xd0\xb4", "").unwrap().ends_with('д'));
    assert!(
        decode_declared(b"<meta charset=iso-2022-jp>\x1b$B9A\x1b(B", "").unwrap().ends_with('港')
    );
}

#[test]
fn bytes_that_cannot_be_decoded_are_unread_and_lower_the_confidence() {
    let page = extract(b"<p>Gr\xfc\xdfe aus K\xf6ln heute", "text/html; charset=utf-8", &options())
        .unwrap();
    assert_eq!(page.unread[0].reason, "3 of its characters could not be decoded");
    assert_eq!(page.confidence, Some(0.45));
}

#[test]
fn blocks_beyond_the_limit_are_unread() {
    let page = of_html(&article("<p>a</p>"), &Options { blocks_max: Some(1), ..options() });
    assert_eq!(parts(&page), ["blocks 2 to 3"]);
}

#[test]
fn an_extracted_file_reports_its_unread_parts() {
    let picture = b"q 600 0 0 800 0 0 cm BI /W 1 /H 1 /BPC 8 /CS /G ID x EI Q BT /F 12 Tf 50 700 Td (One) Tj ET";
    let page = extract(&pdf_of(picture, "", 1, ""), "application/pdf", &options()).unwrap();
    assert_eq!(page.content, "One");
    assert_eq!(page.unread.len(), 1);
    assert_eq!(page.confidence, Some(0.9));
}

#[test]
fn tables_keep_their_links_and_the_sentence_before_them() {
    let rows = |row: &str| {
        (1..=12).map(|number| row.replace('#', &number.to_string())).collect::<String>()
    };
    let fields = rows(
        "<tr><td><p><code>field_#</code><p>The number of the berth, as the office has entered it, or nothing if the boat lies at anchor",
    );
    let manual = format!(
        "<title>Berths</title><div><div><h2>Berths</h2></div><p>This list has only the berths that you may rent.</p><div><div><table>{fields}</table></div></div></div>"
    );
    let links = rows("<tr><td><a href=/b/#>Berth #</a><td><a href=/q/#>Quay #</a><td>#0");
    let list = article(&format!(
        "<h2>Berths</h2><div><table><tr><th>Berth<th>Quay<th>Fee{links}</table></div>"
    ));
    for (page, wanted) in [(manual, "that you may rent"), (list, "Berth 7")] {
        let content = of_html(&page, &Options::default()).content;
        assert!(content.contains(wanted), "{content}");
    }
}

#[test]
fn a_reference_page_keeps_its_short_sections() {
    let long = format!("<p>{PROSE}</p>").repeat(12);
    let html = format!(
        "<div><div class=section><h2 id=a>Winter</h2>{long}</div>\
        <div class=option-section><h2 id=b>Feed</h2><p>Sets the sugar for each hive.</p></div></div>"
    );
    assert!(text(&html).ends_with("P | Feed | Sets the sugar for each hive."), "{}", text(&html));
}

#[test]
fn a_main_of_links_is_preferred_to_a_help_text_beside_it() {
    let help = "<p>Press left or right to move between the chapters</p>".repeat(3);
    let links = "<li><a href=a>Keeping bees through the winter</a>".repeat(12);
    let found =
        text(&format!("<div><div>{help}</div></div><div><main><ul>{links}</ul></main></div>"));
    assert!(found.contains("Keeping bees"), "{found}");
}

#[test]
fn a_crawl_learns_that_a_page_only_redirects() {
    let of_delay = |delay| {
        of_html(
            &format!("<meta http-equiv=refresh content='{delay}; url=b'><p>Moved."),
            &Options { all_links: true, ..options() },
        )
    };
    assert_eq!(parts(&of_delay(0)), ["redirect"]);
    assert!(parts(&of_delay(600)).is_empty());
}
