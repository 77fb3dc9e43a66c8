//! Small files with a checksum, replaced atomically.
//!
//! ```text
//! magic 8 | crc 4 | version 4 | length of the body 8 | body
//! ```
//!
//! The checksum covers everything after it.

use std::path::Path;

use base::sum::crc32c;
use base::{Access, Disk, Fields};

use super::GuardError;
use crate::error::{Damage, DiskError, IoContext};

const HEADER_BYTES: usize = 24;

/// The type of a checksummed file: the magic bytes and the format version in its header.
pub(crate) struct Kind {
    pub(crate) magic: [u8; 8],
    pub(crate) version: u32,
}

/// Encodes a file: a header with magic bytes, checksum, version and length, then `body`.
pub(crate) fn seal(kind: &Kind, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len());
    bytes.extend_from_slice(&kind.magic);
    bytes.extend_from_slice(&[0; 4]);
    bytes.extend_from_slice(&kind.version.to_le_bytes());
    bytes.extend_from_slice(&(body.len() as u64).to_le_bytes());
    bytes.extend_from_slice(body);
    let crc = crc32c(&bytes[12..]);
    bytes[8..12].copy_from_slice(&crc.to_le_bytes());
    bytes
}

/// Checks a file and returns its body.
fn unseal<'a>(kind: &Kind, path: &Path, bytes: &'a [u8]) -> Result<&'a [u8], GuardError> {
    let damaged = |offset, what: &str| GuardError::from(Damage::new(path, offset, what));
    if bytes.len() < HEADER_BYTES || bytes[..8] != kind.magic {
        return Err(damaged(0, "it is another kind of file"));
    }
    let number = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"));
    if number(8) != crc32c(&bytes[12..]) {
        return Err(damaged(8, "its checksum is wrong"));
    }
    if number(12) > kind.version {
        return Err(GuardError::Newer { file: path.to_owned(), version: number(12) });
    }
    let length = u64::from_le_bytes(bytes[16..24].try_into().expect("eight bytes"));
    if length != (bytes.len() - HEADER_BYTES) as u64 {
        return Err(damaged(16, "its length is wrong"));
    }
    Ok(&bytes[HEADER_BYTES..])
}

/// Replaces the file `name` in `dir` durably.
pub(crate) fn replace(
    disk: &dyn Disk,
    dir: &Path,
    name: &str,
    kind: &Kind,
    body: &[u8],
) -> Result<(), DiskError> {
    let path = dir.join(name);
    let temporary = dir.join(format!("{name}.new"));
    let file = disk.open(&temporary, Access::Create).doing("creating", &temporary)?;
    let bytes = seal(kind, body);
    file.write_at(&bytes, 0).doing("writing to", &temporary)?;
    file.set_len(bytes.len() as u64).doing("writing to", &temporary)?;
    file.sync().syncing(&temporary)?;
    disk.rename(&temporary, &path).doing("renaming", &temporary)?;
    disk.sync_dir(dir).syncing(dir)
}

/// Reads the body of the file `name` in `dir`; `None` if there is no such file.
pub(crate) fn load(
    disk: &dyn Disk,
    dir: &Path,
    name: &str,
    kind: &Kind,
) -> Result<Option<Vec<u8>>, GuardError> {
    let path = dir.join(name);
    if !disk.exists(&path) {
        return Ok(None);
    }
    let file = disk.open(&path, Access::Read).doing("opening", &path)?;
    let length = file.len().doing("measuring", &path)?;
    let mut bytes = vec![0; usize::try_from(length).expect("a small file")];
    file.read_exact_at(&mut bytes, 0).doing("reading", &path)?;
    unseal(kind, &path, &bytes).map(|body| Some(body.to_vec()))
}

/// A reader of the body of the file at `path`.
pub(crate) fn fields<'a>(path: &Path, body: &'a [u8]) -> Fields<'a, Damage> {
    Fields::new(body, Damage::new(path, HEADER_BYTES as u64, "it is too short"))
}

/// Writes a byte string after its length in four bytes.
pub(crate) fn put_bytes(to: &mut Vec<u8>, bytes: &[u8]) {
    let length = u32::try_from(bytes.len()).expect("these files are small");
    to.extend_from_slice(&length.to_le_bytes());
    to.extend_from_slice(bytes);
}
