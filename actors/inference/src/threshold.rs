//! Scans with the detector of a bundle in this process, and finds the threshold for a share of false alarms. Nodes run
//! detectors in processes of their own.

use std::path::Path;

use protocol::models::Source;

use super::bundle::Offsets;
use super::{EngineChoice, Scanner, Scorer, Verdict, model, windows};

/// The largest move of a threshold, in log-odds, and the halvings with which it is sought.
const MOVE_MAX: f32 = 32.0;
const HALVINGS: usize = 12;

/// Texts with the scores that a detector gave their windows.
#[derive(Debug)]
pub struct ScoredTexts<'a> {
    scanner: &'a Scanner,
    source: Source,
    texts: Vec<(&'a str, Vec<Vec<f32>>)>,
}

impl<'a> ScoredTexts<'a> {
    /// `bundle` is a folder.
    pub fn new(
        scanner: &'a Scanner,
        bundle: &Path,
        source: Source,
        texts: &[&'a str],
    ) -> Result<Self, String> {
        let mut scorer = Scorer::load(bundle, EngineChoice::Auto, None)?;
        let score = |&text: &&'a str| {
            let parts = Vec::from_iter(windows(text).into_iter().map(|bytes| &text[bytes]));
            Ok((text, scorer.score(&parts)?))
        };
        Ok(Self { scanner, source, texts: texts.iter().map(score).collect::<Result<_, String>>()? })
    }

    /// The verdicts with a threshold that is lower by these log-odds.
    pub fn verdicts(&self, offset: f32) -> Result<Vec<Verdict>, String> {
        let offsets = Offsets::default().moved(self.source, offset);
        let judge = |(text, scores): &(&str, Vec<Vec<f32>>)| {
            let mut scores = scores.clone();
            scores.iter_mut().for_each(|scores| model::shift(scores, offsets));
            self.scanner.judge(self.source, text, &scores)
        };
        self.texts.iter().map(judge).collect()
    }

    /// The highest offset whose verdicts are good enough; the lowest one if none is.
    pub fn highest_offset(&self, is_good: impl Fn(Vec<Verdict>) -> bool) -> Result<f32, String> {
        let mut low = -MOVE_MAX;
        let mut high = MOVE_MAX;
        for _ in 0..HALVINGS {
            let middle = f32::midpoint(low, high);
            *if is_good(self.verdicts(middle)?) { &mut low } else { &mut high } = middle;
        }
        Ok(low)
    }
}
