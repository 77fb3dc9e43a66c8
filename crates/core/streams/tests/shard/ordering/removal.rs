//! The steps in which Weir removes something by itself, and those of a second group that has no policy. They check that
//! neither retention nor idle time removes a job which a group has yet to finish.

use base::Entropy;
use streams::Behaviour;
use streams::command::Stamp;
use streams::reply::Reply;

use super::Test;
use crate::script::command;

impl Test {
    /// The first job that the rules protect from retention and idle time.
    fn first_protected(&self) -> Option<u64> {
        let in_g = self.model.first_unfinished().filter(|_| !self.is_unprotected);
        let in_plain = self.model.unread_in_plain_group().next();
        in_g.into_iter()
            .chain(in_plain)
            .min()
            .filter(|_| self.rules.has(Behaviour::EveryGroupProtects))
    }

    /// Retention removes whole blocks, so the stream tells the model which entries are gone.
    pub(super) fn retain(&mut self) {
        let limit = ["keeplen 20", "keeplen 1", "keepbytes 100", "keepms 10"]
            [self.random.below(4) as usize];
        for limits in [limit, "keepms 0 keepbytes 0 keeplen 0"] {
            self.upkeep();
            self.run(&format!("xretain s {limits}"));
        }
        let Reply::Count(length) = self.ask("xlen s") else { panic!() };
        let gone = Vec::from_iter(self.model.entries.keys().rev().skip(length as usize).copied());
        let protected = self.first_protected().unwrap_or(u64::MAX);
        assert!(gone.iter().all(|id| *id < protected), "{limit} has removed the job {protected}");
        if limit == "keeplen 1" {
            // A cancelled job stays for as long as it keeps its key.
            let kept = self.model.cancelled_runs.keys().copied().fold(protected, u64::min);
            let removable = self.model.entries.range(..kept).count().saturating_sub(gone.len());
            assert!(
                removable <= 3,
                "{limit} has left more than a block before the job {protected}"
            );
        }
        gone.into_iter().for_each(|id| self.model.remove(id));
        self.upkeep();
    }

    /// Lets a copy of the shard stay idle for long.
    pub(super) fn idle(&mut self) {
        let Some(protected) = self.first_protected() else { return };
        let mut shard = self.replicas[1].clone();
        for line in ["del {s}:dead", "xgroup resume s g", "defaults 1 s idle 10"] {
            shard.apply(self.stamp(), &command(line));
        }
        for later_ms in [1000, 2000] {
            let stamp = Stamp { now_ms: self.now_ms + later_ms };
            for due in shard.search_defaults(stamp).commands {
                shard.apply(stamp, &due);
            }
        }
        let deleted = shard.apply(Stamp { now_ms: self.now_ms + 2000 }, &command("del s"));
        assert_eq!(deleted, Reply::Count(1), "idle time has removed the job {protected}");
    }

    /// Creates the group `plain`, reads all that it has, or destroys it.
    pub(super) fn use_plain_group(&mut self) {
        if self.model.plain_position.is_none() {
            self.run("xgroup create s plain 0");
            self.model.plain_position = Some(0);
        } else if self.random.below(4) == 0 {
            self.run("xgroup destroy s plain");
            self.model.plain_position = None;
            self.model.redriven_for_g.clear();
        } else {
            let delivered = match self.run("xreadgroup group plain bob noack streams s >") {
                Reply::Streams(streams) => {
                    Vec::from_iter(streams[0].1.iter().map(|entry| entry.id.ms))
                }
                _ => Vec::new(),
            };
            assert_eq!(delivered, Vec::from_iter(self.model.unread_in_plain_group()));
            self.model.plain_position =
                self.model.entries.keys().copied().chain(self.model.plain_position).max();
        }
    }
}
