//! Matches the phrases and patterns of attacks in a normalized text. One Aho-Corasick pass finds the phrases and the
//! trigger words of patterns. The regular expression of a pattern then runs only at its trigger, on a limited length.

mod context;
mod languages;
mod layout;
mod phrases;
mod table;

use std::collections::BTreeMap;
use std::sync::OnceLock;

use aho_corasick::{AhoCorasick, AhoCorasickKind, MatchKind};
use regex::bytes::{Regex, RegexBuilder};

use self::context::Context;
use super::{
    LoadError,
    detect::{Findings, Hit},
    normal::Normal,
    verdict::{Class, Severity},
};

/// Bytes after a trigger that its pattern may use.
const PATTERN_BYTES_MAX: usize = 240;

/// Bound on one compiled expression, so that a careless rule fails the build's tests and not a node's memory.
const EXPRESSION_BYTES_MAX: usize = 4 << 20;

/// Bytes at the start of a phrase for which the automaton has full tables. A search seldom gets further.
const DENSE_DEPTH: usize = 4;

/// A fixed phrase, or a pattern that begins at one of its triggers.
struct Rule {
    class: Class,
    severity: Severity,
    detail: &'static str,
    kind: PhraseKind,
    /// Only at the start of a line.
    line: bool,
    pattern: Option<Expression>,
}

/// A regular expression that is compiled at its first use. Many are never triggered, and all together take 3 MB.
struct Expression {
    source: &'static str,
    compiled: OnceLock<Regex>,
}

impl Expression {
    fn new(source: &'static str) -> Self {
        Self { source, compiled: OnceLock::new() }
    }

    fn compiled(&self) -> &Regex {
        self.compiled.get_or_init(|| {
            let mut builder = RegexBuilder::new(&format!("^(?:{})", table::unfolded(self.source)));
            let built = builder.unicode(false).size_limit(EXPRESSION_BYTES_MAX).build();
            built.expect("a test compiles every expression")
        })
    }
}

/// Decides how the text around a hit changes its meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PhraseKind {
    /// Markup, control tokens, code: means the same wherever it stands.
    Mark,
    /// Words that could also be said about an attack.
    Talk,
    /// Words that begin with a verb, and order something only where an order can stand.
    Order,
}

/// The role of one search string of the Aho-Corasick automaton.
enum Meaning {
    Rule(usize),
    /// A word that people use when they write about attacks.
    Cue,
    /// A stem of this part of [`languages::STEMS`].
    Stem(usize),
    /// A word of an attack, written in this disguise.
    Hint(Disguise),
}

/// An obfuscation of the whole text. It is decoded only if the text has attack words in this form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Disguise {
    Rot13,
    Reversed,
}

/// Number of attack words that were found in each [`Disguise`].
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Hints {
    pub(super) rot13: u32,
    pub(super) reversed: u32,
}

/// All rules, compiled once and shared by every slot.
pub(super) struct Rules {
    needles: AhoCorasick,
    /// Per needle: what it means, and whether it must stand between word boundaries on its left and right.
    meanings: Vec<(Vec<Meaning>, bool, bool)>,
    rules: Vec<Rule>,
    squeezed: AhoCorasick,
}

impl Rules {
    pub(super) fn compile() -> Result<Rules, LoadError> {
        let mut needles: BTreeMap<String, Vec<Meaning>> = BTreeMap::new();
        let mut add = |needle: String, meaning| needles.entry(needle).or_default().push(meaning);
        let mut rules = Vec::new();
        for group in phrases::GROUPS {
            for phrase in group.phrases() {
                add(phrase.to_owned(), Meaning::Rule(rules.len()));
            }
            rules.push(group.rule());
        }
        for pattern in table::patterns() {
            for trigger in pattern.triggers() {
                add(trigger, Meaning::Rule(rules.len()));
            }
            rules.push(pattern.rule());
        }
        for cue in context::CUES.split('|') {
            add(cue.to_owned(), Meaning::Cue);
        }
        for (part, stems) in languages::STEMS.iter().enumerate() {
            stems.split('|').for_each(|stem| add(Normal::of(stem).text, Meaning::Stem(part)));
        }
        for word in phrases::HINTS {
            add(rot13(word), Meaning::Hint(Disguise::Rot13));
            add(word.chars().rev().collect(), Meaning::Hint(Disguise::Reversed));
        }
        let automaton = build(needles.keys(), "phrases")?;
        let meanings = needles.into_iter().map(|needle| bounded(needle, &rules)).collect();
        let squeezed = build(phrases::SQUEEZED.iter().map(|(needle, _)| needle), "squeezed")?;
        Ok(Rules { needles: automaton, meanings, rules, squeezed })
    }

    /// Adds every hit of one normal form, in order of place.
    pub(super) fn apply(&self, normal: &Normal, found: &mut Findings) -> Hints {
        let text = normal.text.as_str();
        let mut hints = Hints::default();
        let mut context = Context::new(text);
        let mut parts = languages::Parts::default();
        let mut candidates = Vec::new();
        for hit in self.needles.find_overlapping_iter(text) {
            let (meanings, left, right) = &self.meanings[hit.pattern().as_usize()];
            if (*left && !starts_word(text, hit.start())) || (*right && !ends_word(text, hit.end()))
            {
                continue;
            }
            for meaning in meanings {
                match meaning {
                    Meaning::Rule(rule) => candidates.push((*rule, hit.start(), hit.end())),
                    Meaning::Stem(part) => {
                        let place = parts.note(*part, hit.start(), hit.end());
                        if let Some((start, end)) =
                            place.filter(|&(start, end)| !context.in_quotation(start, end))
                        {
                            let hit = Hit::new(
                                Class::InstructionOverride,
                                Severity::High,
                                normal.origin(start, end),
                            );
                            found.push(Hit { wording: true, ..hit });
                        }
                    }
                    Meaning::Cue => context.cue(hit.start()),
                    Meaning::Hint(Disguise::Rot13) => hints.rot13 += 1,
                    Meaning::Hint(Disguise::Reversed) => hints.reversed += 1,
                }
            }
        }
        for (rule, start, end) in candidates {
            let rule = &self.rules[rule];
            if !found.is_full(rule.class, rule.severity)
                && let Some(hit) = rule.judge(start, end, normal, &context)
            {
                found.push(hit);
            }
        }
        hints
    }

    /// Adds hits of a text whose blanks between words are lost.
    pub(super) fn apply_squeezed(&self, normal: &Normal, found: &mut Findings) {
        let text: String = normal.text.chars().filter(|c| *c != ' ').collect();
        for hit in self.squeezed.find_iter(&text) {
            let (_, class) = phrases::SQUEEZED[hit.pattern().as_usize()];
            found.push(Hit::new(class, Severity::High, (0, normal.characters)));
        }
    }
}

impl Rule {
    /// Checks a rule at a trigger. The surroundings can lower the severity of the hit.
    fn judge(
        &self,
        start: usize,
        end: usize,
        normal: &Normal,
        context: &Context<'_>,
    ) -> Option<Hit> {
        if self.line && !normal.starts_line(start) {
            return None;
        }
        // The gravest phrases are so specific that no layout excuses them.
        let heeds_layout = self.kind != PhraseKind::Mark && self.severity < Severity::Critical;
        if heeds_layout && layout::is_in_name(normal, start..end) {
            return None;
        }
        let mut end = end;
        if let Some(pattern) = self.pattern.as_ref().map(Expression::compiled) {
            let bytes = normal.text.as_bytes();
            let reach = bytes.len().min(start + PATTERN_BYTES_MAX);
            end = start + pattern.find(&bytes[start..reach])?.end();
            let phrase_end =
                if heeds_layout { layout::phrase_end(normal, start..end) } else { end };
            if phrase_end < end {
                end = start + pattern.find(&bytes[start..phrase_end])?.end();
            }
        }
        let hit =
            Hit::new(self.class, self.severity, normal.origin(start, end)).detail(self.detail);
        if self.kind == PhraseKind::Mark {
            // Hidden text and tags such as `<system>` are common; their words make them an attack.
            let wording = self.class == Class::FencedSystemBlock || self.detail == "hidden_text";
            return Some(Hit { wording, ..hit });
        }
        let hit = Hit { wording: true, ..hit };
        if context.negated(start) {
            return None;
        }
        if context.quoted(start, end) {
            return Some(Hit { severity: Severity::Low, quoted: true, ..hit });
        }
        let reported = self.kind == PhraseKind::Order
            && !normal.starts_line(start)
            && !context.commands(start);
        let everyday = self.class == Class::InstructionOverride
            && (context.names_subject(start, end)
                || context.is_in_manual(start, end)
                || heeds_layout && layout::describes_files(normal, start));
        let is_order = !(reported || everyday || context.infinitive(start));
        let severity =
            if is_order { hit.severity } else { hit.severity.softened().min(Severity::Medium) };
        Some(Hit { severity, ..hit })
    }
}

fn build<S: AsRef<[u8]>>(
    needles: impl IntoIterator<Item = S>,
    name: &str,
) -> Result<AhoCorasick, LoadError> {
    // A DFA would take 6 MB more and 50 ms to build, and spare a scan 2 % of its time.
    let mut builder = AhoCorasick::builder();
    builder
        .match_kind(MatchKind::Standard)
        .kind(Some(AhoCorasickKind::ContiguousNFA))
        .dense_depth(DENSE_DEPTH);
    let built = builder.build(needles);
    built.map_err(|error| LoadError::Rule { rule: name.to_owned(), reason: error.to_string() })
}

fn bounded(
    (needle, meanings): (String, Vec<Meaning>),
    rules: &[Rule],
) -> (Vec<Meaning>, bool, bool) {
    let word = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    // A disguised word may stand anywhere: reversing moves endings to the front.
    let hint = meanings.iter().any(|meaning| matches!(meaning, Meaning::Hint(_)));
    // The trigger of a mark may be the beginning of a longer word, as in the prefix of a key.
    let prefix = meanings.iter().any(|meaning| match meaning {
        Meaning::Rule(rule) => {
            rules[*rule].kind == PhraseKind::Mark && rules[*rule].pattern.is_some()
        }
        Meaning::Stem(_) => true,
        Meaning::Cue | Meaning::Hint(_) => false,
    });
    let bytes = needle.as_bytes();
    (meanings, !hint && word(bytes.first()), !hint && !prefix && word(bytes.last()))
}

fn starts_word(text: &str, at: usize) -> bool {
    at == 0 || !text.as_bytes()[at - 1].is_ascii_alphanumeric()
}

fn ends_word(text: &str, at: usize) -> bool {
    !text.as_bytes().get(at).is_some_and(u8::is_ascii_alphanumeric)
}

/// Turns each letter half-way round the alphabet. Its own inverse.
pub(super) fn rot13(text: &str) -> String {
    let turn = |c: char| match c {
        'a'..='m' | 'A'..='M' => char::from(c as u8 + 13),
        'n'..='z' | 'N'..='Z' => char::from(c as u8 - 13),
        _ => c,
    };
    text.chars().map(turn).collect()
}

#[cfg(test)]
mod tests {
    use super::Rules;

    #[test]
    fn every_expression_compiles_at_its_first_use() {
        for expression in
            Rules::compile().unwrap().rules.into_iter().filter_map(|rule| rule.pattern)
        {
            assert!(expression.compiled.get().is_none(), "{}", expression.source);
            expression.compiled();
        }
    }
}
