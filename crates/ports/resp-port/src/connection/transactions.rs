//! MULTI, EXEC, DISCARD, WATCH and UNWATCH on a connection, and the requests that wait for EXEC.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use dialect::commands::publish;
use dialect::protocol::error::SyntaxError;
use dialect::protocol::reply::ReplyForm;
use dialect::spec::Spec;
use port_common::access::audit;
use resp::Writer;
use streams::command::{Command, DeliveryCommand, Step};
use streams::reply::{Entry, Reply};

use super::requests::ShardRequest;
use super::route::{check_command, check_query, route};
use super::socket::Socket;
use super::{Connection, publishing};
use crate::dispatch::PendingAnswer;
use crate::session::HandlerContext;
use crate::session::placement::placement_of;
use crate::session::transaction::{
    ExecPlan, ExecReply, QueuedRequest, ReplyPart, plan, written_error,
};
use crate::shared::inbox::CloseReason;
use crate::shared::port::RequestResult;
use crate::shared::scripts::SentBy;
use crate::table::{Control, Handler, Row, find};

/// How a request takes part in a transaction.
pub(super) enum TransactionRole {
    Control(Control),
    /// It waits for EXEC.
    Queued,
}

impl<S: Socket> Connection<S> {
    /// The role of a request; `None` if it is executed as usual. QUIT and RESET never wait for
    /// EXEC.
    pub(super) fn transaction_role(&self, row: &Row) -> Option<TransactionRole> {
        let is_open = self.session.transaction.is_open();
        match row.handler {
            Handler::Transaction(Control::Unwatch) if is_open => Some(TransactionRole::Queued),
            Handler::Transaction(control) => Some(TransactionRole::Control(control)),
            _ if is_open && !matches!(row.spec.name, "QUIT" | "RESET") => {
                Some(TransactionRole::Queued)
            }
            _ => None,
        }
    }

    pub(super) fn transact(&mut self, row: &'static Row, role: TransactionRole) {
        let transaction = &mut self.session.transaction;
        match role {
            TransactionRole::Queued => self.enqueue(row),
            TransactionRole::Control(Control::Exec) => self.exec(&row.spec),
            TransactionRole::Control(Control::Watch) => self.watch(row),
            TransactionRole::Control(Control::Multi) => {
                let opened = transaction.open();
                self.reply_word(&row.spec, opened.map(|()| "OK"));
            }
            TransactionRole::Control(Control::Discard) => {
                let discarded = transaction.discard();
                self.reply_word(&row.spec, discarded.map(|()| "OK"));
            }
            TransactionRole::Control(Control::Unwatch) => {
                transaction.unwatch();
                self.reply_word(&row.spec, Ok("OK"));
            }
        }
        self.show_transaction();
    }

    /// Keeps a client that ignores the refusal of a request from executing its transaction without it.
    pub(super) fn abort_transaction(&mut self, refused: &Row) {
        let transaction = &mut self.session.transaction;
        transaction.abort();
        match refused.handler {
            Handler::Transaction(Control::Watch) => transaction.note_watch_refused(),
            // For the client, the transaction is over. Its next requests must not be queued.
            Handler::Transaction(Control::Exec) => *transaction = Default::default(),
            _ => {}
        }
        self.show_transaction();
    }

    /// Updates what CLIENT LIST shows of the transaction.
    fn show_transaction(&self) {
        let (queued_count, watched_count) = self.session.transaction.counts();
        self.session.client.update_info(|info| {
            info.queued_count = queued_count;
            info.watched_count = watched_count;
        });
    }

    fn enqueue(&mut self, row: &'static Row) {
        // In the log entry, each argument follows its length.
        let args_bytes: usize = self.args.iter().map(|arg| arg.len() + size_of::<u32>()).sum();
        self.args = detach(&self.args);
        let queued = route(&self.port, &self.session, row, &self.args).and_then(|_| {
            let request = self.queued_request(row)?;
            let bytes = match request.command() {
                // A short hash may stand for a long program.
                Some(Command::Script(script)) => args_bytes + script.program.len(),
                _ => args_bytes,
            };
            self.session.transaction.push(
                (&row.spec, self.args.clone()),
                request,
                bytes,
                self.port.transaction_bytes_max(),
            )
        });
        if queued.is_err() {
            self.session.transaction.abort();
        }
        self.reply_word(&row.spec, queued.map(|()| "QUEUED"));
    }

    /// Prepares a request for EXEC. The error of a malformed one becomes its part of EXEC's reply.
    /// Fails if it exceeds a limit.
    fn queued_request(&self, row: &'static Row) -> Result<QueuedRequest, SyntaxError> {
        let args = &self.args;
        let protocol = self.session.protocol;
        let read = |query| QueuedRequest::Step(Box::new(Step::Query(query)), ReplyForm::NullArray);
        let local = || QueuedRequest::Local(&row.spec, args.clone());
        let write = |command| {
            let form = ReplyForm::of(&command);
            QueuedRequest::Step(Box::new(Step::Command(command)), form)
        };
        if row.spec.container == Some("SCRIPT") && row.spec.name == "LOAD" {
            // An EVALSHA behind it needs the script when it is queued. EXEC reports any error.
            drop(self.port.scripts.load(&args[2], SentBy::Load));
        }
        let request = match &row.handler {
            Handler::Local(_) if row.spec.publishes() => {
                publish::message_of(args, self.port.options.entry_bytes_max).map(|_| local())
            }
            Handler::Local(_) | Handler::Configure(_) => Ok(local()),
            Handler::Read(parse) => {
                parse(args).and_then(|it| check_query(it, &self.port)).map(read)
            }
            Handler::ReadStreams(parse) => parse(args).map(|(query, _)| read(query)),
            Handler::ReadGroup(parse) => {
                parse(args).map(|(it, _)| write(Command::Delivery(DeliveryCommand::Read(it))))
            }
            Handler::Write(parse) => {
                parse(args).and_then(|command| check_command(command, &self.port)).map(write)
            }
            Handler::Script(parse) => {
                parse(&self.port, args).and_then(|it| check_command(it, &self.port)).map(write)
            }
            Handler::Transaction(_) => {
                let mut written = BytesMut::new();
                Writer::new(&mut written, protocol).simple("OK");
                Ok(QueuedRequest::Replied(written))
            }
            Handler::WaitReplicas(_)
            | Handler::Users(_)
            | Handler::Defaults(_)
            | Handler::ReadSelection(_)
            | Handler::WriteSelection(_)
            | Handler::ReadSlot(_) => Err(SyntaxError::NotInMulti),
            Handler::Container(_) => Err(SyntaxError::Syntax),
        };
        match request {
            Err(error) if !error.is_limit() => {
                self.port.note_if_unsupported(&self.session.client, &error);
                Ok(QueuedRequest::Replied(written_error(&error, protocol)))
            }
            request => request,
        }
    }

    fn watch(&mut self, row: &'static Row) {
        let route = route(&self.port, &self.session, row, &self.args);
        let keys = detach(&self.args[1..]);
        let port = &self.port;
        let transaction = &mut self.session.transaction;
        match route.and_then(|_| transaction.watch(&keys, |key| placement_of(port, key))) {
            Ok(watched) => {
                let answer = PendingAnswer::watch(&self.port.shards, keys, watched);
                self.send(&row.spec, ShardRequest::write(answer, ReplyForm::NullString, false));
            }
            // The client follows the redirection, and uses this connection for other transactions.
            Err(error @ SyntaxError::Moved { .. }) => self.reject(&row.spec, &error),
            Err(error) => {
                transaction.note_watch_refused();
                self.reject(&row.spec, &error);
            }
        }
    }

    fn exec(&mut self, spec: &'static Spec) {
        self.check_queued();
        let sent = self.session.transaction.sent().iter();
        // Requests that the connection answers itself are logged when they run.
        let audited: Vec<_> = sent
            .filter(|(it, _)| it.flags.audited && it.name.starts_with("FLUSH"))
            .cloned()
            .collect();
        let taken = self.session.transaction.take().and_then(|(mut requests, watched)| {
            publishing::keep_order(&self.port, &mut requests)?;
            let (steps, parts) = split(requests);
            let has_one_shard = self.port.shards.shards().len() == 1;
            let placement_of = |key: &[u8]| placement_of(&self.port, key);
            Ok((plan(watched, steps, placement_of, has_one_shard)?, parts))
        });
        let (mut plan, mut parts) = match taken {
            Ok(taken) => taken,
            Err(error) => return self.reject(spec, &error),
        };
        plan.commands_mut().for_each(|command| self.grant_rights(command));
        if !self.run_descriptions(&mut parts) {
            return self.session.client.inbox.close(CloseReason::Overflow);
        }
        for (spec, args) in &audited {
            self.session.client.audit(spec, args, audit::STARTED);
        }
        let shards = &self.port.shards;
        let is_single = matches!(plan, ExecPlan::Single(_));
        let request = match plan {
            ExecPlan::Empty => return self.reply_exec(spec, ExecReply { parts, is_single }),
            ExecPlan::Atomic(transaction) => self.write(Command::Transaction(transaction)),
            ExecPlan::Single(Step::Query(query)) => {
                ShardRequest::read(PendingAnswer::read(shards, query), ReplyForm::NullArray)
            }
            ExecPlan::Single(Step::Command(Command::Delivery(DeliveryCommand::Read(read)))) => {
                ShardRequest::write(
                    PendingAnswer::read_group(shards, read),
                    ReplyForm::NullArray,
                    true,
                )
            }
            ExecPlan::Single(Step::Command(command)) => self.write(command),
        };
        self.send(spec, ShardRequest { exec: Some(ExecReply { parts, is_single }), ..request });
    }

    /// Runs a transaction's local requests before the commit, up to the first that is not COMMAND, ECHO, INFO
    /// or PING. These commands have no side effects, but may have large replies. Returns whether the replies
    /// fit the limit on unsent output: after the commit it would be too late to refuse.
    fn run_descriptions(&mut self, parts: &mut [ReplyPart]) -> bool {
        let mut replies_bytes = 0;
        for part in parts {
            let ReplyPart::Local(spec, args) = part else { continue };
            if !matches!(spec.container.unwrap_or(spec.name), "COMMAND" | "ECHO" | "INFO" | "PING")
            {
                break;
            }
            let written = self.run_queued_local(spec, args);
            replies_bytes += written.len();
            if replies_bytes > self.port.output_bytes_max(true) {
                return false;
            }
            *part = ReplyPart::Written(written);
        }
        true
    }

    /// If the oldest pending request is an answered EXEC with local requests, runs them and writes the reply to
    /// EXEC. Returns whether there was such an EXEC.
    pub(super) fn finish_exec(&mut self) -> bool {
        let Some(mut request) = self.replies.take_committed_exec() else { return false };
        if let (Some(exec), Some(Ok(reply))) = (&mut request.exec, &request.outcome) {
            self.run_local_requests(exec, reply);
        }
        self.replies.write_answered(*request, &mut self.output, &self.port, &self.session.client);
        true
    }

    /// Runs a committed transaction's local requests. Closes the
    /// connection if the replies exceed the limit on unsent output.
    fn run_local_requests(&mut self, exec: &mut ExecReply, reply: &Reply<Entry>) {
        let mut replies = Vec::new();
        let mut replies_bytes = 0;
        for (at, spec, args) in exec.local_requests(reply) {
            let written = self.run_queued_local(spec, args);
            replies_bytes += written.len();
            if replies_bytes > self.port.output_bytes_max(true) {
                return self.session.client.inbox.close(CloseReason::Overflow);
            }
            replies.push((at, written));
        }
        for (at, written) in replies {
            exec.parts[at] = ReplyPart::Written(written);
        }
    }

    fn run_queued_local(&mut self, spec: &'static Spec, args: &[Bytes]) -> BytesMut {
        let mut written = BytesMut::new();
        let out = Writer::new(&mut written, self.session.protocol);
        let mut context = HandlerContext { port: &self.port, session: &mut self.session, out };
        let done = match find(args).map(|row| &row.handler) {
            Ok(Handler::Local(run)) => run(&mut context, args),
            // Settings of the whole cluster belong to no shard, so they can't be part of a
            // transaction.
            Ok(Handler::Configure(parse)) => parse(context.port, args).and_then(|change| {
                if change.is_shared() {
                    return Err(SyntaxError::NotInMulti);
                }
                change.apply(context.port);
                context.out.simple("OK");
                Ok(())
            }),
            _ => return written,
        };
        let error = context.write_error(done);
        self.record(spec, args, Duration::ZERO, RequestResult::of(error.as_deref()));
        written
    }

    /// Replies to an EXEC that no shard takes part in.
    fn reply_exec(&mut self, spec: &'static Spec, mut exec: ExecReply) {
        let no_steps = Reply::Transaction(Vec::new());
        self.run_local_requests(&mut exec, &no_steps);
        self.record(spec, &self.args, Duration::ZERO, RequestResult::OK);
        if self.session.take_wants_reply() {
            let protocol = self.session.protocol;
            let mut out = Writer::new(self.replies.tail(&mut self.output), protocol);
            exec.write(&mut out, &no_steps);
        }
    }
}

/// Separates the steps for the shard from the parts of EXEC's reply.
fn split(requests: Vec<QueuedRequest>) -> (Vec<Step>, Vec<ReplyPart>) {
    let mut steps = Vec::new();
    let part = |request| match request {
        QueuedRequest::Step(step, form) => {
            steps.push(*step);
            ReplyPart::Step(form)
        }
        QueuedRequest::Replied(written) => ReplyPart::Written(written),
        QueuedRequest::Local(spec, args) => ReplyPart::Local(spec, args),
    };
    let parts = requests.into_iter().map(part).collect();
    (steps, parts)
}

/// Copies arguments that are kept for long: they are slices of the connection's whole input buffer,
/// and would keep that in memory.
fn detach(args: &[Bytes]) -> Vec<Bytes> {
    let mut all = BytesMut::with_capacity(args.iter().map(Bytes::len).sum());
    args.iter().for_each(|arg| all.extend_from_slice(arg));
    let mut all = all.freeze();
    args.iter().map(|arg| all.split_to(arg.len())).collect()
}
