//! [`Evicted`] beside a plain map, with enough keys to fill, cut and empty sections and pages.

use fuzz::Random;

use super::*;
use crate::api::rules::Rules;
use crate::data::key::{Key, KeyValue};

type Plain = BTreeMap<Vec<u8>, StreamNumber>;

const KEYS: usize = 1_500;

fn stub(key: &[u8], number: StreamNumber) -> Vec<u8> {
    let stream = Key::new(number, key, KeyValue::Stream(Box::default()));
    // Sizes of one byte and of two.
    Stub::encode(&stream, Rules::default(), &vec![0; 3 + number.0 as usize % 200])
}

fn key(random: &mut Random) -> Vec<u8> {
    random.below(KEYS).checked_sub(1).map_or(Vec::new(), |it| it.to_string().into_bytes())
}

fn assert_same(evicted: &Evicted, plain: &Plain, from: &[u8]) {
    let pair = |stub: Stub<'_>| (stub.key().to_vec(), stub.number());
    let later: Vec<_> = plain.clone().split_off(from).into_iter().collect();
    assert_eq!(evicted.by_key(from).map(pair).collect::<Vec<_>>(), later);
    let mut all: Vec<_> = plain.clone().into_iter().collect();
    all.sort_by_key(|(_, number)| *number);
    assert_eq!(evicted.by_number(StreamNumber(0)).map(pair).collect::<Vec<_>>(), all);
    assert_eq!(evicted.len(), plain.len());
    for (key, number) in all {
        assert_eq!(evicted.get(&key).unwrap().0, stub(&key, number));
    }
}

/// Inserts keys, and in one of `removals_in` steps removes one.
fn change(evicted: &mut Evicted, plain: &mut Plain, random: &mut Random, removals_in: usize) {
    for _ in 0..2 * KEYS {
        let key = key(random);
        let number = StreamNumber(random.below(4 * KEYS) as u64);
        assert_eq!(evicted.get(&key).map(Stub::number), plain.get(&key).copied());
        if random.one_in(removals_in) {
            assert_eq!(evicted.remove(&key).map(|it| it.number), plain.remove(&key));
        } else if !plain.contains_key(&key) && evicted.numbered(number).is_none() {
            evicted.insert(Stub(&stub(&key, number)));
            plain.insert(key, number);
        }
    }
    assert_same(evicted, plain, &key(random));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn stubs_are_found_by_key_and_by_number_after_any_changes() {
    for seed in 0..10 {
        let random = &mut Random::new(seed);
        let mut evicted = Evicted::default();
        let mut plain = Plain::new();
        for removals_in in [10, 1, 1, 2, 10] {
            change(&mut evicted, &mut plain, random, removals_in);
        }
        // Whole sections go to one side, the first among them, and others are divided.
        let meets = |key: &[u8]| key < &b"2"[..] || key > &b"4"[..] && key.ends_with(b"7");
        let (met, others) = Evicted::of(evicted.stubs).unwrap().partition(meets);
        let plains = plain.into_iter().partition(|(key, _)| meets(key));
        for (mut evicted, mut plain) in [met, others].into_iter().zip(<[Plain; 2]>::from(plains)) {
            assert_same(&evicted, &plain, b"");
            change(&mut evicted, &mut plain, random, 3);
            plain.keys().for_each(|key| assert!(evicted.remove(key).is_some()));
            assert_eq!((evicted.len(), evicted.sections.len()), (0, 0));
        }
    }
}

#[test]
fn a_key_or_a_number_that_comes_twice_is_noticed() {
    let mut stubs = Stubs::default();
    assert!(stubs.insert(Stub(&stub(b"a", StreamNumber(1)))));
    assert!(!stubs.insert(Stub(&stub(b"b", StreamNumber(1)))));
    assert!(Evicted::of(stubs.clone()).is_some());
    assert!(stubs.insert(Stub(&stub(b"a", StreamNumber(99)))));
    assert!(Evicted::of(stubs).is_none());
}
