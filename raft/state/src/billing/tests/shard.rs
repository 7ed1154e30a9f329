//! A state machine under a simulated clock, whose tenants keep lists of their acknowledged calls.

use protocol::billing::{self, Invoice, Query, Report};
use protocol::jobs::{self, Blob, NodeInstance, Priority, TaskResult, TaskSpec};
use protocol::keys::{KeyOverrides, NewKey, Scopes};
use protocol::limits::BillingContext;
use protocol::owner::OpenEpoch;
use protocol::plans::{Overrides, Plan};
use protocol::prices::Meter;
use protocol::records::{Admission, Content, RecordId, Transaction, Write};
use protocol::tenants::{self, Change};
use protocol::time::Offset;
use protocol::{
    Command, CommandTime, Digest, Entry, GroupId, JobId, KeyId, MonotonicTime, Name, NodeId,
    Outcome, Proposal, Refusal, TenantId, Time, usage,
};

use super::books::Call;
use crate::StateMachine;

const PAYER: BillingContext = BillingContext { key: Some(KeyId(1)), slot: None };

pub(super) struct Shard {
    pub(super) machine: StateMachine,
    pub(super) now: u64,
    /// The calls of the tenant with the id `n + 1`, with their times.
    pub(super) calls: Vec<Vec<(u64, Call)>>,
    offsets_s: Vec<i32>,
    index: u64,
}

impl Shard {
    pub(super) fn new(now: u64) -> Self {
        let machine = StateMachine::new(GroupId(1));
        let mut shard = Self { machine, now, calls: Vec::new(), offsets_s: Vec::new(), index: 0 };
        let open = OpenEpoch { node: NodeId(1), incarnation: 1, term: 1 };
        shard.apply(Command::OpenEpoch(open)).unwrap();
        shard
    }

    fn time_of(&self, tenant: Option<TenantId>) -> CommandTime {
        let now_s = tenant.map_or(0, |tenant| self.offsets_s[tenant.0 as usize - 1]);
        let offset = Offset { now_s, day_end_s: now_s, month_end_s: now_s };
        CommandTime { time: Time(self.now), monotonic: MonotonicTime(self.now), offset }
    }

    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let proposals = vec![Proposal::new(self.time_of(command.tenant()), command)];
        let entry = Entry { epoch: self.machine.epoch(), proposals };
        self.machine.apply(self.index, 1, entry).applied.remove(0).outcome
    }

    /// Moves the clock, and fires the timers as an owner does.
    pub(super) fn wait(&mut self, ms: u64) {
        self.now += ms;
        while self.machine.timers.next_due().is_some_and(|due| due.0 <= self.now) {
            let due: Vec<_> = self.machine.timers.due(Time(self.now)).collect();
            for (tenant, timer) in due {
                // The change of the day may have set the timer anew.
                let fired = self.apply(Command::FireTimer(tenant, timer));
                assert!(matches!(fired, Ok(_) | Err(Refusal::NotFound)), "{fired:?}");
            }
        }
    }

    pub(super) fn create(&mut self, plan: &Plan) -> TenantId {
        self.offsets_s.push(0);
        self.calls.push(vec![(self.now, Call::Plan(Box::new(plan.clone())))]);
        let tenant = TenantId(self.calls.len() as u128);
        let name = Name::parse("acme").unwrap();
        let key = NewKey {
            name: name.clone(),
            digest: Digest::of(tenant.0.to_le_bytes()),
            prefix: "sk_live_…".to_owned(),
            scopes: Scopes::all(),
            overrides: KeyOverrides::default(),
            expires_at: None,
            ip_allow: Default::default(),
        };
        let new = tenants::NewTenant {
            name,
            plan: plan.clone(),
            overrides: Overrides::default(),
            domain: None,
            time_zone: None,
            region: None,
            key,
        };
        self.apply(Command::Tenant(tenant, tenants::Command::Create(Box::new(new)))).unwrap();
        tenant
    }

    /// Makes a call, and lists it unless it is refused.
    pub(super) fn call(&mut self, tenant: TenantId, call: Call) -> Result<(), Refusal> {
        let account = |command| Command::Billing(tenant, command);
        match call {
            Call::Work { meter, quantity, cached, priority: Priority::Normal } => {
                self.apply(work(tenant, meter, quantity, cached))?;
            }
            Call::Work { quantity, priority, .. } => {
                let job = self.submit(tenant, quantity + 1, priority)?;
                self.complete(tenant, job, quantity, 1);
            }
            Call::Store { mib } => drop(self.apply(store(tenant, mib))?),
            Call::Plan(ref plan) => {
                let change = tenants::Command::SetPlan { plan: plan.clone(), overrides: None };
                self.apply(Command::Tenant(tenant, change))?;
            }
            Call::Zone { offset_ms } => {
                self.apply(change_zone(tenant))?;
                self.offsets_s[tenant.0 as usize - 1] = (offset_ms / 1000) as i32;
            }
            Call::Credit { cents, expires_at } => {
                let expires_at = expires_at.map(Time);
                let reason = "goodwill".to_owned();
                let credit = billing::Command::Credit { amount_minor: cents, expires_at, reason };
                self.apply(account(credit))?;
            }
            Call::Close => drop(self.apply(account(billing::Command::Close))?),
            Call::Look => drop(self.apply(change_zone(tenant))?),
        }
        self.calls[tenant.0 as usize - 1].push((self.now, call));
        Ok(())
    }

    pub(super) fn submit(
        &mut self,
        tenant: TenantId,
        documents: u64,
        priority: Priority,
    ) -> Result<JobId, Refusal> {
        let id = JobId(self.index.into());
        let tasks = vec![TaskSpec { input: blob(0), documents: documents as u32 }];
        let submit = jobs::Command::Submit { id, priority, tasks, billing: PAYER };
        self.apply(Command::Job(tenant, submit)).map(|_| id)
    }

    pub(super) fn complete(&mut self, tenant: TenantId, job: JobId, done: u64, failed: u32) {
        let worker = NodeInstance { node: NodeId(1), incarnation: 1 };
        self.apply(Command::Job(tenant, jobs::Command::Lease { job, task: 0, worker })).unwrap();
        let result =
            TaskResult { output: blob(0), done: done as u32, failed, cached: 0, tokens: 0 };
        let complete = jobs::Command::Complete { job, task: 0, attempt: 1, result };
        self.apply(Command::Job(tenant, complete)).unwrap();
    }

    pub(super) fn report(&self, tenant: TenantId, query: &Query) -> Report {
        self.machine.billing_report(tenant, query, self.time_of(Some(tenant))).unwrap()
    }

    pub(super) fn invoices(&self, tenant: TenantId) -> Vec<Invoice> {
        let all = Query::Invoices { after: None, limit: 1000, ascending: true };
        let Report::Invoices(invoices) = self.report(tenant, &all) else { panic!("no list") };
        invoices
    }
}

fn blob(bytes: u64) -> Blob {
    Blob::plain(Digest([9; 32]), bytes)
}

fn work(tenant: TenantId, meter: Meter, quantity: u64, cached: u64) -> Command {
    match meter {
        Meter::Documents => {
            let cached = (0..quantity).map(|document| document < cached).collect();
            let documents = quantity as u32;
            let scan = usage::Command::Scan { documents, cached, tokens: 0, billing: PAYER };
            Command::Usage(tenant, scan)
        }
        Meter::Pages => {
            let pages = quantity as u32;
            Command::Usage(tenant, usage::Command::Extract { pages, tokens: 0, billing: PAYER })
        }
        Meter::Searches => {
            Command::Billing(tenant, billing::Command::Search { key: KeyId(1), is_request: true })
        }
        Meter::Requests
        | Meter::Answers
        | Meter::Redlines
        | Meter::Analyses
        | Meter::OcrPages
        | Meter::StoredMibDays => {
            let admission = Admission::Request { billing: PAYER, units: 0 };
            let writes = vec![Write::Meter(meter, quantity)];
            let transaction = Transaction { admission, writes, ..Transaction::default() };
            Command::Transact(tenant, Box::new(transaction))
        }
    }
}

/// Replaces the tenant's only record with one that is a little smaller than `mib`.
fn store(tenant: TenantId, mib: u64) -> Command {
    let content = Content {
        encryption: protocol::encryption::Encryption::NONE,
        body: Vec::new(),
        is_personal: false,
        indexes: Vec::new(),
        blobs: vec![blob((mib << 20).saturating_sub(1000))],
    };
    let writes = vec![Write::Put { id: RecordId::default(), content, timer: None, records_max: 9 }];
    Command::Transact(tenant, Box::new(Transaction { writes, ..Transaction::default() }))
}

/// The owner turns the name of a zone into offsets, so the name does not matter here.
fn change_zone(tenant: TenantId) -> Command {
    let update = tenants::Command::Update {
        name: Change::Keep,
        domain: Change::Keep,
        time_zone: Change::Set(Name::parse("Elsewhere").ok()),
        region: Change::Keep,
        model: Change::Keep,
        if_version: None,
    };
    Command::Tenant(tenant, update)
}
