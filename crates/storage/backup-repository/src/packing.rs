//! Compresses spans and chunks of outlines with zstd, each by itself. Only a backup of version 2 has them.

use bytes::Bytes;

/// The zstd compression level, which the archive also uses. Higher levels gain little, and would be slower than
/// the network.
const LEVEL: i32 = 1;

/// Compresses `plain` with zstd; `None` if the result would not be shorter.
pub(crate) fn compress(plain: &[u8]) -> Option<Vec<u8>> {
    zstd::bulk::compress(plain, LEVEL).ok().filter(|packed| packed.len() < plain.len())
}

pub(crate) fn decompress(packed: &[u8], plain_length: u32) -> Result<Bytes, ()> {
    // Memory is reserved for `plain_length`, so the frame must confirm that length first.
    if zstd::zstd_safe::get_frame_content_size(packed).map_err(drop)? != Some(plain_length.into()) {
        return Err(());
    }
    let plain = zstd::bulk::decompress(packed, plain_length as usize).map_err(drop)?;
    if plain.len() == plain_length as usize { Ok(plain.into()) } else { Err(()) }
}
