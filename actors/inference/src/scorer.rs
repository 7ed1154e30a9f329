//! Scores texts with an uploaded model: tokenizes them, runs the graph in batches, and returns one vector for each.
//!
//! Invariant: the vector of a text depends only on the text. Its width is its own length, rounded up, and only
//! documents of the same width share a run. Loading a model checks that the rows of a shared run are bit-equal to
//! those of separate runs; if they differ, documents run at least in pairs, or alone.

use std::path::Path;

use protocol::models::Task;

use super::bundle::{self, DIMENSIONS_MAX, Manifest, Pooling};
use super::engine::graph::{self, Graph, Rows};
use super::model::{self, LOGITS, OUTPUTS};
use super::tokens::Tokenize;
use super::{EngineChoice, outputs, runs, sliding};

/// Widths are multiples of this. A smaller step would cause more runs, a larger one more padding.
const WIDTH_STEP: usize = 8;
/// Rows of the run that is compared with runs of one row. Every kernel that handles several rows at a time gets a
/// full and a partial group of them.
const TRIED_ROWS: usize = 7;

/// How many documents may share a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchMixing {
    Any,
    /// A single document is run twice side by side, because one row takes another path through the kernels.
    Pairs,
    Single,
}

impl BatchMixing {
    /// Cuts documents of one width into runs of similar size with at most `rows` documents. For `Pairs`, a run has at
    /// least two if possible, because one row costs as much as two.
    fn cut(self, documents: &[usize], rows: usize) -> impl Iterator<Item = &[usize]> {
        let count = documents.len();
        let runs = match self {
            Self::Single => count,
            Self::Any => count.div_ceil(rows.max(1)),
            Self::Pairs => count.div_ceil(rows.max(2)).min(count / 2).max(count.min(1)),
        };
        let (each, longer) = (count / runs.max(1), count % runs.max(1));
        let start = move |run: usize| run * each + run.min(longer);
        (0..runs).map(move |run| &documents[start(run)..start(run + 1)])
    }
}

/// A loaded model with its manifest and its tokenizer.
pub struct Scorer {
    manifest: Manifest,
    tokenize: Tokenize,
    graph: Box<dyn Graph>,
    mixing: BatchMixing,
    rows: Rows,
}

impl std::fmt::Debug for Scorer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scorer").field("manifest", &self.manifest).finish_non_exhaustive()
    }
}

impl Scorer {
    /// Loads an unpacked bundle, checks whether documents may share a run, and warms the model.
    pub fn load(dir: &Path, choice: EngineChoice, library: Option<&Path>) -> Result<Self, String> {
        let manifest = bundle::read(dir).map_err(|error| error.to_string())?;
        let tokenize = Tokenize::load(dir, &manifest)?;
        let graph = graph::open(&dir.join(bundle::MODEL), &manifest, choice, library)?;
        let runs_alone = manifest.batch_dependent
            || !manifest.task.scores_documents()
            || manifest.pooling == Some(Pooling::Runs);
        let mixing = if runs_alone { BatchMixing::Single } else { BatchMixing::Any };
        let mut scorer = Self { manifest, tokenize, graph, mixing, rows: Rows::default() };
        if scorer.mixing == BatchMixing::Any {
            scorer.mixing = scorer.tried()?;
        }
        scorer.score(&[&outputs::pair("the first run pays", "for what the others share")])?;
        Ok(scorer)
    }

    /// The name and the version of the engine.
    #[must_use]
    pub fn engine(&self) -> (&'static str, String) {
        (self.graph.engine(), self.graph.version())
    }

    /// Scores texts: one vector each, in order. An error is one of the whole batch, because it does not name a text.
    pub fn score(&mut self, texts: &[&str]) -> Result<Vec<Vec<f32>>, String> {
        let mut scores = self.outputs(texts)?;
        if let Some(offsets) = self.manifest.offsets {
            scores.iter_mut().for_each(|scores| model::shift(scores, offsets));
        }
        Ok(scores)
    }

    fn outputs(&mut self, texts: &[&str]) -> Result<Vec<Vec<f32>>, String> {
        if let Tokenize::Json(tokenizer) = &self.tokenize
            && self.manifest.pooling == Some(Pooling::Runs)
        {
            return texts
                .iter()
                .map(|text| runs::score(&mut *self.graph, tokenizer, text))
                .collect();
        }
        if let Tokenize::Json(tokenizer) = &self.tokenize
            && !self.manifest.task.scores_documents()
        {
            let score =
                |text: &&str| sliding::score(&mut *self.graph, tokenizer, &self.manifest, text);
            return texts.iter().map(score).collect();
        }
        let mut ids = Vec::with_capacity(texts.len());
        for text in texts {
            let mut own = self.tokenize.ids(text)?;
            // A window may have any number of blanks, and a tokenizer that counts them would cut off its words.
            if self.manifest.task == Task::Detector && own.len() >= self.manifest.tokens_max {
                own = self.tokenize.ids(&Vec::from_iter(text.split_whitespace()).join(" "))?;
            }
            ids.push(own);
        }
        let widths: Vec<usize> = ids.iter().map(|ids| self.width(ids.len())).collect();
        let mut order: Vec<usize> = (0..ids.len()).collect();
        order.sort_by_key(|&index| (widths[index], index));
        let mut scores = vec![Vec::new(); texts.len()];
        for same in order.chunk_by(|&a, &b| widths[a] == widths[b]) {
            let width = widths[same[0]];
            for members in self.mixing.cut(same, self.manifest.padded_tokens / width) {
                let rows: Vec<&[i32]> = members.iter().map(|&index| &ids[index][..]).collect();
                for (&index, score) in members.iter().zip(self.run(&rows, width)?) {
                    scores[index] = score;
                }
            }
        }
        Ok(scores)
    }

    fn width(&self, tokens: usize) -> usize {
        if self.manifest.fixed_width {
            return self.manifest.tokens_max;
        }
        tokens.max(1).next_multiple_of(WIDTH_STEP).min(self.manifest.tokens_max.max(tokens))
    }

    fn run(&mut self, documents: &[&[i32]], width: usize) -> Result<Vec<Vec<f32>>, String> {
        let beside_itself = self.mixing == BatchMixing::Pairs && documents.len() == 1;
        let doubled;
        let all = if beside_itself {
            doubled = [documents[0]; 2];
            &doubled[..]
        } else {
            documents
        };
        self.fill(all, width);
        let numbers = self.graph.run(&self.rows)?;
        if self.manifest.pooling == Some(Pooling::Mean) {
            let each = self.dimensions(numbers.len(), all.len() * width)?;
            let rows = numbers.chunks_exact(each * width).zip(documents);
            return Ok(rows
                .map(|(row, ids)| unit_mean(&row[..each * ids.len().min(width)], each))
                .collect());
        }
        let each = self.dimensions(numbers.len(), all.len())?;
        Ok(numbers.chunks_exact(each).take(documents.len()).map(<[f32]>::to_vec).collect())
    }

    fn fill(&mut self, documents: &[&[i32]], width: usize) {
        let Rows { rows, width: filled, ids, mask, types } = &mut self.rows;
        (*rows, *filled) = (documents.len(), width);
        ids.clear();
        mask.clear();
        for (row, document) in (1..).zip(documents) {
            let document = &document[..document.len().min(width)];
            ids.extend_from_slice(document);
            mask.resize(ids.len(), 1);
            ids.resize(row * width, self.manifest.padding_id);
            mask.resize(row * width, 0);
        }
        types.resize(ids.len(), 0);
    }

    /// Length of a document's vector, which must match the manifest.
    fn dimensions(&self, numbers: usize, rows: usize) -> Result<usize, String> {
        let each = numbers / rows.max(1);
        let wanted = match self.manifest.labels.len() {
            0 if self.manifest.task == Task::Detector && each == LOGITS => LOGITS..=LOGITS,
            0 if self.manifest.task == Task::Detector => OUTPUTS..=OUTPUTS,
            0 => 1..=DIMENSIONS_MAX,
            labels => labels..=labels,
        };
        if each * rows != numbers || !wanted.contains(&each) {
            let (least, most) = (wanted.start(), wanted.end());
            return Err(format!(
                "{numbers} numbers for {rows} documents; each has {least} to {most}"
            ));
        }
        Ok(each)
    }

    /// Finds out which documents may share a run: compares a shared run with separate ones, for a small and a large
    /// width.
    fn tried(&mut self) -> Result<BatchMixing, String> {
        for mixing in [BatchMixing::Any, BatchMixing::Pairs] {
            self.mixing = mixing;
            let mut equal = true;
            for width in [self.width(1), self.width(self.manifest.tokens_max.min(64))] {
                equal &= self.is_equal_when_mixed(width)?;
            }
            if equal {
                return Ok(mixing);
            }
        }
        Ok(BatchMixing::Single)
    }

    fn is_equal_when_mixed(&mut self, width: usize) -> Result<bool, String> {
        // Uses ids of the model's own vocabulary, because others may be outside of its table.
        let words =
            "one of the documents that show whether a batch changes what is in it ".repeat(40);
        let all = self.tokenize.ids(&words)?;
        let document = |row: usize| -> Vec<i32> {
            let from = all.iter().copied().cycle().skip(row * 3);
            from.take((width - row.min(width - 1)).max(1)).collect()
        };
        let documents: Vec<Vec<i32>> = (0..TRIED_ROWS).map(document).collect();
        let rows: Vec<&[i32]> = documents.iter().map(|ids| &ids[..]).collect();
        let together = self.run(&rows, width)?;
        let two = self.run(&rows[..2], width)?;
        let mut equal = two[..] == together[..2];
        for (row, together) in rows.iter().zip(&together) {
            let alone = self.run(&[row], width)?;
            let bits = |score: &[f32]| -> Vec<u32> { score.iter().map(|x| x.to_bits()).collect() };
            equal &= bits(&alone[0]) == bits(together);
        }
        Ok(equal)
    }
}

/// The mean of some vectors that lie one after the other, scaled to the length 1.
fn unit_mean(vectors: &[f32], dimensions: usize) -> Vec<f32> {
    let mut sums = vec![0.0_f32; dimensions];
    for vector in vectors.chunks_exact(dimensions) {
        sums.iter_mut().zip(vector).for_each(|(sum, value)| *sum += value);
    }
    let length = sums.iter().map(|sum| sum * sum).sum::<f32>().sqrt().max(f32::MIN_POSITIVE);
    sums.iter().map(|sum| sum / length).collect()
}

#[cfg(test)]
mod tests {
    use super::BatchMixing;

    fn runs(mixing: BatchMixing, documents: usize, rows: usize) -> Vec<usize> {
        let documents: Vec<usize> = (0..documents).collect();
        let runs: Vec<&[usize]> = mixing.cut(&documents, rows).collect();
        assert_eq!(runs.concat(), documents, "each once, in order");
        runs.into_iter().map(<[usize]>::len).collect()
    }

    #[test]
    fn runs_are_as_full_as_may_be_and_none_is_left_with_one() {
        assert_eq!(runs(BatchMixing::Any, 0, 4), [0; 0]);
        assert_eq!(runs(BatchMixing::Any, 9, 4), [3, 3, 3]);
        assert_eq!(runs(BatchMixing::Any, 3, 0), [1, 1, 1]);
        assert_eq!(runs(BatchMixing::Pairs, 17, 16), [9, 8]);
        // Single documents would be run twice.
        assert_eq!(runs(BatchMixing::Pairs, 5, 1), [3, 2]);
        assert_eq!(runs(BatchMixing::Pairs, 1, 16), [1]);
        assert_eq!(runs(BatchMixing::Pairs, 0, 16), [0; 0]);
        assert_eq!(runs(BatchMixing::Single, 3, 16), [1, 1, 1]);
    }
}
