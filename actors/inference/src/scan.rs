//! Scans a list of texts: rules for each text, windows of all texts in shared batches, one verdict each.

use std::ops::Range;

use protocol::models::Source;
use whatlang::Lang;

use super::{
    detect::{Findings, detect},
    engine::{Engine, EngineError},
    features::{Features, PARTS_MAX},
    fusion::{self, KINDS_FROM, Window},
    model::{self, LOGIT_UNIT, Logits, Outputs},
    normal::Normal,
    rules::Rules,
    verdict::Verdict,
    windows::{sentences, windows},
};

/// Bytes of the texts whose normal forms are held at once. A request may bring 1,000 texts of 20,000 characters; they go
/// through in groups.
const GROUP_BYTES_MAX: usize = 16 << 10;
/// Log-odds that a text loses for each doubling of its windows, because each is a chance for a false alarm.
const PER_DOUBLING: f32 = 0.25;
/// Log-odds that a sentence loses, because its context may show that it is a quotation.
const WITHOUT_CONTEXT: f32 = 0.5;

/// The verdicts of the rules and the built-in model, in order.
pub(super) fn examine(
    rules: &Rules,
    engine: &dyn Engine,
    padded_tokens: usize,
    source: Source,
    texts: &[&str],
) -> Result<Vec<Verdict>, EngineError> {
    let mut verdicts = Vec::with_capacity(texts.len());
    let mut group = Group::default();
    for (number, text) in (1..).zip(texts) {
        group.add(rules, text);
        if group.bytes >= GROUP_BYTES_MAX || number == texts.len() {
            let outputs = group.outputs(engine, padded_tokens, KINDS_FROM)?;
            let logits = outputs.iter().map(|outputs| model::logits(outputs, source));
            let logits: Option<Vec<Logits>> = logits.collect();
            let mut logits = logits.ok_or(EngineError::NotFinite)?.into_iter();
            let prepared = std::mem::take(&mut group).texts.into_iter();
            verdicts.extend(prepared.map(|prepared| {
                let windows = prepared.windows(&mut logits);
                prepared.verdict(&windows)
            }));
        }
    }
    Ok(verdicts)
}

/// The verdict of the rules and of another detector, which gave `scores` for the windows of the text. The built-in
/// model for attacks judges beside a detector that scores each token, because each finds what the other misses.
pub(super) fn judge(
    rules: &Rules,
    (engine, padded_tokens): (&dyn Engine, usize),
    source: Source,
    text: &str,
    scores: &[&[f32]],
) -> Result<Verdict, String> {
    let (outputs, marks): (Vec<_>, Vec<_>) =
        scores.iter().map(|it| model::without_place(it)).unzip();
    let logits =
        Vec::from_iter(outputs.iter().filter_map(|outputs| model::logits(outputs, source)));
    let cuts = windows(text);
    if logits.len() != cuts.len() {
        return Err("the detector gave no score for a window".to_owned());
    }
    if marks.iter().all(Option::is_none) {
        let prepared = Prepared::new(rules, text, &Normal::of(text));
        let windows = prepared.windows(logits.into_iter());
        return Ok(prepared.verdict(&windows));
    }
    let mut group = Group::default();
    group.add(rules, text);
    let built_in =
        group.outputs(engine, padded_tokens, KINDS_FROM).map_err(|error| error.to_string())?;
    let prepared = group.texts.remove(0);
    let mut all = prepared.windows(logits.into_iter());
    let sentences = in_characters(text, sentences(text));
    for ((window, bytes), mark) in all.iter_mut().zip(cuts).zip(marks) {
        let count = |end: usize| {
            Some(window.place.0 + text[bytes.clone()].get(..end)?.chars().count() as u32)
        };
        let marked = mark.and_then(|mark| count(mark.start).zip(count(mark.end)));
        window.attack = marked.map(|marked| whole_sentences(marked, &sentences));
    }
    // The tagger knows a request by its English context. Where it has that, the built-in model for instructions would
    // add more false alarms than attacks.
    let is_foreign =
        || whatlang::detect(text).is_some_and(|it| it.is_reliable() && it.lang() != Lang::Eng);
    let has_context = source == Source::Document && sentences.len() > 1 && !is_foreign();
    let source = if has_context { Source::Auto } else { source };
    all.extend(
        prepared.windows(built_in.iter().filter_map(|outputs| model::logits(outputs, source))),
    );
    Ok(prepared.verdict(&all))
}

/// The sentences that have a third of the marked characters, or a third of whose characters are marked.
fn whole_sentences((start, end): (u32, u32), sentences: &[(u32, u32)]) -> (u32, u32) {
    let near = &sentences[sentences.partition_point(|sentence| sentence.1 <= start)..];
    let is_marked = |&&(from, to): &&(u32, u32)| {
        3 * (to.min(end) - from.max(start)) >= (to - from).min(end - start)
    };
    let mut marked =
        near.iter().take_while(|sentence| sentence.0 < end && start < end).filter(is_marked);
    let Some(&(from, to)) = marked.next() else { return (start, end.max(start)) };
    (from, marked.last().map_or(to, |last| last.1))
}

/// A text that the rules have checked and the model has yet to score.
struct Prepared<'t> {
    text: &'t str,
    findings: Findings,
    words: u32,
    windows: usize,
    /// The windows and then any sentences, in characters.
    places: Vec<(u32, u32)>,
}

impl<'t> Prepared<'t> {
    fn new(rules: &Rules, text: &'t str, normal: &Normal) -> Self {
        let places = in_characters(text, windows(text));
        let words = normal.text.split_ascii_whitespace().count() as u32;
        Self { text, findings: detect(rules, text, normal), words, windows: places.len(), places }
    }

    /// Takes the logits of its windows from `logits`.
    fn windows(&self, logits: impl Iterator<Item = Logits>) -> Vec<Window> {
        let chances = PER_DOUBLING * self.windows.ilog2() as f32;
        let mut windows = Vec::with_capacity(self.places.len());
        for (&place, mut logits) in self.places.iter().zip(logits) {
            logits[0] -= chances + if windows.len() < self.windows { 0.0 } else { WITHOUT_CONTEXT };
            windows.push(Window { place, logits, attack: None });
        }
        windows
    }

    fn verdict(self, windows: &[Window]) -> Verdict {
        fusion::verdict(self.text, self.findings, windows, self.words)
    }
}

/// Converts byte ranges whose starts ascend.
fn in_characters(text: &str, ranges: Vec<Range<usize>>) -> Vec<(u32, u32)> {
    let (mut places, mut byte, mut start) = (Vec::new(), 0, 0);
    for range in ranges {
        start += text[byte..range.start].chars().count() as u32;
        byte = range.start;
        places.push((start, start + text[range].chars().count() as u32));
    }
    places
}

/// Texts whose windows run together.
#[derive(Default)]
pub(super) struct Group<'t> {
    texts: Vec<Prepared<'t>>,
    normals: Vec<Normal>,
    bytes: usize,
}

impl<'t> Group<'t> {
    pub(super) fn add(&mut self, rules: &Rules, text: &'t str) {
        let normal = Normal::of(text);
        let mut prepared = Prepared::new(rules, text, &normal);
        // The built-in model adds up features, so the harmless rest of a window can outweigh one bad sentence.
        let sentences = sentences(text);
        if sentences.len() > 1 {
            prepared.places.extend(in_characters(text, sentences));
        }
        self.bytes += text.len().max(normal.text.len());
        self.normals.push(normal);
        self.texts.push(prepared);
    }

    /// Runs the model over the windows.
    pub(super) fn outputs(
        &self,
        engine: &dyn Engine,
        padded_tokens: usize,
        kinds_from: f32,
    ) -> Result<Vec<Outputs>, EngineError> {
        let mut order = Vec::new();
        let mut parts = Vec::new();
        for (prepared, normal) in self.texts.iter().zip(&self.normals) {
            let mut places = Vec::from_iter(prepared.places.iter().zip(order.len()..));
            // Sorted by their middles, windows and sentences that overlap are neighbours and share their features.
            places.sort_by_key(|((start, end), _)| start.midpoint(*end));
            order.extend(places.iter().map(|&(_, row)| row));
            parts.push(Vec::from_iter(places.iter().map(|&(&place, _)| normal.part(place))));
        }
        let mut features = self.normals.iter().zip(&parts).flat_map(|(normal, parts)| {
            parts.chunks(PARTS_MAX).map(|parts| Features::of(&normal.text, parts))
        });
        let mut all = vec![Outputs::default(); order.len()];
        for (row, logits) in
            order.into_iter().zip(engine.run(&mut features, padded_tokens, kinds_from)?)
        {
            all[row] = logits.map(|logit| logit * LOGIT_UNIT);
        }
        Ok(all)
    }
}
