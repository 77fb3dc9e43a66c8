//! The part of the client's node in publishing for pipelines and transactions. The replicas publish the messages of scripts.

use std::sync::Arc;

use bytes::Bytes;
use dialect::commands::publish;
use dialect::protocol::error::SyntaxError;
use dialect::protocol::reply::ReplyForm;
use port_common::shards::PortShards;
use streams::command::{Command, Step};
use streams::reply::Reply;

use super::order::OrderClass;
use super::pending_request::PendingRequest;
use crate::commands::{pubsub, script};
use crate::dispatch::PendingAnswer;
use crate::session::transaction::QueuedRequest;
use crate::shared::port::PortState;
use crate::shared::scripts::Runnable;

/// The answer to a PUBLISH that sends its message once all earlier requests are answered.
pub(super) fn hold(port: &Arc<PortState>, args: &[Bytes]) -> Result<PendingAnswer, SyntaxError> {
    let message = pubsub::message_to_send(port, args)?;
    let port = Arc::clone(port);
    Ok(PendingAnswer::InTurn(Box::new(move || Reply::Count(pubsub::send(&port, message.clone())))))
}

/// Converts a transaction's PUBLISH requests into scripts if they precede a script that publishes. Otherwise
/// the replicas would send that later script's messages first.
pub(super) fn keep_order(
    port: &PortState,
    requests: &mut [QueuedRequest],
) -> Result<(), SyntaxError> {
    let replicas_publish = |request: &QueuedRequest| matches!(request.command(), Some(Command::Script(it)) if it.channels.is_some());
    let last_script = requests.iter().rposition(replicas_publish).unwrap_or(0);
    for request in &mut requests[..last_script] {
        if let QueuedRequest::Local(spec, args) = request
            && spec.publishes()
        {
            let reached = pubsub::count_reached(port, &publish::message_of(args, usize::MAX)?);
            let program =
                ::script::Program::calling(spec.name, u32::try_from(reached).unwrap_or(u32::MAX));
            let command = script::command(port, Runnable::of_program(&program)?, &[], &args[1..])?;
            let form = ReplyForm::of(&command);
            *request = QueuedRequest::Step(Box::new(Step::Command(command)), form);
        }
    }
    Ok(())
}

impl PendingRequest {
    pub(super) fn may_publish(&self) -> bool {
        self.class == OrderClass::HeldMessage || self.exec.is_some()
    }

    /// Publishes the queued PUBLISH requests of a committed transaction whose client has disconnected.
    pub(super) fn publish_without_client(&self, shards: &PortShards) {
        let (Some(Ok(reply)), Some(exec), Some(bus)) = (&self.outcome, &self.exec, shards.bus())
        else {
            return;
        };
        for (_, spec, args) in exec.local_requests(reply) {
            // Its size was checked when it was queued.
            if spec.publishes()
                && let Ok(message) = publish::message_of(args, usize::MAX)
            {
                bus.publish(&message.into());
            }
        }
    }
}
