//! SCAN while keys are added and removed.

use std::collections::{BTreeMap, BTreeSet};

use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::Texts;
use streams::command::{Add, AddId, Command, KeyCommand, Stamp};
use streams::query::Query;
use streams::reply::Reply;

use super::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1 };

fn add(shard: &mut Stored, key: &Bytes) {
    let fields = Texts::of(["f", "v"]);
    let key = key.clone();
    let id = AddId::Auto;
    let add = Command::Add(Add {
        key,
        id,
        fields,
        must_exist: false,
        trim: None,
        producer: None,
        last_id: None,
    });
    assert!(matches!(shard.apply(NOW, &add), Reply::Added(_)));
}

fn key(number: u64) -> Bytes {
    Bytes::from(format!("key-{number}"))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_scan_returns_every_key_that_exists_all_the_time_exactly_once() {
    let random = SeededEntropy::new(7);
    for round in 0..20 {
        let mut shard = Stored::default();
        let mut existing = BTreeSet::new();
        for number in 0..300 {
            add(&mut shard, &key(number));
            existing.insert(key(number));
        }
        let mut stayed = existing.clone();
        let mut found: BTreeMap<Bytes, u32> = BTreeMap::new();
        let mut position = 0;
        let mut calls = 0;
        loop {
            let count = 1 + random.below(20);
            let scan = Query::Scan { position, count, pattern: None, only: None };
            let Reply::Scanned { next, keys } = shard.answer(NOW, &scan) else { panic!() };
            assert!(keys.len() as u64 >= count || next == 0);
            keys.into_iter().for_each(|key| *found.entry(key).or_default() += 1);
            calls += 1;
            if next == 0 {
                break;
            }
            assert!(next > position, "the position advances");
            position = next;
            let removed = key(random.below(300));
            shard.apply(NOW, &Command::Key(KeyCommand::Delete { keys: vec![removed.clone()] }));
            stayed.remove(&removed);
            add(&mut shard, &key(1000 + random.below(1000)));
            if calls % 7 == 0 {
                shard.reload();
            }
        }
        let missed: Vec<&Bytes> = stayed.iter().filter(|key| !found.contains_key(*key)).collect();
        assert!(missed.is_empty() && stayed.len() > 100, "round {round}: {missed:?}");
        let twice: Vec<&Bytes> = stayed.iter().filter(|key| found[*key] > 1).collect();
        assert!(twice.is_empty(), "round {round}: {twice:?}");
    }
}
