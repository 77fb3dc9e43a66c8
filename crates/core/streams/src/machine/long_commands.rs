//! Recognises the rare commands whose time grows with a backlog, before they are applied. This is a hint for
//! elections, and no reply depends on it.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use script::{CallSite, Program};

use crate::api::command::costs::Visits;
use crate::api::command::{Appends, Command, Keep, Stamp, Trim};
use crate::api::memory::{Footprint, MemoryKind};
use crate::api::scripting::{Edition, Script};
use crate::shard::state::State;

/// A lower bound of the memory of one pending entry, blocked entry, consumer or group.
const ITEM_BYTES_MIN: usize = 50;

impl State {
    /// An upper bound of the pending and blocked entries, consumers and groups of the shard.
    pub fn group_items(&self) -> u64 {
        items_in(self.footprint())
    }

    /// How many of those a command with this stamp may visit without naming them.
    pub fn visited_items(&self, stamp: Stamp, command: &Command) -> u64 {
        let now_ms = stamp.max(self.clock()).now_ms;
        // Any command first removes the expired keys that it names.
        let is_expired = |key: &&Bytes| self.listed(key).is_some_and(|it| it.is_expired(now_ms));
        let expired = command.keys().filter(is_expired).map(|key| self.items_of(key));
        expired.chain(command.with_steps().map(|step| self.visited_by_step(now_ms, step))).sum()
    }

    /// A transaction itself visits nothing: the caller adds up its steps.
    pub(super) fn visited_by_step(&self, now_ms: u64, step: &Command) -> u64 {
        match step.costs().visits {
            Visits::Nothing => 0,
            Visits::OwnKeysIfPast(time) if time.unix_ms(now_ms) > now_ms => 0,
            Visits::OwnKeys | Visits::OwnKeysIfPast(_) => self.items_of_keys(step),
            Visits::Key(key) => self.items_of(key),
            Visits::ExpiredKeys => self.next_expired(now_ms).map(|key| self.items_of(&key)).sum(),
            Visits::AllKeys => self.group_items(),
            Visits::Trim(key, trim) => self.trimmed_items(key, trim),
            Visits::JoinedTrims(appends) => self.trimmed_by_all(appends),
            Visits::Script(script) => {
                let items = self.items_of_keys(step);
                if items > 0 && has_rare_call(script) { items } else { 0 }
            }
        }
    }

    /// The items that the trims of joined appends may visit. Only the largest trim of each stream counts,
    /// because it covers all entries that the smaller ones remove.
    fn trimmed_by_all(&self, appends: &Appends) -> u64 {
        let mut largest = BTreeMap::new();
        for (_, key, trim) in appends.trims() {
            let items = largest.entry(key).or_insert(0);
            *items = self.trimmed_items(key, &trim).max(*items);
        }
        largest.into_values().sum()
    }

    fn items_of_keys(&self, command: &Command) -> u64 {
        command.keys().map(|key| self.items_of(key)).sum()
    }

    fn items_of(&self, key: &[u8]) -> u64 {
        self.loaded(key).map_or(0, |stream| items_in(stream.counted.whole))
    }

    fn trimmed_items(&self, key: &[u8], trim: &Trim) -> u64 {
        let Some(stream) = self.loaded(key) else { return 0 };
        let removed = match trim.keep {
            Keep::Newest(newest) => stream.meta.length.saturating_sub(newest),
            Keep::From(from) => stream
                .walk_from(EntryId::MIN)
                .take_while(|it| it.first() < from)
                .map(|it| it.live())
                .sum(),
        };
        removed
            .min(trim.with_limit(&self.settings).limit())
            .saturating_mul(stream.groups.len() as u64)
            .min(items_in(stream.counted.whole))
    }
}

fn items_in(footprint: Footprint) -> u64 {
    let kinds =
        [MemoryKind::Pending, MemoryKind::Blocked, MemoryKind::Consumers, MemoryKind::Groups];
    kinds.into_iter().map(|kind| (footprint[kind] / ITEM_BYTES_MIN) as u64).sum()
}

/// The arguments of a script's calls are unknown until it runs, so their names must decide. Everyday calls
/// such as XADD don't count, whatever their options: they would delay the replacement of a frozen leader.
fn has_rare_call(script: &Script) -> bool {
    const RARE_OF_XGROUP: [&[u8]; 4] = [b"setpolicy", b"setid", b"destroy", b"delconsumer"];
    let is_rare = |call: &CallSite| match (&call.command[..], &call.first_argument) {
        (b"xgroup", Some(word)) => RARE_OF_XGROUP.iter().any(|it| word.eq_ignore_ascii_case(it)),
        (b"xgroup" | b"xtrim" | b"xsetid" | b"copy" | b"rename" | b"del" | b"unlink", _) => true,
        _ => false,
    };
    let may_call_any =
        |program: &Program| script.edition >= Edition::Sixth && program.computes_names();
    Program::decode(&script.program)
        .is_ok_and(|program| may_call_any(&program) || program.calls().iter().any(is_rare))
}
