//! The frame around every value. Sled can't distinguish damage from a torn write; the frame can.
//!
//! ```text
//! format (1 byte: 1) | CRC32C of key, format and payload (4, little endian) | payload
//! ```

use super::FormatError;

const FORMAT: u8 = 1;

/// Bytes that a frame adds to its payload.
pub(crate) const FRAME_BYTES: usize = 5;

/// The framed value to store under `key`.
pub(crate) fn frame(key: &[u8], payload: &[u8]) -> Vec<u8> {
    frame_as(FORMAT, key, payload)
}

/// Prefixes `payload` with the given format byte and a checksum. The checksum also covers `key`.
pub(super) fn frame_as(format: u8, key: &[u8], payload: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(FRAME_BYTES + payload.len());
    value.push(format);
    value.extend_from_slice(&sum(key, format, payload).to_le_bytes());
    value.extend_from_slice(payload);
    value
}

/// The payload of the value stored under `key`.
pub(crate) fn unframe<'a>(key: &[u8], value: &'a [u8]) -> Result<&'a [u8], FormatError> {
    match opened(key, value)? {
        (FORMAT, payload) => Ok(payload),
        _ => Err(FormatError("has a format that this program doesn't know")),
    }
}

/// The format and payload of the value stored under `key`, whether the format is known or not.
pub(super) fn opened<'a>(key: &[u8], value: &'a [u8]) -> Result<(u8, &'a [u8]), FormatError> {
    let Some((head, payload)) = value.split_first_chunk::<FRAME_BYTES>() else {
        return Err(FormatError("too short"));
    };
    let [format, a, b, c, d] = *head;
    if u32::from_le_bytes([a, b, c, d]) != sum(key, format, payload) {
        return Err(FormatError("fails its checksum"));
    }
    Ok((format, payload))
}

fn sum(key: &[u8], format: u8, payload: &[u8]) -> u32 {
    let crc = base::sum::crc32c(key);
    let crc = base::sum::crc32c_append(crc, &[format]);
    base::sum::crc32c_append(crc, payload)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        assert_eq!(
            frame(b"key", b"payload").escape_ascii().to_string(),
            r"\x01q\xf2\xdf\xbdpayload"
        );
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        let whole = frame(b"key", b"payload");
        assert_eq!(unframe(b"key", &whole), Ok(&b"payload"[..]));
        assert!(unframe(b"kez", &whole).is_err());
        for bit in 0..whole.len() * 8 {
            let mut bad = whole.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(unframe(b"key", &bad).is_err(), "bit {bit}");
        }
        for length in 0..whole.len() {
            assert!(unframe(b"key", &whole[..length]).is_err(), "length {length}");
        }
    }
}
