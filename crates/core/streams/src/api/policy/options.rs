//! The table of a policy's options: their names, ranges and formats. The table defines [`Policy`], and
//! every client protocol uses it to check and print options, but words its own error messages.

use std::ops::RangeInclusive;

use base::Feature;
use bytes::Bytes;

use crate::api::limits::{
    JITTER_PERCENT_MAX, ORDER_FIELD_BYTES_MAX, PENDING_LIMIT_MAX, POLICY_DELIVERIES_MAX,
    POLICY_MS_MAX, POLICY_STEPS_MAX, RATE_DELIVERIES_MAX,
};

use super::value::{Field, Value};

/// Defines [`Policy`] with a field for each row, and [`PolicyOption`] with a variant for each.
macro_rules! options {
    ($(
        $(#[$doc:meta])*
        $field:ident: $type:ty =>
            $option:ident, $keyword:literal, $reply_name:literal, $range:expr, $feature:ident
            $(, needs $needed:ident)?;
    )*) => {
        /// What XGROUP SETPOLICY sets. The default has no option.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct Policy {
            $($(#[$doc])* pub $field: $type,)*
        }

        /// One field of a [`Policy`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum PolicyOption {
            $($option,)*
        }

        impl PolicyOption {
            /// In the order of the numbers by which they are encoded.
            pub const ALL: &[Self] = &[$(Self::$option,)*];

            pub const fn row(self) -> Row {
                match self {
                    $(Self::$option => Row {
                        name: stringify!($field),
                        keyword: $keyword,
                        reply_name: $reply_name,
                        range: $range,
                        feature: Feature::$feature,
                        needs: &[$(Self::$needed)?],
                    },)*
                }
            }
        }

        impl Policy {
            /// `None` if the policy lacks the option.
            pub fn get(&self, option: PolicyOption) -> Option<Value> {
                match option {
                    $(PolicyOption::$option => self.$field.value(),)*
                }
            }

            /// `None` clears the option. So do the number 0, and a value of the wrong kind.
            pub fn set(&mut self, option: PolicyOption, value: Option<Value>) {
                match option {
                    $(PolicyOption::$option => self.$field = Field::of(value),)*
                }
            }
        }
    };
}

// A row's place is its number in the log and in checkpoints, so a new row goes to the end.
options! {
    /// How long a consumer may take to acknowledge an entry. Without it, only entries that were given
    /// back are delivered again.
    ack_wait_ms: Option<u64> => AckWait, "ACKWAIT", "ack-wait", Range::Millis, Policies;
    /// The delay added after the first delivery, after the second, and so on. The last one repeats.
    backoff_ms: Vec<u64> => Backoff, "BACKOFF", "backoff", Range::Steps, Policies;
    /// An entry that was delivered this often and falls due again is given up.
    deliveries_max: Option<u64> =>
        MaxDeliver, "MAXDELIVER", "max-deliver", Range::Count(POLICY_DELIVERIES_MAX), Policies,
        needs DeadLetter;
    /// The stream for entries that are given up or rejected. It shares a slot with the group's stream.
    dead_letter_stream: Option<Bytes> =>
        DeadLetter, "DEADLETTER", "dead-letter", Range::Key, Policies;
    /// States the default: retention keeps the group's unfinished jobs.
    protect: bool => Protect, "PROTECT", "protect", Range::Flag, Policies;
    /// The name of an entry field. Among entries with the same value in that field, only one is pending at a
    /// time.
    order_by: Option<Bytes> => OrderBy, "ORDERBY", "order-by", Range::Field, Controls;
    /// The most entries that may be pending in the group at once.
    pending_max: Option<u64> =>
        MaxPending, "MAXPENDING", "max-pending", Range::Count(PENDING_LIMIT_MAX), Controls;
    /// The largest jitter that is added to a BACKOFF delay, as a percentage of that delay.
    jitter_percent: Option<u64> => Jitter, "JITTER", "jitter", Range::Percent, Controls;
    /// The name of an entry field. Deliveries rotate among the distinct values of that field.
    fair_by: Option<Bytes> => FairBy, "FAIRBY", "fair-by", Range::Field, Quotas;
    /// The most pending entries that may have the same value in the FAIRBY field.
    per_key: Option<u64> =>
        PerKey, "PERKEY", "per-key", Range::Count(PENDING_LIMIT_MAX), Quotas, needs FairBy;
    /// The most deliveries in any window of `rate_window_ms` milliseconds.
    rate_deliveries: Option<u64> =>
        RateDeliveries, "RATE", "rate", Range::Count(RATE_DELIVERIES_MAX), Quotas, needs RateWindow;
    /// The length of the window in which RATE counts deliveries.
    rate_window_ms: Option<u64> =>
        RateWindow, "RATE", "rate-window", Range::Millis, Quotas, needs RateDeliveries;
    /// With this many unread and pending entries, the appends of clients are refused.
    backlog_max: Option<u64> =>
        MaxBacklog, "MAXBACKLOG", "max-backlog", Range::Count(PENDING_LIMIT_MAX), Quotas;
    /// The name of an entry field that has the entry's [`Level`](crate::priority::Level).
    priority_by: Option<Bytes> => PriorityBy, "PRIORITYBY", "priority-by", Range::Field, Jobs;
    /// For how long the group keeps the outcome of each job that has ended.
    keep_outcomes_ms: Option<u64> =>
        KeepOutcomes, "KEEPOUTCOMES", "keep-outcomes", Range::Millis, Jobs;
    /// Retention and idle time may remove jobs that the group has yet to finish.
    no_protect: bool => NoProtect, "NOPROTECT", "no-protect", Range::Flag, NoProtect;
    /// A job that no worker has begun within this time after the time in its id ends as cancelled.
    start_within_ms: Option<u64> =>
        StartWithin, "STARTWITHIN", "start-within", Range::Millis, SelfEndingJobs;
    /// Of the waiting jobs with the same ORDERBY value, only the newest stays. The others end as cancelled.
    newest_wins: bool =>
        NewestWins, "NEWESTWINS", "newest-wins", Range::Flag, SelfEndingJobs, needs OrderBy;
}

/// The description of one policy option: its names, its allowed values and its requirements.
#[derive(Clone, Copy, Debug)]
pub struct Row {
    /// The option's name over gRPC and HTTP, in the console's form and in audit lines.
    pub name: &'static str,
    /// The RESP keyword before the option's value. A keyword that several options share is written
    /// once.
    pub keyword: &'static str,
    /// The option's name in the reply to XGROUP GETPOLICY.
    pub reply_name: &'static str,
    pub range: Range,
    /// The feature that the cluster's format must have before a policy may have the option.
    pub feature: Feature,
    /// The other options that a policy with this option must also have.
    pub needs: &'static [PolicyOption],
}

/// The values that an option may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Range {
    /// The option is set or not.
    Flag,
    /// A number from 1 up to this one.
    Count(u64),
    /// A percentage. 0 is the same as leaving the option unset.
    Percent,
    /// A time in milliseconds.
    Millis,
    /// A list of times in milliseconds.
    Steps,
    /// The name of a field of entries.
    Field,
    /// The key of a stream. The shard checks it against the key of the group's own stream.
    Key,
}

/// Why a value doesn't fit its [`Range`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutOfRange {
    Number {
        found: u64,
        allowed: RangeInclusive<u64>,
    },
    /// A list of times, such as the delays of BACKOFF, has too few or too many items, or a name is too short or
    /// too long.
    Length {
        found: usize,
        allowed: RangeInclusive<usize>,
    },
}

impl Range {
    /// The numbers that an option with this range may have; for a list of times, those of each step.
    pub fn numbers(self) -> RangeInclusive<u64> {
        match self {
            Self::Count(most) => 1..=most,
            Self::Percent => 0..=JITTER_PERCENT_MAX,
            Self::Millis => 1..=POLICY_MS_MAX,
            Self::Steps => 0..=POLICY_MS_MAX,
            Self::Flag | Self::Field | Self::Key => 0..=0,
        }
    }

    pub fn check(self, value: &Value) -> Result<(), OutOfRange> {
        let number = |found: u64| {
            let allowed = self.numbers();
            allowed.contains(&found).then_some(()).ok_or(OutOfRange::Number { found, allowed })
        };
        let length = |found: usize, allowed: RangeInclusive<usize>| {
            allowed.contains(&found).then_some(()).ok_or(OutOfRange::Length { found, allowed })
        };
        match value {
            Value::Number(found) => number(*found),
            Value::Steps(steps) => {
                length(steps.len(), 0..=POLICY_STEPS_MAX)?;
                number(steps.iter().copied().max().unwrap_or(0))
            }
            Value::Name(name) if self == Self::Field => {
                length(name.len(), 1..=ORDER_FIELD_BYTES_MAX)
            }
            Value::Name(_) | Value::Flag => Ok(()),
        }
    }
}
