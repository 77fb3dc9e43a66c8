//! What gateways and leaders do while the cluster may have nodes from before format 17.

use base::{Feature, Format};
use replica::runtime::types::RunReply;
use shard_api::ClientMemory;
use streams::error::Refusal;
use streams::reply::Reply;

/// Replaces what an older gateway can't decode. On `Stale` it repeats the command until its deadline, and then tells
/// its client that the outcome is unknown.
pub(crate) fn fit_replies(mut replies: Vec<RunReply>, format: Format) -> Vec<RunReply> {
    if !format.has(Feature::WithheldReplies) {
        let lost = replies.iter_mut().filter(|reply| **reply == RunReply::Lost);
        lost.for_each(|reply| *reply = RunReply::Given(Reply::Refused(Refusal::Stale)));
    }
    replies
}

/// Whether a command with a reply of unknown size must be refused. An older leader sends such a reply however large it is.
pub(super) fn refuses_unknown_sizes(memory: &ClientMemory, format: Format) -> bool {
    !format.has(Feature::WithheldReplies) && memory.is_overdrawn()
}
