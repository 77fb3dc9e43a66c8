//! After the faults: consumers read all remaining entries of their groups, then every stream is read through every node.

use anyhow::Context;

use super::load::{GROUP, GROUPED, Load, THINNED, entries_of, ids_of, key};
use super::{CLIENTS, STREAMS};
use crate::client::Client;
use crate::cluster::Cluster;
use crate::timeouts::HANG_LIMIT;
use checker::history::{Final, Group, Op, Pending, ReadEntry, Stream};
use checker::replies::{group_of, pending_of};

/// Entries per request.
const PAGE: usize = 5_000;

pub(super) fn read_all(
    cluster: &Cluster,
    addresses: &[String],
    ops: &mut Vec<Op>,
) -> anyhow::Result<Final> {
    takes_appends(&addresses[0])?;
    drain(addresses, ops)?;
    let mut end = Final::default();
    for address in addresses {
        let mut client = Client::open(address)?;
        let streams: anyhow::Result<Vec<_>> =
            (0..STREAMS).map(|stream| all(&mut client, stream)).collect();
        end.entries.push(streams?);
        let groups: anyhow::Result<Vec<_>> =
            (0..STREAMS).map(|stream| group(&mut client, stream)).collect();
        end.groups.push(groups?);
    }
    let mut client = Client::open(&addresses[0])?;
    for stream in 0..STREAMS {
        end.pending.push(match stream {
            THINNED => None,
            _ => Some(pending(&mut client, stream)?),
        });
    }
    end.hashes = cluster.wait_level(HANG_LIMIT)?;
    Ok(end)
}

/// Checks that every shard accepts appends, by one with an id below the last: only the shard's state machine refuses it.
fn takes_appends(address: &str) -> anyhow::Result<()> {
    let mut client = Client::open(address)?;
    for stream in 0..STREAMS {
        let reply = client.call(&["XADD", &key(stream), "0-1", "f", "v"])?;
        let refused = reply.as_error().is_some_and(|why| why.contains("equal or smaller"));
        anyhow::ensure!(refused, "stream {stream} takes no append when all is well: {reply}");
    }
    Ok(())
}

/// Every consumer reads and acknowledges its pending entries, then all new ones.
fn drain(addresses: &[String], ops: &mut Vec<Op>) -> anyhow::Result<()> {
    for index in 0..CLIENTS {
        let mut client = Client::open(&addresses[index % addresses.len()])?;
        let mut load = Load::new(index, 0, 1, Default::default());
        for (stream, new) in GROUPED.flat_map(|stream| [(stream, false), (stream, true)]) {
            loop {
                let entries = load.deliver(&mut client, stream, new)?;
                if entries.is_empty() {
                    break;
                }
                load.acknowledge(&mut client, stream, &ids_of(&entries))?;
            }
        }
        ops.extend(load.into_ops());
    }
    Ok(())
}

fn all(client: &mut Client, stream: Stream) -> anyhow::Result<Vec<ReadEntry>> {
    let mut entries: Vec<ReadEntry> = Vec::new();
    client.read_pages(&key(stream), PAGE, |page| {
        entries.extend(entries_of(page));
        Ok(())
    })?;
    Ok(entries)
}

/// The position of a stream's group; none for the stream without a group.
fn group(client: &mut Client, stream: Stream) -> anyhow::Result<Option<Group>> {
    if stream == THINNED {
        return Ok(None);
    }
    let reply = client.call(&["XINFO", "GROUPS", &key(stream)])?;
    group_of(&reply).map(Some).with_context(|| format!("what a group says of itself: {reply}"))
}

fn pending(client: &mut Client, stream: Stream) -> anyhow::Result<Vec<Pending>> {
    let count = PAGE.to_string();
    let reply = client.call(&["XPENDING", &key(stream), GROUP, "-", "+", &count])?;
    anyhow::ensure!(reply.as_error().is_none(), "{reply}");
    pending_of(&reply).with_context(|| format!("lines about what is pending: {reply}"))
}
