//! The entries of a long history. They are made once and sent again and again, so that the load leaves the processor to the
//! nodes. They repeat too seldom for a compressor to notice.

use std::rc::Rc;

use base::{Entropy, SeededEntropy};
use resp::Value;
use resp_load::{Step, Turn};

use crate::speed::events::event;

/// The bytes of values in a batch, which is sent in one write.
const BATCH_BYTES: usize = 256 << 10;

/// The number of different batches.
const BATCHES: usize = 32;

const RANDOM_BYTES: usize = 1 << 10;
const LARGE_BYTES: usize = 16 << 10;

/// The content of the entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    /// 1 KiB that can't be compressed.
    Random,
    /// Events of about 300 bytes, with UUIDs, times and amounts.
    Json,
    /// 16 KiB that shrink to almost nothing, for a history that is larger than the disk.
    Compressible,
}

/// Appends that are sent together.
pub(super) struct Batch {
    pub(super) turn: Turn,
    pub(super) entries: usize,
    /// The size of their values.
    pub(super) bytes: usize,
}

/// Appends to a stream whose ids count up from `1-0`.
pub(super) fn append(step: Step, stream: &str, value: &[u8]) -> Step {
    let check = |reply: &Value| match reply.as_error() {
        Some(error) => Err(format!("XADD: {error}")),
        None => Ok(()),
    };
    step.ask(&[b"XADD", stream.as_bytes(), b"1-*", b"d", value], check)
}

/// All batches of a kind. They are the same in every run.
pub(super) fn batches(kind: Kind, stream: &str) -> Vec<Batch> {
    let entropy = SeededEntropy::new(1);
    let mut values = (0..).map(|number| kind.value(number, &entropy));
    let mut batch = || {
        let mut step = Step::default();
        let mut entries = 0;
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(value) = values.next()
        {
            step = append(step, stream, &value);
            entries += 1;
            bytes += value.len();
        }
        Batch { turn: Rc::new([step]), entries, bytes }
    };
    (0..BATCHES).map(|_| batch()).collect()
}

impl Kind {
    pub(super) fn value(self, number: u64, entropy: &dyn Entropy) -> Vec<u8> {
        match self {
            Self::Random => {
                let words = (0..RANDOM_BYTES / size_of::<u64>()).map(|_| entropy.next_u64());
                words.flat_map(u64::to_le_bytes).collect()
            }
            Self::Json => event(number, entropy).into_bytes(),
            Self::Compressible => {
                let line = format!("entry {number:>9}\n");
                line.repeat(LARGE_BYTES / line.len()).into_bytes()
            }
        }
    }
}
