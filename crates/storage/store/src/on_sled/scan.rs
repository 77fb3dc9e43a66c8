//! Reads a range of a tree on several threads. sled can't say where the middle of a range is, so the
//! threads read in rounds, and between rounds the ranges that are left are halved by their keys.

use std::ops::Range;
use std::sync::LazyLock;

use super::error::{catching_panic, read_error};
use crate::api::Error;

/// The most records that one thread reads in a round, which takes some 30 ms. A smaller tree is read without
/// starting a thread.
const ROUND_RECORDS: usize = if cfg!(test) { 50 } else { 32_768 };

/// The most threads that scan a tree. Even a reader can start a write, by splitting a page, and sled can
/// deadlock with seven writes in progress (see [`super::batch`]).
const THREADS_MAX: usize = 4;

/// The length of the key that `middle` computes. A range whose bounds differ only after this many bytes is not
/// halved.
const MIDDLE_BYTES: usize = 64;

type Keys = Range<Vec<u8>>;

/// The number of threads for [`fold`] on this machine. It is computed only once, because the
/// standard library reads cgroup files for it.
pub(super) static THREADS_COUNT: LazyLock<usize> =
    LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX));

/// Passes each record of a range to `add`, once and in any order. Returns several accumulators, one for each
/// subrange that was read. Nobody may write to the tree meanwhile.
pub(super) fn fold<T: Default + Send>(
    tree: &sled::Tree,
    keys: Keys,
    threads: usize,
    add: impl Fn(&mut T, &[u8], &[u8]) -> Result<(), Error> + Sync,
) -> Result<Vec<T>, Error> {
    let read = |keys| catching_panic(|| read_round(tree, keys, &add));
    let mut pieces = Vec::new();
    let mut ranges = vec![keys];
    while let Some(own) = ranges.pop() {
        let round = std::thread::scope(|scope| {
            let others: Vec<_> = ranges.drain(..).map(|it| scope.spawn(|| read(it))).collect();
            let others = others.into_iter().map(|it| it.join().expect("panics are caught"));
            std::iter::once(read(own)).chain(others).collect::<Result<Vec<_>, _>>()
        })?;
        for (piece, left) in round {
            pieces.push(piece);
            ranges.extend(left);
        }
        for at in 0..ranges.len().min(threads.saturating_sub(ranges.len())) {
            let upper = halve(tree, &mut ranges[at])?;
            ranges.extend(upper);
        }
    }
    Ok(pieces)
}

/// Reads the first records of a range. Returns the rest of the range too, if it has any records.
fn read_round<T: Default>(
    tree: &sled::Tree,
    keys: Keys,
    add: impl Fn(&mut T, &[u8], &[u8]) -> Result<(), Error>,
) -> Result<(T, Option<Keys>), Error> {
    let mut piece = T::default();
    for (count, record) in tree.range(keys.clone()).enumerate() {
        let (key, value) = record.map_err(read_error)?;
        if count == ROUND_RECORDS {
            return Ok((piece, Some(key.to_vec()..keys.end)));
        }
        add(&mut piece, &key, &value)?;
    }
    Ok((piece, None))
}

/// Cuts off upper halves of a range until one has records, and returns that one.
fn halve(tree: &sled::Tree, keys: &mut Keys) -> Result<Option<Keys>, Error> {
    while let Some(middle) = middle(keys) {
        let end = std::mem::replace(&mut keys.end, middle.clone());
        if let Some(record) = tree.range(middle..end.clone()).next() {
            return Ok(Some(record.map_err(read_error)?.0.to_vec()..end));
        }
    }
    Ok(None)
}

/// The mean of a range's bounds, read as fractions in base 256; `None` unless it lies between them.
fn middle(keys: &Keys) -> Option<Vec<u8>> {
    let digit = |key: &[u8], at: usize| u16::from(key.get(at).copied().unwrap_or(0));
    let mut middle = vec![0; MIDDLE_BYTES];
    let mut carry = 0;
    for at in (0..MIDDLE_BYTES).rev() {
        let [high, low] = (digit(&keys.start, at) + digit(&keys.end, at) + carry).to_be_bytes();
        carry = high.into();
        middle[at] = low;
    }
    for byte in &mut middle {
        let sum = carry << 8 | u16::from(*byte);
        carry = sum & 1;
        *byte = (sum >> 1) as u8;
    }
    (keys.start < middle && middle < keys.end).then_some(middle)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use base::{Entropy, SeededEntropy};

    use super::*;

    fn tree_of(keys: impl IntoIterator<Item = Vec<u8>>) -> (tempfile::TempDir, sled::Db) {
        let dir = tempfile::tempdir().unwrap();
        let db = sled::Config::new().path(&dir).flush_every_ms(None).open().unwrap();
        keys.into_iter().for_each(|key| drop(db.insert(key, &[]).unwrap()));
        (dir, db)
    }

    #[test]
    fn every_record_of_the_range_is_read_once_whatever_its_key() {
        for seed in 0..12 {
            let by = SeededEntropy::new(seed);
            // The longest prefix is too long for halving.
            let prefix = vec![5; [0, 9, MIDDLE_BYTES - 2, MIDDLE_BYTES + 2][seed as usize % 4]];
            let byte = || [0, 1, 5, 6, 128, 255][by.below(6) as usize];
            let key = |_| prefix.iter().copied().chain((0..by.below(7)).map(|_| byte())).collect();
            let keys: BTreeSet<Vec<u8>> = (0..2000).map(key).collect();
            let (_dir, tree) = tree_of(keys.clone());
            let threads = 2 + seed as usize % 3;
            let pieces = fold(&tree, vec![]..vec![6], threads, |read: &mut Vec<_>, key, _| {
                read.push(key.to_vec());
                Ok(())
            });
            let mut read = pieces.unwrap().concat();
            read.sort();
            assert!(read.iter().eq(keys.range(..vec![6])), "seed {seed}");
        }
    }

    #[test]
    fn threads_share_the_work_and_their_errors_are_returned() {
        let key = |number: u64| [&[5][..], &number.to_be_bytes()].concat();
        let (_dir, tree) = tree_of((0..2000).map(key));
        let own = std::thread::current().id();
        let pieces = fold(&tree, vec![]..vec![6], 2, |elsewhere: &mut usize, _, _| {
            *elsewhere += usize::from(std::thread::current().id() != own);
            Ok(())
        });
        let elsewhere: usize = pieces.unwrap().iter().sum();
        assert!((700..1100).contains(&elsewhere), "{elsewhere} records on other threads");
        let failed = fold(&tree, vec![]..vec![6], 2, |(): &mut (), _, _| {
            (std::thread::current().id() == own).then_some(()).ok_or(Error::Misuse("elsewhere"))
        });
        assert!(matches!(failed, Err(Error::Misuse("elsewhere"))));
    }
}
