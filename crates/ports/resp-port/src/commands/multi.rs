//! Documentation of MULTI, EXEC, DISCARD, WATCH and UNWATCH. `connection/transactions.rs` executes
//! them.

use dialect::spec::{Doc, DocGroup};

pub(crate) static MULTI: Doc = Doc {
    summary: "Starts a transaction: later requests are queued until EXEC.",
    group: DocGroup::Transactions,
    since: "1.2.0",
    complexity: "O(1)",
};

pub(crate) static EXEC: Doc = Doc {
    summary: "Executes the queued requests atomically, as one log entry of one shard. All keys \
              must be in that shard.",
    group: DocGroup::Transactions,
    since: "1.2.0",
    complexity: "Depends on the queued requests",
};

pub(crate) static DISCARD: Doc = Doc {
    summary: "Discards the queued requests and forgets the watched keys.",
    group: DocGroup::Transactions,
    since: "2.0.0",
    complexity: "O(N) in the number of queued requests",
};

pub(crate) static WATCH: Doc = Doc {
    summary: "Makes the next EXEC fail if any of these keys changes before it, its groups and \
              pending entries included. A change of the leader does not end the watch. All keys \
              must be in one shard.",
    group: DocGroup::Transactions,
    since: "2.2.0",
    complexity: "O(1) for each key",
};

pub(crate) static UNWATCH: Doc = Doc {
    summary: "Forgets the watched keys.",
    group: DocGroup::Transactions,
    since: "2.2.0",
    complexity: "O(1)",
};
