//! Merges the results of the windows of a text into one.

use std::cmp::Reverse;
use std::sync::Arc;

use api::scan::{Span, Verdict};
use protocol::windows::distinct;

use crate::cache::ModelOutput;

/// One output for all windows: the worst verdict with the findings of all, the highest score of each label, or the
/// mean direction of embeddings.
pub(crate) fn join(windows: &[(usize, ModelOutput)], is_embedding: bool) -> ModelOutput {
    let (mut verdicts, mut joined) = (Vec::new(), Vec::<f32>::new());
    for (start, output) in windows {
        match output {
            ModelOutput::Verdict(rendered) => verdicts.push((*start as u32, &*rendered.verdict)),
            ModelOutput::Scores(scores) if joined.is_empty() => joined = scores.to_vec(),
            ModelOutput::Scores(scores) => {
                for (all, score) in joined.iter_mut().zip(scores.iter()) {
                    *all = if is_embedding { *all + score } else { all.max(*score) };
                }
            }
        }
    }
    if is_embedding {
        let length =
            joined.iter().map(|value| value * value).sum::<f32>().sqrt().max(f32::MIN_POSITIVE);
        joined.iter_mut().for_each(|value| *value /= length);
    }
    worst(verdicts)
        .map_or_else(|| joined.into(), |verdict| ModelOutput::Verdict(Arc::new(verdict.into())))
}

fn worst(mut windows: Vec<(u32, &Verdict)>) -> Option<Verdict> {
    windows.sort_by_key(|(_, verdict)| Reverse((verdict.quarantine, verdict.risk)));
    let (mut worst, mut spans) = (windows.first()?.1.clone(), Vec::new());
    for (start, verdict) in windows {
        let moved =
            |span: &Span| Span { start: span.start + start, end: span.end + start, ..span.clone() };
        spans.extend(verdict.spans.iter().map(moved));
        for reason in &verdict.reasons {
            if !worst.reasons.contains(reason) {
                worst.reasons.push(reason.clone());
            }
        }
    }
    worst.spans = distinct(spans, |span| (span.start.into()..span.end.into(), &span.reason));
    Some(worst)
}
