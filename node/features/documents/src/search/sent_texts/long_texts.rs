//! An encoder reads only the beginning of a long text, so such a text gets the mean of the vectors of its parts.

use std::sync::Arc;

use search::passages::PASSAGE_BYTES_MAX;

const PART_BYTES_MAX: usize = 750;
/// An installed encoder reads 256 tokens, two of which mark the ends.
const TOKENS_MAX: f32 = 254.0;

/// The text itself if it is a passage that the encoder reads whole, and else parts that end between words where they can.
pub(super) fn parts(text: &str) -> Vec<&str> {
    if readable_bytes(text, PASSAGE_BYTES_MAX) == text.len() {
        return vec![text];
    }
    let mut parts = Vec::new();
    let mut rest = text.trim();
    loop {
        let most = readable_bytes(rest, PART_BYTES_MAX);
        if most == rest.len() {
            parts.push(rest);
            return parts;
        }
        let blank = rest[..most].rfind(char::is_whitespace).filter(|&at| at > most / 2);
        let (part, next) = rest.split_at(blank.unwrap_or(most));
        parts.push(part);
        rest = next.trim_start();
    }
}

/// The length of the beginning that fits the encoder. It is an estimate, because the tokenizer is in another process.
fn readable_bytes(text: &str, bytes_max: usize) -> usize {
    let text = &text[..text.floor_char_boundary(bytes_max)];
    // The default encoder knows English words whole, and those of other languages in pieces.
    let letter_tokens = if text.contains(" the ") { 0.25 } else { 0.45 };
    let mut tokens = 0.0;
    for (at, character) in text.char_indices() {
        tokens += match character {
            'a'..='z' | 'A'..='Z' => letter_tokens,
            // A Korean syllable is read as its letters.
            '가'..='힣' => 3.0,
            _ if character.is_whitespace() => 0.0,
            _ => 1.0,
        };
        if tokens > TOKENS_MAX {
            return at;
        }
    }
    text.len()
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
    fn a_passage_is_divided_only_if_it_has_too_many_tokens() {
        for (text, count) in [
            ("Pay the rent in May. ".repeat(50), 1),
            ("Die Miete ist im Mai zu zahlen. ".repeat(30), 2),
            ("蜂".repeat(254), 1),
            ("蜂".repeat(255), 2),
            ("1,".repeat(500), 4),
        ] {
            assert_eq!(parts(&text).len(), count, "{text}");
        }
    }

    #[test]
    fn a_longer_part_weighs_more() {
        let vectors: [Arc<[f32]>; 2] = [vec![1.0, 0.0].into(), vec![0.0, 1.0].into()];
        assert_eq!(mean(&["due", "rent"], &vectors).to_vec(), [0.6, 0.8]);
    }
}
