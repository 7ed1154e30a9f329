//! Lets `LibreOffice` accept and reject the changes of exports, and compares the words of the files that it saves.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use formats::process::Parser;

use super::{Case, Counts, text};

const SCRIPT: &str = include_str!("resolve.py");
/// Debian installs the module `uno` only for its own Python.
const PYTHON: &str = "/usr/bin/python3";
const NUMBER_CHARS_MAX: usize = 8;

/// The texts that one comparison needs.
struct Texts<'a> {
    old: &'a str,
    /// The original after `LibreOffice` has saved it.
    saved: &'a str,
    wanted: &'a str,
    found: &'a str,
}

pub(super) fn check(
    folder: &Path,
    cases: &[Case],
    parser: &mut Parser,
    counts: &mut Counts,
) -> Result<()> {
    let originals: BTreeSet<_> = cases.iter().map(|case| &case.original).collect();
    let mut python = Command::new(PYTHON);
    python.args(["-c", SCRIPT]).arg(folder.canonicalize()?);
    python.args(originals.iter().map(|name| format!("saved:{name}")));
    for side in ["accepted", "rejected"] {
        python.args(cases.iter().map(|case| format!("{side}:{}", case.name)));
    }
    ensure!(python.status().context(PYTHON)?.success(), "soffice has failed");
    for case in cases {
        let saved = text(parser, &folder.join(format!("{}.saved.docx", case.original)));
        for (side, wanted) in [("accepted", &case.new), ("rejected", &case.old)] {
            let file = folder.join(format!("{}.{side}.docx", case.name));
            let found = text(parser, &file);
            let texts = Texts { old: &case.old, saved: &saved, wanted, found: &found };
            let outcome = if !file.exists() {
                "NOT OPENED"
            } else if texts.found.split_whitespace().eq(wanted.split_whitespace()) {
                "the same words"
            } else if texts.are_explained(false) {
                "the same words, but for those that saving the original changes too"
            } else if texts.are_explained(true) && case.is_renumbered && side == "accepted" {
                "the same words, but other numbers, as the export has said"
            } else {
                println!("{}, {side}: {:?}", case.name, surplus(&found, wanted, false));
                if texts.are_explained(true) { "OTHER numbers or bullets" } else { "OTHER words" }
            };
            counts.add(format!("{side} in soffice: {outcome}"), 1);
        }
    }
    Ok(())
}

impl Texts<'_> {
    /// Whether each difference from the wanted text is one that saving the original makes too.
    fn are_explained(&self, skips_numbers: bool) -> bool {
        if words(self.saved, skips_numbers).eq(words(self.old, skips_numbers)) {
            return words(self.found, skips_numbers).eq(words(self.wanted, skips_numbers));
        }
        let known = surplus(self.saved, self.old, skips_numbers);
        surplus(self.found, self.wanted, skips_numbers).iter().all(|(word, count)| {
            known
                .get(word)
                .is_some_and(|it| it.signum() == count.signum() && it.abs() >= count.abs())
        })
    }
}

fn words(text: &str, skips_numbers: bool) -> impl Iterator<Item = &str> {
    let is_number = |word: &str| {
        let ends_so = word.ends_with(|last: char| last.is_numeric() || ".)]".contains(last));
        word.chars().count() <= NUMBER_CHARS_MAX && (ends_so || !word.contains(char::is_alphabetic))
    };
    let lines = text.split(['\n', '\t']).map(str::split_whitespace);
    let words = lines.flat_map(move |line| {
        line.enumerate().filter(move |(at, word)| !(skips_numbers && *at == 0 && is_number(word)))
    });
    words.map(move |(_, word)| word.split('[').next().filter(|_| skips_numbers).unwrap_or(word))
}

/// How much more often each word occurs in `found`.
fn surplus<'a>(found: &'a str, wanted: &'a str, skips_numbers: bool) -> BTreeMap<&'a str, i64> {
    let mut surplus = BTreeMap::new();
    for (text, step) in [(found, 1), (wanted, -1)] {
        words(text, skips_numbers).for_each(|word| *surplus.entry(word).or_default() += step);
    }
    surplus.retain(|_, count| *count != 0);
    surplus
}
