//! Encoding of notices as messages between nodes.

use bytes::Bytes;
use shard_api::Notice;
use transport::Message;

use crate::peers::router::kind;
use crate::peers::router::violation::Violation;

/// Encodes a notice.
pub(super) fn to_message(notice: &Notice) -> Message {
    let session = notice.class.into();
    let head = notice.channel.clone();
    let body = vec![notice.payload.clone()];
    Message { kind: kind::NOTICE, session, head, body, ..Message::default() }
}

/// Decodes a notice.
pub(super) fn of_message(message: Message) -> Result<Notice, Violation> {
    let class = u8::try_from(message.session).map_err(|_| Violation::UnknownNoticeClass)?;
    let [payload] = <[Bytes; 1]>::try_from(message.body).map_err(|_| Violation::NoticePayloads)?;
    Ok(Notice { class, channel: message.head, payload })
}
