//! Receives the second DOCX of each pair as the answer to the first, and checks the result of deciding its changes.

mod half;
mod long;

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use formats::export::{Basis, Receive, Received};
use formats::process::{Parser, Request, Source};

use crate::redlines::{Counts, text};

const PAIRS: &str = include_str!("comparisons/pairs.tsv");
const SHOWN_MAX: usize = 5;

/// Options of this benchmark.
#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// The files that comparisons/pairs.tsv names. Without it, long generated contracts are timed
    folder: Option<PathBuf>,
    /// Only the sets whose names contain this
    #[arg(long, default_value = "")]
    set: String,
    /// Only the pairs whose names contain this
    #[arg(long, default_value = "")]
    pair: String,
    /// Write the comparisons into this folder
    #[arg(long)]
    keep: Option<PathBuf>,
}

pub(crate) fn run(plan: &Plan) -> Result<()> {
    let mut parser = Parser::default();
    let Some(folder) = &plan.folder else { return long::run(&mut parser) };
    let mut counts = Counts::default();
    for block in PAIRS.split("\n\n").skip(1) {
        let (set, pairs) = block.split_once('\n').context("a set has a name")?;
        for pair in pairs.lines().filter(|it| set.contains(&plan.set) && it.contains(&plan.pair)) {
            let copy = format!("saved/{pair}");
            let (ours, theirs) = pair.split_once('\t').unwrap_or((pair, &copy));
            let files = [ours, theirs].map(|name| folder.join(format!("{name}.docx")));
            ensure!(files.iter().all(|file| file.exists()), "a file of {pair} is missing");
            println!("{ours}, {theirs}");
            counts.add(format!("{set}: pairs"), 1);
            for outcome in outcomes(&mut parser, &files, plan.keep.as_deref())? {
                counts.add(format!("{set}: {outcome}"), 1);
            }
        }
    }
    counts.print();
    Ok(())
}

fn outcomes(
    parser: &mut Parser,
    files: &[PathBuf; 2],
    keep: Option<&Path>,
) -> Result<Vec<&'static str>> {
    let [old, new] = files.each_ref().map(|file| text(parser, file));
    let received = match receive(parser, files, &old) {
        Ok(received) if !received.comparison.is_empty() => received,
        other => {
            println!("  FALLBACK: {:?}", other.map(|it| it.notes.into_iter().next()));
            return Ok(vec!["not compared as files"]);
        }
    };
    if let Some((folder, name)) = keep.zip(files[1].file_name()) {
        std::fs::write(folder.join(name), &received.comparison)?;
    }
    if files[0].file_name() == files[1].file_name() {
        for change in &received.changes {
            for part in change.parts.iter().take(SHOWN_MAX) {
                println!(
                    "  CHANGE by {:?}: {:?} to {:?}",
                    change.author,
                    &old[part.range.clone()],
                    part.replacement
                );
            }
        }
        return Ok(Vec::from_iter(received.changes.is_empty().then_some("no change")));
    }
    let accepted =
        settle(parser, &received, received.changes.iter().flat_map(|it| it.ids.clone()).collect())?;
    let rejected = settle(parser, &received, BTreeSet::new())?;
    let outcomes = [
        agree("ACCEPTED", &accepted, &new).then_some("accepted is theirs"),
        agree("REJECTED", &rejected, &old).then_some("rejected is ours"),
    ];
    let half = half::outcomes(parser, &std::fs::read(&files[0])?, &old, &received)?;
    Ok(outcomes.into_iter().flatten().chain(half).collect())
}

fn settle(parser: &mut Parser, round: &Received, ids: BTreeSet<u32>) -> Result<String> {
    let source = Source::Bytes(&round.comparison);
    Ok(parser.call(Request::Settle(ids), source, &mut |_| ControlFlow::Continue(()))?)
}

fn receive(parser: &mut Parser, files: &[PathBuf; 2], text: &str) -> Result<Received> {
    let mut body = std::fs::read(&files[0])?;
    let ours = Basis { bytes: body.len(), accepted: None };
    body.extend(std::fs::read(&files[1])?);
    let request = Request::Receive(Receive { ours, text: text.to_owned() });
    Ok(parser.call(request, Source::Bytes(&body), &mut |_| ControlFlow::Continue(()))?)
}

/// Whether two texts have the same lines, cells and words. Prints the first differences.
fn agree(name: &str, found: &str, wanted: &str) -> bool {
    let [found, wanted] = [found, wanted].map(lines);
    let differing =
        (0..found.len().max(wanted.len())).filter(|at| found.get(*at) != wanted.get(*at));
    for at in differing.take(SHOWN_MAX) {
        println!(
            "  {name}: line {} of {}: {:?} for {:?}",
            at + 1,
            wanted.len(),
            found.get(at),
            wanted.get(at)
        );
    }
    found == wanted
}

fn lines(text: &str) -> Vec<String> {
    let words = |cell: &str| cell.split_whitespace().collect::<Vec<_>>().join(" ");
    let cells = |line: &str| line.split('\t').map(words).collect::<Vec<_>>().join("\t");
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(cells).collect()
}
