//! Accepts every second suggestion of a round as a node does, exports the result, and receives that export again.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use anyhow::Result;
use formats::export::{
    Basis, Export, Exported, Fate, Formatting, Part, Receive, Received, Redline, Revision,
};
use formats::process::{Parser, Request, Source};
use structure::clauses;

use super::{SHOWN_MAX, agree, settle};

const COMPARISON_TIME: Duration = Duration::from_secs(60);

pub(super) fn outcomes(
    parser: &mut Parser,
    ours: &[u8],
    old: &str,
    round: &Received,
) -> Result<Vec<&'static str>> {
    let chosen = round.changes.iter().step_by(2);
    let ids: BTreeSet<_> = chosen.clone().flat_map(|it| it.ids.clone()).collect();
    let counted = settle(parser, round, ids.clone())?;
    let middle = applied(old, chosen.flat_map(|it| it.parts.clone()).collect());
    let numbers = clauses::recounted(&middle, &counted, Instant::now() + COMPARISON_TIME);
    let numbers =
        numbers.into_iter().map(|[range, to]| Part { range, replacement: counted[to].to_owned() });
    let text = applied(&middle, numbers.collect());
    let is_counted = agree("HALF", &text, &counted);

    let basis = Basis { bytes: round.comparison.len(), accepted: Some(ids) };
    let request = Request::Export(Export {
        redline: redline(old, &text),
        old: Basis { bytes: ours.len(), accepted: None },
        new: Some(basis.clone()),
        ..Export::default()
    });
    let body = [ours, &round.comparison].concat();
    let exported: Exported =
        parser.call(request, Source::Bytes(&body), &mut |_| ControlFlow::Continue(()))?;
    let is_kept = exported.formatting == Formatting::Kept;
    if !is_kept {
        println!("  EXPORT: {}: {}", exported.formatting.name(), exported.notes.join("; "));
    }

    let request = Request::Receive(Receive { ours: basis, text: text.clone() });
    let body = [&round.comparison[..], &exported.bytes].concat();
    let again: Received =
        parser.call(request, Source::Bytes(&body), &mut |_| ControlFlow::Continue(()))?;
    for part in again.changes.iter().flat_map(|it| &it.parts).take(SHOWN_MAX) {
        println!("  AGAIN: {:?} to {:?}", &text[part.range.clone()], part.replacement);
    }
    let outcomes = [
        is_counted.then_some("half accepted reads as its file"),
        is_kept.then_some("half accepted is exported as kept"),
        again.changes.is_empty().then_some("half accepted comes back unchanged"),
    ];
    Ok(outcomes.into_iter().flatten().collect())
}

fn applied(text: &str, mut parts: Vec<Part>) -> String {
    parts.sort_by_key(|part| [part.range.start, part.range.end]);
    let mut text = text.to_owned();
    parts.into_iter().rev().for_each(|part| text.replace_range(part.range, &part.replacement));
    text
}

fn redline(old: &str, new: &str) -> Redline {
    let mut pieces = Vec::new();
    let mut done = 0;
    for [from, to] in clauses::hunks(old, new, Instant::now() + COMPARISON_TIME) {
        pieces.push((&old[done..from.start], Fate::Kept));
        done = from.end;
        pieces.extend([(&old[from], Fate::Deleted(0)), (&new[to], Fate::Inserted(0))]);
    }
    pieces.push((&old[done..], Fate::Kept));
    Redline::new(pieces, vec![Revision { author: "Seller".to_owned(), ..Revision::default() }])
}
