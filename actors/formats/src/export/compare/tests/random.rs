//! Random edits of random files, from fixed seeds.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::checked;
use super::files::{cited, clause, file, line, note, numbering, section, table};

const WORDS: [&str; 12] = [
    "buyer", "seller", "pays", "goods", "not", "within", "days", "café", "law", "fee", "term", "of",
];

#[derive(Clone, Copy, Debug)]
enum Kind {
    Line,
    Clause,
    Table,
    Note,
    Footer,
    Empty,
}

#[derive(Clone, Debug)]
struct Block {
    kind: Kind,
    words: [&'static str; 6],
}

#[test]
fn any_choice_of_random_changes_gives_the_text_of_their_parts() {
    for seed in 0..60 {
        let mut random = StdRng::seed_from_u64(seed);
        let ours: Vec<_> = (0..6).map(|_| block(&mut random)).collect();
        let mut theirs = ours.clone();
        (0..3).for_each(|_| edit(&mut theirs, &mut random));
        checked(&written(&ours), &written(&theirs));
    }
}

fn word(random: &mut StdRng) -> &'static str {
    WORDS[random.random_range(0..WORDS.len())]
}

fn block(random: &mut StdRng) -> Block {
    let kinds = [Kind::Line, Kind::Clause, Kind::Table, Kind::Note, Kind::Footer, Kind::Empty];
    Block {
        kind: kinds[random.random_range(0..kinds.len())],
        words: std::array::from_fn(|_| word(random)),
    }
}

fn edit(blocks: &mut Vec<Block>, random: &mut StdRng) {
    let at = random.random_range(0..blocks.len());
    match random.random_range(0..5) {
        0 => blocks.insert(at + 1, block(random)),
        1 => _ = blocks.remove(at),
        2 => blocks[at..].rotate_left(1),
        3 => blocks[at].kind = block(random).kind,
        _ => blocks[at].words[random.random_range(0..6)] = word(random),
    }
}

fn written(blocks: &[Block]) -> Vec<u8> {
    let mut body = vec![line("Agreement")];
    let mut notes = String::new();
    let mut footer = line("");
    for (id, Block { kind, words }) in (1..).zip(blocks) {
        match kind {
            Kind::Line => body.push(line(&words.join(" "))),
            Kind::Clause => body.push(clause(&words.join(" "))),
            Kind::Table => {
                body.extend([table(&[&words[..3].join(";"), &words[3..].join(";")]), line("")])
            }
            Kind::Note => {
                body.push(cited(&words[..4].join(" "), id));
                notes += &note(&words[4..].join(" "), id);
            }
            Kind::Footer => footer += &line(&words.join(" ")),
            Kind::Empty => body.push(line("")),
        }
    }
    body.push(section("default", "footer1"));
    file(&body, &[numbering("%1."), ("footnotes", notes), ("footer1", footer)])
}
