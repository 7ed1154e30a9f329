//! The rotation of the nodes' keys. Invariant: the cluster map gets the new keys only after all nodes show them.

use std::collections::{BTreeMap, BTreeSet};

use protocol::nodes::Registration;
use protocol::trust::{Command, Progress, Rotation, Step};
use protocol::{NodeId, Outcome, Refusal, Reply, Time};

use super::Tables;

pub(super) fn apply(tables: &mut Tables, now: Time, command: Command) -> Outcome {
    let map = tables.map.get_mut(&()).ok_or(Refusal::NotFound)?;
    match (command, tables.rotation.get_mut(&())) {
        (Command::Begin(_), Some(Rotation::Running(_))) => return Err(Refusal::Exists),
        (Command::Begin(authority), Some(Rotation::Completed { .. }) | None) => {
            map.tokens.clear();
            let progress = Progress {
                started_at: now,
                authority,
                step: Step::Prepare,
                pins: BTreeMap::new(),
                done: BTreeSet::new(),
            };
            tables.rotation.insert((), Rotation::Running(progress));
        }
        (Command::Report { node, .. }, _) if !map.nodes.contains_key(&node) => {
            return Err(Refusal::NotFound);
        }
        (Command::Report { node, authority, step, pin }, Some(Rotation::Running(progress)))
            if authority == progress.authority.digest() && step == progress.step =>
        {
            if progress.done.insert(node) && step == Step::Prepare {
                progress.pins.insert(node, pin);
            }
        }
        (Command::Report { .. }, _) => return Ok(Reply::Done),
    }
    // The nodes look at the rotation when the map changes.
    map.revision += 1;
    advance(tables, now);
    Ok(Reply::Done)
}

/// Begins the next step if no node holds it back.
pub(super) fn advance(tables: &mut Tables, now: Time) {
    let Some(progress) = tables.running_rotation() else { return };
    let Some(map) = tables.map() else { return };
    if progress.waiting_for(&map.nodes).next().is_some() {
        return;
    }
    let Some(step) = Step::ALL.into_iter().find(|step| *step > progress.step) else {
        let completed = Rotation::Completed { started_at: progress.started_at, completed_at: now };
        tables.rotation.insert((), completed);
        return;
    };
    let progress = Progress { step, done: BTreeSet::new(), ..progress.clone() };
    if let (Step::Retire, Some(map)) = (step, tables.map.get_mut(&())) {
        for node in map.nodes.values_mut() {
            if let Some(&pin) = progress.pins.get(&node.id) {
                node.registration.pin = pin;
            }
        }
    }
    tables.rotation.insert((), Rotation::Running(progress));
}

/// Lets a node register with its new key while the map still has the old one, which stays there.
pub(super) fn keep_registered_key(tables: &Tables, node: NodeId, registration: &mut Registration) {
    let new = tables.running_rotation().and_then(|progress| progress.pins.get(&node));
    if new == Some(&registration.pin)
        && let Some(known) = tables.map().and_then(|map| map.nodes.get(&node))
    {
        registration.pin = known.registration.pin;
    }
}
