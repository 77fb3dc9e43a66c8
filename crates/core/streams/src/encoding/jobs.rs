//! The states of jobs as bytes.

use crate::api::error::Fault;
use crate::api::jobs::{End, JobResult, JobState, JobStates, WaitsFor};

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};

records! {
    JobStates { states, keeps_outcomes }
}

numbered! {
    JobResult, "unknown form of a result" {
        0 => None,
        1 => Value(value),
        2 => Dropped,
    }
    End, "unknown end of a job" {
        1 => Done(result),
        2 => Dead { reason },
        3 => Cancelled { reason },
    }
    WaitsFor, "unknown cause of waiting" {
        1 => Resume,
        2 => Job(id),
        3 => Consumer,
        4 => Rate,
        5 => Place,
        6 => Turn,
    }
    JobState, "unknown state of a job" {
        0 => Unknown,
        1 => Waiting(cause),
        2 => Running { consumer, deliveries },
        3 => Retrying { deliveries, due_in_ms, reason },
        4 => Parked { reason },
        5 => Ended { end, ended_ms },
        6 => Snoozed { deliveries, due_in_ms, reason },
    }
}
