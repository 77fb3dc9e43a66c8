//! Sends random sequences of commands to a cluster and to reference servers, and compares the replies. A sequence that
//! differs is shortened and printed with its seed.

mod collections;
mod explained;
mod forms;
mod generate;
mod sequence;
mod shrink;
mod strings;

use std::fmt;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc;

use resp::Value;

use super::{Kind, Server};
use crate::client::Client;
use crate::cluster::Cluster;
use sequence::Request;

pub use explained::reasons;

/// Random commands of a sequence; reads at its end compare the resulting state.
const SEQUENCE_COMMANDS: usize = 100;
/// In each run of this many sequences, one is about strings and two are about collections.
const SEQUENCE_KINDS: u64 = 7;
/// Sequences in parallel, each with keys of its own.
const LANES: usize = 8;
/// Attempts for a sequence that meets a moment without a leader.
const ATTEMPTS: usize = 5;
/// Allowed retries: one change of leader can interrupt every sequence that is running.
const RETRIES_MAX: usize = LANES;
/// The comparison ends after this many differences.
const DIFFERENCES_MAX: usize = 3;

/// The number of compared commands, and the differences.
#[derive(Default)]
pub struct Verdict {
    pub commands: usize,
    pub differences: Vec<Difference>,
    /// For each retry the node and its reply.
    pub retries: Vec<String>,
}

impl Verdict {
    /// Number of errors. Retries above `RETRIES_MAX` count as well, since this comparison injects no faults.
    pub fn wrong(&self) -> usize {
        self.differences.len() + self.retries.len().saturating_sub(RETRIES_MAX)
    }

    fn add(&mut self, other: Self) {
        self.commands += other.commands;
        self.differences.extend(other.differences);
        self.retries.extend(other.retries);
    }
}

/// A sequence with different replies.
pub struct Difference {
    seed: u64,
    server: String,
    protocol: u8,
    transcript: String,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, server, protocol, transcript } = self;
        writeln!(f, "seed {seed}, RESP{protocol}, beside {server}:\n{transcript}")
    }
}

/// A server or node, with connections in both protocols.
struct Endpoint {
    name: String,
    /// In RESP2 and in RESP3.
    clients: [Client; 2],
    /// Replies that caused a retry.
    retries: Vec<String>,
}

impl Endpoint {
    fn open(name: String, address: &str) -> anyhow::Result<Self> {
        let mut clients = [Client::open(address)?, Client::open(address)?];
        clients[1].call(&["HELLO", "3"])?;
        Ok(Self { name, clients, retries: Vec::new() })
    }

    /// Sends a sequence and returns its replies. If a shard has no leader at the moment, the sequence is retried.
    fn ask(&mut self, variant: Variant, requests: &[Request]) -> anyhow::Result<Vec<Value>> {
        let client = &mut self.clients[usize::from(variant.protocol) - 2];
        for _ in 1..ATTEMPTS {
            let replies = sequence::ask(client, variant.lane, requests)?;
            let Some(reply) = replies.iter().find(|reply| is_temporary(reply)) else {
                return replies_of(replies, requests);
            };
            self.retries.push(format!("{}: {reply}", self.name));
        }
        replies_of(sequence::ask(client, variant.lane, requests)?, requests)
    }
}

/// Removes the first reply, which must confirm that the sequence's keys were deleted.
fn replies_of(mut replies: Vec<Value>, requests: &[Request]) -> anyhow::Result<Vec<Value>> {
    let removed = replies.remove(0);
    anyhow::ensure!(removed.as_integer().is_some(), "the keys were not deleted: {removed}");
    anyhow::ensure!(replies.len() == requests.len(), "{} replies", replies.len());
    Ok(replies)
}

/// The keys and the protocol of a sequence.
#[derive(Clone, Copy)]
struct Variant {
    lane: usize,
    protocol: u8,
}

fn is_temporary(reply: &Value) -> bool {
    let codes = ["TRYAGAIN ", "CLUSTERDOWN ", "BUSY ", "UNKNOWN "];
    reply.as_error().is_some_and(|error| codes.iter().any(|code| error.starts_with(code)))
}

/// Compares this many commands, in sequences with the seeds from `seed` up, through every node in turn.
///
/// # Errors
/// A server or a node doesn't reply.
pub fn run(
    cluster: &Cluster,
    servers: &[Server],
    seed: u64,
    commands: usize,
    mut progress: impl FnMut(usize),
) -> anyhow::Result<Verdict> {
    super::use_older_replies(&cluster.nodes[0].resp())?;
    let seeds = AtomicU64::new(seed);
    let rest = AtomicUsize::new(commands);
    let (done, dones) = mpsc::channel();
    std::thread::scope(|scope| {
        let mut verdict = Verdict::default();
        for lane in 0..LANES {
            let mut lane = Lane::open(cluster, servers, lane)?;
            let done = done.clone();
            let seeds = &seeds;
            let rest = &rest;
            scope.spawn(move || {
                while rest.load(Ordering::SeqCst) > 0 {
                    let compared = lane.compare(seeds.fetch_add(1, Ordering::SeqCst));
                    let asked = compared.as_ref().map_or(usize::MAX, |found| found.commands);
                    let less = |rest: usize| Some(rest.saturating_sub(asked));
                    let _ = rest.fetch_update(Ordering::SeqCst, Ordering::SeqCst, less);
                    drop(done.send(compared));
                }
            });
        }
        drop(done);
        for compared in dones {
            verdict.add(compared?);
            if verdict.wrong() >= DIFFERENCES_MAX {
                rest.store(0, Ordering::SeqCst);
            }
            progress(verdict.commands);
        }
        Ok(verdict)
    })
}

/// Connections to all nodes and servers, for sequences with keys of their own.
struct Lane {
    number: usize,
    turn: usize,
    nodes: Vec<Endpoint>,
    references: Vec<(Kind, Endpoint)>,
}

impl Lane {
    fn open(cluster: &Cluster, servers: &[Server], number: usize) -> anyhow::Result<Self> {
        let node =
            |it: &crate::cluster::Node| Endpoint::open(format!("node {}", it.id), &it.resp());
        let reference =
            |it: &Server| Ok((it.kind, Endpoint::open(it.kind.to_string(), &it.address())?));
        let nodes = cluster.nodes.iter().map(node).collect::<anyhow::Result<_>>()?;
        let references = servers.iter().map(reference).collect::<anyhow::Result<_>>()?;
        Ok(Self { number, turn: number, nodes, references })
    }

    /// Compares one sequence.
    fn compare(&mut self, seed: u64) -> anyhow::Result<Verdict> {
        let requests = match seed % SEQUENCE_KINDS {
            0 => strings::sequence(seed, SEQUENCE_COMMANDS),
            1 | 2 => collections::sequence(seed, SEQUENCE_COMMANDS),
            _ => generate::sequence(seed, SEQUENCE_COMMANDS),
        };
        self.turn += 1;
        let node = self.turn % self.nodes.len();
        let protocol = 2 + u8::try_from(self.turn / self.nodes.len() % 2)?;
        let variant = Variant { lane: self.number, protocol };
        let node = &mut self.nodes[node];
        let ours = node.ask(variant, &requests)?;
        let mut differences = Vec::new();
        let asked = |(kind, _): &&mut (Kind, Endpoint)| explained::asks(*kind, seed);
        for (kind, reference) in self.references.iter_mut().filter(asked) {
            let theirs = reference.ask(variant, &requests)?;
            if explained::difference(*kind, &requests, &theirs, &ours).is_none() {
                continue;
            }
            let server = format!("{} ({})", reference.name, node.name);
            let mut both = |requests: &[Request]| {
                Ok((reference.ask(variant, requests)?, node.ask(variant, requests)?))
            };
            let transcript = shrink::transcript(*kind, requests.clone(), &mut both)?;
            differences.push(Difference { seed, server, protocol, transcript });
        }
        let endpoints = self.nodes.iter_mut().chain(self.references.iter_mut().map(|(_, it)| it));
        let retries =
            endpoints.flat_map(|endpoint| std::mem::take(&mut endpoint.retries)).collect();
        Ok(Verdict { commands: requests.len(), differences, retries })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_retries_are_errors() {
        let mut verdict = Verdict::default();
        for number in 0..RETRIES_MAX + 2 {
            let retries = vec![format!("node {number}: BUSY")];
            verdict.add(Verdict { commands: 1, retries, ..Verdict::default() });
        }
        assert_eq!((verdict.commands, verdict.wrong()), (RETRIES_MAX + 2, 2));
    }

    #[test]
    fn a_sequence_whose_keys_were_not_deleted_is_an_error() {
        let replies = || vec![Value::Error("ERR no".into())];
        assert!(replies_of(replies(), &[]).is_err());
        assert!(replies_of(vec![Value::Integer(3)], &[]).unwrap().is_empty());
    }
}
