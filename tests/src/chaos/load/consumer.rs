//! A client as a group consumer: it reads entries, leaves some pending, claims entries of other consumers, and acknowledges
//! only entries that it has read or claimed.

use std::io;

use base::Entropy;
use checker::history::{Group, Id, OpKind, Outcome, ReadEntry, Stream};
use checker::replies::{count_of, group_of, judge, pending_of, text_of};
use resp::Value;

use super::{GROUP, Load, entries_in, entries_of, key};
use crate::client::Client;
use crate::wait;

/// Entries per read.
const READ_COUNT: &str = "50";
/// Entries per claim.
const CLAIM_COUNT: &str = "20";

impl Load {
    pub(super) fn look_at_group(&mut self, client: &mut Client, stream: Stream) -> io::Result<()> {
        let call = wait::now();
        let reply = client.call(&["XINFO", "GROUPS", &key(stream)])?;
        if let Some(Group { last_delivered, entries_read, .. }) = group_of(&reply) {
            self.note(stream, call, OpKind::Group { last_delivered, entries_read });
        }
        Ok(())
    }

    /// Reads new entries, or sometimes its own pending ones, and acknowledges them. Some new entries stay pending until another
    /// consumer claims them.
    pub(super) fn consume(&mut self, client: &mut Client, stream: Stream) -> io::Result<()> {
        let new = self.entropy.below(4) > 0;
        let entries = self.deliver(client, stream, new)?;
        if new && self.entropy.below(4) == 0 {
            Ok(())
        } else {
            self.acknowledge(client, stream, &ids_of(&entries))
        }
    }

    /// Reads entries for this client's consumer.
    pub(in crate::chaos) fn deliver(
        &mut self,
        client: &mut Client,
        stream: Stream,
        new: bool,
    ) -> io::Result<Vec<ReadEntry>> {
        let consumer = self.consumer();
        let from = if new { ">" } else { "0" };
        let key = key(stream);
        let args =
            ["XREADGROUP", "GROUP", GROUP, &consumer, "COUNT", READ_COUNT, "STREAMS", &key, from];
        let call = wait::now();
        let reply = client.call(&args)?;
        let streams = reply.as_items().unwrap_or_default();
        let entries = streams.first().and_then(|stream| stream.as_items()?.get(1));
        let entries = entries.map(|part| entries_in(&reply, part)).unwrap_or_default();
        if !entries.is_empty() {
            let what = OpKind::Deliver { consumer: self.index, new, entries: entries.clone() };
            self.note(stream, call, what);
        }
        Ok(entries)
    }

    /// Claims pending entries, and acknowledges them half of the time.
    pub(super) fn claim(&mut self, client: &mut Client, stream: Stream) -> io::Result<()> {
        let ids = match self.entropy.below(2) {
            0 => self.claim_any(client, stream)?,
            _ => self.claim_named(client, stream)?,
        };
        match self.entropy.below(2) {
            0 => Ok(()),
            _ => self.acknowledge(client, stream, &ids),
        }
    }

    /// Claims the first pending entries with XAUTOCLAIM.
    fn claim_any(&mut self, client: &mut Client, stream: Stream) -> io::Result<Vec<Id>> {
        let key = key(stream);
        let consumer = self.consumer();
        let args = ["XAUTOCLAIM", &key, GROUP, &consumer, "0", "0-0", "COUNT", CLAIM_COUNT];
        let taken =
            |reply: &Value| reply.as_items()?.get(1).map(|part| ids_of(&entries_in(reply, part)));
        self.claimed(client, stream, &args, taken, Vec::new())
    }

    /// Claims some pending entries by id with XCLAIM.
    fn claim_named(&mut self, client: &mut Client, stream: Stream) -> io::Result<Vec<Id>> {
        let key = key(stream);
        let consumer = self.consumer();
        let reply = client.call(&["XPENDING", &key, GROUP, "-", "+", CLAIM_COUNT])?;
        let pending = pending_of(&reply).unwrap_or_default();
        let mut ids: Vec<Id> = pending.into_iter().map(|one| one.id).collect();
        ids.retain(|_| self.entropy.below(2) == 0);
        if ids.is_empty() {
            return Ok(ids);
        }
        let texts: Vec<String> = ids.iter().copied().map(text_of).collect();
        let mut args = vec!["XCLAIM", &key, GROUP, &consumer, "0"];
        args.extend(texts.iter().map(String::as_str));
        let taken = |reply: &Value| Some(ids_of(&entries_of(reply)));
        self.claimed(client, stream, &args, taken, ids)
    }

    /// Sends a claim and records it. `asked` are the ids that it names; none for XAUTOCLAIM.
    fn claimed(
        &mut self,
        client: &mut Client,
        stream: Stream,
        args: &[&str],
        taken: impl Fn(&Value) -> Option<Vec<Id>>,
        asked: Vec<Id>,
    ) -> io::Result<Vec<Id>> {
        let call = wait::now();
        let answered = client.call(args);
        let (ids, outcome) = match judge(answered.as_ref().ok(), taken) {
            Outcome::Ok(ids) => (ids, Outcome::Ok(())),
            Outcome::Fail => (asked, Outcome::Fail),
            Outcome::Unknown => (asked, Outcome::Unknown),
        };
        let have = if outcome.is_done() { ids.clone() } else { Vec::new() };
        self.note(stream, call, OpKind::Claim { consumer: self.index, ids, outcome });
        answered.map(|_| have)
    }

    /// Acknowledges entries.
    pub(in crate::chaos) fn acknowledge(
        &mut self,
        client: &mut Client,
        stream: Stream,
        ids: &[Id],
    ) -> io::Result<()> {
        if ids.is_empty() {
            return Ok(());
        }
        let mut args = vec!["XACK".to_owned(), key(stream), GROUP.to_owned()];
        args.extend(ids.iter().copied().map(text_of));
        let call = wait::now();
        let answered = client.call(&args);
        let outcome = judge(answered.as_ref().ok(), count_of);
        let what = OpKind::Ack { consumer: self.index, ids: ids.to_vec(), outcome };
        self.note(stream, call, what);
        answered.map(drop)
    }

    fn consumer(&self) -> String {
        format!("c{}", self.index)
    }
}

/// The ids of entries.
pub(in crate::chaos) fn ids_of(entries: &[ReadEntry]) -> Vec<Id> {
    entries.iter().map(|(id, _)| *id).collect()
}
