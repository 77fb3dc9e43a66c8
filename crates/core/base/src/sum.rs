//! Checksums. All files use CRC32C, so one tool can check them all. Not for secrets.

/// CRC32C of `bytes`.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}

/// CRC32C of `bytes`, continued from the checksum of the bytes before. Starting from a value that
/// the reader knows keeps a complete but stale record from looking valid.
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc, bytes)
}
