//! The appends that wait, by stream, and the batches that are made of them. It does no I/O.
//!
//! A batch holds its streams until it is answered, so it keeps its place if it is sent again. A batch that is *ahead*
//! has freed them early. Later appends then name its numbers, and the stream keeps the order.
//!
//! Each batch is for one leader. A stream changes its leader only while none of its appends is unanswered.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;
use weir_proto::v1;

use super::flush::Ticket;
use crate::by_leader::ByLeader;
use crate::connect::Leader;
use crate::{Append, Detail, EntryId, Error, random};

/// The most appends in a batch: a tenth of the request ids that any server remembers of a producer.
pub(super) const BATCH_APPENDS: usize = 1000;
const BATCH_BYTES: usize = 256 << 10;

/// The bytes added to each field's size for its protobuf tags and length prefixes.
const FIELD_BYTES: usize = 8;

/// The base timeout of an attempt, unless recent batches were slow. A shard without a leader delays the other
/// streams of its batch for this time.
const ATTEMPT_MIN: Duration = Duration::from_secs(1);

/// The longest timeout with which the producer uses numbered request ids: half of the time for which a stream
/// remembers them. With a longer timeout it uses ordinary request ids.
const NUMBERED_TIMEOUT_MAX: Duration = Duration::from_secs(300);

/// The most batches that are ahead. A batch holds its streams for at least this part of the usual time.
const AHEAD_MAX: usize = 16;

/// The most appends in a batch that goes ahead. Larger batches gain little from it.
const AHEAD_APPENDS_MAX: usize = 64;

/// How long a batch holds its streams for each of its appends at least, so that batches stay large under load.
const HOLD_PER_APPEND: Duration = Duration::from_millis(2);

pub(super) type Outcome = Result<EntryId, Error>;

#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) request: v1::AppendRequest,
    /// Its request id; 0 until it is in a batch.
    number: u64,
    bytes: usize,
    answer: oneshot::Sender<Outcome>,
    ticket: Ticket,
    called_at: Instant,
    /// When the append times out. Set when it is first sent, or when its stream stops making progress.
    deadline: Option<Instant>,
    may_have_happened: bool,
}

impl Waiting {
    pub(super) fn new(append: Append, answer: oneshot::Sender<Outcome>, ticket: Ticket) -> Self {
        let bytes = append.bytes() + FIELD_BYTES * append.fields.len();
        Self {
            request: append.into(),
            number: 0,
            bytes,
            answer,
            ticket,
            called_at: Instant::now(),
            deadline: None,
            may_have_happened: false,
        }
    }

    pub(super) fn answer(self, outcome: Outcome) {
        if let Err(Err(error)) = self.answer.send(outcome) {
            self.ticket.note_unseen(error);
        }
    }

    /// The error for the caller, from that of the last attempt.
    fn last_error(&self, error: Error) -> Error {
        let error = match error {
            Error::Unknown(_) => error,
            // A node looks for the request id before it checks the condition, so no earlier attempt has appended.
            Error::Refused(ref detail) if detail.reason == "LAST_ID_DIFFERS" => error,
            _ if self.may_have_happened => Error::Unknown(Detail::new(error.to_string())),
            _ => error,
        };
        error.with_request_id(&self.request.producer, &self.request.request_id)
    }

    fn is_late(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }
}

pub(super) struct Batch {
    /// Later batches have greater numbers.
    number: u64,
    pub(super) leader: Leader,
    pub(super) appends: Vec<Waiting>,
    pub(super) failures_count: u32,
    /// The timeout of the next attempt.
    limit: Duration,
    /// When the last attempt began.
    pub(super) sent_at: Instant,
    /// By the wall clock, since the monotonic one stands still while the machine sleeps.
    stale_at_wall_time: SystemTime,
}

impl Batch {
    /// Whether the cluster may soon forget the batch's ids, because this process was frozen.
    pub(super) fn is_stale(&self) -> bool {
        wall_time() > self.stale_at_wall_time
    }

    pub(super) fn limit(&self) -> Duration {
        let deadline = self.appends.iter().filter_map(|it| it.deadline).min();
        deadline.map_or(self.limit, |it| self.limit.min((it - Instant::now()).max(ATTEMPT_MIN / 4)))
    }

    fn outline(&self) -> Outline {
        let numbered = |it: &Waiting| (it.request.stream.clone(), it.number);
        Outline {
            leader: self.leader,
            appends: self.appends.iter().map(numbered).collect(),
            has_failed: self.failures_count > 0,
        }
    }

    fn streams(&self) -> HashSet<Bytes> {
        self.appends.iter().map(|it| it.request.stream.clone()).collect()
    }
}

/// What the queue knows of a batch that is under way.
struct Outline {
    leader: Leader,
    /// The stream and the number of each unanswered append.
    appends: Vec<(Bytes, u64)>,
    has_failed: bool,
}

impl Outline {
    fn streams(&self) -> impl Iterator<Item = &Bytes> {
        self.appends.iter().map(|(stream, _)| stream)
    }
}

/// The numbers of the unanswered appends of one stream.
struct Unanswered {
    first: u64,
    last: u64,
}

/// The batch behind which the appends for its leader's next one gather.
struct Newest {
    number: u64,
    /// When the batch goes ahead, and its outline; `None` if it holds its streams until it is answered.
    ahead: Option<(Instant, Outline)>,
}

/// Finds the leader of a stream.
type LeaderOf = Box<dyn Fn(&[u8]) -> Leader + Send>;

pub(super) struct Queue {
    leader_of: LeaderOf,
    timeout: Duration,
    producer: String,
    last_number: u64,
    /// The last batch of each leader, until it has had its first attempt or is ahead.
    newest: BTreeMap<Leader, Newest>,
    ahead: BTreeMap<u64, Outline>,
    /// The streams that a batch holds, or whose appends wait.
    by_stream: HashMap<Bytes, VecDeque<Waiting>>,
    /// The streams of `by_stream` that no batch holds.
    ready: ByLeader<Bytes>,
    /// How long the last batch without a failure took.
    usual_time: Duration,
}

impl Queue {
    pub(super) fn new(timeout: Duration, leader_of: LeaderOf) -> Self {
        Self {
            leader_of,
            timeout,
            producer: random::name(),
            last_number: 0,
            newest: BTreeMap::new(),
            ahead: BTreeMap::new(),
            by_stream: HashMap::new(),
            ready: ByLeader::default(),
            usual_time: Duration::ZERO,
        }
    }

    pub(super) fn push(&mut self, append: Waiting) {
        match self.by_stream.get_mut(&append.request.stream) {
            Some(waiting) => waiting.push_back(append),
            None => {
                let stream = append.request.stream.clone();
                self.by_stream.insert(stream.clone(), [append].into());
                self.release(&stream);
            }
        }
    }

    /// Frees the streams of each leader's newest batch, if it is small and has been under way for a while.
    pub(super) fn unblock_streams(&mut self) {
        for leader in Vec::from_iter(self.newest.keys().copied()) {
            if self.may_go_ahead(&self.newest[&leader])
                && let Some(Newest { number, ahead: Some((_, outline)) }) =
                    self.newest.remove(&leader)
            {
                let streams = HashSet::<Bytes>::from_iter(outline.streams().cloned());
                self.ahead.insert(number, outline);
                streams.iter().for_each(|stream| self.release(stream));
            }
        }
    }

    fn may_go_ahead(&self, newest: &Newest) -> bool {
        let Some((due_at, outline)) = &newest.ahead else { return false };
        let has_room = self.ahead.len() < AHEAD_MAX && !self.ahead.values().any(|it| it.has_failed);
        // Otherwise a stream that always has an append under way would never move to its new leader.
        let stays = |stream: &Bytes| (self.leader_of)(stream) == outline.leader;
        *due_at <= Instant::now() && has_room && outline.streams().all(stays)
    }

    /// Makes the appends of a stream that has unanswered ones in earlier batches each name their predecessor. That
    /// includes predecessors in this batch: the earlier batch may be stored between two of its appends.
    fn link(&self, mut batch: Batch) -> Batch {
        let mut unanswered: HashMap<&Bytes, Unanswered> = HashMap::new();
        for (stream, number) in self.ahead.range(..batch.number).flat_map(|(_, it)| &it.appends) {
            unanswered.entry(stream).or_insert(Unanswered { first: *number, last: 0 }).last =
                *number;
        }
        for append in &mut batch.appends {
            append.request.follows = None;
            if let Some(earlier) = unanswered.get_mut(&append.request.stream) {
                append.request.answered = Some(earlier.first - 1);
                append.request.follows = Some(std::mem::replace(&mut earlier.last, append.number));
            }
        }
        batch
    }

    /// Builds a batch for a leader whose newest one holds no stream. `None` if no such leader has a ready stream.
    pub(super) fn next_batch(&mut self) -> Option<Batch> {
        let (leader, mut ready) = self.ready.take(|leader| !self.newest.contains_key(&leader))?;
        let batch = self.batch_from(leader, &mut ready);
        self.ready.put_back(leader, ready);
        Some(self.link(batch))
    }

    /// Takes appends of the `ready` streams, and gives each the next request id. A large append gets its own batch,
    /// because a node refuses an oversized message as a whole.
    fn batch_from(&mut self, leader: Leader, ready: &mut VecDeque<Bytes>) -> Batch {
        let now = Instant::now();
        let answered = (self.timeout <= NUMBERED_TIMEOUT_MAX).then_some(self.last_number);
        let mut appends = Vec::new();
        let mut bytes = 0;
        while let Some(waiting) = ready.front().and_then(|it| self.by_stream.get_mut(it)) {
            let count_before = appends.len();
            while let Some(mut append) = waiting.pop_front_if(|it| {
                appends.is_empty()
                    || (appends.len() < BATCH_APPENDS && bytes + it.bytes <= BATCH_BYTES)
            }) {
                self.last_number += 1;
                append.number = self.last_number;
                append.request.producer.clone_from(&self.producer);
                append.request.request_id = self.last_number.to_string();
                append.request.answered = answered;
                append.deadline.get_or_insert(now + self.timeout);
                bytes += append.bytes;
                let has_condition = append.request.last_id.is_some();
                appends.push(append);
                // If its condition failed and the answer was lost, its repeat must not meet a later append.
                if has_condition {
                    break;
                }
            }
            if appends.len() == count_before {
                break;
            }
            ready.pop_front();
        }
        let limit = ATTEMPT_MIN.max(3 * self.usual_time) + Duration::from_micros(bytes as u64);
        let stale_at_wall_time = wall_time() + self.timeout.max(NUMBERED_TIMEOUT_MAX);
        let count = appends.len();
        let number = self.last_number;
        let batch = Batch {
            number,
            leader,
            appends,
            stale_at_wall_time,
            failures_count: 0,
            limit: limit.min(self.timeout / 2),
            sent_at: now,
        };
        let held_for = (self.usual_time / AHEAD_MAX as u32).max(HOLD_PER_APPEND * count as u32);
        let can_go_ahead = answered.is_some() && count <= AHEAD_APPENDS_MAX;
        let ahead = can_go_ahead.then(|| (now + held_for, batch.outline()));
        self.newest.insert(leader, Newest { number, ahead });
        batch
    }

    /// Takes the results of an attempt. Returns the appends that must be sent again.
    pub(super) fn take_results(
        &mut self,
        mut batch: Batch,
        results: Vec<Outcome>,
    ) -> Option<Batch> {
        let streams = batch.streams();
        self.newest.retain(|_, it| it.number != batch.number);
        let holds_streams = self.ahead.remove(&batch.number).is_none();
        let took = batch.sent_at.elapsed();
        if results.iter().all(Result::is_ok) {
            self.usual_time = took;
        }
        let mut stuck = HashSet::new();
        for (mut append, result) in std::mem::take(&mut batch.appends).into_iter().zip(results) {
            append.may_have_happened |= matches!(result, Err(Error::Unknown(_)));
            if let Err(error) = &result
                && error.is_temporary()
            {
                if !append.is_late() && !batch.is_stale() {
                    batch.appends.push(append);
                    continue;
                }
                if holds_streams && stuck.insert(append.request.stream.clone()) {
                    self.time_out(&append.request.stream, error);
                }
            }
            let result = result.map_err(|error| append.last_error(error));
            // The caller may repeat this append, so no later one of its producer may say that it was answered.
            if matches!(result, Err(Error::Unknown(_))) && append.request.producer == self.producer
            {
                self.producer = random::name();
            }
            append.answer(result);
        }
        batch.failures_count += 1;
        if holds_streams {
            streams.difference(&batch.streams()).for_each(|stream| self.release(stream));
        } else if !batch.appends.is_empty() {
            self.ahead.insert(batch.number, batch.outline());
        }
        batch.limit = batch.limit.max(2 * took);
        (!batch.appends.is_empty()).then(|| self.link(batch))
    }

    /// Handles a stream that has made no progress. The timeout of each queued append now counts from when it
    /// was submitted, and the appends that are past their deadline fail.
    fn time_out(&mut self, stream: &Bytes, cause: &Error) {
        let Some(waiting) = self.by_stream.get_mut(stream) else { return };
        waiting.iter_mut().for_each(|it| it.deadline = Some(it.called_at + self.timeout));
        let error = match cause {
            Error::Unknown(detail) => Error::Unavailable(Detail::new(&detail.message)),
            certain => certain.clone(),
        };
        while let Some(late) = waiting.pop_front_if(|it| it.is_late()) {
            late.answer(Err(error.clone()));
        }
    }

    fn release(&mut self, stream: &Bytes) {
        if self.by_stream.get(stream).is_some_and(VecDeque::is_empty) {
            self.by_stream.remove(stream);
        } else {
            let earlier = self.ahead.values().find(|it| it.streams().any(|it| it == stream));
            let leader = earlier.map_or_else(|| (self.leader_of)(stream), |it| it.leader);
            self.ready.push(leader, stream.clone());
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "the client has no `base::Clock`")]
fn wall_time() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producer::flush::Rounds;

    fn waiting(stream: &str, answer: oneshot::Sender<Outcome>) -> Waiting {
        Waiting::new(Append::to(stream), answer, Rounds::default().ticket())
    }

    /// Queues appends, lets the last batch go ahead if it can, and returns the next one.
    async fn batch_of(queue: &mut Queue, streams: &[&'static str]) -> Batch {
        for stream in streams {
            queue.push(waiting(stream, oneshot::channel().0));
        }
        tokio::time::advance(Duration::from_millis(100)).await;
        queue.unblock_streams();
        queue.next_batch().expect("a stream is ready")
    }

    /// The `answered` and the `follows` of each append.
    fn links(batch: &Batch) -> Vec<(u64, Option<u64>)> {
        let link = |it: &Waiting| (it.request.answered.unwrap(), it.request.follows);
        batch.appends.iter().map(link).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn appends_behind_unanswered_ones_name_their_predecessors_until_those_are_answered() {
        let busy = || Err(Error::Unavailable(Detail::new("busy")));
        let mut queue = Queue::new(NUMBERED_TIMEOUT_MAX, Box::new(|_| None));
        let first = batch_of(&mut queue, &["s", "s"]).await;
        let second = batch_of(&mut queue, &["t", "s", "s"]).await;
        assert_eq!(links(&second), [(2, None), (0, Some(2)), (0, Some(4))]);

        assert!(queue.take_results(first, vec![Ok(EntryId::MIN); 2]).is_none());
        let again = queue.take_results(second, vec![Ok(EntryId::MIN), busy(), busy()]).unwrap();
        assert_eq!(links(&again), [(0, None), (0, None)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_stream_moves_to_its_new_leader_once_its_appends_are_answered() {
        let (leader_of_s, known) = tokio::sync::watch::channel(Some(0));
        let leader_of = move |stream: &[u8]| if stream == b"s" { *known.borrow() } else { Some(2) };
        let mut queue = Queue::new(NUMBERED_TIMEOUT_MAX, Box::new(leader_of));
        let first = batch_of(&mut queue, &["s", "t"]).await;
        assert_eq!([first.leader, queue.next_batch().unwrap().leader], [Some(0), Some(2)]);
        tokio::time::advance(Duration::from_millis(100)).await;
        queue.unblock_streams();

        leader_of_s.send_replace(Some(1));
        let second = batch_of(&mut queue, &["s"]).await;
        assert_eq!(second.leader, Some(0), "the first append is unanswered");
        queue.push(waiting("s", oneshot::channel().0));
        tokio::time::advance(Duration::from_millis(100)).await;
        queue.unblock_streams();
        assert!(queue.next_batch().is_none(), "the second batch must not go ahead");
        for batch in [first, second] {
            queue.take_results(batch, vec![Ok(EntryId::MIN)]);
        }
        assert_eq!(queue.next_batch().unwrap().leader, Some(1));
    }

    #[test]
    fn a_batch_is_not_sent_again_after_the_machine_has_slept() {
        let lost = || vec![Err(Error::Unknown(Detail::new("no answer")))];
        let mut queue = Queue::new(NUMBERED_TIMEOUT_MAX, Box::new(|_| None));
        let (answer, mut answered) = oneshot::channel();
        queue.push(waiting("s", answer));
        let batch = queue.next_batch().unwrap();
        let mut again = queue.take_results(batch, lost()).expect("the batch is fresh");
        again.stale_at_wall_time -= Duration::from_secs(3600);
        assert!(queue.take_results(again, lost()).is_none());
        assert!(matches!(answered.try_recv(), Ok(Err(Error::Unknown(_)))));
    }
}
