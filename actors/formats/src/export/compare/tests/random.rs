//! Random edits of random files, from fixed seeds.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::checked;
use super::files::{cited, clause, file, line, note, numbering, section, styled, table};
use super::rounds::check_halves;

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
    Section,
    /// Clauses in a cell.
    Cell,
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

#[test]
fn half_of_a_random_round_is_exported_with_its_formatting() {
    for seed in 0..30 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut ours: Vec<_> = (0..6).map(|_| block(&mut random)).collect();
        let mut theirs = ours.clone();
        for kind in [Kind::Section, Kind::Section, Kind::Cell] {
            let at = random.random_range(0..ours.len());
            ours[at].kind = kind;
            theirs[at].kind = kind;
        }
        (0..5).for_each(|_| edit(&mut theirs, &mut random));
        if seed % 2 == 1 {
            std::mem::swap(&mut ours, &mut theirs);
        }
        check_halves(&written(&ours), &written(&theirs));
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
    let mut parts = vec![numbering("%1.")];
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
            Kind::Section => {
                let name = ["footer2", "footer3"][parts.len() - 1];
                body.push(styled(
                    &section("default", name),
                    &words[..words[0].len() - 2].join(" "),
                ));
                parts.push((name, line(&words[4..].join(" "))));
            }
            Kind::Cell => {
                let clauses: String = words.chunks(2).map(|it| clause(&it.join(" "))).collect();
                body.extend([table(&["Terms;x"]).replace(&line("x"), &clauses), line("")]);
            }
        }
    }
    body.push(section("default", "footer1"));
    parts.extend([("footnotes", notes), ("footer1", footer)]);
    file(&body, &parts)
}
