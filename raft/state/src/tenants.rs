//! Tenants of a shard. Invariant: other tables have rows only for tenants in this one, for the directory,
//! and for deleted tenants with a purge timer. The books keep theirs for good.

use protocol::addresses::Addresses;
use protocol::plans::Plan;
use protocol::records::timers::{Action, Timer, TimerId};
use protocol::tenants::{Command, NewTenant, Standing, Status, Tenant};
use protocol::{CommandTime, Effect, Name, Outcome, Refusal, Reply, TenantId, Time};

use super::billing::books;
use super::resident::Table;
use super::{StateMachine, jobs, schema};

/// The tenants, by id.
#[derive(Debug, Clone, Default)]
pub struct Tables {
    /// Boxed, because tenants are large and B-tree nodes are often half empty.
    pub(super) tenants: Table<TenantId, Box<Tenant>>,
    /// The latest version of each plan that this shard has adopted. Plans that never changed are missing.
    pub(super) plans: Table<Name, Plan>,
}

impl Tables {
    /// The tenant of an id.
    #[must_use]
    pub fn get(&self, tenant: TenantId) -> Option<&Tenant> {
        self.tenants.get(&tenant).map(AsRef::as_ref)
    }

    /// Tenants in order of id, after `after`.
    pub fn after(&self, after: Option<TenantId>) -> impl Iterator<Item = &Tenant> {
        let from = after.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
        self.tenants.range((from, std::ops::Bound::Unbounded)).map(|(_, tenant)| tenant.as_ref())
    }

    /// Tenants in descending order of id, before `before`.
    pub fn before(&self, before: Option<TenantId>) -> impl Iterator<Item = &Tenant> {
        let to = before.map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
        self.tenants
            .range((std::ops::Bound::Unbounded, to))
            .rev()
            .map(|(_, tenant)| tenant.as_ref())
    }

    /// Number of tenants.
    #[must_use]
    pub fn len(&self) -> usize {
        self.tenants.len()
    }

    /// Whether the shard has no tenants.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tenants.is_empty()
    }

    /// The tenant, or a refusal if its API keys do not work at `now`.
    pub(super) fn admitted(&self, tenant: TenantId, now: Time) -> Result<&Tenant, Refusal> {
        let tenant = self.get(tenant).ok_or(Refusal::NoTenant)?;
        match tenant.status(now) {
            Status::Trial | Status::Active => Ok(tenant),
            Status::Suspended => Err(Refusal::TenantSuspended),
            Status::Expired => Err(Refusal::TrialExpired),
        }
    }

    /// The version of a plan that the tenants of this shard have; 1 if the plan never changed.
    #[must_use]
    pub fn adopted(&self, plan: &Name) -> u64 {
        self.plans.get(plan).map_or(1, |plan| plan.version)
    }

    /// The newer one of the plan in a command and the adopted version.
    #[must_use]
    pub fn newest(&self, plan: Plan) -> Plan {
        match self.plans.get(&plan.name).filter(|adopted| adopted.version > plan.version) {
            Some(adopted) => adopted.clone(),
            None => plan,
        }
    }
}

fn create(machine: &mut StateMachine, now: Time, id: TenantId, new: NewTenant) -> Outcome {
    let NewTenant { name, plan, overrides, domain, time_zone, region, key } = new;
    if machine.tenants.get(id).is_some() {
        return Err(Refusal::Exists);
    }
    let plan = machine.tenants.newest(plan);
    let tenant = Tenant {
        id,
        name,
        trial_ends_at: plan.trial_ends(now),
        plan,
        overrides,
        domain,
        time_zone,
        model: None,
        region,
        suspended: false,
        created_at: now,
        updated_at: now,
        version: 1,
        ip_allow: Addresses::default(),
        standing: Standing::default(),
    };
    machine.tenants.tenants.insert(id, Box::new(tenant.clone()));
    set_timers(machine, &tenant);
    let key = machine.keys.create(id, now, key)?;
    books::follow_tenant(machine, id, |_| ());
    Ok(Reply::TenantCreated(Box::new(tenant), Box::new(key)))
}

pub(super) fn apply(
    machine: &mut StateMachine,
    at: CommandTime,
    id: TenantId,
    command: Command,
    effects: &mut Vec<Effect>,
) -> Outcome {
    let now = at.time;
    let change = match command {
        Command::Create(new) => return create(machine, now, id, *new),
        Command::Bound { version: expected, change } => {
            let tenant = machine.tenants.get(id).ok_or(Refusal::NoTenant)?;
            return match tenant.version {
                same if same == expected => apply(machine, at, id, *change, effects),
                now => Err(Refusal::VersionMismatch { expected, now }),
            };
        }
        Command::WithAddresses { ip_allow, change } => {
            let reply = apply(machine, at, id, *change, effects)?;
            return Ok(set_addresses(machine, reply, ip_allow));
        }
        Command::SetPlan { plan, overrides } => {
            let plan = Box::new(machine.tenants.newest(*plan));
            Command::SetPlan { plan, overrides }
        }
        Command::Update { .. } | Command::Suspend | Command::Resume | Command::Delete => command,
    };
    let tenant = machine.tenants.tenants.get_mut(&id).ok_or(Refusal::NoTenant)?;
    let mut in_books: fn(&mut books::Book<'_>) = |_| ();
    match change {
        Command::Create(_) | Command::Bound { .. } | Command::WithAddresses { .. } => {
            unreachable!("handled above")
        }
        Command::Update { name, domain, time_zone, region, model, if_version } => {
            if let Some(expected) = if_version.filter(|&expected| expected != tenant.version) {
                return Err(Refusal::VersionMismatch { expected, now: tenant.version });
            }
            name.apply(&mut tenant.name);
            domain.apply(&mut tenant.domain);
            time_zone.apply(&mut tenant.time_zone);
            model.apply(&mut tenant.model);
            region.apply(&mut tenant.region);
        }
        Command::SetPlan { plan, overrides } => {
            let new =
                books::Assignment::new(&machine.billing, tenant, *plan, overrides.is_some(), now);
            if !new.keeps_subscription {
                in_books = |book| book.reset_subscription();
            }
            tenant.plan = new.plan;
            tenant.trial_ends_at = new.trial_ends_at;
            tenant.overrides = overrides.unwrap_or(tenant.overrides);
        }
        Command::Suspend => tenant.suspended = true,
        Command::Resume => {
            tenant.suspended = false;
            in_books = |book| book.pardon();
            effects.push(Effect::Dispatch);
        }
        Command::Delete => {
            machine.records.check_no_hold(id)?;
            jobs::remove_open(machine, id);
            books::take_leave(machine, id, at);
            purge(machine, id);
            return Ok(Reply::TenantDeleted);
        }
    }
    self::change(machine, id, |_| ());
    books::follow_tenant(machine, id, in_books);
    machine.tenants.tenants.get(&id).cloned().map(Reply::Tenant).ok_or(Refusal::NoTenant)
}

/// Makes the next version of a tenant.
pub(super) fn change(machine: &mut StateMachine, id: TenantId, change: impl FnOnce(&mut Tenant)) {
    let Some(tenant) = machine.tenants.tenants.get_mut(&id) else { return };
    change(tenant);
    tenant.updated_at = machine.time;
    tenant.version += 1;
    let tenant = tenant.clone();
    set_timers(machine, &tenant);
}

/// Gives a list to the tenant that a command has created or changed.
fn set_addresses(machine: &mut StateMachine, mut reply: Reply, ip_allow: Addresses) -> Reply {
    if let Reply::Tenant(tenant) | Reply::TenantCreated(tenant, _) = &mut reply {
        tenant.ip_allow = ip_allow;
        machine.tenants.tenants.insert(tenant.id, tenant.clone());
    }
    reply
}

/// Deletes the rows of a tenant: all that are in memory, and a limited number on disk. A timer continues with the rest,
/// so that a long history does not stop the shard.
pub(super) fn purge(machine: &mut StateMachine, tenant: TenantId) {
    let mut left = machine.deletions_max();
    // Timers are deleted first, together with their index entries. If some remain, `left` is 0 and the loop deletes no
    // rows on disk.
    left -= machine.timers.cancel_all(tenant, left);
    let keeps_books = machine.billing.terms().is_some();
    for (number, table) in machine.tables_mut() {
        if keeps_books && schema::OF_BOOKS.contains(&number) {
            continue;
        }
        if table.is_paged() {
            left -= table.remove_tenant(tenant, left);
        } else {
            table.remove_tenant(tenant, usize::MAX);
        }
    }
    let again = Timer { due: machine.time, action: Action::Purge };
    machine.timers.set(tenant, TimerId::Purge, (left == 0).then_some(again));
}

/// Sets the timers that follow from the plan of a tenant.
fn set_timers(machine: &mut StateMachine, tenant: &Tenant) {
    if tenant.limits().max_stored_bytes.is_some() {
        // The count may need a timer. Only nodes that know timers accept the limit.
        super::stored_bytes::begin(machine, tenant.id);
    }
    if !machine.is_upgraded() {
        return;
    }
    // The time zone may be a new one, and only the entry of a timer has its offset.
    super::billing::set_timer(machine, tenant.id, machine.time);
    super::feed::set_timer(machine, tenant.id, machine.time);
    // The timer of a trial that is over has fired or is about to.
    if tenant.trial_ends_at.is_none_or(|end| end > machine.time) {
        let trial = tenant.trial_ends_at.map(|due| Timer { due, action: Action::EndTrial });
        machine.timers.set(tenant.id, TimerId::TrialEnd, trial);
    }
    let retention = Timer { due: machine.time, action: Action::DeleteOldJobs { after: None } };
    let retention = tenant.limits().retention_days.map(|_| retention);
    machine.timers.set(tenant.id, TimerId::Retention, retention);
}

pub(super) fn set_timers_where(machine: &mut StateMachine, is_selected: impl Fn(&Tenant) -> bool) {
    let mut after = None;
    loop {
        let next = machine.tenants.after(after).find(|tenant| is_selected(tenant)).cloned();
        let Some(tenant) = next else { return };
        set_timers(machine, &tenant);
        after = Some(tenant.id);
    }
}

/// Moves the tenants of a plan to its new version. Ignores an older version.
pub(super) fn adopt(machine: &mut StateMachine, plan: &Plan) -> Outcome {
    if plan.version <= machine.tenants.adopted(&plan.name) {
        return Ok(Reply::Done);
    }
    let previous = machine.tenants.plans.insert(plan.name.clone(), plan.clone());
    let are_news = previous.is_none_or(|previous| plan.priced_as(&previous) != *plan);
    let tenants: Vec<_> =
        machine.tenants.after(None).filter(|it| it.plan.name == plan.name).cloned().collect();
    for before in tenants {
        change(machine, before.id, |tenant| tenant.plan = plan.clone());
        if books::holds_prices(machine, &before) {
            books::follow_tenant(machine, before.id, |book| {
                book.hold_prices(&before.plan, are_news)
            });
        }
    }
    Ok(Reply::Done)
}

/// Like [`adopt`], for a version from the journal. It has the notices too, and the tenants whose prices are held.
pub(super) fn adopt_as_restored(machine: &mut StateMachine, plan: &Plan) {
    machine.tenants.plans.insert(plan.name.clone(), plan.clone());
    let is_behind = |it: &&Tenant| it.plan.name == plan.name && !books::holds_prices(machine, it);
    let behind: Vec<_> = machine.tenants.after(None).filter(is_behind).map(|it| it.id).collect();
    behind.into_iter().for_each(|id| change(machine, id, |tenant| tenant.plan = plan.clone()));
}
