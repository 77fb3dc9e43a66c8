//! The limits that decide whether a request is refused, gathered in a struct. Every node uses the
//! default. Tests compare a state that has tiny limits with a state that never reaches its limits.

use script::Cost;

use super::limits::{
    COPY_BYTES_MAX, DELETION_PAGES_MAX, LARGE_SCRIPT_BYTES, LARGE_TRANSACTION_BYTES,
    LETTERS_BYTES_MAX, OVERSHOOT_BYTES_MAX, READ_BYTES_MAX, READ_ENTRIES_MAX, REPEATED_ITEMS_MAX,
    SCRIPT_BUDGET, SCRIPT_REPLY_BYTES_MAX, SCRIPTS_BYTES_MAX, TRANSACTION_REPLY_BYTES_MAX,
};
use super::settings::ValueLimits;

/// The limits at which a request is refused. [`limits`](super::limits) describes the constant behind
/// each field.
#[derive(Clone, Copy, Debug)]
pub struct Budgets {
    /// The most bytes of a read whose reply can't say that more may follow.
    pub read_bytes: u64,
    pub read_entries: u64,
    pub transaction_reply_bytes: u64,
    pub copy_bytes: u64,
    pub letters_bytes: u64,
    pub deletion_pages: usize,
    pub repeated_items: u64,
    pub script: Cost,
    pub script_reply_bytes: usize,
    pub scripts_bytes: u64,
    /// The limits of strings and collections, unless the shard's settings override them.
    pub value_limits: ValueLimits,
    pub overshoot_bytes: usize,
    pub large_script_bytes: u64,
    pub large_transaction_bytes: u64,
    /// The items that a savepoint may copy for each byte that its script has handled. The copy then
    /// takes about as long as the script.
    pub saved_items_per_byte: u64,
}

impl Default for Budgets {
    fn default() -> Self {
        Self {
            read_bytes: READ_BYTES_MAX,
            read_entries: READ_ENTRIES_MAX,
            transaction_reply_bytes: TRANSACTION_REPLY_BYTES_MAX,
            copy_bytes: COPY_BYTES_MAX,
            letters_bytes: LETTERS_BYTES_MAX,
            deletion_pages: DELETION_PAGES_MAX,
            repeated_items: REPEATED_ITEMS_MAX,
            script: SCRIPT_BUDGET,
            script_reply_bytes: SCRIPT_REPLY_BYTES_MAX,
            scripts_bytes: SCRIPTS_BYTES_MAX,
            value_limits: ValueLimits::default(),
            overshoot_bytes: OVERSHOOT_BYTES_MAX,
            large_script_bytes: LARGE_SCRIPT_BYTES,
            large_transaction_bytes: LARGE_TRANSACTION_BYTES,
            saved_items_per_byte: 2,
        }
    }
}
