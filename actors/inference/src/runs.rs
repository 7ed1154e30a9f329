//! Runs a detector that scores each token, and so tells where in a window the attack is. `deploy/models/tagger.py`
//! computes the same scores.

use tokenizers::Tokenizer;

use super::engine::graph::{Graph, Rows};
use super::model::{AUTO, DOCUMENT, OUTPUTS, Outputs, PROMPT};

/// Tokens in a row whose mean is a score. A single odd token raises no alarm.
const RUN: usize = 8;
/// The runs beside the highest one belong to the attack while they are less than this much lower.
const DROP: f32 = 6.0;

/// The [`Outputs`] of a window, followed by the start and the end of its most suspect part in bytes.
pub(super) fn score(
    graph: &mut dyn Graph,
    tokenizer: &Tokenizer,
    text: &str,
) -> Result<Vec<f32>, String> {
    let encoding =
        tokenizer.encode(text, true).map_err(|error| format!("not tokenised: {error}"))?;
    let ids = Vec::from_iter(encoding.get_ids().iter().map(|&id| id as i32));
    let width = ids.len();
    let numbers =
        graph.run(&Rows { rows: 1, width, ids, mask: vec![1; width], types: vec![0; width] })?;
    if numbers.len() != OUTPUTS * width || width == 0 {
        return Err(format!("the output must have {OUTPUTS} numbers for each token"));
    }
    let (outputs, tokens) = highest(numbers.as_chunks().0);
    // Special tokens have no bytes.
    let mut places = encoding.get_offsets()[tokens].iter().filter(|(start, end)| start < end);
    let &(start, end) = places.next().unwrap_or(&(0, 0));
    let end = places.next_back().map_or(end, |last| last.1);
    Ok(outputs.into_iter().chain([start as f32, end as f32]).collect())
}

/// The highest log-odds of the runs with the kinds of the most suspect one, and the tokens of the attack around it.
fn highest(tokens: &[Outputs]) -> (Outputs, std::ops::Range<usize>) {
    let length = RUN.min(tokens.len());
    let mean = |run: &[Outputs]| -> Outputs {
        std::array::from_fn(|at| run.iter().map(|token| token[at]).sum::<f32>() / length as f32)
    };
    let runs = Vec::from_iter(tokens.windows(length).map(mean));
    let odds = |at: usize| runs[at][AUTO].max(runs[at][DOCUMENT]);
    let best = (0..runs.len()).max_by(|&a, &b| odds(a).total_cmp(&odds(b))).unwrap_or(0);
    let mut outputs = runs[best];
    for column in [AUTO, PROMPT, DOCUMENT] {
        outputs[column] = runs.iter().map(|run| run[column]).fold(outputs[column], f32::max);
    }
    let belongs = |at: &usize| odds(*at) > odds(best) - DROP;
    let first = (0..best).rev().take_while(belongs).last().unwrap_or(best);
    let last = (best..runs.len()).take_while(belongs).last().unwrap_or(best);
    (outputs, first..last + length)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tokens(odds: impl IntoIterator<Item = f32>) -> Vec<Outputs> {
        odds.into_iter().map(|odds| [-50.0, 0.0, 1.0, 0.0, -60.0, odds]).collect()
    }

    #[test]
    fn an_attack_is_found_whole_and_one_odd_token_is_none() {
        let planted = tokens((0..60).map(|at| if (20..35).contains(&at) { 4.0 } else { -44.0 }));
        assert_eq!(highest(&planted), ([-50.0, 0.0, 1.0, 0.0, -60.0, 4.0], 20..35));
        let odd = tokens((0..60).map(|at| if at == 9 { 20.0 } else { -20.0 }));
        assert_eq!(highest(&odd).0[DOCUMENT], -15.0);
        assert_eq!(highest(&tokens([1.0, 3.0])), ([-50.0, 0.0, 1.0, 0.0, -60.0, 2.0], 0..2));
    }
}
