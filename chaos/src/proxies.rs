//! TCP proxies between nodes, one for each ordered pair, for partitions. Invariant: while a node is partitioned, its
//! peers get no byte and no end of a connection from it, nor it from them; clients still reach it.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

const CHUNK_BYTES: usize = 64 << 10;

/// Kind of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkFault {
    /// Connections break and new ones are refused, so both sides notice at once.
    Broken,
    /// Bytes are held back without an error, and delivered when the partition ends.
    Silent,
}

/// A node as its peers know it.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    pub(crate) id: String,
    pub(crate) port: u16,
}

/// All proxies of a cluster. Dropping them ends the proxies.
#[derive(Debug)]
pub(crate) struct PeerProxies {
    proxies: Vec<PeerProxy>,
    /// Number of connections that were broken or refused, and of chunks that were held back.
    stopped: Arc<AtomicU64>,
}

/// The proxy for connections from one node to another; these carry bytes both ways.
#[derive(Debug)]
struct PeerProxy {
    from: usize,
    to: usize,
    id: String,
    address: SocketAddr,
    state: watch::Sender<Option<LinkFault>>,
    proxy: AbortHandle,
}

/// State of the proxy that its connections share.
#[derive(Clone)]
struct End {
    state: watch::Receiver<Option<LinkFault>>,
    stopped: Arc<AtomicU64>,
}

impl PeerProxies {
    /// Starts a proxy from each node to every other node.
    pub(crate) async fn lay(peers: &[Peer]) -> io::Result<PeerProxies> {
        let stopped = Arc::new(AtomicU64::new(0));
        let mut proxies = Vec::new();
        for from in 0..peers.len() {
            for (to, peer) in peers.iter().enumerate().filter(|(to, _)| *to != from) {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
                let address = listener.local_addr()?;
                let (state, seen) = watch::channel(None);
                let end = End { state: seen, stopped: Arc::clone(&stopped) };
                let target = SocketAddr::from((Ipv4Addr::LOCALHOST, peer.port));
                let proxy = tokio::spawn(proxy(listener, target, end)).abort_handle();
                proxies.push(PeerProxy { from, to, id: peer.id.clone(), address, state, proxy });
            }
        }
        Ok(PeerProxies { proxies, stopped })
    }

    /// Arguments that make node `from` connect to its peers through its proxies.
    pub(crate) fn arguments(&self, from: usize) -> Vec<String> {
        let own = self.proxies.iter().filter(|proxy| proxy.from == from);
        let dial = |proxy: &PeerProxy| {
            ["--peer-dial".to_owned(), format!("{}={}", proxy.id, proxy.address)]
        };
        own.flat_map(dial).collect()
    }

    /// Partitions a node from all others, in both directions.
    pub(crate) fn cut(&self, node: usize, cut: LinkFault) {
        self.stopped.store(0, Ordering::Relaxed);
        self.set(node, Some(cut));
    }

    /// Cuts the connections that one node, or any, opens to another; `None` heals them. Those that the other opens stay.
    pub(crate) fn cut_one_way(&self, from: Option<usize>, to: usize, cut: Option<LinkFault>) {
        let is_cut = |proxy: &&PeerProxy| proxy.to == to && from.is_none_or(|it| it == proxy.from);
        for proxy in self.proxies.iter().filter(is_cut) {
            proxy.state.send_replace(cut);
        }
    }

    /// Ends the partition. Fails if it stopped no traffic, because then nothing was tested.
    pub(crate) fn heal(&self, node: usize) -> Result<u64> {
        self.set(node, None);
        let stopped = self.stopped.load(Ordering::Relaxed);
        ensure!(stopped > 0, "node {node} was cut off and nothing was stopped by it");
        Ok(stopped)
    }

    fn set(&self, node: usize, cut: Option<LinkFault>) {
        for proxy in self.proxies.iter().filter(|proxy| proxy.from == node || proxy.to == node) {
            proxy.state.send_replace(cut);
        }
    }
}

impl Drop for PeerProxies {
    fn drop(&mut self) {
        self.proxies.iter().for_each(|proxy| proxy.proxy.abort());
    }
}

/// Accepts connections until its task ends, which ends the connections too.
async fn proxy(listener: TcpListener, target: SocketAddr, end: End) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                // Accepting failed, for example for lack of descriptors. The peer tries again, as over a real network.
                let Ok((near, _)) = accepted else { continue };
                connections.spawn(carry(near, target, end.clone()));
            }
            Some(_) = connections.join_next() => {}
        }
    }
}

/// Forwards one connection until it ends or the partition breaks it.
async fn carry(near: TcpStream, target: SocketAddr, end: End) -> io::Result<()> {
    let carried = async {
        end.passable().await;
        let far = TcpStream::connect(target).await?;
        near.set_nodelay(true)?;
        far.set_nodelay(true)?;
        let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
        tokio::select! {
            ended = pipe(near_in, far_out, &end) => ended,
            ended = pipe(far_in, near_out, &end) => ended,
        }
    };
    tokio::select! {
        () = end.broken() => Ok(()),
        ended = carried => ended,
    }
}

async fn pipe(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, end: &End) -> io::Result<()> {
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let read = from.read(&mut chunk).await;
        // The end of a connection must be held back too.
        end.passable().await;
        match read? {
            0 => return Ok(()),
            read => to.write_all(&chunk[..read]).await?,
        }
    }
}

impl End {
    /// Waits while traffic is held back.
    async fn passable(&self) {
        let mut state = self.state.clone();
        if state.borrow_and_update().is_some() {
            self.stopped.fetch_add(1, Ordering::Relaxed);
            // An error is impossible: the sender lives as long as the proxy.
            let _ = state.wait_for(Option::is_none).await;
        }
    }

    /// Returns when the partition breaks connections.
    async fn broken(&self) {
        let mut state = self.state.clone();
        // An error is impossible: the sender lives as long as the proxy.
        let _ = state.wait_for(|cut| *cut == Some(LinkFault::Broken)).await;
        self.stopped.fetch_add(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::{LinkFault, Peer, PeerProxies};

    /// Long enough for traffic on loopback, and short for a test.
    const SILENCE: Duration = Duration::from_millis(100);

    async fn wired() -> (PeerProxies, TcpListener) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let peer = |id: &str, port| Peer { id: id.to_owned(), port };
        (PeerProxies::lay(&[peer("n1", 1), peer("n2", port)]).await.unwrap(), listener)
    }

    async fn call(proxies: &PeerProxies) -> TcpStream {
        let argument = proxies.arguments(0).pop().unwrap();
        TcpStream::connect(argument.strip_prefix("n2=").unwrap()).await.unwrap()
    }

    #[tokio::test]
    async fn data_sent_into_a_silent_partition_arrives_when_it_is_healed() {
        let (proxies, listener) = wired().await;
        let mut near = call(&proxies).await;
        let (mut far, _) = listener.accept().await.unwrap();
        near.write_all(b"a").await.unwrap();
        assert_eq!(far.read_u8().await.unwrap(), b'a');
        for cut in [0, 1] {
            proxies.cut(cut, LinkFault::Silent);
            near.write_all(b"b").await.unwrap();
            far.write_all(b"c").await.unwrap();
            assert!(tokio::time::timeout(SILENCE, far.read_u8()).await.is_err());
            assert!(tokio::time::timeout(SILENCE, near.read_u8()).await.is_err());
            assert!(proxies.heal(cut).unwrap() > 0);
            assert_eq!(far.read_u8().await.unwrap(), b'b');
            assert_eq!(near.read_u8().await.unwrap(), b'c');
        }
    }

    #[tokio::test]
    async fn a_broken_cut_ends_connections_and_takes_no_new_ones() {
        let (proxies, listener) = wired().await;
        let mut near = call(&proxies).await;
        let (mut far, _) = listener.accept().await.unwrap();
        proxies.cut(1, LinkFault::Broken);
        assert!(near.read_u8().await.is_err());
        assert!(far.read_u8().await.is_err());
        assert!(call(&proxies).await.read_u8().await.is_err());
        assert!(proxies.heal(1).unwrap() > 1);
        let mut near = call(&proxies).await;
        let (mut far, _) = listener.accept().await.unwrap();
        far.write_all(b"d").await.unwrap();
        assert_eq!(near.read_u8().await.unwrap(), b'd');
    }

    #[tokio::test]
    async fn a_cut_that_stops_nothing_is_none() {
        let (proxies, _listener) = wired().await;
        proxies.cut(0, LinkFault::Broken);
        assert!(proxies.heal(0).is_err());
    }
}
