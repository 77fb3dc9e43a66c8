//! The messages with which a node gets parts from a peer. No I/O.
//!
//! ```text
//! request   1, each: key length u16, key
//! reply     1, for each of the first keys: 0 if the peer lacks the part; 1, crc32c of key and
//!           value u32; or 2 if the peer has lost it. The body has the values
//! ```

use base::sum::{crc32c, crc32c_append};
use bytes::{BufMut, Bytes, BytesMut};
use replica::parts::is_archivable;
use replica::runtime::types::{DecodeError, FieldReader};
use replication::peers::router::call::Content;

/// The most keys in a request.
pub(super) const KEYS_MAX: usize = 1024;

/// A reply ends once its values have this size, so that it delays the link by little.
pub(super) const REPLY_BYTES: usize = 1 << 20;

const VERSION: u8 = 1;
const LACKS: u8 = 0;
const HAS: u8 = 1;
const LOST: u8 = 2;

/// What a peer says of one part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Has(Bytes),
    /// The peer's checkpoint has no such part.
    Lacks,
    /// The part is damaged on the peer too, or the peer has no checkpoint.
    Lost,
}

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
    let mut reader = FieldReader::new("request for parts", request);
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

/// Encodes the reply to a request for parts. `answers[i]` is for `keys[i]`; the last keys may have no
/// answer.
pub(super) fn encode_reply(keys: &[Bytes], answers: Vec<Answer>) -> Content {
    let mut head = BytesMut::new();
    let mut body = Vec::new();
    head.put_u8(VERSION);
    for (key, answer) in keys.iter().zip(answers) {
        match answer {
            Answer::Lacks => head.put_u8(LACKS),
            Answer::Lost => head.put_u8(LOST),
            Answer::Has(value) => {
                head.put_u8(HAS);
                head.put_u32_le(checksum(key, &value));
                body.push(value);
            }
        }
    }
    Content { head: head.freeze(), body }
}

/// Decodes a peer's reply to a request for parts: answers for a prefix of `keys`, at least for the first
/// key.
pub(super) fn decode_reply(keys: &[Bytes], reply: Content) -> Result<Vec<Answer>, DecodeError> {
    let mut reader = FieldReader::new("reply with parts", &reply.head);
    reader.version()?;
    let mut values = reply.body.into_iter();
    let mut answers = Vec::new();
    for key in keys {
        if !answers.is_empty() && reader.end().is_ok() {
            break;
        }
        answers.push(match reader.u8()? {
            LACKS => Answer::Lacks,
            LOST => Answer::Lost,
            HAS => {
                let expected = reader.u32()?;
                let value = values.next().filter(|value| checksum(key, value) == expected);
                Answer::Has(value.ok_or_else(|| reader.error("a value is missing or damaged"))?)
            }
            _ => return Err(reader.error("an unknown answer")),
        });
    }
    reader.end()?;
    Ok(answers)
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
        let keys = [key(1), key(2), key(3), key(4)];
        assert_eq!(decode_request(&encode_request(&keys)).unwrap(), keys);
        let answers = vec![Answer::Lacks, Answer::Has(Bytes::from_static(b"block")), Answer::Lost];
        let reply = encode_reply(&keys, answers.clone());
        assert_eq!(decode_reply(&keys, reply.clone()).unwrap(), answers);
        assert!(decode_reply(&keys[1..], reply).is_err());
        assert!(decode_reply(&keys, encode_reply(&keys, Vec::new())).is_err());
    }

    #[test]
    fn fuzz_repairs() {
        let keys = [key(1), key(2)];
        let value = Bytes::from_static(b"block");
        let reply = encode_reply(&keys, vec![Answer::Lost, Answer::Has(value)]);
        let corpus = [encode_request(&keys).to_vec(), reply.head.to_vec()];
        fuzz::feed_varied("repairs", 20_000, &corpus, |bytes| {
            let reply = Content { head: Bytes::copy_from_slice(bytes), ..reply.clone() };
            decode_request(bytes).is_ok_and(|keys| encode_request(&keys) == bytes)
                || decode_reply(&keys, reply).is_ok()
        });
    }
}
