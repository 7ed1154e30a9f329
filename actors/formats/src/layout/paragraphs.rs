//! Joins the lines of a page into paragraphs. The usual step between lines is that of the page itself.

use hayro_font::kurbo::Rect;
use structure::Label;

use super::glyphs::without_hyphen;
use super::order::is_ideograph;
use super::page::{self, Page, Segment};
use super::tables::{self, Item, Table};

/// Steps between lines, in units of the font size: the largest within a paragraph of single spacing, and of any.
const SINGLE_STEP_MAX: f64 = 1.7;
const STEP_MAX: f64 = 3.0;
/// Lines before and after a line that show the right edge of its column.
const NEIGHBOURS: usize = 6;
const HEADING_LINES_MAX: usize = 3;
const BOLD_HEADING_BYTES_MAX: usize = 100;
/// A longer line with a full stop is an emphasized sentence.
const SENTENCE_BYTES_MIN: usize = 50;
const STOPS: [char; 9] = ['.', '!', '?', ':', ';', '。', '！', '？', '؟'];

/// A part of a page.
pub(super) enum Part {
    Paragraph(Paragraph),
    Table(Table),
    /// The lines without a position.
    Values(String),
}

pub(super) struct Paragraph {
    pub(super) text: String,
    pub(super) area: Rect,
    pub(super) size: f64,
    pub(super) role: Role,
    /// Whether its last line is as long as it can be.
    is_full: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Text,
    /// Small or turned text, such as a footnote.
    Aside,
    LargeHeading,
    BoldHeading,
}

/// The parts of a page in the order of reading.
pub(super) fn parts(page: &mut Page, body_size: f64) -> Vec<Part> {
    let bytes: usize = page.lines.iter().map(|line| line.longest().text.len()).sum();
    let body_size =
        if bytes > 500 { page::usual_size(page.lines.iter()).max(body_size) } else { body_size };
    let bold_lines = page.lines.iter().filter(|line| line.longest().is_bold).count();
    let style = Style { body_size, has_bold_headings: 3 * bold_lines <= 2 * page.lines.len() };
    let mut parts = Vec::new();
    let mut turned = Vec::new();
    let mut run = Vec::new();
    for item in tables::items(page) {
        match item {
            Item::Line(line) if line.is_turned => turned.push(line.whole()),
            Item::Line(line) => run.push(line.whole()),
            Item::Table(table) => {
                parts.extend(style.paragraphs(&std::mem::take(&mut run)).map(Part::Paragraph));
                parts.push(Part::Table(table));
            }
        }
    }
    parts.extend(style.paragraphs(&run).map(Part::Paragraph));
    for Segment { text, area, size, .. } in turned {
        parts.push(Part::Paragraph(Paragraph {
            text,
            area,
            size,
            role: Role::Aside,
            is_full: false,
        }));
    }
    parts.extend((!page.values.is_empty()).then(|| Part::Values(page.values.join("\n"))));
    parts
}

/// The look of the running text of a page.
#[derive(Clone, Copy)]
struct Style {
    body_size: f64,
    has_bold_headings: bool,
}

impl Style {
    fn paragraphs(self, lines: &[Segment]) -> impl Iterator<Item = Paragraph> {
        let step_max = step_max(lines);
        let mut start = 0;
        let is_last =
            move |&at: &usize| at + 1 == lines.len() || ends_paragraph(lines, at, step_max);
        let lasts = (0..lines.len()).filter(is_last);
        lasts.map(move |last| self.paragraph(lines, std::mem::replace(&mut start, last + 1), last))
    }

    fn paragraph(self, lines: &[Segment], first: usize, last: usize) -> Paragraph {
        let Segment { mut text, mut area, size, is_bold, .. } = lines[first].clone();
        let is_large = size >= 1.15 * self.body_size;
        for at in first..last {
            let next = &lines[at + 1];
            let is_wrapped = is_large
                || is_full(lines, at)
                || lines[at].is_long()
                    && !ends_sentence(&text)
                    && next.text.starts_with(char::is_lowercase);
            let joint = if is_wrapped { joint(&text, &next.text) } else { "\n" };
            match without_hyphen(&text, &next.text) {
                Some(length) => text.truncate(length),
                None => text.push_str(joint),
            }
            text.push_str(&next.text);
            area = area.union(next.area);
        }
        let is_sentence = text.ends_with('.') && text.len() > SENTENCE_BYTES_MIN;
        let may_be_heading = last - first < HEADING_LINES_MAX
            && text
                .chars()
                .filter(|letter| letter.is_alphabetic())
                .nth(usize::from(text.is_ascii()) + 1)
                .is_some()
            && !text
                .starts_with(|first: char| first.is_lowercase() || "•−–-☒\u{fffd}".contains(first))
            && !is_sentence
            && !structure::is_caption(&text)
            && !text.ends_with([',', ';']);
        let is_bold = is_bold && self.has_bold_headings && text.len() <= BOLD_HEADING_BYTES_MAX;
        let role = match size / self.body_size {
            _ if may_be_heading && is_large => Role::LargeHeading,
            ..0.92 => Role::Aside,
            _ if may_be_heading && is_bold && !text.contains('\n') => Role::BoldHeading,
            _ => Role::Text,
        };
        Paragraph { text, area, size, role, is_full: is_full(lines, last) }
    }
}

impl Paragraph {
    /// Whether its last sentence goes on with a paragraph at the top of the next column or page.
    pub(super) fn leads_to(&self, next: &Self) -> bool {
        let is_of_amount = |sign: char| sign.is_numeric() || " .,%$€£".contains(sign);
        let after_amount = next.text.trim_start_matches(is_of_amount);
        self.role == Role::Text
            && next.role == Role::Text
            && is_same_size(self.size, next.size)
            && !ends_sentence(&self.text)
            && Label::of(&next.text).is_none()
            && (self.is_full || after_amount.starts_with(char::is_lowercase))
    }
}

/// The text between two lines of one sentence.
pub(super) fn joint(text: &str, next: &str) -> &'static str {
    let is_compound =
        text.strip_suffix('-').is_some_and(|stem| stem.ends_with(char::is_alphanumeric));
    if is_compound || text.ends_with(is_ideograph) && next.starts_with(is_ideograph) {
        ""
    } else {
        " "
    }
}

fn is_same_size(one: f64, other: f64) -> bool {
    (one - other).abs() <= 0.12 * one.max(other)
}

fn ends_sentence(text: &str) -> bool {
    let is_after_stop = |sign: char| "\"'”’»)]~⁰¹²³⁴⁵⁶⁷⁸⁹".contains(sign);
    text.trim_end_matches(is_after_stop).ends_with(STOPS)
}

fn step(above: &Segment, below: &Segment) -> f64 {
    (below.baseline - above.baseline) / above.size.max(below.size)
}

/// The largest step within a paragraph. It follows from the steps in the middle of sentences.
fn step_max(lines: &[Segment]) -> f64 {
    let is_open = |pair: &&[Segment]| pair[0].is_long() && !ends_sentence(&pair[0].text);
    let steps = lines.windows(2).filter(is_open).map(|pair| step(&pair[0], &pair[1]));
    let mut steps: Vec<f64> = steps.filter(|step| (0.8..STEP_MAX).contains(step)).collect();
    steps.sort_by(f64::total_cmp);
    let is_known = steps.len() > 1
        || lines
            .windows(2)
            .any(|pair| is_open(&pair) && pair[1].text.starts_with(char::is_lowercase));
    steps.get(steps.len() / 2).filter(|_| is_known).map_or(SINGLE_STEP_MAX, |usual| 1.25 * usual)
}

/// Whether the first word of the next line had no room in a line.
fn is_full(lines: &[Segment], at: usize) -> bool {
    let line = &lines[at];
    let near = &lines[at.saturating_sub(NEIGHBOURS)..lines.len().min(at + NEIGHBOURS)];
    let is_in_column = |other: &&Segment| {
        (other.area.x0 - line.area.x0).abs() < 6.0 * line.size
            && is_same_size(other.size, line.size)
    };
    let edge =
        near.iter().filter(is_in_column).map(|other| other.area.x1).fold(line.area.x1, f64::max);
    let word = lines.get(at + 1).map_or(0.0, |next| {
        let letters =
            next.text.chars().take_while(|&sign| sign != ' ' && !is_ideograph(sign)).count();
        next.area.width() * letters as f64 / next.text.chars().count() as f64
    });
    line.is_long() && edge - line.area.x1 < word.max(2.0 * line.size) + line.size
}

fn ends_paragraph(lines: &[Segment], at: usize, step_max: f64) -> bool {
    let line = &lines[at];
    let next = &lines[at + 1];
    let is_open = !ends_sentence(&line.text) && next.text.starts_with(char::is_lowercase);
    let step_max = if is_open { step_max.max(SINGLE_STEP_MAX) } else { step_max };
    let is_beside = next.area.x0 > line.area.x1 + 4.0 * line.size
        || next.area.x1 < line.area.x0 - line.size && !line.is_long();
    if !(-0.5..=step_max).contains(&step(line, next)) || is_beside {
        return true;
    }
    if is_open {
        return false;
    }
    let is_full = is_full(lines, at);
    let is_indented =
        next.area.x0 > line.area.x0 + 0.8 * line.size && Label::of(&line.text).is_none();
    let is_item = Label::of(&next.text).is_some()
        && (!is_full || !next.text.starts_with(|first: char| first == '(' || first.is_numeric()));
    !is_same_size(line.size, next.size)
        || line.is_bold != next.is_bold && (!is_full || ends_sentence(&line.text))
        || is_item
        || ends_sentence(&line.text) && (is_indented || !is_full || Label::of(&next.text).is_some())
}
