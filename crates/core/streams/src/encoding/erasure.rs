//! The steps of an erasure as bytes.

use crate::api::erasure::{Erasable, Erased, Erasure, ResultsPosition};
use crate::api::error::Fault;

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};

records! {
    Erasure { key, of, ids, from_group }
    ResultsPosition { group, id }
    Erased { ids, results_count, next }
}

numbered! {
    Erasable, "unknown subject of an erasure" {
        1 => Entries,
        2 => Results,
        3 => Scheduled,
    }
}
