//! Random checkpoints, snapshots, splits, background steps and crashes, beside a plain store.

use std::collections::BTreeMap;

use store::{Pin, SwitchFault};

use super::*;

const SIBLING: ShardId = ShardId(2);
const STREAMS: u8 = 3;

type Contents = BTreeMap<Bytes, Bytes>;

struct Trial {
    machine: Machine,
    archive: Archive,
    /// What each shard's last switch has made current.
    expected: BTreeMap<ShardId, Contents>,
    /// What a switch that is under way would make current.
    intended: Option<(ShardId, CheckpointNumber, Contents)>,
    pins: Vec<(Box<dyn Pin>, Contents)>,
    next: [u64; STREAMS as usize],
}

impl Trial {
    fn new(seed: u64) -> Self {
        let machine = Machine::new(seed, Options::tiny([0, 3_000, 20_000][seed as usize % 3]));
        Self {
            archive: machine.open(),
            machine,
            expected: BTreeMap::new(),
            intended: None,
            pins: Vec::new(),
            // Close to where the last byte of the numbers wraps.
            next: [0, 230, 500],
        }
    }

    fn below(&self, bound: u64) -> u64 {
        self.machine.entropy.below(bound)
    }

    fn contents(&self, shard: ShardId) -> Contents {
        self.expected.get(&shard).cloned().unwrap_or_default()
    }

    /// New parts at the ends of the series, and a few that replace or repeat older ones.
    fn new_parts(&mut self) -> Vec<Part> {
        let mut parts = BTreeMap::new();
        for stream in 0..STREAMS {
            let count = [0, 1, 3, 30][self.below(4) as usize];
            let is_again = self.below(5) == 0;
            let back = if is_again { self.below(60) } else { 0 };
            let mut number = self.next[usize::from(stream)].saturating_sub(back);
            for _ in 0..count {
                number += 1 + u64::from(self.below(10) == 0);
                let bytes = [0, 200, 200, 200, 1500][self.below(5) as usize];
                let part = self.machine.part(stream, number, bytes);
                parts.insert(part.key.clone(), part);
            }
            let next = &mut self.next[usize::from(stream)];
            *next = number.max(*next);
            // It belongs to the stream, but to no series.
            let key: Bytes = [&stream_prefix(stream)[..], &[1]].concat().into();
            parts.insert(key.clone(), Part { key, value: number.to_string().into() });
        }
        parts.into_values().collect()
    }

    fn checkpoint(&mut self, shard: ShardId) -> Result<(), Error> {
        let parts = if self.below(3) == 0 { Vec::new() } else { self.new_parts() };
        let mut contents = self.contents(shard);
        let one_of = [3, 20, 1000, 1000][self.below(4) as usize];
        let is_put = |key: &Bytes| parts.iter().any(|part| part.key == key);
        let removed = contents.keys().filter(|key| self.below(one_of) == 0 && !is_put(key));
        let removed: Vec<Bytes> = removed.cloned().collect();
        let stream = self.below(STREAMS.into()) as u8;
        let dropped_prefixes = match self.below(25) {
            0 => vec![stream_prefix(stream)],
            1 | 2 => vec![series(stream).key(self.below(800)).slice(..17)],
            _ => Vec::new(),
        };
        contents.retain(|key, _| !dropped_prefixes.iter().any(|prefix| key.starts_with(prefix)));
        contents.retain(|key, _| !removed.contains(key));
        contents.extend(parts.iter().map(|part| (part.key.clone(), part.value.clone())));
        self.intended = Some((shard, next_number(&self.archive, shard), contents));
        let switch = Switch { removed, dropped_prefixes, ..Switch::default() };
        save_to(&self.archive, shard, &parts, switch)
    }

    /// Replaces a shard by some streams of [`SHARD`], as a split or a snapshot does.
    fn copy(&mut self, to: ShardId) -> Result<(), Error> {
        let left_out = stream_prefix(self.below(4) as u8);
        let mut contents = self.contents(SHARD);
        contents.retain(|key, _| !key.starts_with(&left_out));
        let number = CheckpointNumber(next_number(&self.archive, to).0 + 10);
        let mut shared = None;
        for (key, value) in &contents {
            if Some(key) <= shared.as_ref() {
                continue;
            }
            let may_share = self.below(8) > 0;
            shared = if may_share {
                self.archive.share(SHARD, to, number, key..=&[u8::MAX])?
            } else {
                None
            };
            if shared.is_none() {
                self.archive.put(to, number, &[Part { key: key.clone(), value: value.clone() }])?;
            }
        }
        // What is shared must outlive its removal from the old shard.
        if self.below(2) == 0 {
            self.checkpoint(SHARD)?;
            self.confirm();
            while self.archive.sweep(SHARD)? {}
        }
        if self.below(4) == 0 {
            return self.archive.abandon(to, number);
        }
        self.intended = Some((to, number, contents));
        self.archive.replace(to, number, Bytes::new())
    }

    fn confirm(&mut self) {
        self.expected.extend(self.intended.take().map(|(shard, _, contents)| (shard, contents)));
    }

    fn act(&mut self) -> Result<(), Error> {
        let shard = if self.below(4) == 0 { SIBLING } else { SHARD };
        match self.below(40) {
            0 | 1 => self.copy(shard)?,
            2 => {
                self.archive.forget(SIBLING)?;
                self.expected.remove(&SIBLING);
            }
            3 | 4 => self.pins.extend(self.archive.pin(shard)?.zip(Some(self.contents(shard)))),
            5 | 6 => drop(self.pins.pop()),
            7..=10 => self.machine.clock.advance(Duration::from_secs(3)),
            11..=14 => while self.archive.sweep(shard)? {},
            15..=26 => {
                for _ in 0..=self.below(4) {
                    self.archive.step(shard)?;
                }
            }
            _ => self.checkpoint(shard)?,
        }
        self.confirm();
        Ok(())
    }

    /// The process goes on for a moment after its error, as a real one may.
    fn crash(&mut self) {
        if let Some((shard, number, contents)) = self.intended.take() {
            if next_number(&self.machine.below, shard) > number {
                self.expected.insert(shard, contents);
            }
            drop(self.archive.abandon(shard, number));
            drop(self.archive.sweep(shard));
        }
        self.pins.clear();
        self.machine.disk.crash();
        self.machine.below.clear_damage();
        self.archive = self.machine.open();
        self.archive.allow_deleting_strays();
    }

    fn check(&self) {
        for shard in [SHARD, SIBLING] {
            let expected = self.contents(shard);
            let keys = self.archive.keys(shard, b"", None, usize::MAX).unwrap();
            assert!(keys.iter().eq(expected.keys()), "the keys of shard {shard}");
            for (key, value) in &expected {
                assert!(self.archive.get(shard, key).unwrap().as_ref() == Some(value), "{key:?}");
            }
            let probe = series(self.below(STREAMS.into()) as u8).key(self.below(800));
            assert_eq!(self.archive.get(shard, &probe).unwrap().as_ref(), expected.get(&probe));
            let prefix = probe.slice(..[0, 9, 10, 17, 18][self.below(5) as usize]);
            let after = (self.below(2) == 0).then_some(&probe[..]);
            let limit = self.below(30) as usize;
            let page = expected.keys().filter(|key| key.starts_with(&prefix));
            let page = page.filter(|key| Some(&key[..]) > after).take(limit);
            let listed = self.archive.keys(shard, &prefix, after, limit).unwrap();
            assert!(listed.iter().eq(page), "{limit} with {prefix:?} after {after:?}");
        }
        for (pin, expected) in &self.pins {
            assert!(contents_of(&**pin) == *expected, "a pin");
        }
    }
}

fn contents_of(pin: &dyn Pin) -> Contents {
    let mut contents = Contents::new();
    loop {
        let after = contents.last_key_value().map(|(key, _)| key.clone());
        let keys = pin.keys(after.as_deref(), 37).unwrap();
        if keys.is_empty() {
            return contents;
        }
        contents.extend(keys.into_iter().map(|key| (key.clone(), pin.get(&key).unwrap().unwrap())));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn every_checkpoint_stays_whole_through_jobs_splits_and_crashes() {
    let mut crashes = 0;
    let mut moved_bytes = 0;
    let mut compacted_bytes = 0;
    for seed in 0..test_size::of(30, 3000) {
        println!("seed {seed}");
        let mut trial = Trial::new(seed);
        for step in 0..150 {
            match trial.below(40) {
                0 => trial.machine.disk.power_off_after(trial.below(12)),
                1 => trial.machine.disk.fail_sync_after(1 + trial.below(3)),
                2 => trial.machine.below.fail_switch(1, SwitchFault::Lost),
                3 => trial.machine.below.fail_switch(1, SwitchFault::Kept),
                _ => {}
            }
            if trial.act().is_err() || trial.machine.disk.is_off() {
                crashes += 1;
                trial.crash();
                trial.check();
            } else if step % 5 == 0 {
                trial.check();
            }
            moved_bytes += trial.archive.status().moved_bytes;
            compacted_bytes += trial.archive.status().compacted_bytes;
            assert_eq!(trial.archive.status().damaged_files_count, 0);
        }

        trial.crash();
        for shard in [SHARD, SIBLING] {
            let dropped_prefixes = (0..STREAMS).map(stream_prefix).collect();
            let switch = Switch { dropped_prefixes, ..Switch::default() };
            save_to(&trial.archive, shard, &[], switch).unwrap();
            while trial.archive.sweep(shard).unwrap() {}
            let records = trial.machine.below.keys(shard, b"", None, usize::MAX).unwrap();
            assert!(records.iter().all(|key| key == crate::layout::records::SCRUB), "{records:?}");
        }
        assert_eq!(trial.machine.files(), Vec::<PathBuf>::new(), "files are left behind");
    }
    assert!(crashes > 30 && moved_bytes > 0 && compacted_bytes > 0);
}
