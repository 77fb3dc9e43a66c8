//! A network namespace for each node, connected by a bridge. Packets can be dropped in one direction. Needs root. Dropping the
//! value removes everything.

use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, anyhow};

use super::{is_root, run};
use crate::lock::Lock;
use crate::timeouts::HANG_LIMIT;

/// Last byte of the addresses: nodes from 1 up, gates for proxies from here up, then the bridge.
const GATES: usize = 100;
const BRIDGE: usize = 254;

/// Candidates for N in the subnet 10.217.N.0/24.
const SUBNETS: std::ops::Range<u8> = 1..250;

/// The namespaces of one cluster.
pub struct Namespaces {
    name: String,
    subnet: u8,
    nodes: usize,
}

static MADE: AtomicU32 = AtomicU32::new(0);

impl Namespaces {
    /// Makes namespaces with one address each, reachable from the machine and from each other.
    ///
    /// # Errors
    /// The machine doesn't allow it; says why.
    pub fn make(nodes: usize) -> anyhow::Result<Self> {
        if !is_root() {
            return Err(anyhow!("network namespaces need root"));
        }
        run("iptables", &["--version"])?;
        // Interface names have at most 15 characters.
        let number = MADE.fetch_add(1, Ordering::Relaxed);
        let name = format!("wr{}{}", std::process::id(), char::from(b'a' + (number % 26) as u8));
        let choosing = Lock::take("subnets", HANG_LIMIT)?;
        let used = run("ip", &["-o", "-4", "addr"])?;
        let free = |subnet: &u8| !used.contains(&format!("10.217.{subnet}."));
        let subnet = SUBNETS.into_iter().find(free).context("no free subnet")?;
        let made = Self { name, subnet, nodes };
        made.bridge()?;
        drop(choosing);
        (0..nodes).try_for_each(|index| made.add(index))?;
        // Adds and removes a rule, since iptables may be installed on a kernel without packet filters.
        made.block(0, nodes.saturating_sub(1), false)?;
        made.heal()?;
        Ok(made)
    }

    /// A node's own address.
    pub fn host(&self, index: usize) -> String {
        self.address(index + 1)
    }

    /// An address of the machine for a proxy in front of a node.
    pub fn gate(&self, index: usize) -> String {
        self.address(GATES + index + 1)
    }

    /// The command that starts a program in a node's namespace. `ip netns exec` would give it a copy of all mounts, so that
    /// disks could never be unmounted.
    pub fn wrapper(&self, index: usize) -> Vec<String> {
        vec!["nsenter".to_owned(), format!("--net=/run/netns/{}", self.namespace(index))]
    }

    /// Drops every packet from one node to another, in the namespace of the higher one. With `gated` the higher node connects
    /// to the gate of the lower one.
    ///
    /// # Errors
    /// The kernel refuses the rule.
    pub fn block(&self, from: usize, to: usize, gated: bool) -> anyhow::Result<()> {
        let low = from.min(to);
        let high = from.max(to);
        let other = if gated { self.gate(low) } else { self.host(low) };
        let rule = if from == high { ["OUTPUT", "-d"] } else { ["INPUT", "-s"] };
        let args = ["iptables", "-w", "-A", rule[0], rule[1], &other, "-j", "DROP"];
        self.inside(high, &args)
    }

    /// Drops the packets above 1,400 bytes between two nodes, as a tunnel with a wrong MTU does.
    ///
    /// # Errors
    /// The kernel refuses a rule.
    pub fn block_large(&self, one: usize, other: usize) -> anyhow::Result<()> {
        [(one, other), (other, one)].into_iter().try_for_each(|(from, to)| {
            let rule = format!(
                "iptables -w -A INPUT -s {} -m length --length 1401: -j DROP",
                self.host(from)
            );
            self.inside(to, &rule.split(' ').collect::<Vec<_>>())
        })
    }

    /// The local ports of the connections from a node to the gate of another one.
    ///
    /// # Errors
    /// `ss` failed.
    pub fn ports_to_gate(&self, from: usize, to: usize) -> anyhow::Result<Vec<String>> {
        let gate = self.gate(to);
        let list = ["ss", "-Htn", "state", "established", "dst", &gate];
        let found = self.output_inside(from, &list)?;
        // Columns: receive queue, send queue, local address, peer address.
        let port =
            |line: &str| Some(line.split_whitespace().nth(2)?.rsplit_once(':')?.1.to_owned());
        Ok(found.lines().filter_map(port).collect())
    }

    /// Drops every packet of a node's connection with this local port.
    ///
    /// # Errors
    /// The kernel refuses a rule.
    pub fn block_port(&self, index: usize, port: &str) -> anyhow::Result<()> {
        let rule =
            |chain, side| ["iptables", "-w", "-A", chain, "-p", "tcp", side, port, "-j", "DROP"];
        self.inside(index, &rule("OUTPUT", "--sport"))?;
        self.inside(index, &rule("INPUT", "--dport"))
    }

    /// Limits the bits per second that a node sends. Packets are queued for at most 100 ms.
    ///
    /// # Errors
    /// The kernel has no traffic control.
    pub fn narrow(&self, index: usize, bits_per_second: u64) -> anyhow::Result<()> {
        let rate = format!("{bits_per_second}bit");
        let line = ["tbf", "rate", &rate, "burst", "32k", "latency", "100ms"];
        self.inside(
            index,
            &[&["tc", "qdisc", "replace", "dev", "eth0", "root"], &line[..]].concat(),
        )
    }

    /// Removes all rules that drop packets.
    ///
    /// # Errors
    /// The rules can't be removed.
    pub fn heal(&self) -> anyhow::Result<()> {
        (0..self.nodes).try_for_each(|index| self.inside(index, &["iptables", "-w", "-F"]))
    }

    fn inside(&self, index: usize, words: &[&str]) -> anyhow::Result<()> {
        self.output_inside(index, words).map(drop)
    }

    fn output_inside(&self, index: usize, words: &[&str]) -> anyhow::Result<String> {
        let wrapper = self.wrapper(index);
        run(&wrapper[0], &[&[wrapper[1].as_str()], words].concat())
    }

    fn address(&self, last: usize) -> String {
        format!("10.217.{}.{last}", self.subnet)
    }

    fn namespace(&self, index: usize) -> String {
        format!("{}-{}", self.name, index + 1)
    }

    fn bridge(&self) -> anyhow::Result<()> {
        let name = &self.name;
        run("ip", &["link", "add", name, "type", "bridge"])?;
        let gates = (0..self.nodes).map(|index| self.gate(index));
        for address in [self.address(BRIDGE)].into_iter().chain(gates) {
            run("ip", &["addr", "add", &format!("{address}/24"), "dev", name])?;
        }
        run("ip", &["link", "set", name, "up"]).map(drop)
    }

    fn add(&self, index: usize) -> anyhow::Result<()> {
        let namespace = self.namespace(index);
        let host = self.host(index);
        run("ip", &["netns", "add", &namespace])?;
        let near = &namespace;
        let far = ["name", "eth0", "netns", &namespace];
        run("ip", &[&["link", "add", near, "type", "veth", "peer"], &far[..]].concat())?;
        run("ip", &["link", "set", near, "master", &self.name, "up"])?;
        run("ip", &["-n", &namespace, "addr", "add", &format!("{host}/24"), "dev", "eth0"])?;
        run("ip", &["-n", &namespace, "link", "set", "eth0", "up"])?;
        run("ip", &["-n", &namespace, "link", "set", "lo", "up"]).map(drop)
    }
}

impl Drop for Namespaces {
    fn drop(&mut self) {
        for index in 0..self.nodes {
            drop(run("ip", &["netns", "del", &self.namespace(index)]));
            // The namespace takes the machine's end of the link with it, but only a little later.
            drop(run("ip", &["link", "del", &self.namespace(index)]));
        }
        drop(run("ip", &["link", "del", &self.name]));
    }
}
