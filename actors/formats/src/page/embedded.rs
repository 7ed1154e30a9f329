//! Finds the text of a page in the JSON of its scripts: JSON-LD, or the data of a framework.
//!
//! Such data also has teasers and the messages of the interface. Only fields that name a body count, because a wrong
//! text would hide that the page needs scripts.

use serde_json::Value;

use super::prepare::ARTICLE_CHARS_MIN;
use super::trim::{RawElement, raw_elements};
use crate::html::elements::is_among;

/// Types of schema.org whose description is the content of their page. For other types it is a teaser.
const DESCRIBED: &str = "Course Event JobPosting Product ProductGroup";
/// Fields of JSON-LD that lead to the content.
const PARTS: [&str; 4] = ["@graph", "mainEntity", "acceptedAnswer", "suggestedAnswer"];
/// Variables to which frameworks assign their data.
const STATES: [&str; 3] = ["__INITIAL_STATE__", "__PRELOADED_STATE__", "__APOLLO_STATE__"];
/// Fields of such data that have a body, in lower case and without underscores.
const BODIES: &str = "articlebody body bodyhtml content contenthtml html markdown";
/// Parts of the names of fields whose texts belong to the whole site or to other pages.
const FOREIGN: &str =
    "banner comment consent cookie footer i18n locale messages modal related translation";
/// Least share of letters and spaces in prose. Code and identifiers have less.
const LETTERS_PERCENT_MIN: usize = 85;

/// The text in the data of a page, as HTML.
pub(super) fn html_of(page: &str) -> Option<String> {
    let mut linked = String::new();
    let mut bodies = Vec::new();
    for script in raw_elements(page).filter(|element| element.is("script")) {
        let Some(data) = data_of(&script) else { continue };
        if script.attributes.contains("ld+json") {
            write_linked(&data, &mut linked);
        } else {
            find_bodies(&data, &mut bodies);
        }
    }
    bodies.dedup();
    if linked.chars().count() >= ARTICLE_CHARS_MIN {
        return Some(linked);
    }
    // Only the scripts know which of several bodies the page shows.
    bodies.pop().filter(|_| bodies.is_empty())
}

pub(super) fn is_prose(text: &str) -> bool {
    let length = text.chars().count();
    let letters = text.chars().filter(|sign| sign.is_alphabetic() || sign.is_whitespace()).count();
    length >= ARTICLE_CHARS_MIN
        && letters * 100 >= length * LETTERS_PERCENT_MIN
        && text.contains(['.', '!', '?', '。', '।'])
        && (text.contains(' ') || !text.is_ascii())
}

/// The parser refuses JSON deeper than 128 levels, which bounds the recursion over it.
fn data_of(script: &RawElement<'_>) -> Option<Value> {
    let json = if script.attributes.contains("json") {
        script.text
    } else {
        let (_, assignment) = STATES.iter().find_map(|name| script.text.split_once(*name))?;
        assignment.trim_start().strip_prefix('=')?
    };
    serde_json::Deserializer::from_str(json).into_iter::<Value>().next()?.ok()
}

fn write_linked(item: &Value, html: &mut String) {
    if let Some(items) = item.as_array() {
        return items.iter().for_each(|item| write_linked(item, html));
    }
    let kind = item["@type"].as_str().or_else(|| item["@type"][0].as_str()).unwrap_or("Thing");
    let field = match kind {
        "Question" | "Answer" | "DiscussionForumPosting" => "text",
        kind if is_among(DESCRIBED, kind) => "description",
        _ => "articleBody",
    };
    let body = item[field].as_str();
    let title = item["headline"].as_str().or_else(|| item["name"].as_str());
    if let Some(title) = title.filter(|_| body.is_some() || kind == "Question") {
        html.extend(["<h2>", &title.replace('<', "&lt;"), "</h2>"]);
    }
    html.extend(body.map(markup));
    for part in PARTS.iter().filter_map(|name| item.get(*name)) {
        write_linked(part, html);
    }
}

fn find_bodies(data: &Value, bodies: &mut Vec<String>) {
    for item in data.as_array().into_iter().flatten() {
        find_bodies(item, bodies);
    }
    for (name, value) in data.as_object().into_iter().flatten() {
        let name = name.to_ascii_lowercase().replace('_', "");
        if let Some(text) = value.as_str() {
            if is_among(BODIES, &name) && text.chars().count() >= ARTICLE_CHARS_MIN {
                bodies.push(markup(text));
            }
        } else if !FOREIGN.split(' ').any(|part| name.contains(part)) {
            find_bodies(value, bodies);
        }
    }
}

/// A field has HTML or plain text. Sites write entities into both, so ampersands stay.
fn markup(text: &str) -> String {
    if ["</", "<p>", "<br"].iter().any(|tag| text.contains(*tag)) {
        return format!("<div>{text}</div>");
    }
    format!("<p>{}</p>", text.replace('<', "&lt;").replace('\n', "</p><p>"))
}
