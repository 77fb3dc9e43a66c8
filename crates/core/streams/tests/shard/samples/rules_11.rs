//! Samples of what only a shard with rules V11 writes.

use streams::command::{Command, KeyCommand, Stamp};
use streams::limits::PAGE_BLOCKS;
use streams::{Rules, State};

use crate::script::command;
use crate::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1_000 };

/// A stream `s` with three blocks in each of four pages, and a deletion in the second.
pub(crate) fn sparse() -> Stored {
    let mut shard = Stored::under(Rules::V11);
    shard.apply(NOW, &command("set 1 entries 2"));
    for block in 0..3 * PAGE_BLOCKS + 3 {
        let ms = block + 1;
        let second = if block % PAGE_BLOCKS < 3 {
            format!("xadd s {ms}-1 f w")
        } else {
            format!("xdel s {ms}-0")
        };
        shard.apply(NOW, &command(&format!("xadd s {ms}-0 f v")));
        shard.apply(NOW, &command(&second));
    }
    shard.apply(NOW, &command("xdel s 258-0"));
    shard
}

/// A state with the paged stream, and a restore of it as `t` that lacks its last piece.
pub(crate) fn state() -> State {
    let mut shard = sparse();
    let mut piece = shard.clone().export().remove(0);
    piece.key = "t".into();
    piece.is_last = false;
    shard.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 7, piece }));
    shard.state
}
