//! The greatest trimmed id, by which a reader learns that it has missed entries.

use std::collections::BTreeSet;

use base::{Entropy, EntryId, SeededEntropy};
use streams::command::Stamp;
use streams::query::Query;
use streams::reply::Reply;
use streams::{Rules, UpkeepPosition};

use crate::script::command;
use crate::stored::Stored;

pub(crate) fn range_after(trimmed_up_to: EntryId) -> Query {
    Query::Range {
        key: "s".into(),
        start: EntryId::MIN,
        end: EntryId::MAX,
        count: None,
        reverse: false,
        trimmed_up_to: Some(trimmed_up_to),
    }
}

/// The ids that the stream has, and its greatest trimmed id.
fn contents(shard: &mut Stored, stamp: Stamp) -> (BTreeSet<EntryId>, Option<EntryId>) {
    let trimmed_id = match shard.load_and_answer(stamp, &range_after(EntryId::MIN)) {
        Reply::Ids(ids) => Some(ids[0]),
        _ => None,
    };
    let reply = shard.answer(stamp, &range_after(trimmed_id.unwrap_or(EntryId::MIN)));
    let Reply::Entries(entries) = reply else { panic!("{reply:?}") };
    (entries.iter().map(|it| it.id).collect(), trimmed_id)
}

#[test]
fn every_kind_of_trim_records_exactly_its_greatest_id_and_older_rules_record_none() {
    for seed in 0..12 {
        let entropy = SeededEntropy::new(seed);
        let rules = if seed == 0 { Rules::V14 } else { Rules::V15 };
        let mut shard = Stored::under(rules);
        let mut stamp = Stamp { now_ms: 1_800_000_000_000 };
        let mut expected = None;
        for _ in 0..8 {
            for _ in 0..=entropy.below(400) {
                stamp.now_ms += entropy.below(3);
                shard.apply(stamp, &command("xadd s * f v"));
            }
            let (before, _) = contents(&mut shard, stamp);
            let kept = 1 + entropy.below(250);
            let lines = [
                format!("xtrim s maxlen {kept}"),
                format!("xtrim s maxlen ~ {kept}"),
                format!("xtrim s maxlen {kept} acked"),
                format!("xtrim s minid {}-0 delref", stamp.now_ms - kept),
                format!("xretain s keeplen {kept}"),
                format!("xretain s keepms {kept}"),
            ];
            let line = &lines[entropy.below(lines.len() as u64) as usize];
            shard.apply(stamp, &command(line));
            let upkeep = shard.state.search_upkeep(&shard, stamp, &mut UpkeepPosition::default());
            for due in upkeep.ok().unwrap() {
                shard.apply(stamp, &due);
            }
            shard.apply(stamp, &command("xretain s keepms 0 keeplen 0"));
            shard.reload();
            let (after, trimmed_id) = contents(&mut shard, stamp);
            expected = expected.max(before.difference(&after).last().copied());
            assert_eq!(trimmed_id, expected.filter(|_| rules == Rules::V15), "seed {seed}: {line}");
        }
        assert!(expected.is_some(), "seed {seed} has trimmed nothing");
    }
}
