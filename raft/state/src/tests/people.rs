//! The rate of a user, the address list of a tenant, and the directory.

use protocol::addresses::Addresses;
use protocol::limits;
use protocol::records::{RecordId, RecordKey, Transaction, Write};

use super::*;

#[test]
fn each_user_has_a_bucket_of_its_own() {
    let user_rate = Override::Limit(2);
    let mut script = Script::new();
    script
        .ask(create_with(BuiltInPlan::Enterprise, Overrides { user_rate, ..Overrides::default() }));
    let is_refused = |key| {
        let check = limits::Command::Check { key, units: 2, policy: None };
        script.ask(Command::Limits(ACME, check)) == "user_rate: more than 2 per second"
    };
    let callers = [KeyId::of_user(1), KeyId::of_user(1), KeyId::of_user(2), KeyId(1), KeyId(1)];
    assert_eq!(callers.map(is_refused), [false, true, false, false, false]);
}

#[test]
fn a_refused_change_of_a_tenant_leaves_its_addresses() {
    let mut script = Script::new();
    script.ask(create(BuiltInPlan::Enterprise));
    for list in ["192.0.2.1", "192.0.2.2"] {
        let change = Box::new(tenants::Command::Suspend);
        let change = Box::new(tenants::Command::Bound { version: 1, change });
        let ip_allow = Addresses::parse(list).unwrap();
        script.ask(tenant(tenants::Command::WithAddresses { ip_allow, change }));
    }
    assert_eq!(script.machine.tenants.get(ACME).unwrap().ip_allow.texts(), ["192.0.2.1"]);
}

#[test]
fn the_directory_takes_only_its_own_collections() {
    let delete = |collection| {
        let collection = RecordKey::constant(collection);
        let writes = vec![Write::Delete(RecordId { collection, key: RecordKey::constant("key") })];
        let transaction = Transaction { writes, ..Transaction::default() };
        Command::Transact(TenantId::directory_of(&Digest([7; 32])), Box::new(transaction))
    };
    check(vec![delete("directory_domains"), delete("documents")], &["Transacted([])", "not found"]);
}
