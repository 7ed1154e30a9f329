//! One process of the benchmark: log, peer port and Raft groups of a node, connected as in `node/src/boot.rs`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use clap::Args;
use futures::future::{BoxFuture, try_join_all};
use protocol::keys::{KeyOverrides, NewKey, Scopes};
use protocol::limits::BillingContext;
use protocol::nodes::{self, ClusterMap, NodeStart, Registration, SHARDS, Secrets, StartId};
use protocol::owner::Epoch;
use protocol::plans::{BuiltInPlan, Override, Overrides};
use protocol::versions::ProtocolRange;
use protocol::{
    ClusterId, Command, CommandTime, Digest, GroupId, KeyId, Name, NodeId, Proposal, TenantId,
    Time, codec, tenants, usage,
};
use raft::network::trust::{CertificateAuthority, Keys, NodeKey};
use raft::network::{
    Identity, Kind, Listener, Peer, Peers, Service, Services, Trust, request_join,
};
use raft::node::{JoinAnswer, JoinInfo, JoinRequest, RaftService, Storage, token_digest};
use raft::wal::Wal;
use raft::{Group, NodeHost, placement};
use tokio::net::TcpListener;
use tokio::time::Instant;

use super::{Load, Message, NODES, READY_WITHIN};
use crate::sample::{Sample, Seen};
use crate::table::line;

/// Number of threads that a node gives to Raft.
const RAFT_THREADS: usize = 2;
/// The Raft group that is measured.
const GROUP: GroupId = GroupId(1);
const POLL: Duration = Duration::from_millis(100);
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);
/// Certificates are valid for longer than a measurement.
const TERM: Duration = Duration::from_secs(24 * 3600);
const TENANT: TenantId = TenantId(0x0190_0000_0000_7000_8000_0000_0000_0001);
/// The API key that is created with the tenant.
const BILLING: BillingContext = BillingContext { key: Some(KeyId(1)), slot: None };

/// Arguments of the process.
#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[arg(long)]
    data: PathBuf,
    /// Number of the process from 0, in the order of joining.
    #[arg(long)]
    number: u8,
    /// Peer address of the first process, and the hash of its certificate authority.
    #[arg(long)]
    join: Option<String>,
}

/// Runs until stdin closes, which happens when the parent process ends.
pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let raft = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(RAFT_THREADS)
        .enable_all()
        .build()?;
    let ran = run_on(raft.handle(), arguments).await;
    raft.shutdown_background();
    ran
}

async fn run_on(raft: &tokio::runtime::Handle, arguments: Arguments) -> Result<()> {
    let (wal, found) = Wal::open(&arguments.data)?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let peer = listener.local_addr()?.to_string();
    let key = NodeKey::generate()?;
    let registration = registration(&peer, key.pin());
    let membership = Membership::find(&arguments, key, &registration).await?;

    let service = RaftService::default();
    let services = Services {
        raft: Arc::new(service.clone()),
        bulk: Arc::new(Nothing),
        actors: Arc::new(|_, _| {}),
        running_incarnation: Arc::new(|_| None),
    };
    let trust = Arc::clone(&membership.trust);
    let peers = Peers::new(Arc::clone(&trust), BTreeMap::new());
    raft.spawn(Listener::new(listener, trust, services).run());
    let storage = Storage::at(arguments.data.clone());
    let host = NodeHost::open(wal, found.groups, peers, raft.clone(), storage, wall).await?;
    service.set(Arc::clone(&host));
    membership.take(&host, registration).await?;
    raft.spawn(raft::members::run(Arc::clone(&host), Arc::new(Alone), None));
    let authority = host.peers().trust().authority().digest();
    send(&Message::Listening { peer: format!("{peer}/{authority}") })?;

    let leads = wait_ready(&host).await?;
    send(&Message::Ready { leads })?;
    let group = host.group(GROUP).context("the group is not here")?;
    obey(&group).await
}

fn send(said: &Message) -> Result<()> {
    line(&serde_json::to_string(said)?);
    Ok(())
}

async fn obey(group: &Group) -> Result<()> {
    let next = || tokio::task::spawn_blocking(|| std::io::stdin().lines().next().transpose());
    while let Some(line) = next().await?? {
        let asked: Load = serde_json::from_str(&line)?;
        send(&Message::Measured(measure(group, asked).await?))?;
    }
    Ok(())
}

/// Opens a node without peers, with the Raft groups in its directory. An empty directory starts a new cluster.
pub(crate) async fn single_host(storage: Storage) -> Result<Arc<NodeHost>> {
    let (wal, found) = Wal::open(&storage.data)?;
    let key = NodeKey::generate()?;
    let registration = registration("127.0.0.1:0", key.pin());
    let arguments = Arguments { data: storage.data.clone(), number: 0, join: None };
    let membership = Membership::find(&arguments, key, &registration).await?;
    let peers = Peers::new(Arc::clone(&membership.trust), BTreeMap::new());
    let runtime = tokio::runtime::Handle::current();
    let is_new = found.groups.is_empty();
    let host = NodeHost::open(wal, found.groups, peers, runtime, storage, wall).await?;
    if is_new {
        membership.take(&host, registration).await?;
    }
    Ok(host)
}

/// Wall time, in the form that a node's actors use in their commands.
pub(crate) fn wall() -> Time {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Time(since.as_millis() as u64)
}

fn registration(peer: &str, pin: Digest) -> Registration {
    Registration {
        incarnation: 1,
        start_id: StartId(rand::random()),
        pin,
        http: "http://127.0.0.1:0".to_owned(),
        peer: peer.to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        protocol: ProtocolRange::SUPPORTED,
        labels: BTreeMap::new(),
        weight: 1,
        key: [0; 32],
    }
}

/// Reports all nodes as up: they run during the whole measurement, and have nothing but logs.
struct Alone;

impl raft::members::PeerHealth for Alone {
    fn is_up(&self, _: NodeId) -> bool {
        true
    }

    fn has_blobs_up_to(&self, _: NodeId, _: GroupId, _: u64) -> bool {
        true
    }
}

/// Refuses requests for blobs, because this process stores none.
struct Nothing;

impl Service for Nothing {
    fn call(
        &self,
        _from: Peer,
        _kind: Kind,
        _group: GroupId,
        _body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async { Err("not here".to_owned()) })
    }
}

/// Identity of this process in the cluster.
struct Membership {
    trust: Arc<Trust>,
    cookie: [u8; 32],
    /// Id of the meta group's replica, assigned when the process joined; `None` for the first process.
    joined: Option<protocol::ReplicaId>,
}

impl Membership {
    async fn find(
        arguments: &Arguments,
        key: NodeKey,
        registration: &Registration,
    ) -> Result<Membership> {
        let start_id = registration.start_id;
        let trust = |cluster, node, authority| {
            let start = NodeStart { incarnation: 1, start_id, before: Vec::new() };
            let keys = Keys { authority, key, term: TERM };
            Trust::new(
                Identity { cluster, node, start, protocol: ProtocolRange::SUPPORTED },
                keys,
                wall,
            )
        };
        let Some(address) = &arguments.join else {
            let cluster = ClusterId(rand::random());
            let trust =
                trust(cluster, NodeId(1), CertificateAuthority::generate(cluster, wall())?)?;
            return Ok(Membership { trust, cookie: rand::random(), joined: None });
        };
        let (peer, authority) = address.split_once('/').context("no authority to join")?;
        let authority = Digest::parse(authority)?;
        let secret = secret(arguments.number);
        let request = JoinRequest { secret, registration: registration.clone() };
        let request = Bytes::from(codec::encode(&request)?);
        match codec::decode(&request_join(peer, authority, request, JOIN_TIMEOUT).await?)? {
            JoinAnswer::Accepted(welcome) => {
                let JoinInfo { cluster, node, replica, authority, cookie, directory } = *welcome;
                let trust = trust(cluster, node, authority)?;
                trust.update_directory(directory);
                Ok(Membership { trust, cookie, joined: Some(replica) })
            }
            refused @ (JoinAnswer::Refused(_)
            | JoinAnswer::Unavailable
            | JoinAnswer::ProveRootKey(_)
            | JoinAnswer::AcceptedInRotation(..)) => {
                bail!("not taken into the cluster: {refused:?}")
            }
        }
    }

    /// Creates the cluster and a join token for each other process, or hosts a replica of the meta group.
    async fn take(self, host: &Arc<NodeHost>, registration: Registration) -> Result<()> {
        if let Some(replica) = self.joined {
            host.host(GroupId::META, replica).await?;
            return Ok(());
        }
        let secrets = Secrets { pepper: rand::random(), cookie: self.cookie };
        host.bootstrap(secrets, registration, SHARDS).await?;
        for number in 1..NODES as u8 {
            let expires_at = wall().plus_ms(nodes::TOKEN_TTL_MAX_S * 1000);
            let token = token_digest(&secret(number));
            let command = nodes::Command::IssueToken { token, expires_at };
            host.propose_meta(command).await?.outcome?;
        }
        Ok(())
    }
}

/// A fixed text is enough, because the cluster exists for a minute on loopback.
fn secret(number: u8) -> String {
    format!("bench-{number}")
}

/// Waits until the placement is complete. Returns whether this process leads the measured group.
async fn wait_ready(host: &NodeHost) -> Result<bool> {
    let deadline = Instant::now() + READY_WITHIN;
    loop {
        let map = host.map().borrow().clone();
        if map.is_some_and(|map| is_whole(host, &map)) {
            let leader = host.group(GROUP).and_then(|group| group.leader());
            return Ok(leader == Some(host.node()));
        }
        ensure!(Instant::now() < deadline, "the groups are not whole within {READY_WITHIN:?}");
        tokio::time::sleep(POLL).await;
    }
}

fn is_whole(host: &NodeHost, map: &ClusterMap) -> bool {
    let whole = |number| {
        let id = GroupId(number);
        let (Some(group), Some(placement)) = (host.group(id), map.groups.get(&id)) else {
            return false;
        };
        let voters = group.members().iter().filter(|member| member.voter).count();
        let leader = group.leader();
        let owned = group.leadership().borrow().owned.is_some();
        let led = leader.is_some() && (leader != Some(host.node()) || owned);
        voters == NODES && led && (id.is_meta() || leader == Some(placement.preferred))
    };
    let up = map.nodes.keys().copied().collect();
    map.nodes.len() == NODES && placement::plan(map, &up).is_empty() && (0..=SHARDS).all(whole)
}

/// Runs writers in a closed loop. Each proposal meters one scan.
async fn measure(group: &Group, asked: Load) -> Result<Sample> {
    let epoch = group.leadership().borrow().owned.context("leadership was lost")?.epoch;
    make_tenant(group, epoch).await?;
    let begin = Instant::now();
    let until = begin + asked.time;
    let writers = (0..asked.writers).map(|_| tokio::spawn(write(group.clone(), epoch, until)));
    let mut seen = Seen::default();
    for wrote in try_join_all(writers.collect::<Vec<_>>()).await? {
        seen.add(wrote);
    }
    Ok(seen.sample(begin.elapsed()))
}

async fn write(group: Group, epoch: Epoch, until: Instant) -> Seen {
    let mut seen = Seen::default();
    loop {
        let since = Instant::now();
        if since >= until {
            return seen;
        }
        let scan = usage::Command::Scan {
            documents: 1,
            cached: usage::Cached::default(),
            tokens: 40,
            billing: BILLING,
        };
        let command = Command::Usage(TENANT, scan);
        let proposed = async {
            let proposal = Proposal::new(CommandTime::at(wall()), command).encode()?;
            group.propose(epoch, proposal).await
        };
        match proposed.await {
            Ok(applied) => match applied.outcome {
                Ok(_) => seen.success(since.elapsed()),
                Err(refusal) => seen.error(|| refusal.to_string()),
            },
            Err(error) => {
                seen.error(|| error.to_string());
                // The pause is needed because without leadership the call returns at once.
                tokio::time::sleep(POLL).await;
            }
        }
    }
}

async fn make_tenant(group: &Group, epoch: Epoch) -> Result<()> {
    if group.view().tenants.get(TENANT).is_some() {
        return Ok(());
    }
    let proposal = Proposal::new(CommandTime::at(wall()), new_tenant(TENANT));
    group.propose(epoch, proposal.encode()?).await?.outcome?;
    Ok(())
}

/// Command that creates a tenant without limits, with its first key.
pub(crate) fn new_tenant(id: TenantId) -> Command {
    let unlimited = Override::Unlimited;
    let name = Name::parse("bench").unwrap_or_else(|_| unreachable!("a name"));
    let new = tenants::NewTenant {
        name: name.clone(),
        plan: BuiltInPlan::Enterprise.plan(),
        overrides: Overrides {
            rate: unlimited,
            burst: unlimited,
            key_rate: unlimited,
            key_burst: unlimited,
            per_month: unlimited,
            max_documents: unlimited,
            max_backlog: unlimited,
            ..Overrides::default()
        },
        domain: None,
        time_zone: None,
        region: None,
        key: NewKey {
            name,
            digest: Digest([0; 32]),
            prefix: "sk_live_…0000".to_owned(),
            scopes: Scopes::all(),
            overrides: KeyOverrides::default(),
            expires_at: None,
            ip_allow: Default::default(),
        },
    };
    Command::Tenant(id, tenants::Command::Create(Box::new(new)))
}
