//! The transaction of one client: the requests between MULTI and EXEC, the watched keys, and the
//! reply to EXEC.
//!
//! A transaction becomes one command of one shard, so all of its keys need the same [`Placement`].
//! A command on several shards is accepted only as the single request of a transaction.
//!
//! Commands that the connection answers itself, such as PUBLISH, take effect once the shard has
//! applied the rest, and not at all if it hasn't.

use std::borrow::Cow;
use std::collections::BTreeSet;

use bytes::{Bytes, BytesMut};
use dialect::protocol::error::SyntaxError;
use dialect::protocol::refusal::refusal_text;
use dialect::protocol::reply::{self, ReplyForm};
use dialect::spec::Spec;
use resp::{Protocol, Writer};
use streams::command::{Command, Step, Transaction};
use streams::error::Refusal;
use streams::reply::{Entry, Reply};

use super::placement::{Placement, common_placement};
use crate::dispatch::watched::WatchedKeys;
use crate::limits;

/// The watched keys and their revisions, in the form that [`Transaction`] has them.
type Watched = Vec<(Bytes, Option<u64>)>;

/// Requests since MULTI, and watched keys.
#[derive(Debug, Default)]
pub(crate) struct TransactionQueue {
    /// `None` outside MULTI.
    requests: Option<Vec<QueuedRequest>>,
    bytes: usize,
    /// The requests as they were sent, to check their permissions again at EXEC.
    sent: Vec<SentRequest>,
    /// A request could not be queued, so EXEC executes nothing.
    is_aborted: bool,
    watched: WatchedKeys,
    /// The names of all watched keys, including keys whose revision has not arrived yet.
    watched_names: BTreeSet<Bytes>,
    watched_placement: Option<Placement>,
    /// A WATCH was refused before it reached a shard.
    is_watch_refused: bool,
}

/// One request between MULTI and EXEC.
#[derive(Debug)]
pub(crate) enum QueuedRequest {
    /// A step of the shard's transaction.
    Step(Box<Step>, ReplyForm),
    /// Run by the connection after the commit.
    Local(&'static Spec, Vec<Bytes>),
    /// A request whose reply is known already: an error, for example.
    Replied(BytesMut),
}

impl QueuedRequest {
    /// The command that the shard gets for this request, if it gets one.
    pub(crate) fn command(&self) -> Option<&Command> {
        match self {
            Self::Step(step, _) => match &**step {
                Step::Command(command) => Some(command),
                Step::Query(_) => None,
            },
            Self::Local(..) | Self::Replied(_) => None,
        }
    }
}

/// A command and all arguments of its request.
type SentRequest = (&'static Spec, Vec<Bytes>);

impl TransactionQueue {
    pub(crate) fn sent(&self) -> &[SentRequest] {
        &self.sent
    }

    /// The command that the shard gets for the queued request at index `at`, if it gets one.
    pub(crate) fn command_at(&self, at: usize) -> Option<&Command> {
        self.requests.as_ref()?[at].command()
    }

    /// Replaces a queued request by an error reply.
    pub(crate) fn refuse(&mut self, at: usize, error: BytesMut) {
        if let Some(requests) = &mut self.requests {
            requests[at] = QueuedRequest::Replied(error);
        }
    }

    /// Whether MULTI was sent and neither EXEC nor DISCARD.
    pub(crate) fn is_open(&self) -> bool {
        self.requests.is_some()
    }

    /// The numbers of queued requests (`None` outside MULTI) and of watched keys, for CLIENT LIST.
    pub(crate) fn counts(&self) -> (Option<usize>, usize) {
        (self.requests.as_ref().map(Vec::len), self.watched_names.len())
    }

    /// MULTI: opens the transaction.
    pub(crate) fn open(&mut self) -> Result<(), SyntaxError> {
        if self.is_open() {
            return Err(SyntaxError::MultiNested);
        }
        self.requests = Some(Vec::new());
        Ok(())
    }

    /// The size of the queued requests.
    pub(crate) fn bytes(&self) -> usize {
        if self.is_aborted { 0 } else { self.bytes }
    }

    /// Queues a request whose size is `bytes`. All queued requests together may have `bytes_max` bytes.
    pub(crate) fn push(
        &mut self,
        sent: SentRequest,
        request: QueuedRequest,
        bytes: usize,
        bytes_max: usize,
    ) -> Result<(), SyntaxError> {
        self.bytes += bytes;
        let requests = self.requests.get_or_insert_default();
        let fits = self.bytes <= bytes_max && requests.len() < limits::TRANSACTION_REQUESTS_MAX;
        if fits {
            requests.push(request);
            self.sent.push(sent);
        } else {
            return Err(SyntaxError::TransactionTooBig { mib: bytes_max >> 20 });
        }
        Ok(())
    }

    /// Makes EXEC fail, since a request could not be queued. Does nothing outside MULTI.
    pub(crate) fn abort(&mut self) {
        if self.is_open() {
            self.is_aborted = true;
            self.sent.clear();
            self.requests = Some(Vec::new());
        }
    }

    pub(crate) fn discard(&mut self) -> Result<(), SyntaxError> {
        if !self.is_open() {
            return Err(SyntaxError::DiscardWithoutMulti);
        }
        *self = Self::default();
        Ok(())
    }

    fn steps(&self) -> impl Iterator<Item = &Step> {
        self.requests.iter().flatten().filter_map(|request| match request {
            QueuedRequest::Step(step, _) => Some(&**step),
            QueuedRequest::Local(..) | QueuedRequest::Replied(_) => None,
        })
    }

    /// The commands that the shard gets.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.requests.iter().flatten().filter_map(QueuedRequest::command)
    }

    /// The keys of all queued requests.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.steps().flat_map(Step::keys)
    }

    /// Whether EXEC needs no answer to an earlier request. It does if it needs the revisions of watched keys, has
    /// requests that the connection runs itself, may publish, or may read several shards.
    pub(crate) fn is_plain_write(&self) -> bool {
        let is_local = |request: &QueuedRequest| matches!(request, QueuedRequest::Local(..));
        let is_plain = |step: &Step| match step {
            Step::Command(Command::Script(script)) => script.channels.is_none(),
            Step::Command(Command::Delivery(_)) | Step::Query(_) => step.keys().len() == 1,
            Step::Command(_) => true,
        };
        self.watched_names.is_empty()
            && !self.requests.iter().flatten().any(is_local)
            && self.steps().all(is_plain)
    }

    /// Whether EXEC would change something or send messages to other clients.
    pub(crate) fn writes(&self) -> bool {
        self.requests.iter().flatten().any(|request| match request {
            QueuedRequest::Step(step, _) => matches!(**step, Step::Command(_)),
            QueuedRequest::Local(spec, _) => spec.publishes(),
            QueuedRequest::Replied(_) => false,
        })
    }

    /// WATCH. The caller fetches the keys' revisions and adds them to the returned set.
    pub(crate) fn watch(
        &mut self,
        keys: &[Bytes],
        placement_of: impl Fn(&[u8]) -> Placement,
    ) -> Result<WatchedKeys, SyntaxError> {
        if self.is_open() {
            return Err(SyntaxError::WatchInMulti);
        }
        let bytes: usize = keys.iter().map(Bytes::len).sum();
        if self.watched.bytes() + bytes > limits::WATCHED_BYTES_MAX {
            return Err(SyntaxError::WatchedTooMuch);
        }
        self.watched_placement =
            common_placement(keys.iter(), self.watched_placement, placement_of)?;
        self.watched_names.extend(keys.iter().cloned());
        Ok(self.watched.clone())
    }

    /// Makes the next EXEC fail. As in Redis, a WATCH inside MULTI has no effect on the transaction.
    pub(crate) fn note_watch_refused(&mut self) {
        self.is_watch_refused |= !self.is_open();
    }

    /// UNWATCH. It also covers WATCH requests without a reply yet: they add to a set that nobody
    /// reads.
    pub(crate) fn unwatch(&mut self) {
        self.watched = WatchedKeys::default();
        self.watched_names.clear();
        self.is_watch_refused = false;
        self.watched_placement = None;
    }

    /// EXEC: takes the requests and the watched keys. The transaction ends even if it was aborted and
    /// this returns an error.
    pub(crate) fn take(&mut self) -> Result<(Vec<QueuedRequest>, Watched), SyntaxError> {
        let requests = self.requests.take().ok_or(SyntaxError::ExecWithoutMulti)?;
        let queue = std::mem::take(self);
        if queue.is_aborted {
            return Err(SyntaxError::ExecAbort);
        }
        let watched = queue.watched.take();
        // A client that has ignored the error would overwrite the changes that it wanted to notice.
        if queue.is_watch_refused || watched.len() < queue.watched_names.len() {
            return Err(SyntaxError::WatchFailed);
        }
        Ok((requests, watched))
    }
}

/// How the steps of a transaction reach the shards.
#[derive(Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a plan is taken apart at once")]
pub(crate) enum ExecPlan {
    /// There are no steps and no watched keys.
    Empty,
    /// The steps are proposed as one command to one shard.
    Atomic(Transaction),
    /// The only step concerns several shards, so it is sent as an ordinary request.
    Single(Step),
}

impl ExecPlan {
    pub(crate) fn commands_mut(&mut self) -> impl Iterator<Item = &mut Command> {
        let steps = match self {
            Self::Empty => &mut [],
            Self::Atomic(transaction) => &mut transaction.steps[..],
            Self::Single(step) => std::slice::from_mut(step),
        };
        steps.iter_mut().filter_map(|step| match step {
            Step::Command(command) => Some(command),
            Step::Query(_) => None,
        })
    }
}

/// Chooses the plan for these steps. A step without keys, such as DBSIZE, concerns every shard; if
/// there is only one, it may be part of a transaction.
pub(crate) fn plan(
    watched: Watched,
    mut steps: Vec<Step>,
    placement_of: impl Fn(&[u8]) -> Placement,
    has_one_shard: bool,
) -> Result<ExecPlan, SyntaxError> {
    let is_single = steps.len() == 1 && watched.is_empty();
    let keys = watched.iter().map(|(key, _)| key).chain(steps.iter().flat_map(Step::keys));
    let placement = common_placement(keys, None, placement_of);
    let has_keyless = steps.iter().any(Step::concerns_all_keys);
    if is_single && (has_keyless || placement.is_err()) {
        return Ok(steps.pop().map_or(ExecPlan::Empty, ExecPlan::Single));
    }
    match placement? {
        _ if has_keyless && !has_one_shard => Err(SyntaxError::NotAlone),
        None if steps.is_empty() => Ok(ExecPlan::Empty),
        _ => Ok(ExecPlan::Atomic(Transaction { watched, steps })),
    }
}

/// The reply to one request of a transaction.
#[derive(Debug)]
pub(crate) enum ReplyPart {
    /// The next reply of the shard.
    Step(ReplyForm),
    /// A request that the connection has yet to run.
    Local(&'static Spec, Vec<Bytes>),
    Written(BytesMut),
}

/// How to write the reply to EXEC.
#[derive(Debug)]
pub(crate) struct ExecReply {
    /// One part for each request of the transaction.
    pub(crate) parts: Vec<ReplyPart>,
    /// The plan was [`ExecPlan::Single`], so the shards' reply has no transaction around it.
    pub(crate) is_single: bool,
}

impl ExecReply {
    pub(crate) fn has_local(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, ReplyPart::Local(..)))
    }

    /// The replies to the steps; `None` if a watched key changed, or the shard refused the transaction.
    fn steps<'a>(&self, reply: &'a Reply<Entry>) -> Option<&'a [Reply<Entry>]> {
        match reply {
            Reply::Transaction(steps) => Some(steps),
            Reply::Refused(refusal) if refusal.is_limit() => None,
            reply => self.is_single.then(|| std::slice::from_ref(reply)),
        }
    }

    /// The requests that the connection runs itself after the shard's reply to a transaction, each with its position. The
    /// list ends at the first step that was interrupted or has no reply.
    pub(crate) fn local_requests(
        &self,
        reply: &Reply<Entry>,
    ) -> Vec<(usize, &'static Spec, &[Bytes])> {
        let mut requests = Vec::new();
        let Some(mut steps) = self.steps(reply).map(<[_]>::iter) else { return requests };
        for (at, part) in self.parts.iter().enumerate() {
            match part {
                ReplyPart::Step(_) => match steps.next() {
                    None | Some(Reply::Refused(Refusal::Interrupted(_))) => break,
                    Some(_) => {}
                },
                ReplyPart::Local(spec, args) => requests.push((at, *spec, &args[..])),
                ReplyPart::Written(_) => {}
            }
        }
        requests
    }

    /// Writes the reply to EXEC. Returns its text if it is an error.
    pub(crate) fn write(
        &self,
        out: &mut Writer<'_>,
        reply: &Reply<Entry>,
    ) -> Option<Cow<'static, str>> {
        // Like DISKFULL, FULL and OOM stay the code of the error: clients retry by them.
        if let Reply::Refused(refusal) = reply
            && (refusal.is_limit() || refusal.is_failed_condition())
            && !matches!(
                refusal,
                Refusal::BacklogFull { .. }
                    | Refusal::OutOfMemory(_)
                    | Refusal::TooManyIds(_)
                    | Refusal::ReplyNeedsMemory(_)
            )
        {
            let text = aborted_because(&refusal_text(refusal));
            out.error(&text);
            return Some(text.into());
        }
        let Some(steps) = self.steps(reply) else {
            return reply::write(out, reply, ReplyForm::NullArray);
        };
        let mut unwritten = steps.iter();
        out.array(self.parts.len());
        for part in &self.parts {
            let (step, form) = match part {
                ReplyPart::Written(written) => {
                    out.written(written);
                    continue;
                }
                ReplyPart::Step(form) => (unwritten.next(), *form),
                // It has not run because of an interruption, and gets that error, too.
                ReplyPart::Local(..) => (steps.last(), ReplyForm::NullString),
            };
            reply::write(out, step.unwrap_or(&Reply::Nil), form);
        }
        None
    }
}

/// The reply for a queued request that turned out to be wrong.
pub(crate) fn written_error(error: &SyntaxError, protocol: Protocol) -> BytesMut {
    let mut written = BytesMut::new();
    Writer::new(&mut written, protocol).error(&error.to_string());
    written
}

/// The error of an EXEC whose transaction was refused with the error `cause`.
pub(crate) fn aborted_because(cause: &str) -> String {
    format!("EXECABORT Transaction discarded because of: {cause}")
}
