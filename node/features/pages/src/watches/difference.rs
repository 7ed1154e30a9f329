//! Compares two texts of a page.

use std::time::{Duration, Instant};

use structure::diff::{DiffTag, steps, unified};

use super::segments::{lines, words};

/// After this time a comparison gives a coarser result.
const TIMEOUT: Duration = Duration::from_millis(200);
/// A diff is in the log, in a record and in every message about it.
const DIFF_BYTES_MAX: usize = 4096;

/// The size and the content of a change of a page.
#[derive(Debug, PartialEq)]
pub(super) struct Difference {
    /// Share of the words of both texts that are removed or added.
    pub(super) change: f64,
    /// A unified diff without context, with one sentence, or a part of a long one, in each line.
    pub(super) diff: String,
    pub(super) truncated: bool,
}

impl Difference {
    pub(super) fn between(old: &str, new: &str) -> Self {
        let [old_words, new_words] = [old, new].map(words);
        let words = steps(&old_words, &new_words, Instant::now() + TIMEOUT);
        let changed = words.iter().filter(|op| op.tag() != DiffTag::Equal);
        let changed: usize = changed.map(|op| op.old_range().len() + op.new_range().len()).sum();
        let change = changed as f64 / (old_words.len() + new_words.len()).max(1) as f64;

        let [old, new] = [old, new].map(lines);
        let mut diff = unified(&old, &new, Instant::now() + TIMEOUT);
        let truncated = diff.len() > DIFF_BYTES_MAX;
        diff.truncate(diff.floor_char_boundary(DIFF_BYTES_MAX));
        Self { change, diff, truncated }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_diff_has_the_changed_sentence_and_a_limit() {
        let diff = "@@ -2 +2 @@\n-Costs 5.\n+Costs 6.\n".to_owned();
        assert_eq!(
            Difference::between("A hat. Costs 5.", "A hat. Costs 6."),
            Difference { change: 0.25, diff, truncated: false }
        );
        assert_eq!(Difference::between("a  b", "a\nb").change, 0.0);
        let long = Difference::between("", &"€".repeat(5000));
        assert!(long.truncated && long.diff.len() <= DIFF_BYTES_MAX && long.change == 1.0);
    }

    #[test]
    fn one_change_in_a_text_without_spaces_is_small_and_is_shown() {
        for (item, shown) in [
            (r#"{"id":N,"price":P},"#, r#"+,{"id":590,"price":77}"#),
            ("第N号商品的价格是P元。", "+第590号商品的价格是77元。"),
            ("สินค้าNราคาPบาท", "+77"),
            ("N=P|", "+77|"),
            ("xNyP", "+7"),
        ] {
            let text = |changed: u32| -> String {
                let price = |n| if n == changed { "77" } else { "40" };
                (0..600).map(|n| item.replace('N', &n.to_string()).replace('P', price(n))).collect()
            };
            let Difference { change, diff, truncated } =
                Difference::between(&text(600), &text(590));
            assert!(change > 0.0 && change < 0.01, "{item}: {change}");
            assert!(!truncated && diff.lines().any(|line| line == shown), "{item}: {diff}");
        }
    }

    #[test]
    fn a_checksum_is_one_word_and_a_chinese_character_too() {
        let text = |digit: &str| format!("The checksum is {}", digit.repeat(64));
        assert_eq!(Difference::between(&text("a"), &text("b")).change, 0.25);
        assert_eq!(Difference::between("价格五元", "价格六元").change, 0.25);
    }
}
