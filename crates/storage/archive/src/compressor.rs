//! Compresses the frames of a file, and spends little time on those that don't shrink. Whatever it
//! writes is a frame of zstd.

use std::io::{self, Cursor};

use zstd::zstd_safe::{compress_bound, min_c_level};

/// zstd's fastest level that still codes entropy, which ids and numbers in text need.
const LEVEL: i32 = 1;

/// Divisor of a frame's size: compression that saves less than 1/32 of the frame was not worth the attempt.
const SAVED_PART_MIN: usize = 32;

/// The most frames that are stored uncompressed between two attempts at compression. This limits the wasted
/// space when the content becomes compressible.
const SKIPPED_MAX: u32 = 31;

/// Compresses frames with zstd. After each frame that fails to shrink, it stores about twice as many
/// frames uncompressed as before, up to `SKIPPED_MAX`, and then tries again.
pub(crate) struct Compressor {
    trying: zstd::bulk::Compressor<'static>,
    /// Encodes the frames that skip compression. It uses zstd's lowest level, which only copies the bytes.
    copying: zstd::bulk::Compressor<'static>,
    /// The frames to skip after the last attempt, and how many of them are left.
    skipped: u32,
    skips_left: u32,
}

impl Compressor {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self {
            trying: zstd::bulk::Compressor::new(LEVEL)?,
            copying: zstd::bulk::Compressor::new(min_c_level())?,
            skipped: 0,
            skips_left: 0,
        })
    }

    /// Forgets earlier attempts, because the next frames have content of another kind.
    pub(crate) fn restart(&mut self) {
        self.skipped = 0;
        self.skips_left = 0;
    }

    /// Appends the compressed content to `out`.
    pub(crate) fn compress(&mut self, content: &[u8], out: &mut Vec<u8>) {
        if self.skips_left > 0 {
            self.skips_left -= 1;
            append(&mut self.copying, content, out);
            return;
        }
        let bytes = append(&mut self.trying, content, out);
        let has_shrunk = bytes < content.len() - content.len() / SAVED_PART_MIN;
        self.skipped = if has_shrunk { 0 } else { (2 * self.skipped + 1).min(SKIPPED_MAX) };
        self.skips_left = self.skipped;
    }
}

/// Returns the number of bytes appended.
fn append(zstd: &mut zstd::bulk::Compressor<'_>, content: &[u8], out: &mut Vec<u8>) -> usize {
    out.reserve(compress_bound(content.len()));
    let end = out.len() as u64;
    let mut rest = Cursor::new(out);
    rest.set_position(end);
    zstd.compress_to_buffer(content, &mut rest).expect("zstd has room for its worst case")
}

#[cfg(test)]
mod tests {
    use base::{Entropy, SeededEntropy};

    use super::*;

    const FRAME_BYTES: usize = 4096;

    /// Compresses `random` frames that can't shrink, then frames that can. Returns how many of those
    /// stay as they are.
    fn skipped_after(random: usize) -> usize {
        let entropy = SeededEntropy::new(1);
        let mut compressor = Compressor::new().unwrap();
        let mut bytes_of = |content: Vec<u8>| {
            let mut out = b"head".to_vec();
            compressor.compress(&content, &mut out);
            assert_eq!(zstd::bulk::decompress(&out[4..], FRAME_BYTES).unwrap(), content);
            out.len()
        };
        for _ in 0..random {
            let words = std::iter::repeat_with(|| entropy.next_u64().to_le_bytes());
            bytes_of(words.flatten().take(FRAME_BYTES).collect());
        }
        let text = || b"order 1234 paid ".repeat(FRAME_BYTES / 16);
        (0..100).filter(|_| bytes_of(text()) > FRAME_BYTES).count()
    }

    #[test]
    fn attempts_become_rare_while_nothing_shrinks_and_return_when_something_does() {
        assert_eq!([0, 1, 3, 31, 31 + 320].map(skipped_after), [0, 1, 3, 31, 31]);
    }
}
