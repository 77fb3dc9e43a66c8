//! What an import finds out about the two servers and their keys. It only reads.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use resp::Value;

use super::cursor::Cursor;
use super::error::ImportError;
use super::progress::{Observer, Omission, Step};
use super::reply::{self, Pending, Stream};
use super::rules::{self, Conflict, Probes, Version};
use super::server::{Key, Server};

/// The most conflicts that an error names.
const CONFLICTS_LISTED_MAX: usize = 20;

/// The reply to `INFO`. It is empty if the user lacks the right to it.
pub(super) struct Info(pub(super) String);

impl Info {
    pub(super) async fn of(server: &mut Server) -> Result<Self, ImportError> {
        let reply = server.try_call(&[b"INFO"]).await?;
        Ok(Self(reply.as_ref().and_then(Value::as_text).unwrap_or_default().to_owned()))
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.lines().filter_map(|line| line.split_once(':'))
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.fields().find(|(found, _)| *found == name).map(|(_, value)| value)
    }
}

/// Refuses a target that is the source itself, and any target but Weir, so that
/// swapped addresses never write to the Redis.
pub(crate) async fn check_servers(
    source: &mut Server,
    target: &mut Server,
) -> Result<(), ImportError> {
    // The requests below may be refused, which must not hide a missing password.
    check_login(source).await?;
    check_login(target).await?;

    let of_source = Info::of(source).await?;
    let of_target = Info::of(target).await?;
    let is_same =
        |name| of_source.get(name).is_some() && of_source.get(name) == of_target.get(name);
    if is_same("run_id") || is_same("weir_cluster") {
        return Err(ImportError::SameServer);
    }
    if of_source.get("cluster_enabled") == Some("1") && of_source.get("role") == Some("slave") {
        // Otherwise a cluster's replica sends its clients to its primary.
        source.call(&[b"READONLY"]).await?;
    }
    // Every user may send `HELLO`.
    let greeting = target.try_call(&[b"HELLO", b"2"]).await?.unwrap_or(Value::Null);
    match reply::field(&greeting, "server").and_then(Value::as_text) {
        Some("weir") => Ok(()),
        _ => Err(ImportError::TargetNotWeir),
    }
}

async fn check_login(server: &mut Server) -> Result<(), ImportError> {
    match server.call(&[b"PING"]).await {
        Ok(_) => Ok(()),
        Err(ImportError::Refused { source, .. }) if source.code == "NOPERM" => Ok(()),
        Err(error) => Err(error),
    }
}

/// Reports each prefix whose defaults at the target limit some of these streams.
pub(super) async fn report_limiting_defaults(
    target: &mut Server,
    keys: &[Bytes],
    observer: Observer<'_>,
) -> Result<(), ImportError> {
    // Redis and earlier formats have no defaults.
    let Some(list) = target.try_call(&[b"XDEFAULTS", b"LIST"]).await? else { return Ok(()) };
    // Each row is a prefix, and the names and values of its limits.
    let rows = reply::items(&list).unwrap_or_default().iter().filter_map(|row| {
        let (prefix, limits) = reply::items(row).ok()?.split_first()?;
        Some((reply::bytes(prefix).ok()?, !limits.is_empty()))
    });
    let rows = Vec::from_iter(rows);
    let mut limited = BTreeMap::new();
    for key in keys {
        let covering = rows.iter().filter(|(prefix, _)| key.starts_with(prefix));
        if let Some((prefix, true)) = covering.max_by_key(|(prefix, _)| prefix.len()) {
            limited.entry(prefix).or_insert((key, 0)).1 += 1;
        }
    }
    for (prefix, (key, count)) in limited {
        observer(Step::Limited { prefix, key, count });
    }
    Ok(())
}

/// Checks every stream before the first one is written, and returns about how many entries the
/// target lacks.
pub(super) async fn check_streams(
    source: &mut Server,
    target: &mut Server,
    keys: &[Bytes],
    observer: Observer<'_>,
) -> Result<u64, ImportError> {
    let mut missing_entries = 0;
    let mut listed = Vec::new();
    let mut unlisted = 0;
    for key in keys {
        let Some(original) = source.stream(key).await? else { continue };
        let time_to_live = source.try_call(&[b"PTTL", key]).await?;
        if matches!(time_to_live, Some(Value::Integer(0..))) {
            observer(Step::Omitted(Omission::StreamExpiry, key));
        }
        if original.request_ids_count > 0 {
            observer(Step::Omitted(Omission::RequestIds, key));
        }
        let mut missing = original.length;
        let conflict = match target.key(key).await? {
            Key::Missing => None,
            Key::OtherType => Some(Conflict::OtherType),
            Key::Stream(copy) => {
                missing -= copy.length;
                conflict(source, target, key, original, copy).await?
            }
        };
        missing_entries += u64::try_from(missing).unwrap_or(0);
        match conflict {
            None => {}
            Some(_) if listed.len() == CONFLICTS_LISTED_MAX => unlisted += 1,
            Some(conflict) => listed.push((key.to_vec(), conflict)),
        }
    }
    if listed.is_empty() {
        Ok(missing_entries)
    } else {
        Err(ImportError::Conflicts { listed, unlisted })
    }
}

async fn conflict(
    source: &mut Server,
    target: &mut Server,
    key: &[u8],
    original: Stream,
    copy: Stream,
) -> Result<Option<Conflict>, ImportError> {
    let mut probes = Probes::default();
    if let Some(last) = &copy.last_entry {
        probes.at_last = source.first_entry(key, last.id, last.id).await?;
    }
    if let Some(from) = rules::resume_at(&copy) {
        probes.next = source.first_entry(key, from, EntryId::MAX).await?;
    }
    let copy = Version { stream: copy, groups: target.groups(key).await? };
    let original = Version { stream: original, groups: source.groups(key).await? };
    if let Err(conflict) = rules::check(&original, &copy, &probes) {
        return Ok(Some(conflict));
    }
    for (name, group) in copy.groups.iter().filter(|(name, _)| original.groups.contains_key(*name))
    {
        let copied =
            rules::copied_up_to(group.last_delivered_id, &target.consumers(key, name).await?);
        if let Some(id) = finished_at_target(source, target, key, name, copied).await? {
            return Ok(Some(Conflict::JobFinished { group: name.clone(), id }));
        }
    }
    Ok(None)
}

/// The first job up to `last` that is pending at the source, and that the target has passed and no longer has pending.
async fn finished_at_target(
    source: &mut Server,
    target: &mut Server,
    key: &[u8],
    group: &[u8],
    last: EntryId,
) -> Result<Option<EntryId>, ImportError> {
    let mut originals = Cursor::pending(key, group);
    let mut copies = Cursor::pending(key, group);
    while let Some(Pending { id, .. }) = originals.next(source).await?.filter(|it| it.id <= last) {
        // A pending entry whose entry was deleted is never copied.
        if !copies.seek(target, id).await? && target.first_entry(key, id, id).await?.is_some() {
            return Ok(Some(id));
        }
    }
    Ok(None)
}

/// The target's keys of a type that match a pattern, and that the source does not have as such. An
/// earlier import may have made them. Those that belong to another node of the source's cluster, or
/// that a user may not see, are left out.
pub(crate) async fn only_at_target(
    source: &mut Server,
    target: &mut Server,
    of_type: &str,
    pattern: &str,
) -> Result<Vec<Bytes>, ImportError> {
    let copies = match target.keys(of_type, pattern).await {
        Err(ImportError::Refused { source, .. }) if source.code == "NOPERM" => Vec::new(),
        listed => listed?,
    };
    let originals = source.keys(of_type, pattern).await?;
    let mut dropped = Vec::new();
    for key in copies.into_iter().filter(|key| originals.binary_search(key).is_err()) {
        let found = source.try_call(&[b"TYPE", &key]).await?;
        if found.is_some_and(|found| found.as_text() != Some(of_type)) {
            dropped.push(key);
        }
    }
    Ok(dropped)
}

/// Describes the data of the source that an import of `copied_keys` keys has not copied, a line
/// each. It finds nothing if the user lacks the right to `INFO`.
pub(crate) async fn left_behind(
    source: &mut Server,
    copied_keys: u64,
) -> Result<Vec<String>, ImportError> {
    Ok(describe_rest(&Info::of(source).await?, copied_keys))
}

fn describe_rest(info: &Info, copied_keys: u64) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, value) in info.fields() {
        let Some(database) = name.strip_prefix("db") else { continue };
        let keys = value.split(',').find_map(|count| count.strip_prefix("keys="));
        let Some(keys) = keys.and_then(|keys| keys.parse::<u64>().ok()) else { continue };
        if database != "0" {
            lines.push(format!("the keys of database {database}: {keys}"));
        } else if keys > copied_keys {
            let others = keys - copied_keys;
            lines.push(format!(
                "keys that are neither streams nor chosen by --strings or --collections: {others}"
            ));
        }
    }
    if info.get("cluster_enabled") == Some("1") {
        lines.push("the keys of the source's other cluster nodes: import each primary".to_owned());
    }
    if info.get("role") == Some("slave") {
        lines.push("writes that the source, a replica, has not received yet".to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_node_and_a_replica_are_known_to_lack_data() {
        let rest = |text: &str| describe_rest(&Info(text.to_owned()), 2);
        assert_eq!(rest("role:master\r\ncluster_enabled:0\r\ndb0:keys=2,expires=0\r\n"), [""; 0]);
        assert!(rest("cluster_enabled:1\r\n")[0].contains("each primary"));
        assert!(rest("role:slave\r\n")[0].contains("a replica"));
    }
}
