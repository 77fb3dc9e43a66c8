//! Which keys a shard serves. Routing is a hint, because the sender of a call may have an old map.
//! The shard's leader therefore checks the keys again before a command enters the log. It replaces
//! a refused command by [`Command::Misplaced`], which does nothing. Every replica then agrees, even
//! if it replays the log under another map. The keys that splits have taken away since the group
//! started are refused by the state machine itself.

use base::ShardId;
use bytes::Bytes;
use streams::command::Command;
use topology::ShardMap;

/// The slots of one shard.
#[derive(Clone, Debug)]
pub struct Slots {
    pub shard: ShardId,
    /// The shard map by which keys are checked; `None` if the node had no map with this shard when the
    /// group started.
    pub map: Option<ShardMap>,
}

impl Slots {
    /// Whether all of these keys belong to the shard.
    pub fn own<'a>(&self, mut keys: impl Iterator<Item = &'a Bytes>) -> bool {
        self.map.as_ref().is_none_or(|map| keys.all(|key| map.shard_of(key) == self.shard))
    }

    /// Replaces each command with a key of another shard by [`Command::Misplaced`].
    pub fn check(&self, commands: &mut [Command]) {
        for command in commands.iter_mut().filter(|command| !self.own(command.keys())) {
            *command = Command::Misplaced;
        }
    }
}

#[cfg(test)]
mod tests {
    use streams::command::{DeliveryCommand, KeyCommand, ReadFrom, ReadGroup};

    use super::*;

    #[test]
    fn a_command_with_any_key_of_another_shard_is_refused_and_keeps_its_place() {
        let map = ShardMap::new(2).unwrap();
        let name = |shard: u16, nth: usize| {
            let names = (0..).map(|number| Bytes::from(format!("key-{number}")));
            names.filter(|key| map.shard_of(key) == ShardId(shard)).nth(nth).unwrap()
        };
        let remove = |keys: [Bytes; 2]| Command::Key(KeyCommand::Delete { keys: keys.into() });
        let read = |keys: [Bytes; 2]| {
            let group = Bytes::from_static(b"g");
            let consumer = Bytes::from_static(b"c");
            let streams = keys.map(|key| (key, ReadFrom::New)).into();
            Command::Delivery(DeliveryCommand::Read(ReadGroup {
                group,
                consumer,
                count: 1,
                streams,
                ..ReadGroup::default()
            }))
        };
        let ours = [name(1, 0), name(1, 1)];
        let mixed = [name(1, 0), name(0, 0)];
        let mut commands = [
            remove(ours.clone()),
            remove(mixed.clone()),
            Command::Void,
            read(mixed),
            read(ours.clone()),
        ];
        Slots { shard: ShardId(1), map: Some(map) }.check(&mut commands);
        let misplaced = Command::Misplaced;
        let expected =
            [remove(ours.clone()), misplaced.clone(), Command::Void, misplaced, read(ours)];
        assert_eq!(commands, expected);
    }
}
