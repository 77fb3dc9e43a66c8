//! Conversion of frames to and from protobuf. Message bodies are shared, not copied.
//!
//! Public so that a [`LinkHandler`](crate::LinkHandler) can be fuzzed with the bytes of a peer.

use base::{ClusterId, Incarnation, NodeId, ShardId};
use bytes::Bytes;
use peer_proto::peer::{Frame as WireFrame, Greeting as WireGreeting, Message as WireMessage};

use crate::link::{Envelope, Frame, Greeting, Lane, Message};

/// An address in a greeting is ignored if it is longer than this. The longest host name with a port fits.
const ADDRESS_BYTES_MAX: usize = 300;

/// The first frame of a lane.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    pub lane: Lane,
    pub connection: u64,
    /// Where the sender is reached now, if it says so.
    pub address: Option<String>,
    pub greeting: Greeting,
}

/// Encodes the first frame of a lane.
pub fn encode_hello(hello: &Hello) -> WireFrame {
    let Greeting { cluster, from, to, incarnation, cluster_checksum, format } = hello.greeting;
    WireFrame {
        cluster: cluster_bytes(cluster),
        from: from.0,
        to: to.0,
        greeting: Some(WireGreeting {
            lane: u32::try_from(hello.lane.number()).expect("lanes are few"),
            connection: hello.connection,
            incarnation_count: incarnation.count,
            incarnation_random: incarnation.random,
            settings: cluster_checksum,
            format,
            // The previous release detects a silent peer only if that announces its beats.
            beats: true,
            address: hello.address.clone(),
        }),
        ..WireFrame::default()
    }
}

/// Decodes the first frame of a lane; `None` if it has no valid greeting.
pub fn decode_hello(frame: WireFrame) -> Option<Hello> {
    let wire = frame.greeting?;
    let lane = *Lane::ALL.get(usize::try_from(wire.lane).ok()?)?;
    let greeting = Greeting {
        cluster: cluster_of(&frame.cluster)?,
        from: NodeId(frame.from),
        to: NodeId(frame.to),
        incarnation: Incarnation { count: wire.incarnation_count, random: wire.incarnation_random },
        cluster_checksum: wire.settings,
        format: wire.format,
    };
    let address = wire.address.filter(|it| it.len() <= ADDRESS_BYTES_MAX);
    Some(Hello { lane, connection: wire.connection, address, greeting })
}

/// Encodes a frame of messages.
pub fn encode(envelope: &Envelope, messages: Vec<Message>) -> WireFrame {
    let message = |message: Message| WireMessage {
        shard: u32::from(message.shard.0),
        kind: u32::from(message.kind),
        session: message.session,
        number: message.number,
        head: message.head,
        body: message.body,
    };
    WireFrame {
        cluster: cluster_bytes(envelope.cluster),
        from: envelope.from.0,
        to: envelope.to.0,
        clock_ms: envelope.clock_ms,
        disk_free: envelope.disk_free,
        disk_free_min: envelope.disk_free_min,
        pressed: envelope.pressed,
        leaving: envelope.leaving,
        greeting: None,
        messages: messages.into_iter().map(message).collect(),
    }
}

/// Decodes a frame of messages; `None` if a field is out of range.
pub fn decode(frame: WireFrame) -> Option<Frame> {
    let message = |message: WireMessage| {
        Some(Message {
            shard: ShardId(u16::try_from(message.shard).ok()?),
            kind: u8::try_from(message.kind).ok()?,
            session: message.session,
            number: message.number,
            head: message.head,
            body: message.body,
        })
    };
    let envelope = Envelope {
        cluster: cluster_of(&frame.cluster)?,
        from: NodeId(frame.from),
        to: NodeId(frame.to),
        clock_ms: frame.clock_ms,
        disk_free: frame.disk_free,
        disk_free_min: frame.disk_free_min,
        pressed: frame.pressed,
        leaving: frame.leaving,
    };
    let messages = frame.messages.into_iter().map(message).collect::<Option<_>>()?;
    Some(Frame { envelope, messages })
}

pub(crate) fn cluster_bytes(cluster: ClusterId) -> Bytes {
    Bytes::copy_from_slice(&cluster.0.to_be_bytes())
}

pub(crate) fn cluster_of(bytes: &Bytes) -> Option<ClusterId> {
    Some(ClusterId(u128::from_be_bytes(bytes[..].try_into().ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_round_trip_and_share_message_bodies() {
        let body = Bytes::from(vec![1; 100]);
        let message = Message {
            shard: ShardId::META,
            kind: 3,
            session: 4,
            number: 5,
            head: Bytes::from_static(b"head"),
            body: vec![body.clone()],
        };
        let envelope = Envelope {
            cluster: ClusterId(7 << 100),
            from: NodeId(1),
            to: NodeId(2),
            clock_ms: 9,
            disk_free: 10,
            disk_free_min: Some(11),
            pressed: true,
            leaving: true,
        };
        let frame = decode(encode(&envelope, vec![message.clone()])).unwrap();
        assert_eq!(frame, Frame { envelope, messages: vec![message] });
        assert_eq!(frame.messages[0].body[0].as_ptr(), body.as_ptr());
    }

    #[test]
    fn greetings_round_trip_and_unknown_lanes_are_refused() {
        let greeting = Greeting {
            cluster: ClusterId(3),
            from: NodeId(1),
            to: NodeId(2),
            incarnation: Incarnation { count: 5, random: 6 },
            cluster_checksum: 7,
            format: 2,
        };
        let first =
            Hello { lane: Lane::Bulk, connection: 8, address: Some("a:1".to_owned()), greeting };
        let mut frame = encode_hello(&first);
        assert_eq!(decode_hello(frame.clone()), Some(first));
        frame.greeting.as_mut().unwrap().lane = 3;
        assert_eq!(decode_hello(frame), None);
        assert_eq!(decode_hello(WireFrame::default()), None);
    }
}
