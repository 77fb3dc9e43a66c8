//! Numbers as LEB128: 7 bits a byte, low bits first, the top bit set if more bytes follow.

/// Encodes `value` as a varint, and passes each byte to `put`.
#[inline]
pub(crate) fn write_number(mut value: u64, mut put: impl FnMut(u8)) {
    while value >= 0x80 {
        put(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    put(value.to_le_bytes()[0]);
}

/// The number of bytes that [`write_number`] writes.
pub(crate) fn number_len(value: u64) -> usize {
    let bits = 64 - (value | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}

/// Decodes the varint at the start of `bytes`, and returns its value and its encoded length. Only the shortest
/// encoding of a number is valid.
#[inline]
pub(crate) fn read_number(bytes: &[u8]) -> Option<(u64, usize)> {
    match *bytes {
        [only @ ..0x80, ..] => Some((u64::from(only), 1)),
        [low, high @ 1..0x80, ..] => Some((u64::from(low & 0x7f) | u64::from(high) << 7, 2)),
        _ => read_long_number(bytes),
    }
}

/// The slow path of `read_number`. It is a separate function so that the code for varints of one and two bytes
/// is short enough to be inlined.
#[inline(never)]
fn read_long_number(bytes: &[u8]) -> Option<(u64, usize)> {
    let mut value = 0u64;
    for (at, byte) in bytes.iter().take(10).enumerate() {
        let bits = u64::from(byte & 0x7f);
        if at == 9 && *byte > 1 {
            return None;
        }
        value |= bits << (7 * at);
        if *byte < 0x80 {
            return (*byte != 0).then_some((value, at + 1));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_decodes_to_itself_and_has_the_predicted_length() {
        for value in [0, 1, 127, 128, 300, 16_383, 16_384, 1 << 31, u64::MAX - 1, u64::MAX] {
            let mut buffer = Vec::new();
            write_number(value, |byte| buffer.push(byte));
            assert_eq!(buffer.len(), number_len(value));
            assert_eq!(read_number(&buffer), Some((value, buffer.len())));
            assert_eq!(read_number(&buffer[..buffer.len() - 1]), None);
        }
    }

    #[test]
    fn a_number_has_one_valid_encoding() {
        assert_eq!(read_number(&[0x80, 0x00]), None);
        assert_eq!(read_number(&[0xff; 11]), None);
        let above = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02];
        assert_eq!(read_number(&above), None);
    }
}
