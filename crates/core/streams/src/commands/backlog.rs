//! Whether MAXBACKLOG refuses a client's append. Dead letters, redrives and due entries are appended by
//! other commands, so they pass. Nothing here changes the state.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{Command, SettlementCommand, Stamp};
use crate::api::error::Refusal;
use crate::api::scripting::Effect;
use crate::shard::state::State;

/// The pending entries that a transaction acknowledges, by stream and group.
type Acknowledged<'a> = BTreeMap<(&'a Bytes, &'a Bytes), BTreeSet<EntryId>>;

impl State {
    /// Refuses an append to a stream in which a group has reached MAXBACKLOG, or a transaction with
    /// such an append, unless the append's request id was seen before. The streams must be loaded.
    pub(crate) fn check_backlog(&self, stamp: Stamp, command: &Command) -> Result<(), Refusal> {
        if !self.has_upkeep() {
            return Ok(());
        }
        let now_ms = self.clock.max(stamp).now_ms;
        let acknowledged = LazyCell::new(|| self.acknowledged_by(command));
        for append in command.with_steps() {
            let Some(stream) = append.appends().and_then(|(key, _)| self.loaded(key)) else {
                continue;
            };
            let freed =
                |group| acknowledged.get(&(&stream.key, group)).map_or(0, |ids| ids.len() as u64);
            if let Some((group, _)) =
                stream.full_groups().find(|(group, excess)| *excess >= freed(group))
                && self.at(now_ms).has(&stream.key)
                && !self.is_repeated(stream, append, now_ms)
            {
                return Err(Refusal::BacklogFull { key: stream.key.clone(), group: group.clone() });
            }
        }
        Ok(())
    }

    /// The keys to which a command's scripts may append, and in whose streams a group has reached
    /// MAXBACKLOG. Only running the scripts tells whether they do append.
    pub(crate) fn full_script_keys(&self, command: &Command) -> BTreeSet<Bytes> {
        let keys = command.with_steps().flat_map(|command| match command {
            Command::Script(script) if script.effect >= Effect::Grows => &script.keys[..],
            _ => &[],
        });
        keys.filter(|key| self.has_full_backlog(key)).cloned().collect()
    }

    pub(crate) fn has_full_backlog(&self, key: &[u8]) -> bool {
        self.loaded(key).is_some_and(|it| it.full_groups().next().is_some())
    }

    pub(crate) fn acknowledged_by<'a>(&self, command: &'a Command) -> Acknowledged<'a> {
        let mut all = Acknowledged::new();
        for step in command.with_steps() {
            let (key, name, ids) = match step {
                Command::Settlement(
                    SettlementCommand::Ack { key, group, ids }
                    | SettlementCommand::AckDelete { key, group, ids, .. },
                ) => (key, group, &ids[..]),
                Command::Settlement(
                    SettlementCommand::Complete { key, group, id, .. }
                    | SettlementCommand::CompleteOwn { key, group, id, .. },
                ) => (key, group, std::slice::from_ref(id)),
                _ => continue,
            };
            if let Some(group) = self.loaded(key).and_then(|stream| stream.groups.get(name)) {
                let counts =
                    |id: &&EntryId| group.pending.get(id).is_some_and(|it| !it.history.is_removed);
                all.entry((key, name)).or_default().extend(ids.iter().filter(counts));
            }
        }
        all
    }
}
