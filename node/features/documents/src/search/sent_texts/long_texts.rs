//! An encoder reads only the beginning of a long text, so such a text gets the mean of the vectors of its parts.

use std::sync::Arc;

use search::passages::PASSAGE_BYTES_MAX;

/// At three bytes a token, as in Chinese, this still fits the 256 tokens of an installed encoder.
const PART_BYTES_MAX: usize = 750;

/// The text itself if it has the size of a passage, and else parts that end between words where they can.
pub(super) fn parts(text: &str) -> Vec<&str> {
    if text.len() <= PASSAGE_BYTES_MAX {
        return vec![text];
    }
    let mut parts = Vec::new();
    let mut rest = text.trim();
    while rest.len() > PART_BYTES_MAX {
        let most =
            (0..=PART_BYTES_MAX).rfind(|&at| rest.is_char_boundary(at)).unwrap_or(rest.len());
        let blank = rest[..most].rfind(char::is_whitespace).filter(|&at| at > most / 2);
        let (part, next) = rest.split_at(blank.unwrap_or(most));
        parts.push(part);
        rest = next.trim_start();
    }
    parts.push(rest);
    parts
}

/// The mean of the vectors, weighted by the lengths of their parts and scaled to length 1. A single vector stays as it is.
pub(super) fn mean(parts: &[&str], vectors: &[Arc<[f32]>]) -> Arc<[f32]> {
    if let [only] = vectors {
        return Arc::clone(only);
    }
    let mut sums = vec![0.0_f32; vectors.first().map_or(0, |first| first.len())];
    for (part, vector) in parts.iter().zip(vectors) {
        for (sum, value) in sums.iter_mut().zip(vector.iter()) {
            *sum += value * part.len() as f32;
        }
    }
    let length = sums.iter().map(|sum| sum * sum).sum::<f32>().sqrt().max(f32::MIN_POSITIVE);
    sums.iter().map(|sum| sum / length).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_long_text_are_short_and_have_all_of_it() {
        for text in ["rent is due ".repeat(500), "a蜂蜜".repeat(500), " ".repeat(2_000)] {
            let parts = parts(&text);
            assert!(!parts.is_empty() && parts.iter().all(|part| part.len() <= PART_BYTES_MAX));
            assert_eq!(parts.concat().replace(' ', ""), text.replace(' ', ""));
        }
    }

    #[test]
    fn a_longer_part_weighs_more() {
        let vectors: [Arc<[f32]>; 2] = [vec![1.0, 0.0].into(), vec![0.0, 1.0].into()];
        assert_eq!(mean(&["due", "rent"], &vectors).to_vec(), [0.6, 0.8]);
    }
}
