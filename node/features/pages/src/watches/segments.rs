//! Splits a text into the words and lines that a watch compares, also if it has no spaces. The places of the cuts
//! depend on the content and not on offsets, so an insertion does not move the later ones.

/// A longer run without spaces is data and not a word. URLs and checksums are shorter.
const WORD_BYTES_MAX: usize = 256;
/// The old and the new form of a line fit into a diff.
const LINE_BYTES_MAX: usize = 1024;
/// The ends of sentences in scripts that have a full stop of their own.
const FULL_STOPS: [char; 6] = ['。', '！', '？', '।', '។', '။'];
/// The signs after which a long line is cut: first the ends of records, then those of fields.
const SEPARATORS: [&[char]; 2] = [&['}', '>', ';', '；'], &[',', '，', '、']];

/// The words of a text. In scripts without spaces, each character is one.
pub(super) fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for run in text.split_whitespace() {
        if run.len() <= WORD_BYTES_MAX && !run.contains(is_unspaced) {
            words.push(run);
            continue;
        }
        for part in run.split_inclusive(|sign: char| !sign.is_alphanumeric() || is_unspaced(sign)) {
            if part.len() > WORD_BYTES_MAX {
                words.extend(part.split_inclusive(|_: char| true));
                continue;
            }
            // A number or a Latin word before such a character is a word of its own.
            let (first, last) = part.split_at(part.trim_end_matches(is_unspaced).len());
            words.extend([first, last].into_iter().filter(|word| !word.is_empty()));
        }
    }
    words
}

/// The text with each sentence in a line of its own, and long sentences in several.
pub(super) fn lines(text: &str) -> String {
    let mut lines = String::new();
    for line in text.replace(". ", ".\n").split('\n') {
        if line.is_empty() {
            lines.push('\n');
        }
        for sentence in line.split_inclusive(FULL_STOPS) {
            push_line(&mut lines, sentence, &SEPARATORS);
        }
    }
    lines
}

fn push_line(lines: &mut String, line: &str, separators: &[&[char]]) {
    if line.len() <= LINE_BYTES_MAX {
        lines.extend([line, "\n"]);
    } else if let Some((&signs, finer)) = separators.split_first() {
        line.split_inclusive(signs).for_each(|part| push_line(lines, part, finer));
    } else {
        lines.extend(words(line).into_iter().flat_map(|word| [word, "\n"]));
    }
}

/// Whether a character belongs to Thai, Lao, Tibetan, Burmese, Khmer, Japanese or Chinese.
fn is_unspaced(sign: char) -> bool {
    matches!(sign,
        '\u{e00}'..='\u{109f}'
        | '\u{1780}'..='\u{17ff}'
        | '\u{3001}'..='\u{30ff}'
        | '\u{3400}'..='\u{9fff}'
        | '\u{f900}'..='\u{faff}'
        | '\u{ff61}'..='\u{ff9f}'
        | '\u{20000}'..='\u{323af}')
}
