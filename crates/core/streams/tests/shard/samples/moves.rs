//! Samples of what moves keys: splits and restores.

use base::SlotId;
use streams::command::{Command, KeyCommand, ShardCommand};
use streams::error::Refusal;
use streams::reply::Reply;
use streams::restore::Piece;
use streams::split::SplitStep;

use super::b;

pub(crate) fn commands() -> Vec<Command> {
    let begin = SplitStep::Begin { first: SlotId(0), cut: SlotId(300), last: SlotId(8191) };
    let steps = [begin, SplitStep::Cut, SplitStep::Cancel, SplitStep::End];
    let mut commands =
        Vec::from(steps.map(|step| Command::Shard(ShardCommand::Split { number: 2, step })));
    let parts = vec![(b("name"), b("value"))];
    let piece = Piece { key: b("orders"), number: 1, is_last: true, parts };
    commands.push(Command::Key(KeyCommand::Restore { attempt: 7, piece }));
    commands
}

pub(crate) fn replies<E>() -> Vec<Reply<E>> {
    vec![
        Reply::Resolved(Box::new(Reply::Entries(super::entries()))),
        Reply::Refused(Refusal::ShardSplit),
        Reply::Refused(Refusal::NotRestorable),
    ]
}
