//! The text of shapes and tables in `DrawingML`, which slides, diagrams and charts are written in.

use structure::Kind;

use super::{Objects, chosen, math};
use crate::flow::{self, Flow, Position};
use crate::lines::Lines;
use crate::numerals::{self, Counters, LEVELS};
use crate::slides::{self, Frame};
use crate::symbols::Symbols;
use crate::xml::Element;

/// Notations of numbered paragraphs: the beginning of the name in a drawing, and the name in Word.
const NOTATIONS: [(&str, &str); 5] = [
    ("alphaLc", "lowerLetter"),
    ("alphaUc", "upperLetter"),
    ("romanLc", "lowerRoman"),
    ("romanUc", "upperRoman"),
    ("circleNum", "decimalEnclosedCircle"),
];

/// A line for each paragraph and table row of the visible shapes below an element.
pub(crate) fn lines(parent: Element<'_>, objects: &mut Objects) -> Lines {
    let mut lines = Lines::default();
    push_shapes(parent, objects, &mut lines);
    lines
}

fn push_shapes(parent: Element<'_>, objects: &mut Objects, lines: &mut Lines) {
    let mut counters = Counters::default();
    let mut shown: Vec<_> = parent.children().filter(|element| !is_hidden(*element)).collect();
    if matches!(parent.name(), "spTree" | "grpSp") {
        shown = slides::in_reading_order(shown, frame);
    }
    for element in shown {
        match element.name() {
            "p" => push_paragraph(element, &mut counters, lines),
            "tr" => {
                let cells = element.children().filter(|cell| cell.name() == "tc");
                let cells: Vec<_> = cells.map(|cell| self::lines(cell, objects)).collect();
                flow::push_row(&cells, lines);
            }
            "sp" if matches!(frame(element), Frame::Title) => {
                lines.append(self::lines(element, objects).with_kind(Kind::Heading(2)));
            }
            "AlternateContent" => {
                chosen(element).into_iter().for_each(|branch| push_shapes(branch, objects, lines))
            }
            _ => {
                objects.place(element, lines);
                push_shapes(element, objects, lines);
            }
        }
    }
}

fn frame(shape: Element<'_>) -> Frame {
    let placeholder = shape.children().next().and_then(|first| first.child("nvPr")?.child("ph"));
    let area = || {
        let transform =
            shape.child("xfrm").or_else(|| shape.children().find_map(|it| it.child("xfrm")))?;
        let [offset, extent] = [transform.child("off")?, transform.child("ext")?];
        Some(Frame::at([
            offset.number("x")?,
            offset.number("y")?,
            extent.number("cx")?,
            extent.number("cy")?,
        ]))
    };
    match placeholder.and_then(|found| found.attribute("type")).as_deref() {
        Some("title" | "ctrTitle") => Frame::Title,
        Some("dt" | "ftr" | "sldNum") => Frame::Footer,
        Some(_) | None => area().unwrap_or(Frame::Unknown),
    }
}

fn is_hidden(shape: Element<'_>) -> bool {
    let properties = shape.children().next().and_then(|first| first.child("cNvPr"));
    properties.is_some_and(|found| found.has("hidden", "1") || found.has("hidden", "true"))
}

fn push_paragraph(paragraph: Element<'_>, counters: &mut Counters, lines: &mut Lines) {
    let mut flow = Flow::default();
    push_runs(paragraph, &mut flow);
    if !flow.is_blank() && flow.end(&label(paragraph.child("pPr"), counters), lines).is_some() {
        // The marks of struck text can split a sentence, so the scan also gets the paragraph from the tree.
        paragraph.put_back();
    }
}

fn push_runs(parent: Element<'_>, flow: &mut Flow) {
    for element in parent.children() {
        match element.name() {
            "t" => {
                let properties = parent.child("rPr");
                let offset = properties.and_then(|found| found.attribute("baseline"));
                let offset = offset.and_then(|offset| offset.trim_end_matches('%').parse().ok());
                let font = properties.and_then(|found| found.child("sym")?.attribute("typeface"));
                let text = match font.and_then(|font| Symbols::of_font(&font)) {
                    Some(symbols) => symbols.decode_private(&element.take()),
                    None => element.take(),
                };
                let strike = properties.and_then(|found| found.attribute("strike"));
                let is_struck = strike.is_some_and(|kind| kind != "noStrike");
                flow.push_at(Position::of_offset(offset.unwrap_or(0.0)), is_struck, &text);
            }
            "br" => flow.push("\n"),
            "oMath" => flow.push(&math::linear(element)),
            "AlternateContent" => {
                chosen(element).into_iter().for_each(|branch| push_runs(branch, flow))
            }
            _ => push_runs(element, flow),
        }
    }
}

/// The number of a paragraph. Any paragraph ends the lists below its level, and one without a number also its own.
fn label(properties: Option<Element<'_>>, counters: &mut Counters) -> String {
    let level = properties.and_then(|found| found.number("lvl")).unwrap_or(0).min(LEVELS - 1);
    let numbering = properties.and_then(|found| found.child("buAutoNum"));
    let last = counters.0[level];
    counters.0[level..].fill(None);
    let Some(numbering) = numbering else { return String::new() };
    let number = last
        .map_or_else(|| numbering.number("startAt").unwrap_or(1), |last| last.saturating_add(1));
    counters.0[level] = Some(number);
    let scheme = numbering.attribute("type").unwrap_or_default();
    let notation = NOTATIONS.iter().find(|(start, _)| scheme.starts_with(start));
    let number = numerals::written(number, notation.map_or("decimal", |(_, name)| name));
    match &*scheme {
        _ if scheme.ends_with("ParenBoth") => format!("({number})"),
        _ if scheme.ends_with("ParenR") => format!("{number})"),
        _ if scheme.ends_with("Period") => format!("{number}."),
        _ => number,
    }
}
