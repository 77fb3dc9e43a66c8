//! Keeps commands that need a lost block out of the log. Once committed, such a command would stop
//! every replica that lacks the block, with all keys of the shard.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use archive::Archive;
use replica::machine::data::Proposing;
use streams::command::{Add, Command};
use streams::id::StreamNumber;
use streams::{Batch, Unapplied, lost_with_part};
use tokio::time::{Instant, sleep};

use crate::group::typed::DataGroup;

/// How long the shard's commands wait for a peer's copy when damage is first met. A repair takes less
/// than a second.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(2);

/// Time between two attempts to read the block meanwhile.
const RETRY: Duration = Duration::from_millis(100);

/// Checks each log entry of one shard, before the leader proposes it, for commands that need a lost
/// block.
pub struct BlockCheck {
    group: DataGroup,
    archive: Arc<Archive>,
    /// The effects of each log entry that is proposed but not yet applied, oldest first.
    in_flight: VecDeque<Unapplied>,
    /// `None` while the shard has no known damage.
    waits_until: Option<Instant>,
}

/// The position of a client's request within a log entry.
struct RequestPosition {
    run: usize,
    command: usize,
    /// The index of the append within a `Command::AddEach`, whose appends are checked separately. `None` for
    /// other commands.
    append: Option<usize>,
}

impl RequestPosition {
    fn refuse(self, batch: &mut Batch) {
        match (&mut batch.runs[self.run].commands[self.command], self.append) {
            (Command::AddEach(appends), Some(append)) => appends.mark_damaged(append),
            (command, _) => *command = Command::Damaged,
        }
    }
}

impl BlockCheck {
    pub fn new(group: DataGroup, archive: Arc<Archive>) -> Self {
        Self { group, archive, in_flight: VecDeque::new(), waits_until: None }
    }

    /// Replaces each command that needs a lost block by [`Command::Damaged`]. Every log entry must
    /// be checked, and later [finished](BlockCheck::finished).
    pub(crate) async fn refuse_lost(&mut self, batch: &mut Batch) {
        let mut commands = batch.runs.iter().flat_map(|run| &run.commands);
        let is_needed = commands.any(Command::may_read_blocks);
        loop {
            let Some(damaged) = is_needed.then(|| self.damaged_streams()).flatten() else {
                return self.in_flight.push_back(Unapplied::default());
            };
            if !damaged.is_empty() {
                batch
                    .runs
                    .iter_mut()
                    .flat_map(|run| &mut run.commands)
                    .for_each(Command::confine_scripts);
            }
            let (refused, own) = self.check(batch, damaged);
            if refused.is_empty() || !self.may_wait() {
                refused.into_iter().for_each(|place| place.refuse(batch));
                return self.in_flight.push_back(own);
            }
            sleep(RETRY).await;
        }
    }

    /// Notes that the oldest log entry in flight is applied, or has failed.
    pub(crate) fn finished(&mut self) {
        self.in_flight.pop_front();
    }

    /// Returns the positions of the commands that need a lost block, and the effects of the batch's commands
    /// for the checks of later log entries.
    fn check(
        &mut self,
        batch: &Batch,
        damaged: BTreeSet<StreamNumber>,
    ) -> (Vec<RequestPosition>, Unapplied) {
        if damaged.is_empty() {
            self.waits_until = None;
        }
        let mut earlier = Unapplied::default();
        self.in_flight.iter().for_each(|entry| earlier.add(entry));
        let own = Unapplied::default();
        let mut proposing = Proposing { stamp: batch.stamp, earlier: &earlier, own, damaged };
        let replica = &self.group.replica;
        let mut refused = Vec::new();
        let mut check = |command: &Command, place| {
            match replica.with(|data| data.can_read_for(&mut proposing, command)) {
                Ok(true) => {}
                Ok(false) => refused.push(place),
                // The node ends. Its peers may well be able to apply the command.
                Err(broken) => drop(replica.break_with(&broken)),
            }
        };
        for (run, commands) in batch.runs.iter().map(|run| &run.commands).enumerate() {
            for (at, command) in commands.iter().enumerate().filter(|(_, it)| it.may_read_blocks())
            {
                let Command::AddEach(appends) = command else {
                    check(command, RequestPosition { run, command: at, append: None });
                    continue;
                };
                for (append, key, trim) in appends.trims() {
                    // Which blocks a trim reads doesn't depend on the fields.
                    let alone = Add { key: key.clone(), trim: Some(trim), ..Add::default() };
                    check(
                        &Command::Add(alone),
                        RequestPosition { run, command: at, append: Some(append) },
                    );
                }
            }
        }
        (refused, proposing.own)
    }

    fn may_wait(&mut self) -> bool {
        let until = *self.waits_until.get_or_insert_with(|| Instant::now() + FETCH_WAIT_MAX);
        Instant::now() < until && self.group.voters().len() > 1
    }

    /// The streams that are known to have lost blocks; `None` if the archive has nothing of the shard.
    fn damaged_streams(&self) -> Option<BTreeSet<StreamNumber>> {
        let ranges = self.archive.damaged_keys(self.group.shard)?;
        Some(ranges.iter().filter_map(|keys| Some(lost_with_part(keys.start())?.stream)).collect())
    }
}
