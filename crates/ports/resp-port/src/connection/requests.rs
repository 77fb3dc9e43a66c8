//! Requests of a connection: from bytes in the input buffer to a request to the shards, or to a
//! reply that the connection writes itself.

use std::io;
use std::mem::MaybeUninit;
use std::time::Duration;

use bytes::Bytes;
use dialect::commands::xgroup_selections::SelectionRequest;
use dialect::commands::xread::Block;
use dialect::protocol::arguments::is_word;
use dialect::protocol::error::SyntaxError;
use dialect::protocol::reply::ReplyForm;
use dialect::spec::Spec;
use futures::FutureExt;
use port_common::access::audit;
use port_common::access::caller::Caller;
use port_common::shards::PortShards;
use resp::{Parsed, Writer};
use streams::command::{Command, ReadFrom};
use streams::query::Query;
use tokio::io::{AsyncReadExt, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::admission::Admission;
use super::input::InputMemory;
use super::order::{OrderClass, Target};
use super::pending_request::{PendingRequest, memory_of};
use super::route::{Route, check_command, check_query, route};
use super::socket::Socket;
use super::states::NextRequest;
use super::{Connection, publishing, roles};
use crate::dispatch::PendingAnswer;
use crate::dispatch::blocked::StreamRead;
use crate::dispatch::defaults::DefaultsRequest;
use crate::dispatch::selected;
use crate::limits;
use crate::session::transaction::ExecReply;
use crate::session::{HandlerContext, ReplyMode};
use crate::shared::pause::PauseMode;
use crate::shared::port::{AnsweredRequest, RequestResult};
use crate::shared::redact;
use crate::table::{Control, Handler, LocalHandler, Row, all, by_path, find, lookup};

/// A request that was sent to the shards, and how to write its reply.
pub(super) struct ShardRequest {
    pub(super) answer: PendingAnswer,
    pub(super) class: OrderClass,
    /// The shards whose logs get the command. `None` for reads, and for writes that no read should join: a group
    /// read, for example, may need no log entry.
    pub(super) logged_at: Option<Target>,
    /// The shards in which a write prepares later appends: see [`super::order`]. `None` for other requests.
    pub(super) prepares: Option<Target>,
    pub(super) permit: Option<OwnedSemaphorePermit>,
    pub(super) form: ReplyForm,
    pub(super) counts_as_change: bool,
    pub(super) exec: Option<ExecReply>,
}

impl ShardRequest {
    pub(super) fn read(answer: PendingAnswer, form: ReplyForm) -> Self {
        Self {
            answer,
            class: OrderClass::Read,
            logged_at: None,
            prepares: None,
            permit: None,
            form,
            counts_as_change: false,
            exec: None,
        }
    }

    pub(super) fn write(answer: PendingAnswer, form: ReplyForm, counts_as_change: bool) -> Self {
        Self {
            class: OrderClass::Write,
            prepares: Some(Target::Several),
            counts_as_change,
            ..Self::read(answer, form)
        }
    }

    fn of_defaults(request: DefaultsRequest, shards: &PortShards) -> Self {
        match request {
            DefaultsRequest::List => Self::read(request.send(shards), ReplyForm::NullArray),
            DefaultsRequest::Change(_) => {
                Self::write(request.send(shards), ReplyForm::NullString, false)
            }
        }
    }
}

impl<S: Socket> Connection<S> {
    /// Reads what the socket has, without waiting.
    pub(super) fn receive(&mut self) -> io::Result<()> {
        match self.read_socket()? {
            None => {}
            Some(0) => self.phase.close(),
            Some(bytes) => {
                self.port.counters.input_bytes.add(bytes);
                self.input_memory.note_received();
                self.flow.pipelined_bytes = self.flow.pipelined_bytes.saturating_add(bytes);
                self.session.client.set_active(self.port.now_ms());
            }
        }
        Ok(())
    }

    /// Appends to the input. Returns the number of bytes, or `None` if the socket has nothing.
    ///
    /// `try_read_buf` would cost another system call for each request: it leaves a socket marked as
    /// readable after a read that emptied it.
    fn read_socket(&mut self) -> io::Result<Option<usize>> {
        if self.input.is_empty() {
            // A pending request keeps its buffer alive, so the buffer is no larger than what came.
            let mut room = [MaybeUninit::uninit(); limits::READ_BYTES];
            let mut arrived = ReadBuf::uninit(&mut room);
            let bytes = self.stream.read_buf(&mut arrived).now_or_never().transpose()?;
            self.input.extend_from_slice(arrived.filled());
            return Ok(bytes);
        }
        let missing = self.parser.bytes_missing(&self.input);
        // The buffer at most doubles: a length that was only announced takes no memory.
        let most = self.input.len().clamp(limits::READ_BYTES, limits::READ_BYTES_MAX);
        self.input.reserve(missing.clamp(limits::READ_BYTES, most));
        self.stream.read_buf(&mut self.input).now_or_never().transpose()
    }

    /// Starts every complete request in the input buffer that the limits and the order allow.
    pub(super) fn start_requests(&mut self) {
        let mut started = 0;
        self.next.unpause();
        // Requests behind an exclusive one aren't parsed yet: see [`PendingAnswer::is_exclusive`].
        while !self.session.is_quitting && self.has_room() && !self.replies.has_exclusive() {
            let Some(row) = self.next.take().or_else(|| self.next_request()) else { break };
            if self.join(row) {
                started += 1;
                continue;
            }
            self.end_joining();
            let Some(admission) =
                self.admission(row).filter(|_| self.question_for_peers(row).is_none())
            else {
                self.next = NextRequest::Waiting(row);
                break;
            };
            self.follow_users();
            if let Some(until) = self.users.hold_request().or_else(|| self.paused_until(row)) {
                self.next = NextRequest::Paused { row, until };
                break;
            }

            self.session.client.update_info(|info| info.last_command = Some(&row.spec));
            let uncached = self.session.refuse_if_cached(&row.spec, &self.args);
            let in_database =
                self.session.refuse_if_other_database(&self.port, &row.spec, &self.args);
            match self.authorize(&row.spec).and(uncached).and(in_database) {
                Ok(()) => {
                    started += 1;
                    self.start(row, admission);
                }
                Err(error) => {
                    self.record_rejected(&row.spec);
                    self.abort_transaction(row);
                    self.refuse(&error);
                }
            }
            self.args.clear();
            if !self.session.killed.is_empty() {
                break;
            }
        }
        self.end_joining();
        self.port.counters.commands.add(started);
        if started > 0 && !self.session.transaction.is_open() {
            // The next large request waits for its own memory.
            self.input_memory = InputMemory::Unneeded;
        }
        self.reserve_input();
        self.release_large_args();
        self.note_limits();
    }

    /// An idle connection must not keep the room that a request with very many arguments took.
    fn release_large_args(&mut self) {
        if self.args.is_empty() && self.args.capacity() > limits::IN_FLIGHT_COUNT_MAX {
            self.args = Vec::new();
        }
    }

    /// Updates the connection's state after starting requests: whether a limit holds it back, whether it is
    /// closing, and since when it has been unauthenticated.
    fn note_limits(&mut self) {
        self.has_buffered_requests = !self.session.is_quitting && !self.has_room();
        // A client that reads no replies waits for itself, and must not slow the others.
        self.share.set_held_back(self.has_its_share() && self.flow.stalled_since.is_none());
        if self.session.is_quitting {
            self.phase.close();
        }
        // RESET also ends the authentication.
        self.unauthenticated_since = if self.session.is_authenticated() {
            None
        } else {
            self.unauthenticated_since.or_else(|| Some(Instant::now()))
        };
    }

    /// Until when CLIENT PAUSE delays the request in `args`; `None` if it may start now.
    fn paused_until(&self, row: &Row) -> Option<Instant> {
        let (end, mode) = self
            .port
            .pause
            .current()
            .filter(|_| self.session.is_authenticated() || row.spec.flags.no_auth)?;
        let is_paused = match (mode, &row.handler) {
            (PauseMode::All, _) => row.spec.name != "UNPAUSE",
            (PauseMode::Writes, Handler::Transaction(Control::Exec)) => {
                self.session.transaction.writes()
            }
            (PauseMode::Writes, _) => row.writes(),
        };
        is_paused.then_some(end)
    }

    /// Parses input up to the next acceptable request, and leaves its arguments in `args`. Requests that are
    /// skipped, such as unknown or oversized ones, get an error reply.
    fn next_request(&mut self) -> Option<&'static Row> {
        self.session.subscribers_at_peers = None;
        self.asking_peers = None;
        loop {
            if self.session.is_quitting || !self.has_room() {
                return None;
            }
            let limits = self.port.request_limits(self.session.is_authenticated());
            match self.parser.next(&mut self.input, &limits, &mut self.args) {
                Ok(Parsed::Incomplete) => return None,
                Ok(Parsed::Request) => {}
                Ok(Parsed::TooLarge) => {
                    self.refuse_large(&limits);
                    continue;
                }
                Err(error) => {
                    tracing::debug!(client = %self.session.client.address, %error, "bad request");
                    self.reply_error(&format!("ERR {error}"));
                    self.session.is_quitting = true;
                    return None;
                }
            }
            match find(&self.args) {
                Ok(row) if self.session.is_in_subscribed_state() && !row.is_for_subscribers() => {
                    self.record_rejected(&row.spec);
                    self.reply_error(&SyntaxError::Listening(row.spec.path()).to_string());
                }
                Ok(row) => return Some(row),
                Err(SyntaxError::UnknownCommand { .. }) if is_http(&self.args) => {
                    if self.port.counters.http.add_and_should_log() {
                        let client = self.session.client.address;
                        tracing::warn!(%client, "HTTP on the RESP port");
                    }
                    self.session.is_quitting = true;
                    return None;
                }
                Err(error) => {
                    if let SyntaxError::Arity(path) = &error
                        && let Some(row) = by_path(path.as_bytes())
                    {
                        self.record_rejected(&row.spec);
                    }
                    self.session.transaction.abort();
                    self.refuse(&error);
                }
            }
        }
    }

    /// Replies to a request above the size limits. The parser kept only its name.
    fn refuse_large(&mut self, limits: &resp::Limits) {
        let spec = self.args.first().and_then(|name| lookup(all(), name)).map(|row| &row.spec);
        spec.into_iter().for_each(|spec| self.record_rejected(spec));
        let error = match spec.map(|spec| spec.name) {
            Some("XADD") => {
                SyntaxError::EntryTooBig { bytes_max: self.port.options.entry_bytes_max }
            }
            _ => SyntaxError::RequestTooBig {
                arg_bytes_max: limits.bulk_bytes_max,
                request_bytes_max: limits.request_bytes_max,
                args_max: limits.args_max,
            },
        };
        self.session.transaction.abort();
        self.refuse(&error);
    }

    /// Replies with an error to a request that has not started.
    fn refuse(&mut self, error: &SyntaxError) {
        self.port.note_if_unsupported(&self.session.client, error);
        self.reply_error(&error.to_string());
    }

    /// Starts the request in `args`.
    fn start(&mut self, row: &'static Row, admission: Admission) {
        self.port.show_to_monitors(&row.spec, &self.session.client, &self.args);
        if let Some(role) = self.transaction_role(row) {
            return self.transact(row, role);
        }
        let request = match (route(&self.port, &self.session, row, &self.args), admission) {
            (Err(error), _) => Err(error),
            (Ok(route), Admission::ExtraSmallRead(query, permit)) => {
                Ok(Some(ShardRequest { permit: Some(permit), ..self.read(query, route) }))
            }
            (Ok(_), Admission::LoggedRead(query)) => Ok(Some(self.logged_read(query))),
            (Ok(_), Admission::HeldMessage) => self.held_message().map(Some),
            (Ok(_), Admission::Usual) if let Handler::Local(run) = row.handler => {
                return self.run_local(&row.spec, run);
            }
            (Ok(route), Admission::Usual) => match self.first_to_join(row) {
                Some(request) => return self.begin_joining(row, request),
                None => self.shard_request(row, route),
            },
        };
        match request {
            Ok(Some(request)) => self.send(&row.spec, request),
            Ok(None) => self.reply_word(&row.spec, Ok("OK")),
            Err(error) => self.reject(&row.spec, &error),
        }
    }

    /// Sends the request in `args` to the shards. Returns `None` for a CONFIG SET that concerns
    /// only this node: it has taken effect already.
    fn shard_request(&self, row: &Row, route: Route) -> Result<Option<ShardRequest>, SyntaxError> {
        let shards = &self.port.shards;
        let args = &self.args;
        Ok(Some(match &row.handler {
            Handler::Read(parse) => self.read(check_query(parse(args)?, &self.port)?, route),
            Handler::Write(parse) => self.propose(parse(args)?)?,
            Handler::Script(parse) => self.propose_script(row, parse(&self.port, args)?)?,
            Handler::ReadStreams(parse) => match parse(args)? {
                (query, None) => self.read(query, Route::Leaders),
                (query @ (Query::Jobs { .. } | Query::Job { .. }), Some(block)) => {
                    let answer = PendingAnswer::job_end(shards, query, deadline_of(block));
                    ShardRequest::read(answer, ReplyForm::NullArray)
                }
                (query, Some(block)) => {
                    let read = StreamRead::Plain(query);
                    let answer = PendingAnswer::block(shards, read, deadline_of(block));
                    ShardRequest::read(answer, ReplyForm::NullArray)
                }
            },
            Handler::ReadGroup(parse) => {
                let (read, block) = parse(args)?;
                let reads_new = read.streams.iter().any(|(_, from)| *from == ReadFrom::New);
                let prepares = Some(self.future_target_of(read.streams.iter().map(|(key, _)| key)));
                let answer = match block {
                    None => PendingAnswer::read_group(shards, read),
                    Some(block) => {
                        PendingAnswer::block(shards, StreamRead::InGroup(read), deadline_of(block))
                    }
                };
                ShardRequest {
                    prepares,
                    ..ShardRequest::write(answer, ReplyForm::NullArray, reads_new)
                }
            }
            Handler::WaitReplicas(parse) => {
                let wanted = parse(args)?;
                let written = &self.session.written_shards;
                let deadline = deadline_of(wanted.block);
                let answer =
                    PendingAnswer::wait_replicas(shards, written, wanted.replicas, deadline);
                ShardRequest::read(answer, wanted.form)
            }
            Handler::ReadSlot(parse) => {
                let answer = PendingAnswer::read_slot(shards, parse(args)?);
                ShardRequest::read(answer, ReplyForm::NullArray)
            }
            Handler::Configure(parse) => match parse(&self.port, args)?.apply(&self.port) {
                None => return Ok(None),
                Some(shared) => {
                    let answer = PendingAnswer::configure(shards, shared);
                    ShardRequest::write(answer, ReplyForm::NullString, false)
                }
            },
            Handler::Users(parse) => ShardRequest::write(
                PendingAnswer::in_background(parse(&self.port, args)?),
                ReplyForm::NullString,
                false,
            ),
            Handler::ReadSelection(parse) => {
                ShardRequest::read(self.select(parse(args)?), ReplyForm::NullString)
            }
            Handler::WriteSelection(parse) => {
                ShardRequest::write(self.select(parse(args)?), ReplyForm::NullString, false)
            }
            Handler::Defaults(parse) => ShardRequest::of_defaults(parse(args)?, shards),
            Handler::Local(_) | Handler::Transaction(_) | Handler::Container(_) => {
                return Err(SyntaxError::Syntax);
            }
        }))
    }

    fn select(&self, request: SelectionRequest) -> PendingAnswer {
        let login = self.session.login().expect("the request was authorized").clone();
        let from = self.session.client.address.to_string();
        let caller = Caller::of_connection(&self.port.options.access, login, from);
        selected::send(&self.port.shards, caller, request)
    }

    fn read(&self, query: Query, route: Route) -> ShardRequest {
        let shards = &self.port.shards;
        let answer = match route {
            Route::Leaders => PendingAnswer::read(shards, query),
            Route::LocalReplica(shard) => PendingAnswer::One(shards.read_here(shard, query)),
        };
        ShardRequest::read(answer, ReplyForm::NullArray)
    }

    fn logged_read(&self, query: Query) -> ShardRequest {
        let answer = PendingAnswer::logged_read(&self.port.shards, &self.pipeline, query);
        ShardRequest {
            class: OrderClass::LoggedRead,
            ..ShardRequest::read(answer, ReplyForm::NullArray)
        }
    }

    fn held_message(&self) -> Result<ShardRequest, SyntaxError> {
        let answer = publishing::hold(&self.port, &self.args)?;
        Ok(ShardRequest {
            class: OrderClass::HeldMessage,
            ..ShardRequest::read(answer, ReplyForm::NullString)
        })
    }

    fn propose(&self, command: Command) -> Result<ShardRequest, SyntaxError> {
        Ok(self.write(check_command(command, &self.port)?))
    }

    /// Proposes a command that has been checked.
    pub(super) fn write(&self, command: Command) -> ShardRequest {
        let form = ReplyForm::of(&command);
        let logged_at = Some(self.target_of(command.keys()));
        let prepares =
            roles::is_preparation(&command).then(|| self.future_target_of(command.keys()));
        let answer = PendingAnswer::write(&self.port.shards, &self.pipeline, command);
        ShardRequest { logged_at, prepares, ..ShardRequest::write(answer, form, true) }
    }

    fn propose_script(&self, row: &Row, mut command: Command) -> Result<ShardRequest, SyntaxError> {
        self.authorize_calls(&row.spec, &self.args, &command)?;
        self.grant_rights(&mut command);
        Ok(ShardRequest { counts_as_change: row.writes(), ..self.propose(command)? })
    }

    /// Queues a request that the shards have received until its answer arrives. Its arguments are
    /// in `args`.
    pub(super) fn send(&mut self, spec: &'static Spec, request: ShardRequest) {
        let ShardRequest {
            answer,
            class,
            logged_at,
            prepares,
            permit,
            form,
            counts_as_change,
            exec,
        } = request;
        self.session.client.audit(spec, &self.args, audit::STARTED);
        if logged_at.is_some() {
            self.replies.order.note_log_entry();
        }
        if class == OrderClass::Write {
            let target = logged_at.unwrap_or_else(|| self.target_of(spec.keys.of(&self.args)));
            self.replies.order.note_target(target);
            let shards = &self.port.shards;
            let keys = spec.keys.of(&self.args);
            match keys.len() {
                0 => self.session.add_written(shards.map().shards()),
                _ => self.session.add_written(keys.map(|key| shards.shard_of(key))),
            }
        }
        prepares.into_iter().for_each(|target| self.replies.order.add_preparation(target));
        self.replies.push(PendingRequest {
            spec,
            answer,
            class,
            is_preparation: prepares.is_some(),
            _permit: permit,
            form,
            has_local: exec.as_ref().is_some_and(ExecReply::has_local),
            exec,
            counts_as_change,
            is_silent: !self.session.take_wants_reply(),
            protocol: self.session.protocol,
            request_bytes: memory_of(&self.args),
            args: std::mem::take(&mut self.args),
            started_at: self.port.clock.monotonic(),
            outcome: None,
            limited_user: self
                .session
                .login()
                .map(|it| &it.user)
                .filter(|it| !it.may_do_everything())
                .cloned(),
        });
    }

    /// Runs a command that the connection answers itself.
    fn run_local(&mut self, spec: &'static Spec, run: LocalHandler) {
        let started_at = self.port.clock.monotonic();
        let protocol = self.session.protocol;
        let was_off = self.session.reply_mode == ReplyMode::Off;
        let wants_reply = self.session.take_wants_reply();
        let tail = self.replies.tail(&mut self.output);
        let before = tail.len();
        let out = Writer::new(tail, protocol);
        let mut context = HandlerContext { port: &self.port, session: &mut self.session, out };
        let done = run(&mut context, &self.args);
        let error = context.write_error(done);
        let took = self.port.clock.monotonic() - started_at;
        self.record(spec, &self.args, took, RequestResult::of(error.as_deref()));
        // CLIENT REPLY ON itself gets a reply.
        let turned_on = was_off && self.session.reply_mode == ReplyMode::On;
        if !wants_reply && !turned_on {
            self.replies.tail(&mut self.output).truncate(before);
        }
    }

    /// Replies with a word such as OK, or with an error.
    pub(super) fn reply_word(&mut self, spec: &'static Spec, reply: Result<&str, SyntaxError>) {
        match reply {
            Ok(word) => {
                self.record(spec, &self.args, Duration::ZERO, RequestResult::Done(word));
                if self.session.take_wants_reply() {
                    let protocol = self.session.protocol;
                    Writer::new(self.replies.tail(&mut self.output), protocol).simple(word);
                }
            }
            Err(error) => self.reject(spec, &error),
        }
    }

    /// Replies with an error to a request that no shard got.
    pub(super) fn reject(&mut self, spec: &'static Spec, error: &SyntaxError) {
        self.port.note_if_unsupported(&self.session.client, error);
        let text = self.port.error_text(error);
        let audited = if redact::may_have_password(error) { audit::INVALID } else { &text };
        self.record(spec, &self.args, Duration::ZERO, RequestResult::Failed(audited));
        self.reply_error(&text);
    }

    /// Counts an error, and replies with it if the client wants a reply.
    pub(super) fn reply_error(&mut self, text: &str) {
        self.end_joining();
        self.port.record_error_for(&self.session.client, text);
        self.session.is_quitting |= self.session.client.are_replies_withheld();
        if self.session.take_wants_reply() {
            let protocol = self.session.protocol;
            Writer::new(self.replies.tail(&mut self.output), protocol).error(text);
        }
    }

    /// Adds the request in `args` to the statistics.
    pub(super) fn record(
        &self,
        spec: &'static Spec,
        args: &[Bytes],
        took: Duration,
        result: RequestResult<'_>,
    ) {
        let client = &self.session.client;
        self.port.record(&AnsweredRequest { spec, took, result, args, client });
    }

    fn record_rejected(&self, spec: &'static Spec) {
        if let Some(counters) = self.port.statistics.of(spec) {
            counters.record_rejected();
        }
    }
}

/// Whether this is an HTTP request. As in Redis, such a connection is closed: a web page may have
/// made a browser send it.
fn is_http(args: &[Bytes]) -> bool {
    args.first().is_some_and(|name| is_word(name, "POST") || is_word(name, "HOST:"))
}

/// The deadline of a request that starts blocking now; `None` if it may block forever.
fn deadline_of(block: Block) -> Option<Instant> {
    Instant::now().checked_add(block.duration()?)
}
