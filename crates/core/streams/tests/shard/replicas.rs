//! Five replicas of a state: one left alone, one saved and loaded before every call, one whose
//! sealed blocks are evicted before every call, one whose streams are, and one that evicts streams
//! while its checkpoints are on their way to the store. Each must reply as the model does. Only the
//! first never folds an index.

use bytes::Bytes;
use streams::command::{Command, Stamp};
use streams::query::Query;
use streams::{CheckpointParts, NoBlocks, Rules, State, UpkeepPosition};

use super::plain::Model;
use super::stored::Stored;

pub(crate) struct Replicas {
    /// `None` for sequences with what the model lacks, such as policies.
    model: Option<Model>,
    alone: State,
    evicted: Stored,
    loaded: Stored,
    without_streams: Stored,
    slow: Stored,
    /// The checkpoint of `slow` that its store does not have yet.
    frozen: Option<CheckpointParts>,
    calls: u64,
}

impl Default for Replicas {
    fn default() -> Self {
        let empty = Stored::default();
        Self::of(&empty.state, &empty)
    }
}

impl Replicas {
    pub(crate) fn with_model(rules: Rules) -> Self {
        let empty = Stored::under(rules);
        Self { model: Some(Model::default()), ..Self::of(&empty.state, &empty) }
    }

    /// Replicas without a model, of a state that was never saved and of the same one in a store.
    pub(crate) fn of(alone: &State, stored: &Stored) -> Self {
        Self {
            model: None,
            alone: alone.clone(),
            evicted: stored.clone(),
            loaded: stored.clone(),
            without_streams: stored.clone(),
            slow: stored.clone(),
            frozen: None,
            calls: 0,
        }
    }

    /// The replica that makes a checkpoint before every call.
    pub(crate) fn saved(&mut self) -> &mut Stored {
        &mut self.evicted
    }

    /// Applies what the leader would propose, whichever replica it is.
    pub(crate) fn upkeep(&mut self, stamp: Stamp) -> Result<(), String> {
        let commands =
            self.alone.search_upkeep(&NoBlocks, stamp, &mut UpkeepPosition::default()).unwrap();
        for (name, replica) in self.stored() {
            compare(name, &commands, &replica.search_upkeep(stamp))?;
        }
        commands.iter().try_for_each(|command| self.apply(stamp, command))
    }

    pub(crate) fn adopt_rules(&mut self, rules: Rules) {
        self.alone.adopt_rules(rules);
        self.stored().into_iter().for_each(|(_, replica)| replica.state.adopt_rules(rules));
    }

    pub(crate) fn apply(&mut self, stamp: Stamp, command: &Command) -> Result<(), String> {
        self.save();
        let applied = self.alone.apply(&NoBlocks, stamp, command).unwrap();
        let reply_bytes = self.alone.reply_bytes(&NoBlocks, &applied.reply);
        let reply = self.alone.resolve(&NoBlocks, applied.reply.clone()).unwrap();
        if let Some(model) = &mut self.model {
            compare("left alone", &model.apply(stamp.now_ms, command), &reply)?;
        }
        let expected = (reply, applied.events);
        let hash = self.alone.hash();
        for (name, replica) in self.stored() {
            compare(name, &expected, &replica.apply_with_events(stamp, command))?;
            compare(name, &hash, &replica.state.hash())?;
            compare(name, &reply_bytes, &replica.state.reply_bytes(replica, &applied.reply))?;
        }
        Ok(())
    }

    pub(crate) fn answer(&mut self, stamp: Stamp, query: &Query) -> Result<(), String> {
        self.save();
        self.compare_lists(stamp, query)?;
        let answer = self.alone.answer(&NoBlocks, stamp, query).unwrap();
        let expected = self.alone.resolve(&NoBlocks, answer).unwrap();
        if let Some(model) = &mut self.model {
            compare("left alone", &model.answer(stamp.now_ms, query), &expected)?;
        }
        for (name, replica) in self.stored() {
            compare(name, &expected, &replica.load_and_answer(stamp, query))?;
        }
        let nodes_of = |model: &Model| model.keys.values().map(|stream| stream.nodes.len()).sum();
        let nodes = self.model.as_ref().map_or(usize::MAX, nodes_of);
        let stored = [&self.evicted, &self.loaded, &self.without_streams].map(Stored::blocks_count);
        if stored != [stored[0]; 3] || stored[0] > nodes {
            return Err(format!("{stored:?} blocks stored of {nodes} nodes"));
        }
        Ok(())
    }

    fn stored(&mut self) -> [(&'static str, &mut Stored); 4] {
        [
            ("blocks evicted", &mut self.evicted),
            ("loaded", &mut self.loaded),
            ("streams evicted", &mut self.without_streams),
            ("slow store", &mut self.slow),
        ]
    }

    /// What the replicas do before each call.
    fn save(&mut self) {
        self.evicted.evict();
        self.loaded.reload();
        self.without_streams.evict_streams();
        self.calls += 1;
        if self.calls.is_multiple_of(3) {
            if let Some(parts) = self.frozen.take() {
                self.slow.store(parts);
                self.slow.state.release();
            }
            self.frozen = Some(self.slow.state.checkpoint());
        }
        while self.slow.state.evict(0) {}
    }

    /// Compares the queries that stubs answer and that the model doesn't know.
    fn compare_lists(&mut self, stamp: Stamp, query: &Query) -> Result<(), String> {
        let key = query.keys().next().cloned().unwrap_or_default();
        for list in [
            Query::Scan { position: 0, count: 2, pattern: None, only: None },
            Query::KeyAt { position: self.calls << 33 },
            Query::StreamPage { prefix: Bytes::new(), from: key.clone(), count: 2 },
            Query::Type { key: key.clone() },
            Query::PendingPage {
                key: key.clone(),
                group: "g".into(),
                from: base::EntryId::MIN,
                count: 3,
            },
            Query::GroupPage { key, from: Bytes::new(), count: 2 },
        ] {
            let answer = self.alone.answer(&NoBlocks, stamp, &list).unwrap();
            let expected = self.alone.resolve(&NoBlocks, answer).unwrap();
            for replica in [&mut self.without_streams, &mut self.slow] {
                compare("lists", &expected, &replica.load_and_answer(stamp, &list))?;
                while replica.state.evict(0) {}
            }
        }
        Ok(())
    }
}

fn compare<T: PartialEq + std::fmt::Debug + ?Sized>(
    what: &str,
    expected: &T,
    got: &T,
) -> Result<(), String> {
    if expected == got {
        return Ok(());
    }
    Err(format!("{what}\n expected {expected:?}\n got      {got:?}"))
}
