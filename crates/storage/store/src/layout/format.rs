//! The file `format` in the store's directory: the format version of everything in the store, the
//! contents of parts included. A program that writes data which this one can't read writes a higher
//! version. It is checked before sled opens the directory.
//!
//! ```text
//! a frame under the key "format"; its format byte is the store's, its payload is "weir store"
//! ```
//!
//! | Version | Adds |
//! |---|---|
//! | 1 | the first release |
//! | 2 | parts that hold several blocks of a stream |
//! | 5 | rules V10 and V11, parts in the archive, scheduled entries, controls, defaults, replies of scripts |
//! | 6 | rules V12, read sessions, collections, messages of scripts |
//! | 7 | rules V13 with their refusals, the last dead letter of a group, a lowered clock, lineages |
//! | 8 | lists, and what format 14 adds to groups, pending entries and scheduled entries |
//! | 9 | rules V15, fingerprints of request ids, limits of strings and collections, refusals for memory |
//! | 10 | rules V16, refusals of request ids |
//! | 11 | rules V17, outcomes of jobs, cancelled jobs, priorities |
//! | 12 | rules V18, blank entries, archived results of jobs |
//! | 13 | rules V19, links between streams and their dead letters |
//!
//! Versions 3 and 4 are subsets of 5.

use base::{Feature, Format};

use super::FormatError;
use super::frame::{frame_as, opened};

/// The version of a new store, which every program can read.
pub(crate) const FIRST: u8 = 1;
pub(crate) const NEWEST: u8 = 13;

pub(crate) const FILE: &str = "format";
const KEY: &[u8] = b"format";
const PAYLOAD: &[u8] = b"weir store";

/// The version of a store that a node writes to in a cluster with this format.
pub(crate) fn version_for(format: Format) -> u8 {
    if format.has(Feature::RulesV19) { 13 } else { 12 }
}

/// The file's contents.
pub(crate) fn encode(version: u8) -> Vec<u8> {
    frame_as(version, KEY, PAYLOAD)
}

/// The version that the file states, if this program doesn't know it.
pub(crate) fn newer(file: &[u8]) -> Result<Option<u8>, FormatError> {
    match opened(KEY, file)? {
        (format, _) if format > NEWEST => Ok(Some(format)),
        (FIRST..=NEWEST, PAYLOAD) => Ok(None),
        _ => Err(FormatError("was not written by Weir")),
    }
}

#[cfg(test)]
mod tests {
    use base::sum::crc32c;

    use super::*;

    #[test]
    fn golden() {
        assert_eq!(encode(FIRST).escape_ascii().to_string(), r"\x019x)0weir store");
        assert_eq!(newer(&encode(FIRST)), Ok(None));
        assert_eq!(newer(&encode(NEWEST)), Ok(None));
        let mut file = encode(FIRST);
        file[0] = 2;
        assert_eq!(newer(&file), Err(FormatError("fails its checksum")));
        let sum = crc32c(b"format\xffweir store with more");
        let file = [&[255], &sum.to_le_bytes()[..], b"weir store with more"].concat();
        assert_eq!(newer(&file), Ok(Some(255)));
        assert!(newer(b"").is_err());
        assert!(newer(&frame_as(FIRST, KEY, b"another store")).is_err());
    }
}
