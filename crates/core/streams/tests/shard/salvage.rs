//! A stream whose backup has lost blocks and pages of its index is restored with the rest.

use base::{Entropy, EntryId, SeededEntropy};
use streams::Salvage;
use streams::command::{Command, KeyCommand, Stamp};
use streams::limits::PAGE_BLOCKS;
use streams::reply::Reply;
use streams::restore::{Item, Piece};

use crate::script::{Request, Words, command};
use crate::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1000 };

fn shard() -> Stored {
    let mut shard = Stored::default();
    shard.apply(NOW, &command("set 1 entries 2"));
    shard
}

fn ids(shard: &mut Stored) -> Vec<EntryId> {
    let Request::Query(query) = Words::new("xrange s - +").request() else { panic!("a query") };
    let Reply::Entries(entries) = shard.load_and_answer(NOW, &query) else { panic!("entries") };
    entries.iter().map(|entry| entry.id).collect()
}

/// The pieces of the shard's backup, without about every third span.
fn damaged(shard: &mut Stored, random: &SeededEntropy) -> Vec<Piece> {
    let mut lost = Vec::new();
    for item in crate::increments::items_of(shard) {
        if let Item::Span(_, parts) = item
            && random.below(3) == 0
        {
            lost.extend(parts.into_iter().map(|(name, _)| name));
        }
    }
    let mut pieces = shard.export();
    pieces.iter_mut().for_each(|piece| piece.parts.retain(|(name, _)| !lost.contains(name)));
    pieces
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn whatever_spans_are_lost_the_rest_is_restored_and_the_loss_is_counted() {
    let mut lost_count = 0;
    for seed in 0..test_size::of(12, 500) {
        let random = SeededEntropy::new(seed);
        let mut source = shard();
        let count = 10 + random.below(8 * PAGE_BLOCKS);
        (0..count).for_each(|_| drop(source.apply(NOW, &command("xadd s 0-* f v"))));
        for line in [
            "xgroup create s g 0".to_owned(),
            format!("xreadgroup group g ann count {} streams s >", 1 + random.below(count)),
            format!("xtrim s minid 0-{}", random.below(count / 2)),
            format!("xdel s 0-{}", random.below(count)),
        ] {
            source.apply(NOW, &command(&line));
        }
        let all = ids(&mut source);
        let pieces = damaged(&mut source, &random);

        let mut salvage = Salvage::default();
        pieces.iter().for_each(|piece| salvage.survey(piece));
        let mut target = shard();
        for piece in pieces.into_iter().filter_map(|piece| salvage.mend(piece)) {
            let reply = target.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 1, piece }));
            assert_eq!(reply, Reply::Count(1), "seed {seed}");
        }
        target.reload();
        let kept = ids(&mut target);
        assert_eq!(kept.len() as u64 + salvage.lost_count(), all.len() as u64, "seed {seed}");
        assert!(kept.iter().all(|id| all.binary_search(id).is_ok()), "seed {seed}");
        for gap in salvage.gaps() {
            let is_inside = |id: &&EntryId| (gap.first..=gap.last).contains(id);
            assert_eq!(all.iter().filter(is_inside).count() as u64, gap.count, "seed {seed}");
            assert_eq!(kept.iter().find(is_inside), None, "seed {seed}");
        }
        for line in ["xautoclaim s g bob 0 0", "xadd s 0-* f v", "xtrim s maxlen 1"] {
            let reply = target.apply(NOW, &command(line));
            assert!(!matches!(reply, Reply::Refused(_)), "seed {seed}: {line}");
        }
        lost_count += salvage.lost_count();
    }
    assert!(lost_count > 0);
}
