//! Takes the running heads, the page numbers and the line numbers out of pages, where they would stand inside of
//! sentences.

use std::collections::{HashMap, HashSet};

use super::page::{Page, Segment, TextLine};

/// The share of a page at its top and at its bottom in which a repeated line is a running head.
const BAND: f64 = 0.15;
/// The same for a line that only its position sets apart.
const OUTER_BAND: f64 = 0.1;
/// The same for a line that is larger than the text.
const EDGE_BAND: f64 = 0.07;
const BAND_LINES_MAX: usize = 8;
/// Smallest gap between the running heads and the text, in units of the font size.
const GAP_MIN: f64 = 0.7;
const LINE_NUMBERS_MIN: usize = 10;

/// A line from the margin of a page.
pub(super) struct Margin {
    /// Counts from 0.
    pub(super) page: usize,
    pub(super) line: Segment,
    /// Whether an earlier page has the same line, apart from its page number, or the line is only that number.
    pub(super) is_repeated: bool,
}

/// A line that may be a [`Margin`].
struct Candidate {
    line: usize,
    whole: Segment,
    /// Its distance from the edge, as a share of the page.
    depth: f64,
    /// Whether it and the lines beyond it stand apart from the text.
    is_apart: bool,
    is_top: bool,
    /// Whether it is the outermost line, and has short parts at the left, in the middle or at the right.
    is_spread: bool,
}

/// The text of a line before and after one of its numbers, and the difference of that number to the page's own.
type Key<'a> = (&'a str, &'a str, i64);

pub(super) fn take(pages: &mut [Page], body_size: f64) -> Vec<Margin> {
    let bands: Vec<_> = pages.iter().map(bands).collect();
    let mut pages_with = HashMap::<Key<'_>, HashSet<usize>>::new();
    for (page, bands) in bands.iter().enumerate() {
        for key in bands.iter().flatten().flat_map(|it| keys(&it.whole.text, page)) {
            pages_with.entry(key).or_default().insert(page);
        }
    }
    let repeats_min = if pages.len() > 5 { 3 } else { 2 };
    let is_single = pages.len() == 1;
    let mut seen = HashSet::new();
    let mut margins = Vec::new();
    for (number, (page, bands)) in pages.iter_mut().zip(&bands).enumerate() {
        let key_of = |it| keys(it, number).find(|key| pages_with[key].len() >= repeats_min);
        let mut taken = HashSet::new();
        for band in bands {
            let fits = band
                .iter()
                .take_while(|it| is_margin(it, key_of(&it.whole.text), is_single, body_size));
            let count =
                (1..).zip(fits).filter(|(_, it)| it.is_apart).last().map_or(0, |(count, _)| count);
            for Candidate { line, whole, .. } in &band[..count] {
                let is_number = !whole.text.contains(char::is_alphabetic);
                let is_repeated =
                    key_of(&whole.text).is_some_and(|key| !seen.insert(key) || is_number);
                margins.extend(taken.insert(*line).then(|| Margin {
                    page: number,
                    line: whole.clone(),
                    is_repeated,
                }));
            }
        }
        let mut line = 0..;
        page.lines.retain(|_| !line.next().is_some_and(|line| taken.contains(&line)));
    }
    margins
}

/// The lines at the top and those at the bottom, from the edge inwards, and each turned line by itself.
fn bands(page: &Page) -> Vec<Vec<Candidate>> {
    let bounds = page.bounds;
    let mut upright: Vec<_> =
        page.lines.iter().enumerate().filter(|(_, line)| !line.is_turned).collect();
    let mut bands = Vec::new();
    for is_top in [true, false] {
        let edges = |line: &TextLine| {
            let area = line.area();
            if is_top {
                area.y0 - bounds.y0..area.y1 - bounds.y0
            } else {
                bounds.y1 - area.y1..bounds.y1 - area.y0
            }
        };
        upright.sort_by(|(_, one), (_, other)| edges(one).start.total_cmp(&edges(other).start));
        let candidates = upright.windows(2).take(BAND_LINES_MAX).map(|pair| {
            let (line, own) = pair[0];
            let whole = own.whole();
            let is_apart = edges(pair[1].1).start - edges(own).end >= GAP_MIN * whole.size;
            let inked: f64 = own.segments.iter().map(|segment| segment.area.width()).sum();
            let width = whole.area.width();
            let is_spread =
                line == upright[0].0 && width > 0.6 * bounds.width() && inked < 0.7 * width;
            Candidate {
                line,
                whole,
                depth: edges(own).end / bounds.height(),
                is_apart,
                is_top,
                is_spread,
            }
        });
        bands.push(candidates.take_while(|it| it.depth <= BAND).collect());
    }
    for (line, turned) in page.lines.iter().enumerate().filter(|(_, line)| line.is_turned) {
        let whole = turned.whole();
        let depth = (whole.area.x1 - bounds.x0).min(bounds.x1 - whole.area.x0) / bounds.width();
        // The turned heads of a table are in the size of the text.
        if depth <= OUTER_BAND || whole.size > bounds.width() / 20.0 {
            bands.push(vec![Candidate {
                line,
                whole,
                depth,
                is_apart: true,
                is_top: false,
                is_spread: false,
            }]);
        }
    }
    bands
}

/// The whole text, and the text around each of its numbers.
fn keys(text: &str, page: usize) -> impl Iterator<Item = Key<'_>> {
    let mut end = 0;
    let runs = text.as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit());
    let numbered = runs.filter_map(move |run| {
        end += run.len();
        let start = end - run.len();
        let number: u32 = run[0].is_ascii_digit().then(|| text[start..end].parse().ok())??;
        Some((&text[..start], &text[end..], i64::from(number) - page as i64))
    });
    [(text, "", i64::MAX)].into_iter().chain(numbered.take(8))
}

fn is_margin(candidate: &Candidate, key: Option<Key<'_>>, is_single: bool, body_size: f64) -> bool {
    let Candidate { whole: Segment { text, size, is_bold, .. }, depth, is_top, .. } = candidate;
    let is_number = |word: &str| {
        let word = word.trim_matches(|sign: char| !sign.is_alphanumeric());
        (1..=4).contains(&word.len()) && word.bytes().all(|sign| sign.is_ascii_digit())
    };
    // Such as "- 12 -" and "A-5".
    let is_page_number = text.len() <= "- 1234 -".len()
        && text.rsplit('-').take(2).any(is_number)
        && text.chars().filter(|sign| sign.is_alphabetic()).count() <= 2;
    let is_prominent = *size > 1.1 * body_size || *is_bold && *size > 0.95 * body_size;
    if let Some((.., difference)) = key {
        // Articles and slides that each fill a page have headings that count like pages.
        return difference == i64::MAX && *size < 1.3 * body_size
            || !is_top
            || is_page_number
            || !is_prominent && *depth <= OUTER_BAND;
    }
    let has_page_number = text.split(' ').take(1).chain(text.rsplit(' ').take(1)).any(is_number);
    let is_note = !is_top
        && !text.starts_with(char::is_alphabetic)
        && text.ends_with('.')
        && !text.contains('©');
    let depth_max = match *size / body_size {
        _ if is_note || structure::is_caption(text) => 0.0,
        _ if is_single && candidate.is_spread && (has_page_number || !is_top) => BAND,
        ..0.95 if is_single => BAND,
        ..0.95 => OUTER_BAND,
        ..1.1 if is_single && !is_top && !text.ends_with('.') => BAND,
        ..1.1 if is_single || has_page_number => OUTER_BAND,
        ..1.3 if is_single || has_page_number => EDGE_BAND,
        _ => 0.0,
    };
    is_page_number || *depth <= depth_max
}

/// Takes the numbers that count the lines of a page, as courts ask for, and returns them.
pub(super) fn take_line_numbers(page: &mut Page) -> String {
    let upright = || page.lines.iter().filter(|line| !line.is_turned);
    let is_number =
        |segment: &Segment| segment.text.len() <= 4 && segment.text.parse::<u16>().is_ok();
    let words = upright().flat_map(|line| &line.segments).filter(|segment| !is_number(segment));
    let Some(text_start) = words.map(|segment| segment.area.x0).reduce(f64::min) else {
        return String::new();
    };
    let is_in_margin = |segment: &Segment| segment.area.x1 < text_start;
    let mut numbers: Vec<_> =
        upright().map(|line| &line.segments[0]).filter(|it| is_in_margin(it)).collect();
    numbers.sort_by(|one, other| one.baseline.total_cmp(&other.baseline));
    let [first, second, .., last] = numbers[..] else { return String::new() };
    let step = |one: &Segment, next: &Segment| {
        let [from, to] = [one, next].map(|it| it.text.parse::<i32>().unwrap_or(0));
        (to - from, next.baseline - one.baseline)
    };
    let (increase, distance) = step(first, second);
    let is_regular = numbers.windows(2).map(|pair| step(pair[0], pair[1])).all(
        |(own_increase, own_distance)| {
            own_increase == increase && (own_distance - distance).abs() < 0.25 * distance
        },
    );
    // The first column of a table counts too, but it is neither so far out nor beside running text.
    let is_far_out = last.area.x1 - page.bounds.x0 < OUTER_BAND * page.bounds.width();
    let fills_page = last.baseline - first.baseline > 0.6 * page.bounds.height();
    let rows = upright()
        .filter(|line| line.segments.iter().filter(|it| !is_in_margin(it)).nth(2).is_some());
    let counted = numbers.len() * if increase == 5 { 2 } else { usize::from(increase == 1) };
    if !is_regular
        || counted < LINE_NUMBERS_MIN
        || !(is_far_out || fills_page)
        || 2 * rows.count() > numbers.len()
    {
        return String::new();
    }
    let taken = numbers.iter().map(|segment| &*segment.text).collect::<Vec<_>>().join(" ");
    for line in
        page.lines.iter_mut().filter(|line| !line.is_turned && is_in_margin(&line.segments[0]))
    {
        line.segments.remove(0);
    }
    page.lines.retain(|line| !line.segments.is_empty());
    taken
}
