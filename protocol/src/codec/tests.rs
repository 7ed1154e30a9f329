//! Tests of the codec: released encodings match `golden.txt`, and damaged input is rejected without a panic.

use proptest::prelude::*;

use super::*;
use crate::addresses::Addresses;
use crate::audit::{self, Call, CallWithResponse, RequestInfo};
use crate::command::{Command, Entry, Proposal};
use crate::events::{Change, Direction, Event, NodeState};
use crate::features::Feature;
use crate::id::MessageId;
use crate::id::{Digest, GroupId, JobId, KeyId, NodeId, TenantId};
use crate::jobs::{
    self, Blob, FailureCause, FailureCode, JobSpec, NodeInstance, Priority, RetrySpec, TaskResult,
    TaskSpec,
};
use crate::keys::{KeyOverrides, NewKey, Scopes, UsedKey};
use crate::limits::{BillingContext, ConcurrencySlot, ReturnedQuota};
use crate::models::{ModelId, Source};
use crate::nodes::{self, Registration, StartId};
use crate::operators::{self, NewOperatorKey, Right};
use crate::owner::{Epoch, OpenEpoch};
use crate::plans::{BuiltInPlan, Overrides};
use crate::versions::ProtocolRange;
use crate::{CommandTime, Name, Time, tenants, usage};
use crate::{outbox, records};

mod books;
mod feed;

fn entry(command: Command) -> Entry {
    let proposal = Proposal::new(CommandTime::at(Time(1_795_219_200_123)), command);
    Entry { epoch: Epoch(7), proposals: vec![proposal] }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn an_entry_of_encoded_proposals_is_the_entry() {
    for count in [0, 1, 2, 300] {
        let mut one = entry(Command::DigestMarker).proposals.remove(0);
        one.blobs = vec!["text".into(); count % 3];
        assert_eq!(one.encode().unwrap().as_ref(), encode_part(&one).unwrap());
        let whole = Entry { epoch: Epoch(u64::MAX), proposals: vec![one; count] };
        let parts: Vec<_> = whole.proposals.iter().map(|one| one.encode().unwrap()).collect();
        assert_eq!(Entry::encode(whole.epoch, &parts), encode(&whole));
        assert_eq!(decode(&encode(&whole).unwrap()), Ok(whole));
    }
}

fn call_of(body: Digest) -> Call {
    let request_info = RequestInfo {
        request: "req_1".to_owned(),
        actor: "sk_live_…abcd".to_owned(),
        key: Some(KeyId(1)),
        method: "POST".to_owned(),
        path: "/v1/scan".to_owned(),
        address: "127.0.0.1".to_owned(),
        body,
        status: 429,
        ms: 2,
        idempotent: true,
        user_agent: String::new(),
        details: Vec::new(),
    };
    Call { request_info, code: "rate_limited".to_owned(), replayed: false, count: 3 }
}

#[test]
fn details_change_only_the_last_field_of_a_request() {
    let plain = call_of(Digest([7; 32])).request_info;
    let details = vec![audit::details::Detail::of(audit::details::Action::Read, "d".to_owned())];
    let detailed = RequestInfo { details, ..plain.clone() };
    let bytes = encode(&detailed).unwrap();
    assert_eq!(bytes.len(), encode(&plain).unwrap().len() + 7);
    assert!(bytes.windows(8).any(|it| it == [2, 1, 1, 3, 1, b'd', 0, 0]), "{bytes:?}");
    assert_eq!(decode::<RequestInfo>(&bytes).unwrap(), detailed);
}

/// One event of each kind.
fn cluster_events() -> Vec<Event> {
    let (node, group) = (NodeId(3), GroupId(7));
    let changes = [
        Change::NodeJoined { node },
        Change::NodeUp { node, incarnation: 4 },
        Change::NodeDown { node, incarnation: 4 },
        Change::NodeState { node, state: NodeState::Is(nodes::State::Draining) },
        Change::ShardOpened { group, node, epoch: Epoch(812), gap_ms: Some(950) },
        Change::ReplicaMoved { group, node, direction: Direction::Left },
        Change::ProtocolRaised { version: 6 },
    ];
    changes.map(|change| Event { at: Time(1_795_219_200_123), change }).into()
}

/// The variants that schedules, watches and webhooks add to a transaction.
fn recurring_step() -> records::Transaction {
    use records::timers::{Action, Queue, Timer};
    let id = records::RecordId::default();
    let content = records::Content {
        encryption: crate::encryption::Encryption::NONE,
        body: Vec::new(),
        is_personal: false,
        indexes: Vec::new(),
        blobs: Vec::new(),
    };
    let timer = Some(Timer { due: Time(7), action: Action::Wake(Queue::Watches) });
    let put = records::Write::Put { id: id.clone(), content, timer, records_max: 1 };
    let writes = vec![put, records::Write::Publish(outbox::Event::new("k", &1).unwrap())];
    records::Transaction {
        checks: vec![(id, records::Check::Unchanged(3))],
        writes,
        ..Default::default()
    }
}

/// Commands with the fields of protocol version 10.
fn commands_of_people(tenant: TenantId, key: NewKey) -> [Command; 5] {
    let ip_allow = Addresses::parse("192.0.2.0/24").unwrap();
    let mut call = call_of(key.digest);
    call.request_info.user_agent = "agent/1".to_owned();
    let key = NewKey { ip_allow: ip_allow.clone(), ..key };
    let change = Box::new(tenants::Command::Resume);
    let mut plan = BuiltInPlan::Trial.plan();
    plan.limits.user_rate = Some(5);
    plan.limits.disabled_features = [Feature::Answers].into_iter().collect();
    let event = outbox::Event::Mail { kind: "k".to_owned(), sealed: "s".to_owned() };
    let mail = outbox::Message { id: MessageId(9), url: "u".to_owned(), event };
    let writes = vec![records::Write::Send(mail)];
    [
        Command::Audit(tenant, audit::Command::Append(vec![call])),
        Command::Key(tenant, crate::keys::Command::Create(key)),
        Command::Tenant(tenant, tenants::Command::WithAddresses { ip_allow, change }),
        Command::Plan(Box::new(plan)),
        Command::Transact(tenant, Box::new(records::Transaction { writes, ..Default::default() })),
    ]
}

/// Commands with the fields of protocol version 12.
fn commands_of_billing(tenant: TenantId, mut key: NewKey) -> [Command; 9] {
    use crate::billing::{self, Resources, Tally};
    use crate::prices::{Meter, Price, Pricing, Tier};
    key.overrides.budget = Some(crate::keys::KeyBudget { cents: 5, wallet: KeyId(2) });
    let tiers = vec![Tier { up_to: Some(3), unit_micros: 4 }];
    let prices =
        Meter::ALL.map(|it| (it, Price { included: 1, limit: Some(2), tiers: tiers.clone() }));
    let prices = prices.into_iter().filter(|(meter, _)| *meter <= Meter::StoredMibDays);
    let mut plan = BuiltInPlan::Trial.plan();
    plan.pricing = Pricing {
        base_minor: 9,
        high_percent: None,
        urgent_percent: Some(500),
        prices: prices.collect(),
    };
    let resources = Resources { cpu_us: 3, request_bytes: 4, response_bytes: 5 };
    let tally = Tally { requests: 1, searches: 2, resources };
    let deposit = records::Deposit { amount_minor: 7, invoice: Some(1), reason: "r".to_owned() };
    let writes = vec![records::Write::Meter(Meter::Answers, 1), records::Write::Deposit(deposit)];
    let credit = billing::Command::Credit {
        amount_minor: 7,
        expires_at: Some(Time(8)),
        reason: "r".to_owned(),
    };
    let billing = BillingContext { key: Some(KeyId(1)), slot: None };
    [
        Command::BeginBilling,
        Command::Billing(tenant, billing::Command::Search { key: KeyId(1), is_request: true }),
        Command::Billing(tenant, billing::Command::Close),
        Command::Billing(tenant, credit),
        Command::Tally(vec![((tenant, Some(KeyId(1))), tally)]),
        Command::Usage(tenant, usage::Command::Extract { pages: 2, tokens: 3, billing }),
        Command::Key(tenant, crate::keys::Command::Create(key)),
        Command::Plan(Box::new(plan)),
        Command::Transact(tenant, Box::new(records::Transaction { writes, ..Default::default() })),
    ]
}

/// Bytes that released nodes have on disk. A line here is never changed, only added.
#[test]
fn golden_bytes_stay() {
    let tenant = TenantId(0x0190_0000_0000_7000_8000_0000_0000_0001);
    let digest = Digest([0xab; 32]);
    let blob = Blob::plain(digest, 300);
    let result = TaskResult { output: blob, done: 63, failed: 0, cached: 0, tokens: 1000 };
    let key = NewKey {
        name: Name::parse("first").unwrap(),
        digest,
        prefix: "sk_live_…abcd".to_owned(),
        scopes: Scopes::all(),
        overrides: KeyOverrides::default(),
        expires_at: None,
        ip_allow: Default::default(),
    };
    let first_key = key.clone();
    let registration = Registration {
        incarnation: 2,
        start_id: StartId(3),
        pin: Digest([4; 32]),
        http: "http://127.0.0.1:7700".to_owned(),
        peer: "127.0.0.1:7800".to_owned(),
        version: "0.0.0".to_owned(),
        protocol: ProtocolRange { min: 1, max: 2 },
        labels: [(Name::parse("zone").unwrap(), "a".to_owned())].into(),
        weight: 2,
        key: [0; 32],
    };
    let create = tenants::Command::Create(Box::new(tenants::NewTenant {
        name: Name::parse("acme").unwrap(),
        plan: BuiltInPlan::Starter.plan(),
        overrides: Overrides::default(),
        domain: None,
        time_zone: None,
        region: None,
        key,
    }));
    let worker = NodeInstance { node: NodeId(3), incarnation: 4 };
    let slot = Some(ConcurrencySlot { worker, number: 5 });
    let billing = BillingContext { key: Some(KeyId(1)), slot };
    let returned = ReturnedQuota { tenant, key: KeyId(1), number: 6, left: 7 };
    let of_job = |command| Command::Job(tenant, command);
    let spec = JobSpec {
        priority: Priority::Urgent,
        run_at: Some(Time(1_795_219_260_000)),
        deadline_ms: Some(60_000),
        attempts_max: 3,
        model: Some(ModelId(2)),
    };
    let tasks = vec![TaskSpec { input: blob, documents: 63 }];
    let cause = FailureCause::new(FailureCode::TaskFailed, "no blob");
    let call = call_of(digest);
    let operator = NewOperatorKey {
        name: Name::parse("on call").unwrap(),
        digest,
        prefix: "sk_admin_…abcd".to_owned(),
        rights: [Right::Cluster].into_iter().collect(),
        expires_at: Some(Time(1_795_219_260_000)),
    };
    let commands = [
        Command::OpenEpoch(OpenEpoch { node: NodeId(1), incarnation: 2, term: 3 }),
        Command::DigestMarker,
        Command::Tenant(tenant, create),
        Command::Usage(
            tenant,
            usage::Command::Scan {
                documents: 2,
                cached: [true].into_iter().collect(),
                tokens: 40,
                billing,
            },
        ),
        Command::Job(tenant, jobs::Command::Lease { job: JobId(9), task: 1, worker }),
        Command::Job(
            tenant,
            jobs::Command::Complete { job: JobId(9), task: 1, attempt: 2, result },
        ),
        Command::Node(nodes::Command::Join { token: digest, registration }),
        Command::ReturnQuota { worker, batches: vec![returned] },
        of_job(jobs::Command::Enqueue { id: JobId(9), spec, tasks: tasks.clone(), billing }),
        of_job(jobs::Command::Fail { job: JobId(9), task: 1, attempt: 2, cause }),
        of_job(jobs::Command::Expire { job: JobId(9) }),
        of_job(jobs::Command::Cancel { job: JobId(9) }),
        of_job(jobs::Command::Pause { job: JobId(9) }),
        of_job(jobs::Command::Resume { job: JobId(9) }),
        of_job(jobs::Command::Retry {
            job: JobId(9),
            retry: RetrySpec { id: JobId(10), tasks: tasks.clone() },
            billing,
        }),
        Command::Tenant(
            tenant,
            tenants::Command::Bound { version: 3, change: Box::new(tenants::Command::Delete) },
        ),
        Command::Audit(tenant, audit::Command::Append(vec![call.clone()])),
        Command::Audit(
            tenant,
            audit::Command::AppendWithResponse(vec![CallWithResponse { call, response: digest }]),
        ),
        Command::Node(nodes::Command::ReportEvents(cluster_events())),
        of_job(jobs::Command::EnqueueWithDetails {
            id: JobId(9),
            profile: jobs::JobProfile {
                name: Name::parse("May").ok(),
                callback_url: Some("u".to_owned()),
                ..Default::default()
            },
            spec,
            tasks: tasks.clone(),
            billing,
        }),
        Command::Upgrade,
        Command::Node(nodes::Command::Operator(operators::Command::Create(operator))),
        Command::KeysUsed(vec![UsedKey { tenant, key: KeyId(1), at: Time(60_000) }]),
        Command::Usage(tenant, usage::Command::Approve { billing }),
        Command::Transact(tenant, Box::new(transaction(blob, billing))),
        Command::FireTimer(tenant, records::timers::TimerId::DeadLetter(MessageId(9))),
        Command::Outbox(
            tenant,
            outbox::Command::Failed { id: MessageId(9), error: "e".to_owned(), pause_ms: Some(1) },
        ),
        of_job(jobs::Command::Continue {
            job: JobId(9),
            task: 1,
            attempt: 2,
            result: TaskResult::none(blob),
            next: TaskSpec { input: blob, documents: 8 },
        }),
        Command::Transact(tenant, Box::new(recurring_step())),
        Command::Node(nodes::Command::Resume),
        of_job(jobs::Command::Delete { job: JobId(9) }),
        Command::Plan(Box::new(BuiltInPlan::Trial.plan_at(ProtocolRange::ADMISSION))),
        Command::FireTimer(tenant, records::timers::TimerId::CountStored),
        Command::Transact(
            tenant,
            Box::new(records::Transaction {
                admission: records::Admission::Upload(crate::admission::Upload::Repeated),
                ..records::Transaction::default()
            }),
        ),
        of_job(jobs::Command::EnqueueWithDetails {
            id: JobId(9),
            profile: jobs::JobProfile { source: Source::Document, ..Default::default() },
            spec,
            tasks,
            billing,
        }),
    ];
    let commands = commands.into_iter().chain(commands_of_people(tenant, first_key.clone()));
    let erased = crate::idempotency::OutcomeId { key: digest, at: Time(5) };
    let commands = commands.chain([Command::EraseOutcomes(vec![erased])]);
    let commands = commands.chain(commands_of_billing(tenant, first_key));
    let time =
        nodes::Command::RecordTime { previous: Some(Time(5)), now: Time(6), held_since: None };
    let commands = commands.chain([Command::Node(time)]);
    let written: Vec<String> =
        commands.map(|command| hex(&encode(&entry(command)).unwrap())).collect();
    let golden: Vec<&str> = include_str!("golden.txt").lines().collect();
    assert_eq!(written, golden);
    for line in golden {
        let bytes: Vec<u8> = (0..line.len())
            .step_by(2)
            .map(|i| u8::from_str_radix(&line[i..i + 2], 16).unwrap())
            .collect();
        let read: Entry = decode(&bytes).unwrap();
        assert_eq!(hex(&encode(&read).unwrap()), line);
    }
}

#[test]
fn every_flipped_bit_is_refused() {
    let frame = encode(&entry(Command::DigestMarker)).unwrap();
    for bit in 0..frame.len() * 8 {
        let mut damaged = frame.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(decode::<Entry>(&damaged).is_err(), "bit {bit}");
    }
    for len in 0..frame.len() {
        assert!(decode::<Entry>(&frame[..len]).is_err(), "length {len}");
    }
}

#[test]
fn a_newer_frame_is_distinguished_from_a_damaged_one() {
    let mut newer = encode(&entry(Command::DigestMarker)).unwrap();
    newer[0] = VERSION + 1;
    assert_eq!(check_frame(&newer), Err(CodecError::Checksum), "a bit that flipped");
    let sum = checksum(&newer);
    newer[1..5].copy_from_slice(&sum.to_le_bytes());
    let got = VERSION + 1;
    assert_eq!(check_frame(&newer), Err(CodecError::Version { got }));
    assert_eq!(decode::<Entry>(&newer), Err(CodecError::Version { got }));
}

#[test]
fn a_length_that_lies_allocates_nothing() {
    // A vector of 2^60 elements, with a good checksum.
    let mut frame = vec![VERSION, 0, 0, 0, 0, 0xfd];
    frame.extend_from_slice(&(1u64 << 60).to_le_bytes());
    let sum = checksum(&frame);
    frame[1..5].copy_from_slice(&sum.to_le_bytes());
    assert!(matches!(decode::<Vec<u64>>(&frame), Err(CodecError::Shape(_))));
}

proptest! {
    #[test]
    fn nonsense_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let mut frame = bytes;
        if frame.len() >= 5 {
            frame[0] = VERSION;
            let sum = checksum(&frame);
            frame[1..5].copy_from_slice(&sum.to_le_bytes());
        }
        let _: Result<Entry, _> = decode(&frame);
    }
}

fn transaction(blob: Blob, billing: BillingContext) -> records::Transaction {
    let [collection, key, index, value] = ["c", "k", "i", "v"].map(records::RecordKey::constant);
    let id = records::RecordId { collection, key };
    let content = records::Content {
        encryption: blob.encryption,
        body: b"{}".to_vec(),
        is_personal: true,
        indexes: vec![records::IndexEntry { index, value }],
        blobs: vec![blob],
    };
    let event = outbox::Event::Other { kind: "k".to_owned(), data: "{}".to_owned() };
    let send =
        records::Write::Send(outbox::Message { id: MessageId(9), url: "u".to_owned(), event });
    let timer = Some(id.clone().expiry(Time(7)));
    records::Transaction {
        checks: vec![(id.clone(), records::Check::Version(3))],
        admission: records::Admission::Request { billing, units: 2 },
        writes: vec![records::Write::Put { id, content, timer, records_max: 5 }, send],
    }
}

#[test]
fn the_writes_of_retention_and_import_keep_their_bytes() {
    let action = records::timers::Action::DropOldAudit { days: 30 };
    assert_eq!(hex(&encode_part(&action).unwrap()), "071e");
    let version = records::RecordVersion { version: 1, created_at: Time(2), updated_at: Time(3) };
    let write = records::Write::Backdate(records::RecordId::default(), version);
    assert_eq!(hex(&encode_part(&write).unwrap()), "040000010203");
}

#[test]
fn the_rotation_of_certificates_keeps_its_bytes() {
    use crate::trust::{Authority, Command, Progress, Rotation, Step};
    let bytes = |command| hex(&encode_part(&nodes::Command::Trust(command)).unwrap());
    let authority = Authority { certificate: vec![1], key: vec![2] };
    assert_eq!(bytes(Command::Begin(authority.clone())), "180001010102");
    let node = NodeId(5);
    let pin = Digest([0xab; 32]);
    let step = Step::Retire;
    let report = Command::Report { node, authority: pin, step, pin };
    assert_eq!(bytes(report), format!("180105{pin}03{pin}"));
    let started_at = Time(7);
    let pins = [(node, pin)].into();
    let running = Progress { started_at, authority, step, pins, done: [node].into() };
    let rows =
        [Rotation::Running(running), Rotation::Completed { started_at, completed_at: Time(8) }];
    assert_eq!(hex(&encode_part(&rows).unwrap()), format!("000701010102030105{pin}0105010708"));
}

#[test]
fn roles_on_documents_keep_their_bytes_and_their_order() {
    use crate::people::DocumentRole::{Commenter, Editor, Owner, Viewer};
    let roles = [Viewer, Commenter, Editor, Owner];
    assert!(roles.is_sorted());
    assert_eq!(hex(&encode_part(&roles).unwrap()), "00030102");
}
