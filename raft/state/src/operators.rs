//! Operator keys, in the meta group. Invariants: ids are not reused, and one key has all rights and does not expire, so
//! that operators cannot lock themselves out.

use std::collections::BTreeMap;

use protocol::command::LimitedItem;
use protocol::operators::{
    Command, FIRST_KEY, NewOperatorKey, OPERATOR_KEYS_MAX, OperatorKey, Right,
};
use protocol::{Digest, KeyId, Outcome, Refusal, Reply, Time};
use serde::{Deserialize, Serialize};

use super::StateMachine;
use super::resident::Table;

/// The keys that operators have made. The one that `skep init` made is in the cluster map.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// One row, or none before the first key.
    pub(super) keys: Table<(), Keys>,
}

/// The keys, and the id of the last one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Keys {
    last: u32,
    keys: BTreeMap<KeyId, OperatorKey>,
}

impl StateMachine {
    /// The operator keys in order of id, also expired ones.
    pub fn operator_keys(&self) -> impl Iterator<Item = OperatorKey> {
        let first = self.nodes.map().into_iter().flat_map(|map| &map.operators);
        let first = first.map(|(&digest, &at)| OperatorKey::first(digest, at));
        let others = self.operators.keys.values().flat_map(|row| row.keys.values().cloned());
        first.chain(others)
    }

    /// The operator key whose text has this digest, unless it has expired.
    #[must_use]
    pub fn find_operator_key(&self, digest: Digest, now: Time) -> Option<OperatorKey> {
        let found = self.operator_keys().find(|key| key.digest == digest)?;
        Some(found).filter(|key| key.is_valid(now))
    }
}

pub(super) fn apply(machine: &mut StateMachine, now: Time, command: Command) -> Outcome {
    match command {
        Command::Create(new) => create(machine, now, new),
        Command::Revoke(id) => revoke(machine, id),
    }
}

fn create(machine: &mut StateMachine, now: Time, new: NewOperatorKey) -> Outcome {
    let NewOperatorKey { name, digest, prefix, rights, expires_at } = new;
    let keys: Vec<_> = machine.operator_keys().collect();
    if keys.iter().any(|key| key.digest == digest) {
        return Err(Refusal::Exists);
    }
    if keys.len() > OPERATOR_KEYS_MAX {
        let (got, limit) = (keys.len() as u64, OPERATOR_KEYS_MAX as u64);
        return Err(Refusal::TooMany { what: LimitedItem::Keys, got, limit });
    }
    let row = machine.operators.keys.row(());
    row.last = row.last.max(FIRST_KEY.0) + 1;
    let id = KeyId(row.last);
    let key = OperatorKey { id, name, digest, prefix, rights, created_at: now, expires_at };
    row.keys.insert(id, key.clone());
    Ok(Reply::OperatorKey(Box::new(key)))
}

fn revoke(machine: &mut StateMachine, id: KeyId) -> Outcome {
    let keys: Vec<_> = machine.operator_keys().collect();
    if !keys.iter().any(|key| key.id == id) {
        return Err(Refusal::NotFound);
    }
    let is_lasting = |key: &OperatorKey| key.rights.has(Right::All) && key.expires_at.is_none();
    if !keys.iter().any(|key| key.id != id && is_lasting(key)) {
        return Err(Refusal::LastOperatorKey);
    }
    if id == FIRST_KEY {
        if let Some(map) = machine.nodes.map.get_mut(&()) {
            map.operators.clear();
            map.revision += 1;
        }
    } else {
        machine.operators.keys.row(()).keys.remove(&id);
    }
    Ok(Reply::KeyRevoked(id))
}

#[cfg(test)]
mod tests {
    use protocol::nodes::{self, Registration, Secrets, StartId};
    use protocol::operators::Rights;
    use protocol::versions::ProtocolRange;
    use protocol::{ClusterId, CommandTime, GroupId, Name};

    use super::*;

    const NOW: Time = Time(1_000);

    fn ask(machine: &mut StateMachine, command: nodes::Command) -> Outcome {
        let now = CommandTime::at(NOW);
        machine.change(1, now, protocol::Command::Node(command), &mut Vec::new())
    }

    /// A cluster with its first operator key, of digest 1.
    fn initialised() -> StateMachine {
        let registration = Registration {
            incarnation: 1,
            start_id: StartId(1),
            pin: Digest([0; 32]),
            http: String::new(),
            peer: String::new(),
            version: String::new(),
            protocol: ProtocolRange::SUPPORTED,
            labels: BTreeMap::new(),
            weight: 1,
            key: [0; 32],
        };
        let secrets = Secrets { pepper: [0; 32], cookie: [0; 32] };
        let mut machine = StateMachine::new(GroupId::META);
        let cluster = ClusterId(1);
        ask(&mut machine, nodes::Command::Bootstrap { cluster, secrets, registration }).unwrap();
        ask(&mut machine, nodes::Command::Init { key: Digest([1; 32]) }).unwrap();
        machine
    }

    fn create(machine: &mut StateMachine, digest: u8, right: Right, ends: Option<Time>) -> Outcome {
        let new = NewOperatorKey {
            name: Name::parse("key").unwrap(),
            digest: Digest([digest; 32]),
            prefix: String::new(),
            rights: [right].into_iter().collect::<Rights>(),
            expires_at: ends,
        };
        ask(machine, nodes::Command::Operator(Command::Create(new)))
    }

    fn revoke(machine: &mut StateMachine, id: u32) -> Outcome {
        ask(machine, nodes::Command::Operator(Command::Revoke(KeyId(id))))
    }

    fn ids(machine: &StateMachine) -> Vec<u32> {
        machine.operator_keys().map(|key| key.id.0).collect()
    }

    #[test]
    fn the_last_lasting_key_with_all_rights_stays() {
        let mut machine = initialised();
        create(&mut machine, 2, Right::Cluster, None).unwrap();
        create(&mut machine, 3, Right::All, Some(Time(2_000))).unwrap();
        assert_eq!(revoke(&mut machine, 1), Err(Refusal::LastOperatorKey));
        create(&mut machine, 4, Right::All, None).unwrap();
        assert_eq!(revoke(&mut machine, 1), Ok(Reply::KeyRevoked(KeyId(1))));
        assert_eq!(revoke(&mut machine, 4), Err(Refusal::LastOperatorKey));
        assert_eq!(revoke(&mut machine, 1), Err(Refusal::NotFound));
        assert_eq!(ids(&machine), [2, 3, 4]);
        let again = ask(&mut machine, nodes::Command::Init { key: Digest([5; 32]) });
        assert_eq!(again, Err(Refusal::Initialised), "others could make themselves operators");
    }

    #[test]
    fn ids_are_not_reused_and_expired_keys_are_not_found() {
        let mut machine = initialised();
        create(&mut machine, 2, Right::Read, Some(Time(2_000))).unwrap();
        let found = |machine: &StateMachine, digest: u8, now| {
            machine.find_operator_key(Digest([digest; 32]), Time(now)).map(|key| key.id.0)
        };
        assert_eq!([1_999, 2_000].map(|now| found(&machine, 2, now)), [Some(2), None]);
        assert_eq!(found(&machine, 1, 2_000), Some(1));
        revoke(&mut machine, 2).unwrap();
        create(&mut machine, 3, Right::Read, None).unwrap();
        assert_eq!(ids(&machine), [1, 3]);
        assert_eq!(create(&mut machine, 3, Right::Read, None), Err(Refusal::Exists));
    }

    #[test]
    fn the_number_of_keys_is_limited() {
        let mut machine = initialised();
        for digest in 0..OPERATOR_KEYS_MAX as u8 {
            create(&mut machine, digest + 2, Right::Read, None).unwrap();
        }
        let more = create(&mut machine, u8::MAX, Right::Read, None);
        assert!(matches!(more, Err(Refusal::TooMany { .. })), "{more:?}");
    }
}
