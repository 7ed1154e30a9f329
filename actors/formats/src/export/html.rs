//! A redline as a page that stands alone. It has no script and loads nothing.

use std::collections::HashSet;

use super::markup::escaped;
use super::redline::{Fate, Piece, Redline, Revision};

const STYLE: &str = "body{font:1rem/1.6 system-ui,sans-serif;max-width:48rem;margin:2rem auto;padding:0 1rem;\
    color:#1a1a1a;background:#fff}h1{font-size:1.5rem}h2{font-size:1.1rem}\
    .text{white-space:pre-wrap;overflow-wrap:anywhere}ins{color:#0a5424;background:#e2f6e7}\
    del{color:#8f1414;background:#fde8e8}sup a{padding:0 .2em}:target{outline:2px solid #1d4ed8}";

/// The text with `ins` and `del`, and the list of the revisions with their comments.
#[must_use]
pub fn page(title: &str, redline: &Redline) -> String {
    let title = escaped(title);
    let mut page = format!(
        "<!DOCTYPE html>\n<html><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width,initial-scale=1\">\
         <title>{title}</title><style>{STYLE}</style></head>\n\
         <body><main><h1>{title}</h1>\n<div class=\"text\" dir=\"auto\">"
    );
    let mut linked = HashSet::new();
    let mut pieces = redline.pieces.iter().peekable();
    while let Some(Piece { text, fate }) = pieces.next() {
        let text = escaped(text);
        let by = fate.revision().and_then(|index| Some((index, redline.revisions.get(index)?)));
        let Some((index, Revision { author, date, comment })) = by else {
            page += &text;
            continue;
        };
        let name = if matches!(fate, Fate::Deleted(_)) { "del" } else { "ins" };
        let [author, date] = [author, date].map(|value| escaped(value));
        page += &format!("<{name} datetime=\"{date}\" title=\"{author}, {date}\">{text}</{name}>");
        let is_last = pieces.peek().is_none_or(|next| next.fate.revision() != Some(index));
        if comment.is_some() && is_last && linked.insert(index) {
            page += &format!("<sup><a href=\"#revision-{0}\">{0}</a></sup>", index + 1);
        }
    }
    page += "</div>\n";
    if !redline.revisions.is_empty() {
        page += "<h2>Changes</h2>\n<ol>\n";
        page.extend((1..).zip(&redline.revisions).map(|(number, it)| entry(number, it)));
        page += "</ol>\n";
    }
    page + "</main></body></html>\n"
}

fn entry(number: usize, Revision { author, date, comment }: &Revision) -> String {
    let comment = comment.as_ref().map(|text| format!("<p class=\"text\">{}</p>", escaped(text)));
    format!(
        "<li id=\"revision-{number}\"><b>{}</b>, <time>{}</time>{}</li>\n",
        escaped(author),
        escaped(date),
        comment.unwrap_or_default()
    )
}
