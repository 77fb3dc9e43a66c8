//! Encodes the messages between peers that [Borsh](https://borsh.io) can lay out: fields in the order of their
//! declaration, numbers little-endian, lists behind their length as u32, an option behind 0 or 1, and a variant behind its
//! number. So that order and those numbers are part of the format, in every type that derives `BorshSerialize`.
//!
//! Borsh copies what it decodes. Log entries and replies, which can be large, are therefore read by hand.

use borsh::{BorshDeserialize, BorshSerialize};
use bytes::Bytes;
use replica::runtime::types::DecodeError;

pub(crate) fn encode(message: impl BorshSerialize) -> Bytes {
    borsh::to_vec(&message).expect("a message is far below 4 GiB").into()
}

/// Decodes all of `bytes`. `what` names the message in the error.
pub(crate) fn decode<T: BorshDeserialize>(
    what: &'static str,
    bytes: &[u8],
) -> Result<T, DecodeError> {
    borsh::from_slice(bytes)
        .map_err(|_| DecodeError { what, detail: "it is cut short or malformed" })
}
