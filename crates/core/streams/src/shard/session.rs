//! The sessions of gateways: the last sequence number applied for each, and the replies that it may
//! request again.

use std::collections::{BTreeMap, VecDeque};

use base::Incarnation;

use crate::api::reply::{EntryRef, Reply};
use crate::api::session::{Origin, SEQUENCE_FIRST, SessionId};
use crate::data::heap::HeapBytes;

/// The sessions of all gateways.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    pub(crate) by_id: BTreeMap<SessionId, Session>,
    /// The sessions that changed since the last checkpoint. May name one twice.
    pub(crate) changed: Vec<SessionId>,
}

/// The session of a gateway's newest incarnation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Session {
    pub(crate) incarnation: Incarnation,
    /// The last sequence number applied.
    pub(crate) last_applied: u64,
    /// The replies to the last commands, up to `last_applied`.
    pub(crate) kept: VecDeque<Reply<EntryRef>>,
    pub(crate) kept_bytes: usize,
    pub(crate) changed: bool,
}

impl Session {
    /// The session of an incarnation of which no command was applied yet.
    fn begin(incarnation: Incarnation, changed: bool) -> Self {
        Self { incarnation, last_applied: SEQUENCE_FIRST - 1, changed, ..Self::default() }
    }

    /// The sequence number of the first kept reply.
    pub(crate) fn kept_from(&self) -> u64 {
        self.last_applied + 1 - self.kept.len() as u64
    }

    pub(crate) fn kept_at(&self, sequence: u64) -> Option<&Reply<EntryRef>> {
        self.kept.get(usize::try_from(sequence.checked_sub(self.kept_from())?).ok()?)
    }

    /// Forgets the replies below this sequence number.
    pub(crate) fn forget_below(&mut self, lowest_unanswered: u64) {
        while self.kept_from() < lowest_unanswered
            && let Some(reply) = self.kept.pop_front()
        {
            self.kept_bytes -= reply.kept_bytes();
        }
    }

    /// Appends a reply to the kept replies.
    pub(crate) fn push(&mut self, reply: Reply<EntryRef>) {
        self.kept_bytes += reply.kept_bytes();
        self.kept.push_back(reply);
    }
}

impl Sessions {
    /// The session of a gateway, if `origin` is its newest incarnation.
    pub(crate) fn current(&self, origin: &Origin) -> Option<&Session> {
        self.by_id.get(&origin.session()).filter(|it| it.incarnation == origin.incarnation)
    }

    /// Forgets all replies of the sessions that meet a condition.
    pub(crate) fn forget_replies(&mut self, meets: impl Fn(SessionId, &Session) -> bool) {
        for (id, session) in
            self.by_id.iter_mut().filter(|(id, it)| !it.kept.is_empty() && meets(**id, it))
        {
            session.forget_below(u64::MAX);
            session.changed = true;
            self.changed.push(*id);
        }
    }

    /// Replaces one of the replies that are kept for a gateway.
    pub(crate) fn replace_kept(&mut self, id: SessionId, at: usize, reply: Reply<EntryRef>) {
        let Some(incarnation) = self.by_id.get(&id).map(|it| it.incarnation) else { return };
        let session =
            self.of(&Origin { node: id.node, read_session: id.read_session, incarnation });
        session.kept_bytes =
            session.kept_bytes + reply.kept_bytes() - session.kept[at].kept_bytes();
        session.kept[at] = reply;
    }

    /// Mutable access to a gateway's session, which is marked as changed. Starts a new session if the
    /// gateway is unknown or `origin` is a newer incarnation.
    pub(crate) fn of(&mut self, origin: &Origin) -> &mut Session {
        let session = self
            .by_id
            .entry(origin.session())
            .or_insert_with(|| Session::begin(origin.incarnation, false));
        if origin.incarnation > session.incarnation {
            *session = Session::begin(origin.incarnation, session.changed);
        }
        if !session.changed {
            session.changed = true;
            self.changed.push(origin.session());
        }
        session
    }
}

impl HeapBytes for Sessions {
    fn heap_bytes(&self) -> usize {
        let kept = self
            .by_id
            .values()
            .map(|it| it.kept_bytes + it.kept.capacity() * size_of::<Reply<EntryRef>>());
        self.by_id.heap_bytes() + kept.sum::<usize>()
    }
}
