//! Sends the messages of the bus to other nodes, and decodes theirs.
//!
//! ```text
//! shard, number   the shard and the log index of the position, if there is one
//! session         high 32 bits: the position's ordinal; low 32 bits: the notice's class
//! head, body      the notice's channel and payload, if there is one
//! ```

use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use shard_api::{BusMessage, BusPeers, MessagePosition, Notice, PeerAnswers};
use transport::{Lane, Message};

use crate::peers::router::call::Method;
use crate::peers::router::violation::Violation;
use crate::peers::router::{Router, kind};

/// How long a peer may take to report its subscribers. The client's connection waits meanwhile.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

impl Router {
    /// Sends a message of the bus to one peer. It uses the lane of snapshots, so that no vote and no log
    /// entry waits behind notices. A peer whose lane is full misses the message.
    pub fn notify(&self, peer: NodeId, message: &BusMessage) {
        drop(self.link.send(peer, Lane::Bulk, encode(message)));
    }
}

impl BusPeers for Router {
    fn ask_all(&self, question: Bytes) -> BoxFuture<'_, PeerAnswers> {
        let ask = |peer| {
            let call = self.call(
                peer,
                ShardId::META,
                Method::Subscribers,
                question.clone(),
                ANSWER_TIMEOUT,
            );
            async move {
                match call.await {
                    Ok(answer) => Ok(answer.head),
                    Err(_) if self.is_connected(peer) => Err(peer),
                    // Its subscribers get no message from here either.
                    Err(_) => Ok(Bytes::new()),
                }
            }
        };
        Box::pin(try_join_all(self.connected_peers().into_iter().map(ask)))
    }

    fn own_id(&self) -> NodeId {
        self.me().node
    }

    fn broadcast(&self, message: &BusMessage) {
        self.connected_peers().into_iter().for_each(|peer| self.notify(peer, message));
    }

    fn send_before_replies(&self, peer: NodeId, message: &BusMessage) {
        // A reply takes one of these lanes, depending on its size.
        for lane in [Method::Run.lane(), Lane::Bulk] {
            drop(self.link.send(peer, lane, encode(message)));
        }
    }
}

fn encode(message: &BusMessage) -> Message {
    let (kind, position, notice) = match message {
        BusMessage::Plain(notice) => (kind::NOTICE, None, Some(notice)),
        BusMessage::OfScript(at, notice) => (kind::SCRIPT_NOTICE, Some(at), Some(notice)),
        BusMessage::Answered(at) => (kind::SCRIPTS_ANSWERED, Some(at), None),
        BusMessage::Barrier(at) => (kind::NOTICE_BARRIER, Some(at), None),
    };
    let mut encoded = Message { kind, ..Message::default() };
    if let Some(position) = position {
        encoded.shard = position.shard;
        encoded.number = position.index;
        encoded.session = u64::from(position.ordinal) << u32::BITS;
    }
    if let Some(notice) = notice {
        encoded.session |= u64::from(notice.class);
        encoded.head = notice.channel.clone();
        encoded.body = vec![notice.payload.clone()];
    }
    encoded
}

pub(super) fn decode(message: Message) -> Result<BusMessage, Violation> {
    let ordinal = (message.session >> u32::BITS) as u32;
    let position = MessagePosition { shard: message.shard, index: message.number, ordinal };
    Ok(match message.kind {
        kind::NOTICE => BusMessage::Plain(notice_in(message)?),
        kind::SCRIPT_NOTICE => BusMessage::OfScript(position, notice_in(message)?),
        kind::SCRIPTS_ANSWERED => BusMessage::Answered(position),
        kind::NOTICE_BARRIER => BusMessage::Barrier(position),
        other => return Err(Violation::UnknownKind(other)),
    })
}

fn notice_in(message: Message) -> Result<Notice, Violation> {
    let class = u8::try_from(message.session as u32).map_err(|_| Violation::UnknownNoticeClass)?;
    let [payload] = <[Bytes; 1]>::try_from(message.body).map_err(|_| Violation::NoticePayloads)?;
    Ok(Notice { class, channel: message.head, payload })
}
