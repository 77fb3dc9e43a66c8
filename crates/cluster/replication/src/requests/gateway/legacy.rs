//! What gateways and leaders do while the cluster may have nodes from before format 17.

use base::{Feature, Format};
use replica::runtime::types::RunReply;
use streams::error::Refusal;
use streams::reply::Reply;

/// Replaces what an older gateway can't decode. On `Stale` it repeats the command until its deadline, and then tells
/// its client that the outcome is unknown.
pub fn fit_replies(mut replies: Vec<RunReply>, format: Format) -> Vec<RunReply> {
    if !format.has(Feature::WithheldReplies) {
        let lost = replies.iter_mut().filter(|reply| **reply == RunReply::Lost);
        lost.for_each(|reply| *reply = RunReply::Given(Reply::Refused(Refusal::Stale)));
    }
    replies
}
