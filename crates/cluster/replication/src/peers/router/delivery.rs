//! Passes each incoming message to what waits for it: a pending call, a session of appends, or the host.

use base::{ClusterId, NodeId};
use transport::{Envelope, Lane, Message};

use crate::peers::router::call::{CallError, Content, IncomingCall, Method, Responder};
use crate::peers::router::host::{AppendSession, IncomingAppend};
use crate::peers::router::report::Report;
use crate::peers::router::violation::Violation;
use crate::peers::wire;

use super::{Mailbox, Router, kind, notice};

impl Router {
    pub(super) fn deliver(&self, envelope: &Envelope, message: Message) -> Result<(), Violation> {
        let from = envelope.from;
        match message.kind {
            kind::CALL => self.deliver_call(envelope, message),
            kind::ANSWER => {
                let content = Content { head: message.head, body: message.body };
                self.deliver_answer(from, message.number, Ok(content));
                Ok(())
            }
            kind::REFUSAL => {
                let why = String::from_utf8_lossy(&message.head).into_owned();
                self.deliver_answer(from, message.number, Err(CallError::Refused(why)));
                Ok(())
            }
            kind::REPORT => {
                let report = Report::decode(&message.head).ok_or(Violation::MalformedReport)?;
                self.reports.send_modify(|all| drop(all.insert(from, report)));
                Ok(())
            }
            kind::BULLETIN => self.deliver_bulletin(from, &message.head),
            kind::BEAT => {
                self.deliver_beat(from, &message.head);
                Ok(())
            }
            kind::NOTICE | kind::SCRIPT_NOTICE | kind::SCRIPTS_ANSWERED | kind::NOTICE_BARRIER => {
                self.deliver_notice(envelope, message)
            }
            kind::APPENDED => self.deliver_appended(from, &message),
            kind::APPEND_LOST => {
                self.close_session(message.session);
                Ok(())
            }
            kind::APPEND | kind::APPEND_END if envelope.cluster == ClusterId(0) => {
                Err(Violation::LeaderWithoutCluster)
            }
            kind::APPEND => self.deliver_append(from, message),
            kind::APPEND_END => {
                if let Some(host) = self.host() {
                    host.append_ended(from, message.session);
                }
                Ok(())
            }
            unknown => Err(Violation::UnknownKind(unknown)),
        }
    }

    fn deliver_call(&self, envelope: &Envelope, message: Message) -> Result<(), Violation> {
        let method = Method::of(message.session).ok_or(Violation::UnknownMethod)?;
        let cluster = self.me().cluster;
        // The members check a new node before it belongs to their cluster.
        let is_check = method == Method::Probe && cluster == ClusterId(0);
        let is_ours = envelope.cluster == cluster || method == Method::Form || is_check;
        if !is_ours && cluster != ClusterId(0) {
            return Err(Violation::ForeignCall);
        }
        let Message { shard, number, head, body, .. } = message;
        let responder = Responder {
            link: self.link.clone(),
            to: envelope.from,
            shard,
            number,
            lane: method.lane(),
        };
        if !is_ours {
            // Leaders may call a node that lost its data while it joined. If each call closed the
            // connection, the node would never receive the reply that admits it again.
            responder.refuse("this node belongs to no cluster yet");
            return Ok(());
        }
        let Some(host) = self.host() else { return Ok(()) };
        let content = Content { head, body };
        host.call(IncomingCall { from: envelope.from, shard, method, content, responder });
        Ok(())
    }

    fn deliver_notice(&self, envelope: &Envelope, message: Message) -> Result<(), Violation> {
        match self.me().cluster {
            cluster if cluster == envelope.cluster => {}
            // A notice means nothing to a node without a cluster.
            ClusterId(0) => return Ok(()),
            _ => return Err(Violation::ForeignNotice),
        }
        let message = notice::decode(message)?;
        if let Some(host) = self.host() {
            host.deliver_to_bus(envelope.from, message);
        }
        Ok(())
    }

    fn deliver_answer(&self, from: NodeId, number: u64, answer: Result<Content, CallError>) {
        let pending = {
            let mut calls = self.calls.lock();
            let is_expected = calls.get(&number).is_some_and(|call| call.peer == from);
            if is_expected { calls.remove(&number) } else { None }
        };
        // The caller may have given up.
        if let Some(pending) = pending {
            drop(pending.answer.send(answer));
        }
    }

    fn deliver_appended(&self, from: NodeId, message: &Message) -> Result<(), Violation> {
        let appended = wire::decode_appended(&message.head)?;
        let mailboxes = self.mailboxes.lock();
        let theirs = |mailbox: &&Mailbox| (mailbox.peer, mailbox.shard) == (from, message.shard);
        if let Some(mailbox) = mailboxes.get(&message.session).filter(theirs) {
            drop(mailbox.answers.send(appended));
        }
        Ok(())
    }

    fn deliver_append(&self, from: NodeId, message: Message) -> Result<(), Violation> {
        let bytes = message.bytes();
        let append = wire::decode_append(&message.head, message.body)?;
        self.batching.note_append(message.shard, &append);
        let session = AppendSession { from, shard: message.shard, session: message.session };
        let arrived = IncomingAppend { append, bytes };
        let is_accepted = match self.host() {
            Some(host) => host.append(session, arrived),
            None => false,
        };
        if !is_accepted {
            let lost = Message {
                shard: message.shard,
                kind: kind::APPEND_LOST,
                session: message.session,
                ..Message::default()
            };
            drop(self.link.send(from, Lane::Urgent, lost));
        }
        Ok(())
    }
}
