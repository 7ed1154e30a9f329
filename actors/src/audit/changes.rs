//! Describes the rights that a command changes, for its audit record.
//!
//! The owner does this for every command, so no route, facade or sign-in can leave a change out. Its replica has
//! the state before the change: a transaction on these records is refused if they have changed since they were read.

use protocol::audit::details::{Action, Detail, NEW_KEY};
use protocol::documents::{Access, Document, Policy};
use protocol::keys::{self, Scopes};
use protocol::people::{Role, SignInRules, User, UserGroup, UserId};
use protocol::records::{Collection, RecordId, Write};
use protocol::{Command, TenantId, Time, tenants};
use raft::state_machine::StateMachine;

/// A record that gives rights.
trait Rights: Collection {
    /// Stands before its key in a target.
    const KIND: &'static str;

    /// `exists` tells whether a user was not deleted.
    fn rights(&self, exists: &dyn Fn(&UserId) -> bool) -> Vec<String>;

    /// Whether its creation and deletion have a detail too.
    fn is_followed(&self) -> bool {
        true
    }
}

/// The details of a command that is proposed at `now`.
pub(crate) fn of_command(view: &StateMachine, command: &Command, now: Time) -> Vec<Detail> {
    if let Command::Key(tenant, command) = command {
        return of_key(view, *tenant, command, now);
    }
    if let Command::Tenant(_, command) = command {
        return Vec::from_iter(of_plan(command));
    }
    let Command::Transact(tenant, transaction) = command else { return Vec::new() };
    transaction.writes.iter().filter_map(|write| of_write(view, *tenant, write)).collect()
}

/// The same plan counts too, because its overrides may be new.
fn of_plan(command: &tenants::Command) -> Option<Detail> {
    use tenants::Command::{Bound, SetPlan, WithAddresses};
    if let Bound { change, .. } | WithAddresses { change, .. } = command {
        return of_plan(change);
    }
    let SetPlan { plan, .. } = command else { return None };
    Some(Detail::of(Action::Changed, format!("plan:{}", plan.name())))
}

fn of_write(view: &StateMachine, tenant: TenantId, write: &Write) -> Option<Detail> {
    let (id, body) = if let Write::Put { id, content, .. } = write {
        (id, Some(&content.body[..]))
    } else if let Write::Delete(id) = write {
        (id, None)
    } else {
        return None;
    };
    let describe = match id.collection.as_str() {
        Document::NAME => of_record::<Document>,
        Policy::NAME => of_record::<Policy>,
        Role::NAME => of_record::<Role>,
        User::NAME => of_record::<User>,
        UserGroup::NAME => of_record::<UserGroup>,
        SignInRules::NAME => of_record::<SignInRules>,
        _ => return None,
    };
    describe(view, tenant, id, body)
}

fn of_record<R: Rights>(
    view: &StateMachine,
    tenant: TenantId,
    id: &RecordId,
    body: Option<&[u8]>,
) -> Option<Detail> {
    let before = view.records.get(tenant, id).and_then(|record| record.value::<R>().ok());
    let after = body.and_then(|body| serde_json::from_slice::<R>(body).ok());
    if before.as_ref().xor(after.as_ref()).is_some_and(|only| !only.is_followed()) {
        return None;
    }
    let target = format!("{}:{}", R::KIND, id.key);
    let exists = |user: &UserId| {
        let found = view.records.get(tenant, &RecordId::of::<User>(user.name.clone()));
        found.is_some_and(|record| record.created_at == user.created_at)
    };
    let rights = |record: R| record.rights(&exists);
    Detail::of_change(target, before.map(rights), after.map(rights))
}

fn of_key(
    view: &StateMachine,
    tenant: TenantId,
    command: &keys::Command,
    now: Time,
) -> Vec<Detail> {
    let created = |rights| Detail::of_change(NEW_KEY.to_owned(), None, Some(rights));
    let (id, overlap_ms) = match *command {
        keys::Command::Create(ref new) => {
            return Vec::from_iter(created(key_rights(new.scopes, new.expires_at)));
        }
        keys::Command::SetBudget { key, cents, .. } => {
            let rights =
                |cents: Option<u64>| Some(Vec::from_iter(cents.map(|it| format!("budget:{it}"))));
            let old = view.keys.get(tenant, key).and_then(|old| old.overrides.budget);
            let before = rights(old.map(|budget| budget.cents));
            return Vec::from_iter(Detail::of_change(
                format!("key:{}", key.0),
                before,
                rights(cents),
            ));
        }
        keys::Command::Revoke(id) => (id, None),
        keys::Command::Rotate { key, overlap_ms, .. } => (key, Some(overlap_ms)),
    };
    let Some(old) = view.keys.get(tenant, id) else { return Vec::new() };
    let before = key_rights(old.scopes, old.expires_at);
    let end = overlap_ms.filter(|&ms| ms > 0).map(|ms| now.plus_ms(ms));
    let after =
        end.map(|end| key_rights(old.scopes, old.expires_at.into_iter().chain([end]).min()));
    let successor = overlap_ms.and_then(|_| created(before.clone()));
    let ended = Detail::of_change(format!("key:{}", id.0), Some(before), after);
    ended.into_iter().chain(successor).collect()
}

fn key_rights(scopes: Scopes, expires_at: Option<Time>) -> Vec<String> {
    names(scopes).chain(expires_at.map(|end| format!("until:{end}"))).collect()
}

fn names(scopes: Scopes) -> impl Iterator<Item = String> {
    scopes.iter().map(|scope| scope.name().to_owned())
}

fn switched_on<const N: usize>(
    switches: [(&'static str, bool); N],
) -> impl Iterator<Item = String> {
    switches.into_iter().filter(|&(_, is_on)| is_on).map(|(name, _)| name.to_owned())
}

fn access_rights(
    access: &Access,
    exists: &dyn Fn(&UserId) -> bool,
) -> impl Iterator<Item = String> {
    let name = |role| api::documents::DocumentRole::from(role).name();
    let users = access.grants.iter().filter(|grant| exists(&grant.user));
    switched_on([("restricted", access.is_restricted)])
        .chain(users.map(move |grant| format!("{}:{}", name(grant.role), grant.user.name)))
        .chain(
            access
                .groups
                .iter()
                .map(move |grant| format!("group_{}:{}", name(grant.role), grant.group.name)),
        )
}

impl Rights for User {
    const KIND: &'static str = "user";

    fn rights(&self, _: &dyn Fn(&UserId) -> bool) -> Vec<String> {
        let groups = self.groups.iter().map(|group| format!("group:{}", group.name));
        let switches = switched_on([
            ("suspended", self.is_suspended),
            ("second_factor", self.has_second_factor),
        ]);
        [self.role.to_string()].into_iter().chain(switches).chain(groups).collect()
    }
}

impl Rights for UserGroup {
    const KIND: &'static str = "group";

    fn rights(&self, _: &dyn Fn(&UserId) -> bool) -> Vec<String> {
        self.provider_group.iter().map(|name| format!("provider_group:{name}")).collect()
    }
}

impl Rights for SignInRules {
    const KIND: &'static str = "sign_in";

    fn rights(&self, _: &dyn Fn(&UserId) -> bool) -> Vec<String> {
        switched_on([
            ("require_sso", self.require_sso),
            ("require_second_factor", self.require_second_factor),
        ])
        .chain(self.session_max_s.map(|seconds| format!("session_max_s:{seconds}")))
        .collect()
    }
}

impl Rights for Role {
    const KIND: &'static str = "role";

    fn rights(&self, _: &dyn Fn(&UserId) -> bool) -> Vec<String> {
        names(self.scopes).collect()
    }
}

impl Rights for Document {
    const KIND: &'static str = "document";

    fn rights(&self, exists: &dyn Fn(&UserId) -> bool) -> Vec<String> {
        access_rights(&self.access, exists)
            .chain((!self.releases.is_empty()).then(|| format!("released:{}", self.releases.len())))
            .collect()
    }

    fn is_followed(&self) -> bool {
        self.access.is_restricted
    }
}

impl Rights for Policy {
    const KIND: &'static str = "collection";

    fn rights(&self, exists: &dyn Fn(&UserId) -> bool) -> Vec<String> {
        let switches = [
            ("audit_reads", self.audit_reads),
            ("legal_hold", self.legal_hold),
            ("trusted", self.trusted),
        ];
        switched_on(switches)
            .chain(self.retention_days.map(|days| format!("retention_days:{days}")))
            .chain(access_rights(&self.access, exists))
            .collect()
    }
}
