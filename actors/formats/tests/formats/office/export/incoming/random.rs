//! Seeded random replies, with tracked and untracked edits of theirs and open changes of ours.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{file, received, shown, text};

const ROUNDS: u64 = 200;
const COMMON: [&str; 5] = ["the", "fee", "is", "für", "goods"];

/// Only words that begin with `not` are edited without tracking.
struct Reply {
    random: StdRng,
    is_honest: bool,
    ours: String,
    theirs: String,
}

impl Reply {
    fn word(&mut self) -> String {
        let common = COMMON.get(self.random.random_range(0..2 * COMMON.len()));
        common.map_or_else(|| format!("w{} ", self.random.random::<u16>()), |it| format!("{it} "))
    }

    /// Adds a word or a line with some history.
    fn push(&mut self, text: &str) {
        let silent =
            text.replacen(' ', &format!(" not{} ", self.theirs.len() + self.ours.len()), 1);
        let (ours, theirs) = match self.random.random_range(0..24) {
            0 | 1 => ("", format!("{{+S {text}}}")),
            2 | 3 => (text, format!("{{-S {text}}}")),
            4 => (text, format!("{{+B {text}}}")),
            5 => ("", format!("{{-B {text}}}")),
            6 => (text, format!("{{+B {{-S {text}}}}}")),
            7 if !self.is_honest => (&*silent, text.to_owned()),
            8 if !self.is_honest => (&*silent, format!("{{-S {text}}}")),
            9 if !self.is_honest => (text, silent.clone()),
            _ => (text, text.to_owned()),
        };
        self.ours += ours;
        self.theirs += &theirs;
    }

    fn keep(&mut self, text: &str) {
        self.ours += text;
        self.theirs += text;
    }

    fn new(seed: u64) -> Self {
        let random = StdRng::seed_from_u64(seed);
        let mut reply = Self {
            random,
            is_honest: seed.is_multiple_of(2),
            ours: String::new(),
            theirs: String::new(),
        };
        for number in 0..4 {
            let line = format!("#Rule {}{}{}applies.\n", reply.word(), reply.word(), reply.word());
            reply.push(&line);
            reply.keep(&format!("{}Part{number} ", ["#", ""][number % 2]));
            for _ in 0..8 {
                let word = reply.word();
                reply.push(&word);
            }
            reply.keep("ends.\n");
        }
        reply
    }
}

#[test]
fn proposals_give_their_text_and_tell_tracked_from_untracked_edits() {
    for seed in 0..ROUNDS {
        let reply = Reply::new(seed);
        let ours = file(&reply.ours);
        let our_text = text(&ours);
        for ours in [&ours[..], &[]] {
            for part in shown(&our_text, &received(ours, &our_text, &file(&reply.theirs))) {
                let context = format!("{seed}: {part}\n{our_text}\n\n{}", reply.theirs);
                assert!(!part.contains("not") || part.starts_with('?'), "{context}");
                assert!(!reply.is_honest || part.starts_with('S'), "{context}");
            }
        }
    }
}
