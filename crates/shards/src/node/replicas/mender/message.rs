//! The messages with which a node gets parts from a peer. No I/O.
//!
//! ```text
//! request   1, each: key length u16, key
//! reply     1, for each of the first keys: 0 if the peer lacks the part; or 1, crc32c of key and
//!           value u32. The body has the values
//! ```

use base::sum::{crc32c, crc32c_append};
use bytes::{BufMut, Bytes, BytesMut};
use store::Part;

use crate::node::local::open::is_archivable;
use crate::peers::router::call::Content;
use crate::runtime::types::{DecodeError, Reader};

/// The most keys in a request.
pub(super) const KEYS_MAX: usize = 1024;

/// A reply ends once its values have this size, so that it delays the link by little.
pub(super) const REPLY_BYTES: usize = 1 << 20;

const VERSION: u8 = 1;
const LACKS: u8 = 0;
const HAS: u8 = 1;

pub(super) fn encode_request(keys: &[Bytes]) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    for key in keys {
        out.put_u16_le(u16::try_from(key.len()).expect("keys are short"));
        out.put_slice(key);
    }
    out.freeze()
}

pub(super) fn decode_request(request: &[u8]) -> Result<Vec<Bytes>, DecodeError> {
    let mut reader = Reader::new("request for parts", request);
    reader.version()?;
    let mut keys = Vec::new();
    while reader.end().is_err() {
        let length = reader.u16()?;
        let key = reader.take(length.into())?;
        if !is_archivable(key) || keys.len() == KEYS_MAX {
            return Err(reader.error("it asks for other parts than archived ones, or too many"));
        }
        keys.push(Bytes::copy_from_slice(key));
    }
    Ok(keys)
}

/// `values` belong to the first of `keys`.
pub(super) fn encode_reply(keys: &[Bytes], values: Vec<Option<Bytes>>) -> Content {
    let mut head = BytesMut::new();
    head.put_u8(VERSION);
    for (key, value) in keys.iter().zip(&values) {
        match value {
            None => head.put_u8(LACKS),
            Some(value) => {
                head.put_u8(HAS);
                head.put_u32_le(checksum(key, value));
            }
        }
    }
    Content { head: head.freeze(), body: values.into_iter().flatten().collect() }
}

/// The parts that a peer has sent, and how many of the keys it has answered: at least one.
pub(super) fn decode_reply(
    keys: &[Bytes],
    reply: Content,
) -> Result<(Vec<Part>, usize), DecodeError> {
    let mut reader = Reader::new("reply with parts", &reply.head);
    reader.version()?;
    let mut values = reply.body.into_iter();
    let mut parts = Vec::new();
    let mut answered = 0;
    for key in keys {
        if answered > 0 && reader.end().is_ok() {
            break;
        }
        answered += 1;
        if reader.u8()? == LACKS {
            continue;
        }
        let expected = reader.u32()?;
        let value = values.next().filter(|value| checksum(key, value) == expected);
        let value = value.ok_or_else(|| reader.error("a value is missing or damaged"))?;
        parts.push(Part { key: key.clone(), value });
    }
    reader.end()?;
    Ok((parts, answered))
}

fn checksum(key: &[u8], value: &[u8]) -> u32 {
    crc32c_append(crc32c(key), value)
}

#[cfg(test)]
mod tests {
    use streams::id::{BlockKey, BlockNumber, StreamNumber};

    use super::*;

    fn key(block: u64) -> Bytes {
        streams::block_part_key(BlockKey { stream: StreamNumber(0xff), block: BlockNumber(block) })
    }

    #[test]
    fn a_reply_may_answer_only_the_first_keys_and_never_passes_off_another_value() {
        let keys = [key(1), key(2), key(3)];
        assert_eq!(decode_request(&encode_request(&keys)).unwrap(), keys);
        let value = Bytes::from_static(b"block");
        let reply = encode_reply(&keys, vec![None, Some(value.clone())]);
        let (parts, answered) = decode_reply(&keys, reply.clone()).unwrap();
        assert_eq!((parts, answered), (vec![Part { key: key(2), value }], 2));
        assert!(decode_reply(&keys[1..], reply).is_err());
        assert!(decode_reply(&keys, encode_reply(&keys, Vec::new())).is_err());
    }

    #[test]
    fn fuzz_requests_for_parts() {
        let corpus = [encode_request(&[key(1), key(2)]).to_vec()];
        fuzz::feed_varied("parts", 20_000, &corpus, |bytes| {
            decode_request(bytes).is_ok_and(|keys| encode_request(&keys) == bytes)
        });
    }
}
