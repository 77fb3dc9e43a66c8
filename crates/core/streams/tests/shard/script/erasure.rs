//! Script lines of an erasure and of a vacuum.

use base::NodeId;
use streams::command::{Command, ShardCommand, StreamCommand};
use streams::erasure::{Erasable, Erased, Erasure, ResultsPosition};
use streams::id::StreamNumber;
use streams::query::Query;

use super::{Request, Words, text};

impl Words {
    /// `erase key [dry] entries|results|scheduled [from group] id...`, `orphans key [from group id]`, `blank stream`
    /// or `forgetreplies node`.
    pub(super) fn erasure(&mut self, name: &str) -> Request {
        let of_shard = |command| Request::Command(Command::Shard(command));
        match name {
            "blank" => {
                return of_shard(ShardCommand::BlankOpenBlocks(vec![StreamNumber(self.number())]));
            }
            "forgetreplies" => {
                return of_shard(ShardCommand::ForgetReplies { gone: vec![NodeId(self.number())] });
            }
            _ => {}
        }
        let key = self.bytes();
        if name == "orphans" {
            let from = self.after("from", |it| ResultsPosition { group: it.bytes(), id: it.id() });
            return Request::Query(Query::OrphanedResults { key, from: from.unwrap_or_default() });
        }
        let is_dry = self.after("dry", |_| ()).is_some();
        let of = match self.word().as_str() {
            "entries" => Erasable::Entries,
            "results" => Erasable::Results,
            _ => Erasable::Scheduled,
        };
        let from_group = self.after("from", Self::bytes).unwrap_or_default();
        let erasure = Erasure { key, of, from_group, ids: self.ids() };
        if is_dry {
            Request::Query(Query::Erasure(erasure))
        } else {
            Request::Command(Command::Stream(StreamCommand::Erase(erasure)))
        }
    }
}

pub(super) fn shown(Erased { ids, results_count, next }: &Erased) -> String {
    let ids = Vec::from_iter(ids.iter().map(ToString::to_string)).join(", ");
    let next = next.as_ref().map(|it| format!(" next {} {}", text(&it.group), it.id));
    format!("[{ids}] results {results_count}{}", next.unwrap_or_default())
}
