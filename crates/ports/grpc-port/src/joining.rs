//! Joins the appends of one `AppendMany` message into few commands. Each append keeps its place among
//! those of its shard.

use std::collections::BTreeMap;

use base::ShardId;
use port_common::failure::CallFailure;
use port_common::shards::PortShards;
use shard_api::{Pending, Pipeline};
use streams::command::{Add, AddOptions, Appends, Command};

/// The proposed appends of one message.
pub(super) struct Proposed {
    pub(super) commands: Vec<(ShardId, Pending)>,
    /// For each append, where its reply will be, or why it was not proposed.
    pub(super) places: Vec<Result<AppendPosition, CallFailure>>,
}

/// The index of a command, and that of an append within the command.
pub(super) struct AppendPosition {
    pub(super) command: usize,
    pub(super) append: usize,
}

/// A command before it is proposed.
enum Draft {
    Alone(Box<Command>),
    Joined { adds: Vec<(Add, AddOptions)>, bytes: usize },
}

impl Draft {
    fn into_command(self) -> Command {
        let adds = match self {
            Self::Alone(command) => return *command,
            Self::Joined { adds, .. } => adds,
        };
        match <[_; 1]>::try_from(adds) {
            Ok([(alone, _)]) => Command::Add(alone),
            Err(adds) => {
                let appends =
                    Appends::of(adds.iter().map(|(add, _)| (&add.key, add.fields.iter())));
                let options = adds.into_iter().map(|(_, options)| options).collect();
                Command::AddEach(appends.with_options(options))
            }
        }
    }
}

/// Proposes the appends that were admitted, joined as far as the cluster's format allows.
pub(super) fn propose(
    shards: &PortShards,
    pipeline: &Pipeline,
    admitted: impl Iterator<Item = Result<(ShardId, Command), CallFailure>>,
) -> Proposed {
    let mut drafts: Vec<(ShardId, Draft)> = Vec::new();
    let mut last_of_shard = BTreeMap::new();
    let mut place = |(shard, command)| {
        let options = match &command {
            Command::Add(add) => add.options_for_joining(),
            _ => None,
        };
        let draft = match (command, options) {
            (Command::Add(add), Some(options)) => {
                let more_bytes = add.fields.encoded_bytes();
                if let Some(&last) = last_of_shard.get(&shard)
                    && let Some((_, Draft::Joined { adds, bytes })) = drafts.get_mut::<usize>(last)
                    && Appends::have_room(adds.len(), *bytes)
                {
                    *bytes += more_bytes;
                    adds.push((add, options));
                    return AppendPosition { command: last, append: adds.len() - 1 };
                }
                Draft::Joined { adds: vec![(add, options)], bytes: more_bytes }
            }
            (command, _) => Draft::Alone(Box::new(command)),
        };
        last_of_shard.insert(shard, drafts.len());
        drafts.push((shard, draft));
        AppendPosition { command: drafts.len() - 1, append: 0 }
    };
    let places = admitted.map(|append| append.map(&mut place)).collect();
    let propose = |(shard, draft): (ShardId, Draft)| {
        (shard, shards.write_next(pipeline, shard, draft.into_command()))
    };
    Proposed { commands: drafts.into_iter().map(propose).collect(), places }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use base::{EntryId, ManualClock};
    use fake_shards::FakeShards;
    use shard_api::ClusterView;
    use streams::Texts;
    use streams::command::{AddId, Producer};

    use super::*;

    #[tokio::test]
    async fn appends_are_joined_for_each_shard_and_never_pass_one_that_stays_alone() {
        let shards = Arc::new(
            FakeShards::new(2, Arc::new(ManualClock::at(1)))
                .with_placement(|key| ShardId((key[0] - b'a').into())),
        );
        let append = |key: &'static str, id| {
            let producer = (id == AddId::Auto).then(|| Producer::new("p".into(), "1".into()));
            let fields = Texts::of(["f", "v"]);
            let add = Add { key: key.into(), id, fields, producer, ..Add::default() };
            Ok((shards.shard_of(key.as_bytes()), Command::Add(add)))
        };
        let exact = AddId::Exact(EntryId::MAX);
        let auto = AddId::Auto;
        let appends =
            [("a", auto), ("b", auto), ("a", auto), ("a", exact), ("b", auto), ("a", auto)];
        let admitted = appends.into_iter().map(|(key, id)| append(key, id));
        let handle = PortShards::new(shards.clone(), Default::default());
        let places = propose(&handle, &Pipeline::default(), admitted).places;
        let places = Vec::from_iter(places.iter().flatten().map(|it| (it.command, it.append)));
        assert_eq!(places, [(0, 0), (1, 0), (0, 1), (2, 0), (1, 1), (3, 0)]);
    }
}
