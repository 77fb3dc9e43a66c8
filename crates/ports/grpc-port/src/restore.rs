//! The method that restores keys, settings, defaults and users. Keys go through the shards' logs like
//! any write, so the cluster may have other nodes and shards than the one of the backup.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use acl::{Object, Permission};
use bytes::Bytes;
use futures::future::join_all;
use port_common::access::{Access, ChangeError, audit};
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code, OUT_OF_MEMORY};
use port_common::rights::{self, Operation};
use shard_api::defaults::{self, DefaultsChange};
use shard_api::settings::{PROMOTION, RestoreRecord};
use streams::command::{Command, KeyCommand};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::restore::Piece;
use weir_proto::v1;

use super::limits::RESTORE_PIECES_MAX;

/// Describes a restore request for the audit log. Returns `None` if the request has neither the last piece of a
/// key nor the cluster's users and settings.
pub(super) fn action(request: &v1::RestoreRequest) -> Option<String> {
    let mut finished: Vec<&[u8]> =
        request.pieces.iter().filter(|it| it.last).map(|it| &it.key[..]).collect();
    if request.cluster.is_some() {
        finished.push(b"(users and settings)");
    }
    (!finished.is_empty()).then(|| format!("restore {}", audit::words(&finished, |_, _| false)))
}

pub(super) async fn run(
    backend: &Backend,
    access: &Access,
    request: v1::RestoreRequest,
) -> Result<v1::RestoreResponse, CallFailure> {
    let v1::RestoreRequest { attempt, pieces, cluster, only_if_empty } = request;
    if pieces.len() > RESTORE_PIECES_MAX {
        return Err(CallFailure::invalid(
            "TOO_MANY",
            format!("a request has at most {RESTORE_PIECES_MAX} pieces"),
        ));
    }
    backend.permit.check_keys(pieces.iter().map(|piece| &piece.key))?;
    if only_if_empty {
        let counts = backend.read_all(Query::KeysCount).await?;
        if counts.iter().any(|count| *count != Reply::Count(0)) {
            return Err(CallFailure::refused(
                Code::AlreadyExists,
                "NOT_EMPTY",
                "the cluster has keys",
            ));
        }
    }
    let cluster = cluster.map(|data| ClusterData::checked(backend, data)).transpose()?;
    let has_pieces = !pieces.is_empty();
    let writes = pieces.into_iter().map(|v1::Piece { key, number, last, parts }| {
        let piece = Piece {
            key: key.clone(),
            number,
            is_last: last,
            parts: parts.into_iter().map(|it| (it.name, it.value)).collect(),
        };
        let written = backend.write(Command::Key(KeyCommand::Restore { attempt, piece }), None);
        async { (key, written.await) }
    });
    let existing = existing_keys(join_all(writes).await)?;
    if let Some(cluster) = cluster {
        let restored = cluster.restore(backend, access).await;
        restored.map_err(|failure| if has_pieces { failure.after_changes() } else { failure })?;
    }
    Ok(v1::RestoreResponse { existing })
}

/// Returns the keys that already existed, given the outcome of each piece. If pieces failed only for lack of
/// memory, the error lists the indexes of the pieces to send again, and the indexes of the pieces whose keys
/// existed.
fn existing_keys(
    outcomes: Vec<(Bytes, Result<Reply<Entry>, CallFailure>)>,
) -> Result<Vec<Bytes>, CallFailure> {
    let mut existing = Vec::new();
    let mut unrestored = Vec::new();
    let mut waiting_keys = BTreeMap::new();
    for (at, (key, outcome)) in outcomes.iter().enumerate() {
        match outcome {
            Ok(Reply::Count(0)) => existing.push(at),
            Ok(_) => {}
            // The later pieces of a key that waits are refused, too.
            Err(failure) if failure.reason() == OUT_OF_MEMORY || waiting_keys.contains_key(key) => {
                waiting_keys.entry(key).or_insert(failure);
                unrestored.push(at);
            }
            // Other pieces may have been restored, so the client must not simply repeat the request.
            Err(failure) => return Err(CallFailure::unknown("RESTORE_FAILED", failure.message())),
        }
    }
    let Some(failure) = waiting_keys.into_values().next() else {
        return Ok(existing.into_iter().map(|at| outcomes[at].0.clone()).collect());
    };
    let listed =
        |indexes: Vec<usize>| Vec::from_iter(indexes.iter().map(usize::to_string)).join(",");
    Err(CallFailure::unknown(OUT_OF_MEMORY, failure.message())
        .with("unrestored", listed(unrestored))
        .with("existing", listed(existing)))
}

/// Stores `new`, if given, as the record of the last restore, and returns the record that the cluster
/// has.
pub(super) async fn record(
    backend: &Backend,
    new: Option<v1::RestoreRecord>,
) -> Result<v1::RecordRestoreResponse, CallFailure> {
    if let Some(v1::RestoreRecord { backup_id, cluster, adds_users, finished }) = new {
        backend.permit.check(Operation::Restore, [Object::AllKeys(Permission::WRITE)])?;
        record_in_meta_group(
            backend,
            RestoreRecord { backup_id, cluster, adds_users, finished }.values(),
        )
        .await?;
    }
    let message = |RestoreRecord { backup_id, cluster, adds_users, finished }| v1::RestoreRecord {
        backup_id,
        cluster,
        adds_users,
        finished,
    };
    Ok(v1::RecordRestoreResponse { record: backend.shards.settings().restore.map(message) })
}

/// Stores values about backups and restores in the meta group.
pub(super) async fn record_in_meta_group(
    backend: &Backend,
    values: BTreeMap<String, u64>,
) -> Result<(), CallFailure> {
    let failure = |error| ChangeError::Propose(error).failure(&backend.shards);
    backend.shards.configure(values).await.map(drop).map_err(failure)
}

/// The settings, defaults and users of a request.
struct ClusterData {
    settings: BTreeMap<String, u64>,
    defaults: Vec<DefaultsChange>,
    users: Vec<v1::Part>,
}

impl ClusterData {
    /// Refuses what the caller may not restore or this version does not know, before any change.
    fn checked(backend: &Backend, data: v1::ClusterData) -> Result<Self, CallFailure> {
        for operation in [Operation::Configure, Operation::SetUser] {
            backend.permit.check(operation, [])?;
        }
        let mut settings: BTreeMap<_, _> =
            data.settings.into_iter().map(|it| (it.name, it.value)).collect();
        settings.retain(|name, _| !PROMOTION.contains(&name.as_str()));
        if settings.keys().any(|name| !shard_api::settings::ALL.contains(&name.as_str())) {
            return Err(CallFailure::invalid(
                "NO_SETTING",
                "the backup has a setting of a newer version",
            ));
        }
        if !data.defaults.is_empty() {
            backend.permit.check(Operation::SetDefaults, [rights::of_defaults()])?;
        }
        let defaults = changes_of(&data.defaults).ok_or_else(|| {
            CallFailure::invalid("NOT_RESTORABLE", "the backup has defaults that are not valid")
        })?;
        Ok(Self { settings, defaults, users: data.users })
    }

    async fn restore(self, backend: &Backend, access: &Access) -> Result<(), CallFailure> {
        let failure = |error: ChangeError| error.failure(&backend.shards);
        let mut has_changed = !self.settings.is_empty();
        if has_changed {
            let configured = backend.shards.configure(self.settings).await;
            configured.map_err(|error| failure(ChangeError::Propose(error)))?;
        }
        for change in self.defaults {
            let changed = backend.change_defaults(change).await;
            changed.map_err(|it| if has_changed { it.after_changes() } else { it })?;
            has_changed = true;
        }
        let user = |it: &v1::Part| {
            acl::check_name(&it.name)?;
            let mut user = acl::User::decode(&it.value)?;
            // A backup of an open cluster must not open this one.
            if let Some(own) = access.find(&it.name) {
                user = user.or_passwords_of(&own.user);
            }
            Ok((it.name.to_vec(), Some(user.encode())))
        };
        match access.change(|_| self.users.iter().map(user).collect()).await.map_err(failure) {
            Ok(_) => Ok(()),
            Err(failure) if has_changed => Err(failure.after_changes()),
            Err(failure) => Err(failure),
        }
    }
}

/// The changes that restore defaults, in the order in which to make them; `None` if one is invalid.
/// Each takes effect at once, so a longer prefix goes first: until it is there, a shorter one would
/// remove what the longer one keeps.
fn changes_of(defaults: &[v1::Part]) -> Option<Vec<DefaultsChange>> {
    let changes = defaults.iter().map(|it| defaults::restored(&it.name, &it.value));
    let mut changes: Vec<_> = changes.collect::<Option<_>>()?;
    changes.sort_by_key(|change| Reverse(change.prefix().len()));
    Some(changes)
}

#[cfg(test)]
mod tests {
    use topology::PrefixLimits;

    use super::*;

    #[test]
    fn a_prefix_is_restored_before_the_shorter_ones_from_which_it_exempts() {
        let part = |prefix: &'static str| v1::Part {
            name: prefix.into(),
            value: PrefixLimits::default().encode().into(),
        };
        let changes = changes_of(&["chat:", "chat:vip", "chat:vip:1"].map(part)).unwrap();
        let prefixes: Vec<_> = changes.iter().map(|change| change.prefix().clone()).collect();
        assert_eq!(prefixes, ["chat:vip:1", "chat:vip", "chat:"]);
    }
}
