//! Ends a loop that sled would never leave. After damage, a page can say that its child is being merged
//! although that child is freed. Sled then begins the merge again and again, and leaks memory each time.
//!
//! The only foreign code that sled calls in that loop is the logger of the crate `log`. This logger
//! panics there, and a panic of sled is damage. It also passes the lines of all libraries to `tracing`.

use std::cell::Cell;

use log::{LevelFilter, Log, Metadata, Record};
use tracing_log::LogTracer;

const TREE_MODULE: &str = "sled::tree";

/// The source line in `TREE_MODULE` that logs the beginning of a merge. Matching the message text instead would
/// format every logged key.
const MERGE_BEGINS_LINE: u32 = 1898;

/// After a thread has begun this many merges in a row without logging another step, sled is considered stuck. A
/// healthy merge logs its next step, unless another thread has just finished the merge.
const FRUITLESS_MERGES_MAX: u32 = 1_000_000;

thread_local! {
    /// How many merges this thread has begun since it last logged any other message from `TREE_MODULE`.
    static FRUITLESS_MERGES: Cell<u32> = const { Cell::new(0) };
}

/// Installs the logger of the crate `log`, unless the process has one. A program that uses the store must
/// install no other.
pub fn install_logger() {
    if log::set_boxed_logger(Box::new(Logger(LogTracer::new()))).is_ok() {
        log::set_max_level(LevelFilter::Trace);
    }
}

struct Logger(LogTracer);

impl Log for Logger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.0.enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        if record.target() == TREE_MODULE {
            count_step(record.line() == Some(MERGE_BEGINS_LINE));
        }
        self.0.log(record);
    }

    fn flush(&self) {}
}

fn count_step(begins_merge: bool) {
    let count = if begins_merge { FRUITLESS_MERGES.get() + 1 } else { 0 };
    FRUITLESS_MERGES.set(count % FRUITLESS_MERGES_MAX);
    #[cfg(test)]
    tests::MERGES.set(tests::MERGES.get() + u32::from(begins_merge));
    assert!(count < FRUITLESS_MERGES_MAX, "a page waits for the merge of a page that is missing");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::on_sled::error::catching_panic;
    use crate::{Error, Options, Sled};

    thread_local! {
        /// All merges that this thread has begun.
        pub(super) static MERGES: Cell<u32> = const { Cell::new(0) };
    }

    fn log_line(line: u32) {
        log::logger().log(&Record::builder().target(TREE_MODULE).line(Some(line)).build());
    }

    #[test]
    fn the_logger_sees_the_merges_of_an_open_store() {
        let dir = tempfile::tempdir().unwrap();
        let store = Sled::open(&dir.path().join("store"), Options::default()).unwrap();
        let tree = store.file.read().db.open_tree("merged").unwrap();
        let keys = || (0..200u8).map(|byte| [byte]);
        keys().for_each(|key| drop(tree.insert(key, "value").unwrap()));
        keys().for_each(|key| drop(tree.remove(key).unwrap()));
        assert!(tree.is_empty());
        assert!(MERGES.get() > 0, "another version of sled logs in another line");
    }

    #[test]
    fn a_merge_that_never_makes_progress_is_damage() {
        install_logger();
        let begin = |count| {
            catching_panic(|| {
                (0..count).for_each(|_| log_line(MERGE_BEGINS_LINE));
                Ok(())
            })
        };
        begin(FRUITLESS_MERGES_MAX - 1).unwrap();
        log_line(MERGE_BEGINS_LINE + 1);
        begin(FRUITLESS_MERGES_MAX - 1).unwrap();
        assert!(matches!(begin(1), Err(Error::Unreadable(why)) if why.contains("merge")));
    }
}
