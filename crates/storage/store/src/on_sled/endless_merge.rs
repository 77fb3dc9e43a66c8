//! Ends the loops that sled would never leave. After damage, a page can say that its child is being merged
//! although that child or its left neighbour is freed. Sled then repeats steps of the merge for ever, and
//! leaks memory each time.
//!
//! The only foreign code that sled calls in those loops is the logger of the crate `log`. This logger
//! panics there, and a panic of sled is damage. It also passes the lines of all libraries to `tracing`.

use std::cell::Cell;
use std::ops::Range;

use log::{LevelFilter, Log, Metadata, Record};
use tracing_log::LogTracer;

const TREE_MODULE: &str = "sled::tree";

/// The source line in `TREE_MODULE` that logs the end of a merge.
const MERGE_FINISHED: u32 = 2084;

/// The source lines in `TREE_MODULE` that log the steps of a merge. Matching the message text instead would format
/// every logged key.
const MERGE_LINES: Range<u32> = 1774..MERGE_FINISHED;

/// After a thread has logged this many steps of merges without finishing one, sled is considered stuck. A healthy
/// merge has about ten steps, and stays unfinished only if another thread finishes it first.
const UNFINISHED_MERGE_STEPS_MAX: u32 = 1_000_000;

thread_local! {
    /// How many steps of merges this thread has logged since any other message from `TREE_MODULE`.
    static UNFINISHED_MERGE_STEPS: Cell<u32> = const { Cell::new(0) };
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
        if let (TREE_MODULE, Some(line)) = (record.target(), record.line()) {
            count_step(line);
        }
        self.0.log(record);
    }

    fn flush(&self) {}
}

fn count_step(line: u32) {
    let count = if MERGE_LINES.contains(&line) { UNFINISHED_MERGE_STEPS.get() + 1 } else { 0 };
    UNFINISHED_MERGE_STEPS.set(count % UNFINISHED_MERGE_STEPS_MAX);
    #[cfg(test)]
    tests::LINES.with_borrow_mut(|lines| lines.insert(line));
    assert!(
        count < UNFINISHED_MERGE_STEPS_MAX,
        "a merge of pages never ends, because a page is missing"
    );
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeSet;

    use super::*;
    use crate::on_sled::error::catching_panic;
    use crate::{Error, Options, Sled};

    const MERGE_BEGINS: u32 = 1898;
    /// The lines that sled repeats if the merging child is freed.
    const WITHOUT_CHILD: &[u32] = &[MERGE_BEGINS];
    /// The lines that sled repeats if the left neighbour of the merging child is freed.
    const WITHOUT_NEIGHBOUR: &[u32] = &[MERGE_BEGINS, 1793, 1934, 2025, 1934, 1943, 1951];

    thread_local! {
        /// All lines of `TREE_MODULE` that this thread has logged.
        pub(super) static LINES: RefCell<BTreeSet<u32>> = const { RefCell::new(BTreeSet::new()) };
    }

    /// Logs `count` lines, going round `lines`.
    fn repeat(lines: &[u32], count: u32) -> Result<(), Error> {
        catching_panic(|| {
            for line in lines.iter().cycle().take(count as usize) {
                log::logger().log(&Record::builder().target(TREE_MODULE).line(Some(*line)).build());
            }
            Ok(())
        })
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
        for line in [MERGE_BEGINS, MERGE_FINISHED] {
            assert!(LINES.with_borrow(|it| it.contains(&line)), "this sled has no line {line}");
        }
    }

    #[test]
    fn a_merge_that_is_never_finished_is_damage_whichever_steps_it_repeats() {
        install_logger();
        for lines in [WITHOUT_CHILD, WITHOUT_NEIGHBOUR] {
            repeat(lines, UNFINISHED_MERGE_STEPS_MAX - 1).unwrap();
            repeat(&[MERGE_FINISHED], 1).unwrap();
            repeat(lines, UNFINISHED_MERGE_STEPS_MAX - 1).unwrap();
            let ended = repeat(lines, 1);
            assert!(matches!(ended, Err(Error::Unreadable(why)) if why.contains("merge")));
        }
    }
}
