//! What a backup to a bucket costs. The bytes are counted outside the program.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base::{Entropy, SeededEntropy};

use super::proxy::{Fate, Proxy};
use super::{Bucket, point_at};
use crate::cluster::Deployment;
use crate::wait;

/// The cost of one command.
#[derive(Debug)]
pub struct Cost {
    pub time: Duration,
    /// What the node has read from files, also for its own upkeep.
    pub node_read: u64,
    pub to_node: u64,
    pub from_node: u64,
    pub to_bucket: u64,
    /// `to_bucket` without the requests that were repeated, as they are if the bucket is slow.
    pub to_bucket_distinct: u64,
    pub from_bucket: u64,
    pub printed: String,
}

/// Runs a command against the first node, which must have all shards, and a bucket.
pub fn measure(deployment: &Deployment, bucket: &Bucket, line: &str) -> Result<Cost> {
    let node = &deployment.nodes[0];
    let node_proxy = Proxy::of_tcp(node.grpc())?;
    let bucket_proxy = Proxy::of_http(bucket.address(), |_| Fate::Passed)?;
    let mut command = deployment.command(line)?;
    point_at(command.env("WEIR_NODE", node_proxy.address()), &bucket_proxy.address());
    let pid = node.pid().context("the node is not running")?;
    let read_before = read_bytes(pid)?;
    let began = wait::now();
    let output = command.output()?;
    let time = wait::now() - began;
    ensure!(output.status.success(), "weir {line}: {}", String::from_utf8_lossy(&output.stderr));
    let [to_node, from_node] = node_proxy.take_counts();
    let [to_bucket, from_bucket] = bucket_proxy.take_counts();
    let to_bucket_distinct = bucket_proxy.distinct_request_bytes();
    let node_read = read_bytes(pid)? - read_before;
    let printed = String::from_utf8(output.stdout)?;
    Ok(Cost {
        time,
        node_read,
        to_node,
        from_node,
        to_bucket,
        to_bucket_distinct,
        from_bucket,
        printed,
    })
}

fn read_bytes(pid: u32) -> Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
    text.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).context("no rchar")
}

/// Appends so many bytes in entries of 1,000 random digits, to the streams `s0`, `s1` and so on in turn.
pub fn append(deployment: &Deployment, streams: u64, bytes: u64) -> Result<()> {
    const ENTRY_BYTES: u64 = 1000;
    let random = SeededEntropy::new(bytes);
    let digits: String = (0..1 << 16).map(|_| format!("{:016x}", random.next_u64())).collect();
    let line = |number| {
        let start = random.below(digits.len() as u64 - ENTRY_BYTES) as usize;
        format!("XADD s{} * f {}", number % streams, &digits[start..][..ENTRY_BYTES as usize])
    };
    deployment.client(&deployment.nodes[0].resp())?.ask_all((0..bytes / ENTRY_BYTES).map(line))
}
