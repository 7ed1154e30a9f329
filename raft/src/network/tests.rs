//! Tests of calls between nodes: large bodies, silent peers and reconnection.

mod trust;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::future::BoxFuture;
use protocol::nodes::{Directory, Node, Registration, StartId, State};
use protocol::versions::ProtocolRange;
use protocol::{ClusterId, GroupId, NodeId, Time};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::trust::{CertificateAuthority, Keys, NodeKey};
use super::*;

struct Echo;

impl Service for Echo {
    fn call(
        &self,
        from: Peer,
        kind: Kind,
        group: GroupId,
        body: Bytes,
    ) -> BoxFuture<'static, Result<Bytes, String>> {
        Box::pin(async move {
            if kind == Kind::Vote {
                return std::future::pending().await;
            }
            if kind == Kind::PreVote {
                return Err("no".to_owned());
            }
            Ok(Bytes::from(format!("{} {kind:?} {group} {} bytes", from.node, body.len())))
        })
    }
}

#[expect(clippy::disallowed_methods, reason = "certificates are for the time of day")]
fn wall() -> Time {
    Time(SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64)
}

/// The connections of a node that knows no other.
pub(crate) fn lone_node() -> Arc<Peers> {
    Peers::new(Cluster::new(1).node(1), BTreeMap::new())
}

/// The authority of a cluster, and the directory of its nodes.
struct Cluster {
    id: ClusterId,
    authority: CertificateAuthority,
    directory: Directory,
    keys: BTreeMap<u64, Vec<u8>>,
}

impl Cluster {
    fn new(id: u128) -> Self {
        let id = ClusterId(id);
        let authority = CertificateAuthority::generate(id, wall()).unwrap();
        let directory = Directory { revision: 1, ..Directory::default() };
        Self { id, authority, directory, keys: BTreeMap::new() }
    }

    /// Creates a registered node.
    fn node(&mut self, node: u64) -> Arc<Trust> {
        let key = NodeKey::generate().unwrap();
        let registration = Registration {
            incarnation: 1,
            start_id: StartId(u128::from(node)),
            pin: key.pin(),
            http: String::new(),
            peer: String::new(),
            version: String::new(),
            protocol: ProtocolRange::SUPPORTED,
            labels: BTreeMap::new(),
            weight: 1,
            key: [0; 32],
        };
        let row = Node {
            id: NodeId(node),
            registration,
            joined_at: Time(0),
            state: State::Active,
            lost: false,
        };
        self.directory.nodes.insert(NodeId(node), row);
        self.directory.next_node = self.directory.next_node.max(node + 1);
        self.directory.revision += 1;
        self.keys.insert(node, key.to_bytes());
        self.trust(node, key, Duration::from_secs(3600))
    }

    /// The key of a registered node, as in a copy of its data directory.
    fn key(&self, node: u64) -> NodeKey {
        NodeKey::from_bytes(&self.keys[&node]).unwrap()
    }

    /// A node with a valid certificate, which the map need not contain.
    fn trust(&self, node: u64, key: NodeKey, term: Duration) -> Arc<Trust> {
        let start =
            NodeStart { incarnation: 1, start_id: StartId(u128::from(node)), before: Vec::new() };
        let identity = Identity {
            cluster: self.id,
            node: NodeId(node),
            start,
            protocol: ProtocolRange::SUPPORTED,
        };
        let keys = Keys { authority: self.authority.clone(), key, term };
        Trust::new(identity, keys, wall).unwrap()
    }

    /// The directory, with all nodes at one address.
    fn at(&self, address: &str) -> Directory {
        let mut directory = self.directory.clone();
        for node in directory.nodes.values_mut() {
            address.clone_into(&mut node.registration.peer);
        }
        directory
    }
}

fn services() -> Services {
    Services {
        raft: Arc::new(Echo),
        bulk: Arc::new(Echo),
        actors: Arc::new(|_, _| {}),
        running_incarnation: Arc::new(|_| None),
    }
}

async fn listen(trust: &Arc<Trust>) -> String {
    listen_with(trust, services()).await
}

async fn listen_with(trust: &Arc<Trust>, services: Services) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(Listener::new(listener, Arc::clone(trust), services).run());
    address
}

/// Two nodes that know each other; node 2 listens.
async fn pair() -> (Cluster, Arc<Peers>, Arc<Trust>, String) {
    let mut cluster = Cluster::new(1);
    let (one, two) = (cluster.node(1), cluster.node(2));
    let address = listen(&two).await;
    one.update_directory(cluster.at(&address));
    two.update_directory(cluster.at(&address));
    (cluster, Peers::new(one, BTreeMap::new()), two, address)
}

async fn call(peers: &Peers, class: Class, kind: Kind, bytes: usize) -> Result<Bytes, CallError> {
    let body = Bytes::from(vec![7; bytes]);
    peers.call(NodeId(2), class, kind, GroupId(3), body, Duration::from_millis(1500)).await
}

#[tokio::test]
async fn a_member_is_answered_and_a_large_body_arrives_whole() {
    let (_cluster, peers, _two, _) = pair().await;
    let small = call(&peers, Class::Control, Kind::Append, 10).await;
    assert_eq!(small.unwrap(), "n1 Append 3 10 bytes");
    let large = call(&peers, Class::Bulk, Kind::BlobPut, 8 << 20).await;
    assert_eq!(large.unwrap(), "n1 BlobPut 3 8388608 bytes");
    call(&peers, Class::Bulk, Kind::BlobPut, 10).await.unwrap();
    let lanes = Vec::from_iter(peers.slots.lock().unwrap().keys().map(|(_, lane)| *lane));
    assert_eq!(lanes.iter().filter(|lane| lane.class == Class::Bulk).count(), 2);
    let refused = call(&peers, Class::Control, Kind::PreVote, 0).await;
    assert_eq!(refused, Err(CallError::Refused { node: NodeId(2), why: "no".to_owned() }));
}

#[tokio::test]
async fn a_silent_peer_delays_only_its_own_calls() {
    let (_cluster, peers, _two, _) = pair().await;
    let silent = call(&peers, Class::Control, Kind::Vote, 0);
    let (silent, answered) = tokio::join!(silent, call(&peers, Class::Control, Kind::Append, 1));
    assert_eq!(silent, Err(CallError::Timeout { node: NodeId(2) }));
    assert!(answered.is_ok());
}

#[tokio::test]
async fn a_peer_that_is_gone_fails_at_once_and_its_return_is_found() {
    let mut cluster = Cluster::new(1);
    let (one, two) = (cluster.node(1), cluster.node(2));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    drop(listener);
    one.update_directory(cluster.at(&address));
    let peers = Peers::new(one, BTreeMap::new());
    let gone = call(&peers, Class::Control, Kind::Append, 0).await;
    assert!(matches!(gone, Err(CallError::Unreachable { .. })), "{gone:?}");
    let listener = TcpListener::bind(&address).await.unwrap();
    tokio::spawn(Listener::new(listener, two, services()).run());
    let deadline = Instant::now() + Duration::from_secs(5);
    while call(&peers, Class::Control, Kind::Append, 0).await.is_err() {
        assert!(Instant::now() < deadline, "the peer is back and not found");
        tokio::time::sleep(CONNECT_PAUSE).await;
    }
}
