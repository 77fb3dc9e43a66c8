//! The reader of fixed-width numbers and length-prefixed byte strings.

/// Reads fields off the front of a byte slice; numbers are little-endian. It never panics and never
/// allocates.
///
/// A read past the end changes nothing and returns `end_error`, so that each format reports damage
/// in its own error type.
#[derive(Clone, Copy, Debug)]
pub struct Fields<'a, E> {
    rest: &'a [u8],
    end_error: E,
}

impl<'a, E: Clone> Fields<'a, E> {
    /// A reader at the start of `bytes`.
    pub fn new(bytes: &'a [u8], end_error: E) -> Self {
        Self { rest: bytes, end_error }
    }

    /// The error of a read past the end.
    pub fn end_error(&self) -> E {
        self.end_error.clone()
    }

    /// The bytes that are not read yet.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Consumes and returns all bytes that have not been read yet.
    pub fn take_rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.rest)
    }

    /// The next `length` bytes.
    pub fn take(&mut self, length: usize) -> Result<&'a [u8], E> {
        let (taken, rest) =
            self.rest.split_at_checked(length).ok_or_else(|| self.end_error.clone())?;
        self.rest = rest;
        Ok(taken)
    }

    /// The next `N` bytes, for numbers of another byte order or width.
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], E> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or_else(|| self.end_error.clone())?;
        self.rest = rest;
        Ok(*taken)
    }

    pub fn u8(&mut self) -> Result<u8, E> {
        self.array().map(u8::from_le_bytes)
    }

    pub fn u16(&mut self) -> Result<u16, E> {
        self.array().map(u16::from_le_bytes)
    }

    pub fn u32(&mut self) -> Result<u32, E> {
        self.array().map(u32::from_le_bytes)
    }

    pub fn u64(&mut self) -> Result<u64, E> {
        self.array().map(u64::from_le_bytes)
    }

    /// A byte string: its length as a `u32`, then its bytes.
    pub fn bytes(&mut self) -> Result<&'a [u8], E> {
        let length = self.u32()?;
        self.take(length as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_little_endian_and_byte_strings_have_a_length() {
        let bytes = [1, 2, 1, 3, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 1, 2, 0, 0, 0, b'a', b'b', 7];
        let mut fields = Fields::new(&bytes, "short");
        assert_eq!((fields.u8(), fields.u16(), fields.u32()), (Ok(1), Ok(0x0102), Ok(3)));
        assert_eq!((fields.u64(), fields.bytes()), (Ok(0x0100_0000_0000_0004), Ok(&b"ab"[..])));
        assert_eq!(
            (fields.rest(), fields.take_rest(), fields.rest()),
            (&[7][..], &[7][..], &[][..])
        );
    }

    #[test]
    fn a_read_past_the_end_fails_and_reads_nothing() {
        let mut fields = Fields::new(&[1, 2, 3], "short");
        assert_eq!(
            (fields.u32(), fields.u64(), fields.take(4)),
            (Err("short"), Err("short"), Err("short"))
        );
        assert_eq!(fields.rest(), [1, 2, 3]);
        let mut longer_than_said = Fields::new(&[2, 0, 0, 0, b'a'], "short");
        assert_eq!(longer_than_said.bytes(), Err("short"));
    }
}
