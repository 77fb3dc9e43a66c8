//! Searches the bytes of a file for a text, also inside the frames of zstd that it contains.

use std::io::Read;

/// The first bytes of a frame of zstd.
const FRAME: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// The bytes themselves, followed by the content of each frame in them. It knows no format of Weir's, and so also finds what
/// no index lists.
pub fn decompressed(bytes: &[u8]) -> Vec<u8> {
    let mut all = bytes.to_vec();
    for at in memchr::memmem::find_iter(bytes, &FRAME) {
        // What is read before an error counts, too.
        drop(
            zstd::Decoder::with_buffer(&bytes[at..])
                .and_then(|it| it.single_frame().read_to_end(&mut all)),
        );
    }
    all
}

pub fn contains(bytes: &[u8], text: &str) -> bool {
    memchr::memmem::find(bytes, text.as_bytes()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_found_inside_a_frame_between_other_bytes() {
        let text = "abcd".repeat(20);
        let file = [b"head", &zstd::encode_all(text.as_bytes(), 1).unwrap()[..], b"tail"].concat();
        assert!(!contains(&file, &text));
        assert!(contains(&decompressed(&file), &text));
    }
}
