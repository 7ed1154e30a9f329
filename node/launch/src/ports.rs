//! The ports of a node, and how to find free ones.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::{Ipv4Addr, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use tokio::net::TcpSocket;

use crate::LaunchError;

/// The two ports of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Ports {
    pub http: u16,
    pub peer: u16,
}

// Below the ephemeral range of Linux and macOS: while a node is down, no outgoing connection of
// another process can be given its port.
const LOWEST: u16 = 12_000;
const HIGHEST: u16 = 32_000;
const BLOCK_PORTS: u16 = 50;

static CLAIMED: Mutex<Claimed> = Mutex::new(Claimed { locks: Vec::new(), unused: 0..0 });

/// The blocks of ports that this process has claimed.
#[derive(Debug)]
struct Claimed {
    /// A UDP socket on the first port of a block keeps other processes from claiming it, until this one ends.
    locks: Vec<UdpSocket>,
    unused: Range<u16>,
}

impl Iterator for Claimed {
    type Item = u16;

    fn next(&mut self) -> Option<u16> {
        if self.unused.is_empty() {
            let blocks = (LOWEST..HIGHEST).step_by(BLOCK_PORTS.into());
            let count = blocks.len();
            let start = RandomState::new().build_hasher().finish() as usize % count;
            let lock = |first| Some((first, UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?));
            let (first, lock) = blocks.cycle().skip(start).take(count).find_map(lock)?;
            self.locks.push(lock);
            self.unused = first..first + BLOCK_PORTS;
        }
        self.unused.next()
    }
}

/// Free ports for `nodes` nodes. No other call returns them while this process runs, so a node that is down keeps its
/// ports.
pub fn free_ports(nodes: usize) -> Result<Vec<Ports>, LaunchError> {
    let mut claimed = CLAIMED.lock().unwrap_or_else(PoisonError::into_inner);
    let mut free = claimed.by_ref().filter(|port| is_free(*port));
    let ports = (0..nodes).map(|_| Some(Ports { http: free.next()?, peer: free.next()? }));
    let ports = ports.collect::<Option<_>>();
    ports.ok_or_else(|| LaunchError::Refused("no free ports on 127.0.0.1".to_owned()))
}

/// Whether `port` of loopback is free. The probe does not listen: a process that another thread is starting holds a
/// copy of the socket for a moment, and a listener would keep the port taken meanwhile.
pub fn is_free(port: u16) -> bool {
    let probe = TcpSocket::new_v4().and_then(|socket| {
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, port).into())
    });
    probe.is_ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_port_is_given_out_twice_in_one_process_or_in_two() {
        let of_another_process = Claimed { locks: Vec::new(), unused: 0..0 };
        let mut other = of_another_process.take(2_000);
        let mut seen = BTreeSet::from_iter(other.by_ref());
        for Ports { http, peer } in (0..300).flat_map(|_| free_ports(3).unwrap()) {
            assert!(seen.insert(http) && seen.insert(peer), "{http} or {peer} is taken");
        }
    }
}
