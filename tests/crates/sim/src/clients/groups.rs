//! Operations on consumer groups: reading, claiming and acknowledging entries, and describing the
//! group.

use std::time::Duration;

use base::Entropy;
use checker::history::{Group, Id, Op, OpKind, Outcome, Stream};
use checker::replies::{count_of, group_of, judge, text_of};
use resp::Value;

use super::{Client, GROUP, Workload, key};
use crate::connection::{self, entries_of, first_of, history_of};

impl Client {
    pub(super) async fn consume(&mut self, stream: Stream) {
        match self.entropy.below(10) {
            0..=3 => self.append_and_read(stream).await,
            4 | 5 => drop(self.deliver(stream, true).await),
            6 => drop(self.deliver(stream, false).await),
            7 => self.claim(stream).await,
            8 => self.acknowledge(stream).await,
            _ => self.describe(stream).await,
        }
    }

    /// Reads new entries, or those delivered before. Returns their number; `None` without a reply.
    async fn deliver(&mut self, stream: Stream, new: bool) -> Option<usize> {
        let from = if new { ">" } else { "0" };
        let consumer = self.index.to_string();
        let mut request = request![
            "XREADGROUP",
            "GROUP",
            GROUP,
            consumer,
            "COUNT",
            "3",
            "STREAMS",
            key(stream),
            from
        ];
        if new && self.entropy.below(3) == 0 {
            drop(request.splice(6..6, request!["BLOCK", "200"]));
        }
        let call = self.now();
        let reply = self.send(request).await;
        let read = if new { first_of } else { history_of };
        let entries = reply.as_ref().filter(|it| it.as_error().is_none()).and_then(read)?;
        let count = entries.len();
        if new && entries.is_empty() {
            return Some(count);
        }
        let ids: Vec<(Stream, Id)> = entries.iter().map(|(id, _)| (stream, *id)).collect();
        self.shared.delivered.lock().extend(&ids);
        self.unacknowledged.extend(ids);
        self.note(stream, call, OpKind::Deliver { consumer: self.index, new, entries });
        Some(count)
    }

    /// Reads all entries not delivered yet, when there are no faults.
    pub(crate) async fn drain(mut self) -> Vec<Op> {
        for stream in (0..self.shared.streams).filter(|stream| Workload::of(*stream).has_group()) {
            while self.deliver(stream, true).await.expect("XREADGROUP succeeds without faults") > 0
            {
            }
        }
        self.ops
    }

    /// Claims one entry, or the pending ones from a position on.
    async fn claim(&mut self, stream: Stream) {
        let delivered: Vec<Id> = {
            let delivered = self.shared.delivered.lock();
            delivered.iter().filter(|(of, _)| *of == stream).map(|(_, id)| *id).collect()
        };
        let at = self.entropy.below(delivered.len() as u64) as usize;
        let Some(id) = delivered.get(at).copied() else { return };
        let consumer = self.index.to_string();
        let of = key(stream);
        let many = self.entropy.below(3) == 0;
        let request = if many {
            request!["XAUTOCLAIM", of, GROUP, consumer, "0", text_of(id), "COUNT", "4"]
        } else {
            request!["XCLAIM", of, GROUP, consumer, "0", text_of(id)]
        };
        let call = self.now();
        let reply = self.send(request).await;
        let claimed = |reply: &Value| {
            let entries = if many { reply.as_items()?.get(1)? } else { reply };
            Some(entries_of(entries)?.into_iter().map(|(id, _)| id).collect::<Vec<Id>>())
        };
        let (ids, outcome) = match judge(reply.as_ref(), claimed) {
            Outcome::Ok(ids) => (ids, Outcome::Ok(())),
            Outcome::Fail => (vec![id], Outcome::Fail),
            // It may claim any entry that is pending at that moment.
            Outcome::Unknown if many => (Vec::new(), Outcome::Unknown),
            Outcome::Unknown => (vec![id], Outcome::Unknown),
        };
        self.unacknowledged.extend(ids.iter().map(|id| (stream, *id)));
        self.note(stream, call, OpKind::Claim { consumer: self.index, ids, outcome });
    }

    async fn acknowledge(&mut self, stream: Stream) {
        let mut ids: Vec<Id> =
            self.unacknowledged.iter().filter(|(of, _)| *of == stream).map(|(_, id)| *id).collect();
        self.unacknowledged.retain(|(of, _)| *of != stream);
        if ids.is_empty() {
            return;
        }
        ids.sort_unstable();
        ids.dedup();
        let mut request = request!["XACK", key(stream), GROUP];
        request.extend(ids.iter().copied().map(text_of));
        let call = self.now();
        let outcome = judge(self.send(request).await.as_ref(), count_of);
        self.note(stream, call, OpKind::Ack { consumer: self.index, ids, outcome });
    }

    async fn describe(&mut self, stream: Stream) {
        let call = self.now();
        if self.entropy.below(2) == 0 {
            let Some((process, _)) = &self.at else { return };
            let process = process.clone();
            let delay = self.shared.delay.clone();
            match connection::describe(&process, &delay, &key(stream)).await {
                Some(group) => self.note_group(stream, call, group),
                None => self.at = None,
            }
            return;
        }
        let reply = self.send(request!["XINFO", "GROUPS", key(stream)]).await;
        if let Some(group) = reply.as_ref().and_then(group_of) {
            self.note_group(stream, call, group);
        }
    }

    fn note_group(&mut self, stream: Stream, call: Duration, group: Group) {
        let Group { last_delivered, entries_read, .. } = group;
        self.note(stream, call, OpKind::Group { last_delivered, entries_read });
    }
}
