//! The numbers of lists, the state of controls and the pictures of a page.

use formats::page::{Options, of_html};

use crate::page::{PROSE, article};
use crate::page_notation::{check, read};

#[test]
fn items_have_the_numbers_that_a_browser_shows() {
    let cases = [
        ("<ol start=5><li>a<li value=9>b<li><p>c</ol>", "5. a\n9. b\n10. c"),
        ("<ol reversed><li>a<li>b</ol>", "2. a\n1. b"),
        ("<ol type=A start=26><li>a<li>b<li type=i>c</ol>", "Z. a\nAA. b\nxxviii. c"),
        ("<ol start=-1><li>a<li>b</ol>", "-1. a\n0. b"),
    ];
    let markdown = Options { markdown: true, ..Options::default() };
    for (html, wanted) in cases {
        assert_eq!(read(html, false).text, wanted);
        assert_eq!(of_html(&article(html), &markdown).content.replace(PROSE, "").trim(), wanted);
    }
    assert!(read("<ol><li>one<li>sentence</ol>", true).text.contains("one\nsentence"));
}

#[test]
fn controls_show_their_state() {
    let select = "<p>Size: <select><option>Small<option selected>Medium</select></p>";
    check(&[
        (
            "<p><input type=checkbox checked> Insured <input type=checkbox> Pets</p>",
            "☑ Insured ☐ Pets",
        ),
        ("<p><input type=checkbox hidden>Menu</p>", "Menu"),
        (select, "Size: Medium"),
    ]);
    assert!(read(select, true).text.contains("Small"));
}

#[test]
fn only_the_plain_reader_counts_linked_pictures() {
    let html = "<p>a<img src=a.png><img src=a.png><img src=b.png><img src=cid:c></p>";
    let unread = read(html, false).unread;
    assert_eq!(unread.iter().map(|left| &*left.part).collect::<Vec<_>>(), ["2 pictures"]);
    assert_eq!(of_html(&article(html), &Options::default()).unread, []);
}
