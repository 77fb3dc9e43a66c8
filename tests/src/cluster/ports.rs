//! Ports for clusters. Each cluster locks a block of ports while it lives, so that tests in several processes never use the
//! same one. Every server of a test needs ports, so they come with a [`Slot`].

use std::net::{Ipv4Addr, TcpListener};

use super::slot::{QUEUE_LIMIT, Slot};
use crate::lock::Lock;

/// The same distance as between the nodes of `weir dev`.
pub(super) const PORTS_OF_NODE: u16 = 10;
const PORTS_OF_CLUSTER: u16 = 60;
/// Kernels take the ports of outgoing connections from 32768 up.
const FIRST: u16 = 12_000;
const LAST: u16 = 32_000;

/// Locked blocks of ports.
pub struct Ports {
    first: u16,
    _locks: Vec<Lock>,
    _slot: Slot,
}

impl Ports {
    /// Waits for a slot, and locks as many adjacent blocks as this many nodes need.
    ///
    /// # Errors
    /// All blocks are in use, or the disk is nearly full.
    pub fn take(nodes: u64) -> anyhow::Result<Self> {
        let needed = u16::try_from(nodes)? * PORTS_OF_NODE;
        let slot = Slot::take()?;
        for first in (FIRST..LAST - needed).step_by(usize::from(PORTS_OF_CLUSTER)) {
            let blocks = (first..first + needed).step_by(usize::from(PORTS_OF_CLUSTER));
            let locks = blocks.map(|block| Lock::try_take(&block.to_string()));
            let Some(locks) = locks.collect::<Result<Option<_>, _>>()? else { continue };
            if (first..first + needed).all(is_free) {
                return Ok(Self { first, _locks: locks, _slot: slot });
            }
        }
        anyhow::bail!("no free ports from {FIRST} to {LAST}")
    }

    /// Waits for the block that contains `port`, the first port of a cluster whose files exist already.
    ///
    /// # Errors
    /// Another test keeps the block.
    pub fn take_at(port: u16) -> anyhow::Result<Self> {
        let block = port - (port - FIRST) % PORTS_OF_CLUSTER;
        let lock = Lock::take(&block.to_string(), QUEUE_LIMIT)?;
        // The slot comes second, so that a test in the queue for the block keeps no other from running.
        Ok(Self { first: port, _locks: vec![lock], _slot: Slot::take()? })
    }

    /// The first port of node `id`; ids start at 1.
    pub fn first_of(&self, id: u64) -> u16 {
        self.first + PORTS_OF_NODE * (u16::try_from(id).expect("few nodes") - 1)
    }
}

fn is_free(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_clusters_never_share_a_port() {
        let one = Ports::take(3).unwrap();
        let two = Ports::take(3).unwrap();
        assert_ne!(one.first, two.first);
    }

    #[test]
    fn a_block_is_free_again_once_its_cluster_is_gone() {
        // Far behind those that the clusters of other tests take.
        let block = FIRST + 300 * PORTS_OF_CLUSTER;
        let first = Ports::take_at(block).unwrap();
        assert!(Lock::try_take(&block.to_string()).unwrap().is_none());
        drop(first);
        assert_eq!(Ports::take_at(block).unwrap().first_of(2), block + PORTS_OF_NODE);
    }
}
