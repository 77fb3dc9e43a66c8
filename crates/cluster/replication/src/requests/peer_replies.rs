//! Encodes the replies to the commands of another node's gateway, within this node's memory for replies. A reply for
//! which there is none is withheld, and its gateway collects it later.

use bytes::Bytes;
use replica::runtime::types::RunReply;
use shard_api::ClientMemory;
use shard_api::client_memory::{Purpose, Reservation, SMALL_BYTES};
use streams::CommandRun;
use streams::command::Command;

use crate::group::typed::DataGroup;
use crate::requests::gateway::codec::{encode_error, encode_outcome};
use crate::requests::queued::{CollectRequest, RequestError, RunOutcome};

/// Encodes the outcome of one run.
pub struct RunReplies {
    memory: ClientMemory,
    /// For each command, whether its gateway collects a reply that is withheld. Empty if it collects none.
    may_withhold: Vec<bool>,
}

impl RunReplies {
    pub fn new(run: &CommandRun, memory: ClientMemory) -> Self {
        let commands = run.reply_memory.iter().flat_map(|_| &run.commands);
        Self { memory, may_withhold: commands.map(Command::may_return_much).collect() }
    }

    /// The result stays counted until the link has sent it.
    pub fn encode(self, outcome: RunOutcome) -> Bytes {
        let mut replies = match outcome {
            Ok(replies) => replies,
            Err(error) => return encode_error(error),
        };
        let mut reservations = Vec::new();
        for (reply, _) in replies.iter_mut().zip(self.may_withhold).filter(|(_, may)| *may) {
            let RunReply::Given(given) = reply else { continue };
            let bytes = given.approximate_bytes();
            if bytes > SMALL_BYTES {
                match reserve(&self.memory, bytes) {
                    Some(reservation) => reservations.push(reservation),
                    None => *reply = RunReply::Withheld { bytes: bytes as u64 },
                }
            }
        }
        self.memory.charged(encode_outcome(&Ok(replies)))
    }
}

/// Answers a collection from this node's replica, whether that leads or not: the reply is the same on all of them.
pub fn collect(group: &DataGroup, memory: &ClientMemory, request: CollectRequest) -> Bytes {
    let Some(_reservation) = reserve(memory, request.bytes as usize) else {
        return encode_outcome(&Ok(vec![RunReply::Withheld { bytes: request.bytes }]));
    };
    let reply = withheld_reply(group, request).ok_or(RequestError::NotLeader(None));
    memory.charged(encode_outcome(&reply.map(|reply| vec![reply])))
}

/// `None` if the replica can't tell, as when it has yet to apply the command.
pub(crate) fn withheld_reply(group: &DataGroup, request: CollectRequest) -> Option<RunReply> {
    let replica = Some(&group.replica).filter(|replica| !replica.is_closed())?;
    let built =
        replica.unless_torn(|data| data.withheld_reply(request.origin, request.sequence))?;
    built.map_err(|broken| replica.break_with(&broken)).ok()?
}

fn reserve(memory: &ClientMemory, bytes: usize) -> Option<Reservation> {
    let mut reservation = memory.charge(0);
    reservation.try_grow_to(bytes, Purpose::Completion).then_some(reservation)
}
