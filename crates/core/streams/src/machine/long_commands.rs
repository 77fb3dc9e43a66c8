//! Recognises the rare commands whose time grows with a backlog, before they are applied. This is a hint for
//! elections, and no reply depends on it.

use base::EntryId;
use bytes::Bytes;
use script::{CallSite, Program};

use crate::api::command::{Add, Command, Keep, Stamp, Trim};
use crate::api::limits::EXPIRE_KEYS_MAX;
use crate::api::memory::{Footprint, MemoryKind};
use crate::api::scripting::Script;
use crate::api::string::StringCommand;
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

    fn visited_by_step(&self, now_ms: u64, step: &Command) -> u64 {
        let of_all_keys = || step.keys().map(|key| self.items_of(key)).sum();
        match step {
            Command::Flush => self.group_items(),
            Command::Trim { key, trim }
            | Command::Add(Add { key, trim: Some(trim), .. })
            | Command::AddIfLast { add: Add { key, trim: Some(trim), .. }, .. } => {
                self.trimmed_items(key, trim)
            }
            // The trims of a pipeline mostly repeat each other, and only the first removes much.
            Command::AddEach(appends) => appends
                .trims()
                .map(|(_, key, trim)| self.trimmed_items(key, &trim))
                .max()
                .unwrap_or(0),
            Command::SetPolicy { .. }
            | Command::UpdatePolicy { .. }
            | Command::GroupSetId { .. }
            | Command::GroupDestroy { .. }
            | Command::ConsumerDelete { .. }
            | Command::SetId { .. }
            | Command::Copy { .. }
            | Command::DeleteKeys { .. }
            | Command::String(StringCommand::Set { .. })
            | Command::StoreRange(_) => of_all_keys(),
            Command::Rename { to, .. } => self.items_of(to),
            Command::Expire { time, .. } if time.unix_ms(now_ms) <= now_ms => of_all_keys(),
            Command::ExpireDue => {
                self.due(now_ms).take(EXPIRE_KEYS_MAX).map(|it| self.items_of(&it.to_key())).sum()
            }
            Command::Script(script) if of_all_keys() > 0 && has_rare_call(script) => of_all_keys(),
            _ => 0,
        }
    }

    fn items_of(&self, key: &[u8]) -> u64 {
        self.loaded(key).map_or(0, |stream| items_in(stream.footprint()))
    }

    fn trimmed_items(&self, key: &[u8], trim: &Trim) -> u64 {
        let Some(stream) = self.loaded(key) else { return 0 };
        let removed = match trim.keep {
            Keep::Newest(newest) => stream.length.saturating_sub(newest),
            Keep::From(from) => stream
                .walk_from(EntryId::MIN)
                .take_while(|it| it.first() < from)
                .map(|it| it.live())
                .sum(),
        };
        removed
            .min(trim.with_limit(&self.settings).limit())
            .saturating_mul(stream.groups.len() as u64)
            .min(items_in(stream.footprint()))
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
    Program::decode(&script.program).is_ok_and(|program| program.calls().iter().any(is_rare))
}
