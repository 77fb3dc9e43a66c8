//! Publishes the Pub/Sub messages of scripts. The messages arrive in the script's reply, which only the
//! client's node gets, once and after the commit. So a replay of the log publishes nothing.

use std::sync::Arc;

use dialect::commands::publish;
use dialect::spec::DocGroup;
use shard_api::Shards;
use streams::reply::{Entry, Reply};

use super::pending_request::PendingRequest;
use crate::session::transaction::{ExecReply, Remainder};
use crate::shared::channels::Channels;

/// Publishes the messages in the reply to a script or a transaction.
pub(super) fn publish(shards: &dyn Shards, reply: &Reply<Entry>) {
    if let Reply::Transaction(steps) = reply {
        steps.iter().for_each(|step| publish(shards, step));
    }
    if let Reply::Publishing { messages, .. } = reply
        && let Some(bus) = shards.bus()
    {
        messages.iter().for_each(|message| bus.publish(&Channels::notice(message)));
    }
}

/// Publishes for a client that has left before its replies. Its scripts and transactions run all the same.
pub(super) fn publish_later(
    shards: &Arc<dyn Shards>,
    unanswered: impl Iterator<Item = PendingRequest>,
) {
    let may_run_scripts =
        |it: &PendingRequest| it.spec.doc.group == DocGroup::Scripting || it.exec.is_some();
    let answers: Vec<_> =
        unanswered.filter(may_run_scripts).map(|it| (it.outcome, it.answer, it.exec)).collect();
    // Without a runtime, the node is ending.
    let runtime = tokio::runtime::Handle::try_current().ok().filter(|_| !answers.is_empty());
    let Some(runtime) = runtime else { return };
    let shards = Arc::clone(shards);
    runtime.spawn(async move {
        for (outcome, answer, exec) in answers {
            let outcome = match outcome {
                Some(outcome) => outcome,
                None => answer.await,
            };
            match (outcome, exec) {
                (Ok(reply), Some(exec)) => publish_remainders(&*shards, &exec, &reply),
                (Ok(reply), None) => publish(&*shards, &reply),
                (Err(_), _) => {}
            }
        }
    });
}

fn publish_remainders(shards: &dyn Shards, exec: &ExecReply, reply: &Reply<Entry>) {
    for remainder in exec.remainders(reply) {
        match remainder {
            Remainder::Step(step) => publish(shards, step),
            Remainder::Local(_, spec, args) => {
                // Its size was checked when it was queued.
                if spec.publishes()
                    && let Ok(message) = publish::message_of(args, usize::MAX)
                    && let Some(bus) = shards.bus()
                {
                    bus.publish(&Channels::notice(&message));
                }
            }
        }
    }
}
