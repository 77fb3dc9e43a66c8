//! The text that describes one step of an operation in the audit log. No I/O.

use base::EntryId;
use bytes::Bytes;
use shard_api::MemberChange;
use shard_api::defaults::DefaultsChange;
use shard_api::problem::named;
use streams::command::{
    Command, GroupCommand, GroupStart, Keep, KeyCommand, ScheduleCommand, SettlementCommand,
    StreamCommand,
};
use streams::controls::Pause;
use streams::erasure::{Erasable, Erasure};
use streams::jobs::JobName;
use streams::policy::{Policy, Retention};
use streams::schedule::{Naming, Schedule};

use super::rights::{Operation, Step};
use crate::access::audit;

/// Describes a step of an operation for the audit log; `None` for a step that neither destroys nor
/// rearranges anything.
pub(super) fn of(operation: Operation, step: Step<'_>) -> Option<String> {
    match step {
        Step::Read(_) => None,
        Step::Write(command) => of_command(operation, command),
        Step::ChangeNodes(change) => Some(of_change(change)),
        Step::ChangeDefaults(change) => Some(of_defaults(change)),
    }
}

fn of_command(operation: Operation, command: &Command) -> Option<String> {
    Some(match command {
        Command::Schedule(ScheduleCommand::Add(Schedule {
            key,
            naming: Naming::Replacing(name) | Naming::Debouncing { name, .. },
            ..
        })) => line("scheduled replace", [key, name], ""),
        Command::Add(_)
        | Command::AddAll(_)
        | Command::AddMulti(_)
        | Command::Schedule(ScheduleCommand::Add(_))
        | Command::Group(GroupCommand::Create { .. }) => return None,
        // The console makes an empty stream by a transaction that creates a group and deletes it again.
        Command::Transaction(_) if operation == Operation::Append => return None,
        Command::Schedule(ScheduleCommand::Remove { key, name }) => {
            line("scheduled cancel", [key, name], "")
        }
        Command::Key(KeyCommand::Delete { keys }) => line("stream delete", keys, ""),
        Command::Stream(StreamCommand::Trim { key, trim }) => {
            line("stream trim", [key], &kept(trim.keep))
        }
        Command::Stream(StreamCommand::Configure { key, retention: Some(changes), .. }) => {
            line("stream retention", [key], &limits(*changes))
        }
        Command::Stream(StreamCommand::DeleteEntries { key, ids, references: None }) => {
            line("entries delete", [key], &listed(ids))
        }
        Command::Stream(StreamCommand::Erase(Erasure { key, of, ids, .. })) => {
            line(erasing(*of), [key], &listed(ids))
        }
        Command::Settlement(SettlementCommand::Redrive { key, ids, options }) => {
            let adding = if options.add_missing { ", adding missing entries" } else { "" };
            let afresh = if options.afresh { ", afresh" } else { "" };
            line("redrive", [key], &(listed(ids) + adding + afresh))
        }
        Command::Group(GroupCommand::SetPolicy { key, group, policy }) => {
            line("group policy", [key, group], &policy.as_deref().map_or("none".to_owned(), rules))
        }
        Command::Group(GroupCommand::UpdatePolicy { key, group, patch }) => {
            let cleared = patch.changes().filter(|(_, value)| value.is_none());
            let cleared = cleared.map(|(option, _)| format!("{}=none", option.row().name));
            let set = crate::policy::words(patch.values());
            let words = Vec::from_iter(set.into_iter().chain(cleared));
            line("group policy", [key, group], &words.join(" "))
        }
        Command::Group(GroupCommand::Pause { key, group, pause }) => match pause {
            Pause::None => line("group resume", [key, group], ""),
            Pause::ForMs(ms) => line("group pause", [key, group], &format!("for {ms} ms")),
            Pause::UntilResumed => line("group pause", [key, group], ""),
        },
        Command::Group(GroupCommand::SetId { key, group, start, .. }) => {
            line("group seek", [key, group], &position(*start))
        }
        Command::Group(GroupCommand::DeleteConsumer { key, group, consumer }) => {
            line("consumer delete", [key, group, consumer], "")
        }
        Command::Settlement(SettlementCommand::Ack { key, group, ids }) => {
            line("acknowledge", [key, group], &listed(ids))
        }
        Command::Settlement(SettlementCommand::Cancel { key, group, job, .. }) => match job {
            JobName::Id(id) => line("job cancel", [key, group], &id.to_string()),
            JobName::Request(it) => line("job cancel", [key, group, &it.producer, &it.id], ""),
        },
        Command::Settlement(SettlementCommand::Nack(nack)) => {
            line("requeue", [&nack.key, &nack.group], &listed(&nack.ids))
        }
        // A command that has no words yet must not escape the log.
        other => line(operation.command().name, other.keys(), ""),
    })
}

fn erasing(of: Erasable) -> &'static str {
    match of {
        Erasable::Entries => "entries erase",
        Erasable::Results => "results erase",
        Erasable::Scheduled => "scheduled erase",
    }
}

fn of_change(change: &MemberChange) -> String {
    match change {
        MemberChange::Add { node, .. } => format!("node add {node}"),
        MemberChange::AddStandby { node, .. } => format!("node add standby {node}"),
        MemberChange::Switch(voters) => format!("node switch to {}", named("node", voters)),
        MemberChange::Switched(_) => "node switched".to_owned(),
        MemberChange::LeaderZone(Some(zone)) => format!("node leaders in {zone}"),
        MemberChange::LeaderZone(None) => "node leaders anywhere".to_owned(),
        MemberChange::SkipTo(node) => format!("node skip to {node}"),
        MemberChange::Joined(node) => format!("node joined {node}"),
        MemberChange::Drain(node) => format!("node drain {node}"),
        MemberChange::Undrain(node) => format!("node undrain {node}"),
        MemberChange::Remove(node) => format!("node remove {node}"),
        MemberChange::Gone(node) => format!("node gone {node}"),
        MemberChange::Replicas(count) => format!("node replicas {count}"),
        MemberChange::Move { shard, .. } => format!("shard move {shard}"),
        MemberChange::Moved { shard, .. } => format!("shard moved {shard}"),
        MemberChange::SetZone { node, .. } => format!("node zone {node}"),
        MemberChange::SetAddresses { node, .. } => format!("node addresses {node}"),
        MemberChange::Renew(node) => format!("node replace {node}"),
    }
}

fn of_defaults(change: &DefaultsChange) -> String {
    match change {
        DefaultsChange::Set(defaults) => {
            let idle = defaults.idle_ms.map(|ms| format!(" idle_ms={ms}")).unwrap_or_default();
            let details = limits(defaults.retention) + &idle;
            line("defaults set", [&defaults.prefix], details.trim_start())
        }
        DefaultsChange::Delete(prefix) => line("defaults delete", [prefix], ""),
    }
}

fn line<'a>(verb: &str, names: impl IntoIterator<Item = &'a Bytes>, details: &str) -> String {
    let names = audit::words(&Vec::from_iter(names), |_, _| false);
    let space = if details.is_empty() { "" } else { " " };
    format!("{verb} {names}{space}{details}")
}

fn listed(ids: &[EntryId]) -> String {
    match ids {
        [] => String::new(),
        [id] => id.to_string(),
        [first, .., last] => format!("{} ids, {first} to {last}", ids.len()),
    }
}

fn kept(keep: Keep) -> String {
    match keep {
        Keep::Newest(count) => format!("to {count} entries"),
        Keep::From(id) => format!("before {id}"),
    }
}

fn position(start: GroupStart) -> String {
    match start {
        GroupStart::Last => "to the end".to_owned(),
        GroupStart::After(id) => format!("after {id}"),
    }
}

fn limits(Retention { age_ms, bytes, entries }: Retention) -> String {
    let mut words = Vec::new();
    for (unit, limit) in [("ms", age_ms), ("bytes", bytes), ("entries", entries)] {
        match limit {
            None => {}
            Some(0) => words.push(format!("{unit}=unlimited")),
            Some(limit) => words.push(format!("{unit}={limit}")),
        }
    }
    words.join(" ")
}

fn rules(policy: &Policy) -> String {
    crate::policy::words(policy).join(" ")
}
