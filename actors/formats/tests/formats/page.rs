//! Extraction of web pages.

use formats::page::{Options, count_tokens, decode_declared, forbids_links, of_html, of_text};

pub(crate) const PROSE: &str = "Bees keep the brood warm through the winter, and they do so by shivering, which burns the honey \
    that the colony has gathered in the summer, so a keeper leaves them enough of it to last until the spring.";

pub(crate) fn article(inner: &str) -> String {
    format!(
        "<!doctype html><HTML LANG=en-GB><title>How bees get through a winter</title>\
        <meta name=author content='A. Keeper'><script>let a = '<p>script</p>'</SCRIPT><!-- <p>comment -->\
        <script type='application/ld+json'>{{\"@context\": \"https://schema.org\", \"@type\": \"Article\", \
        \"datePublished\": \"2026-01-02\"}}</script>\
        <nav><a href=/home>Home</a><a rel=nofollow href=/login>Login</a></nav>\
        <article><p data-x='a > b'>{PROSE}</p>{inner}<p>{PROSE}</p></article><footer>Imprint</footer>"
    )
}

#[test]
fn each_kind_of_block_becomes_markdown_and_plain_text() {
    for (html, markdown, text) in [
        ("<h3 id=related>Stores</h3>", "### Stores", "Stores"),
        ("<p>a <b>b</b>\n c<br>d <code>e<i>f</i></code></p>", "a b c\nd `ef`", "a b c\nd ef"),
        ("<p># &lt;b> [a](b) 1 < 2</p>", r"\# \<b> [a]\(b) 1 \< 2", "# <b> [a](b) 1 < 2"),
        ("<ol start=9><li>a<ul><li>b</ul><li>c</ol>", "9. a\n   - b\n10. c", "a\nb\nc"),
        ("<pre><span class=comment># a</span></pre>", "```\n# a\n```", "# a"),
        (
            "<table><thead><tr><th rowspan=9>a<th>b<tbody><tr><td rowspan=2>r<td>s<tr><td>t<tr><td>u<td>v</table>",
            "| a | b |\n| --- | --- |\n| r | s |\n|  | t |\n| u | v |",
            "a\tb\nr\ts\n\tt\nu\tv",
        ),
        (
            "<p>10<sup>6</sup> 1<sup>st</sup> a<sup><a href=/n>1</a></sup> b<a href=/n><sup>2</sup></a></p>",
            "10^6 1st a[1] b[2]",
            "10^6 1st a[1] b[2]",
        ),
        ("<blockquote>a<br>b</blockquote>", "> a\n> b", "a\nb"),
        (
            "<pre><code class=language-sh>a\n  ```</code></pre>",
            "````sh\na\n  ```\n````",
            "a\n  ```",
        ),
        (
            "<table><tr><th colspan=2>a<tr><td>b|c<td>d</table>",
            "| a |  |\n| --- | --- |\n| b\\|c | d |",
            "a\t\nb|c\td",
        ),
    ] {
        for (markdown, wanted) in [(true, markdown), (false, text)] {
            let page = of_html(&article(html), &Options { markdown, ..Options::default() });
            assert_eq!(page.content.replace(PROSE, "P"), format!("P\n\n{wanted}\n\nP"));
        }
    }
}

#[test]
fn a_page_has_its_metadata_and_links() {
    let html = article(
        "<p>See <a href='b#x'>this</a>, <a href=b>that</a> or <a href=mailto:a>ask</a>.</p>",
    );
    let url = Some("https://bees.test/a/".to_owned());
    let options = Options { url, confidence: true, ..Options::default() };
    let page = of_html(&html, &options);
    assert_eq!(
        [page.title, page.byline, page.language, page.published_at].map(Option::unwrap),
        ["How bees get through a winter", "A. Keeper", "en-GB", "2026-01-02"]
    );
    assert_eq!(page.links, [("https://bees.test/a/b".to_owned(), "this".to_owned())]);
    assert_eq!((page.confidence, of_html("", &options).confidence), (Some(1.0), Some(0.0)));
    assert_eq!(of_text(PROSE, &options).language.unwrap(), "en");
    let crawl = Options { all_links: true, ..options };
    let texts: Vec<_> = of_html(&html, &crawl).links.into_iter().map(|link| link.1).collect();
    assert_eq!(texts, ["Home", "this"]);
    assert_eq!(of_html(&(html + "<meta name=ROBOTS content=NOFOLLOW>"), &crawl).links, []);
}

#[test]
fn an_exponent_keeps_the_confidence() {
    let options = Options { confidence: true, ..Options::default() };
    assert_eq!(of_html(&article("<p>10<sup>6</sup> bees</p>"), &options).confidence, Some(1.0));
}

#[test]
fn a_short_page_has_only_its_main_element() {
    let page =
        of_html("<div>We use cookies</div><main><h1>Price</h1>10 EUR</main>", &Options::default());
    assert_eq!((page.title.as_deref(), &*page.content), (Some("Price"), "Price\n\n10 EUR"));
}

#[test]
fn the_media_type_overrides_the_encoding_in_the_head() {
    let page = b"<meta charset='windows-1251'>\xe4";
    assert!(decode_declared(page, "text/html").unwrap().ends_with('д'));
    assert!(decode_declared(page, "text/html; Charset=latin1").unwrap().ends_with('ä'));
}

#[test]
fn deeply_nested_pages_keep_their_text() {
    for tags in ["<div>", "<ul><li>", "<span>", "<b>", "<a><i>", "<table><tr><td>"] {
        let page = of_html(&(tags.repeat(20_000) + PROSE), &Options::default());
        assert!(page.content.contains(PROSE), "{tags}");
    }
}

/// Every text of four of the parts.
fn combinations(parts: &str) -> impl Iterator<Item = String> {
    let parts: Vec<&str> = parts.split('|').collect();
    let count = parts.len();
    (0..count.pow(4)).map(move |n| (0..4).map(|at| parts[n / count.pow(at) % count]).collect())
}

#[test]
fn broken_markup_causes_no_panic() {
    for html in combinations("<|<a |/|=|'|ä|>|<!--|<title>") {
        let page = of_html(&format!("<p>start {html}"), &Options::default());
        assert!(page.content.starts_with("start"), "{html}");
    }
}

#[test]
fn token_counts_equal_those_of_tiktoken() {
    for text in
        combinations("the|S|ll|'|12|٣| |  |\t|\n|\r|\u{b}|\u{a0}|\0|\">|ä|—|internationalized")
    {
        let wanted = tiktoken_rs::cl100k_base_singleton().encode_ordinary(&text).len();
        assert_eq!(count_tokens(&text), wanted as u64, "{text:?}");
    }
}

#[test]
fn token_counts_are_exact_for_words_of_any_length_before_any_character() {
    for length in 0..70 {
        let word: String = "AZazInternational".chars().cycle().take(length).collect();
        for next in '\0'..='ÿ' {
            let text = format!("{word}{next}{word}");
            let wanted = tiktoken_rs::cl100k_base_singleton().encode_ordinary(&text).len();
            assert_eq!(count_tokens(&text), wanted as u64, "{text:?}");
        }
    }
}

#[test]
fn a_compressed_page_is_unpacked_up_to_a_limit() {
    let read = |html: &str, media_type: &str| {
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        std::io::Write::write_all(&mut gzip, html.as_bytes()).unwrap();
        formats::extract(&gzip.finish().unwrap(), media_type, &Options::default())
    };
    for media_type in ["text/html", "application/xhtml+xml", "application/json", ""] {
        assert!(read(&article(""), media_type).unwrap().content.contains(PROSE), "{media_type}");
    }
    assert!(read(&article(""), "application/gzip").is_err());
    assert!(
        read(&" ".repeat(17 << 20), "text/html").unwrap_err().to_string().contains("too large")
    );
}

#[test]
fn directives_for_all_robots_forbid_links() {
    let crawl = Options { all_links: true, ..Options::default() };
    for (directives, forbids) in [
        ("None", true),
        ("max-snippet: 5, nofollow", true),
        ("otherbot: noindex, skep: none", true),
        ("noindex, max-image-preview:none", false),
        ("otherbot: noindex, none", false),
    ] {
        assert_eq!(forbids_links(directives), forbids, "{directives}");
        let html = format!("<meta name=robots content='{directives}'><a href=/a>link</a>");
        assert_eq!(of_html(&html, &crawl).links.is_empty(), forbids, "{directives}");
    }
}

#[test]
fn the_target_of_a_refresh_is_a_link_of_a_crawl() {
    let crawl = Options { all_links: true, ..Options::default() };
    for (content, wanted) in
        [("0; URL='/a?b=c'", Some("/a?b=c")), ("0,/a?b=c", Some("/a?b=c")), ("30", None)]
    {
        let page = of_html(&format!(r#"<meta http-equiv=Refresh content="{content}">"#), &crawl);
        assert_eq!(page.links.first().map(|link| link.0.as_str()), wanted, "{content}");
    }
}
