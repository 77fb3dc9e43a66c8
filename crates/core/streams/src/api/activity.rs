//! Counts of what groups have done, for metrics. Each replica counts what it has applied itself, so
//! they are in no checkpoint, hash or reply.

use std::ops::AddAssign;

/// Counts of the entries that groups have delivered, redelivered and ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Activity {
    /// All deliveries, redeliveries included.
    pub deliveries: u64,
    pub redeliveries: u64,
    pub acknowledgements: u64,
    pub dead_letters: u64,
    /// The jobs that STARTWITHIN has ended.
    pub expired: u64,
    /// The jobs that NEWESTWINS has ended.
    pub replaced: u64,
}

impl Activity {
    pub(crate) fn of_deliveries(all: usize, repeated: usize) -> Self {
        Self { deliveries: all as u64, redeliveries: repeated as u64, ..Self::default() }
    }

    pub(crate) fn of_acknowledgements(count: usize) -> Self {
        Self { acknowledgements: count as u64, ..Self::default() }
    }

    pub(crate) fn of_dead_letters(count: usize) -> Self {
        Self { dead_letters: count as u64, ..Self::default() }
    }
}

impl AddAssign for Activity {
    fn add_assign(&mut self, other: Self) {
        self.deliveries += other.deliveries;
        self.redeliveries += other.redeliveries;
        self.acknowledgements += other.acknowledgements;
        self.dead_letters += other.dead_letters;
        self.expired += other.expired;
        self.replaced += other.replaced;
    }
}
