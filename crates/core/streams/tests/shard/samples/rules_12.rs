//! Samples of write-offs, and of producers that had another name.

use streams::Texts;
use streams::command::{Add, AddAll, Command, Producer, ShardCommand};
use streams::id::{BlockNumber, StreamNumber};
use streams::lost::LostBlocks;

use super::b;

pub(crate) fn commands() -> Vec<Command> {
    let lost =
        LostBlocks { stream: StreamNumber(3), first: BlockNumber(7), last: BlockNumber(300) };
    let producer = Some(Producer { former_name: Some(b("old")), ..Producer::new(b("p"), b("1")) });
    let fields = Texts::of(["f", "v"]);
    let entries = vec![fields.clone()];
    vec![
        Command::Shard(ShardCommand::WriteOff(vec![lost])),
        Command::Damaged,
        Command::Add(Add { key: b("s"), fields, producer: producer.clone(), ..Add::default() }),
        Command::AddAll(AddAll { key: b("s"), last_id: None, producer, entries }),
    ]
}
