//! Keys that go through a backup into another shard.

use base::{Entropy, SeededEntropy};
use streams::command::{Command, KeyCommand, ShardCommand, Stamp, StreamCommand};
use streams::error::Refusal;
use streams::limits::RESTORE_KEPT_MS;
use streams::reply::{Entry, Reply};
use streams::restore::Piece;
use streams::{Rules, UpkeepPosition};

use crate::random::Script;
use crate::script::{Request, Words, command};
use crate::sequences::Step;
use crate::stored::{Stored, rules_for};
use crate::{paging, samples};

const NOW: Stamp = Stamp { now_ms: 1000 };
const REFUSED: Reply<Entry> = Reply::Refused(Refusal::NotRestorable);

fn restore(shard: &mut Stored, attempt: u64, piece: &Piece) -> Reply<Entry> {
    let command = Command::Key(KeyCommand::Restore { attempt, piece: piece.clone() });
    assert_eq!(Command::decode(&command.encode()).unwrap(), command);
    shard.apply(Stamp::default(), &command)
}

/// The same keys with a piece for each part.
fn split(pieces: Vec<Piece>) -> Vec<Piece> {
    let mut all = Vec::new();
    let mut number = 0;
    for Piece { key, is_last, parts, .. } in pieces {
        for part in parts {
            all.push(Piece { key: key.clone(), number, is_last: false, parts: vec![part] });
            number += 1;
        }
        all.extend(is_last.then(|| Piece {
            key,
            number: std::mem::take(&mut number),
            is_last,
            parts: Vec::new(),
        }));
    }
    all
}

fn run(shard: &mut Stored, step: &Step) -> Reply<Entry> {
    match step {
        Step::Command(now_ms, command) => shard.apply(Stamp { now_ms: *now_ms }, command),
        Step::Query(now_ms, query) => shard.load_and_answer(Stamp { now_ms: *now_ms }, query),
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_restored_shard_goes_on_as_the_original_does() {
    let mut restored = 0;
    for seed in 0..150 {
        let steps = Script::new(seed).steps();
        let (before, after) = steps.split_at(steps.len() / 2);
        let rules = rules_for(seed, Rules::V1);
        let [mut original, mut in_memory, mut evicted, mut loaded] = [rules; 4].map(Stored::under);
        before.iter().for_each(|step| drop(run(&mut original, step)));
        for piece in split(original.export()) {
            for copy in [&mut in_memory, &mut evicted, &mut loaded] {
                assert_eq!(restore(copy, 1, &piece), Reply::Count(1), "seed {seed}");
            }
            evicted.evict_streams();
            loaded.reload();
            assert_eq!(
                [&evicted, &loaded].map(|it| it.state.hash()),
                [in_memory.state.hash(); 2],
                "seed {seed}"
            );
            restored += 1;
        }
        let mut copies = [in_memory, evicted, loaded];
        copies.iter_mut().for_each(|copy| {
            drop(copy.apply(
                original.state.clock(),
                &Command::Shard(ShardCommand::SetSettings(original.state.settings())),
            ))
        });
        for step in after {
            let reply = run(&mut original, step);
            copies
                .iter_mut()
                .for_each(|copy| assert_eq!(run(copy, step), reply, "seed {seed}: {step:?}"));
        }
        copies.iter_mut().for_each(Stored::reload);
    }
    assert!(restored > 1000, "{restored}");
}

/// A stream with sealed blocks and an entry that is due as a dead letter, then its dead letters.
fn queue() -> [Vec<Piece>; 2] {
    let mut shard = Stored::default();
    let lines = [
        "xgroup create s g 0",
        "xgroup setpolicy s g ackwait 100 maxdeliver 1 deadletter {s}d",
        "xreadgroup group g c count 1 streams s >",
        "xadd {s}d * f v",
    ];
    for line in ["xadd s * f v"; 250].into_iter().chain(lines) {
        assert!(!matches!(shard.apply(NOW, &command(line)), Reply::Refused(_)), "{line}");
    }
    let (stream, dead) = split(shard.export()).into_iter().partition(|piece| piece.key == "s");
    [stream, dead]
}

#[test]
fn an_unfinished_restore_shows_no_key_and_leaves_nothing_behind() {
    let [pieces, _] = queue();
    for (rules, now_ms, end) in [
        (Rules::V1, 0, Command::Shard(ShardCommand::Flush)),
        (Rules::V1, RESTORE_KEPT_MS + 1, Command::Shard(ShardCommand::ExpireDue)),
        (Rules::NEWEST, 0, Command::Shard(ShardCommand::Flush)),
        (Rules::NEWEST, RESTORE_KEPT_MS + 1, Command::Shard(ShardCommand::ExpireDue)),
    ] {
        let mut shard = Stored::under(rules);
        for attempt in [1, 2] {
            pieces[..pieces.len() - 1]
                .iter()
                .for_each(|piece| drop(restore(&mut shard, attempt, piece)));
            shard.reload();
        }
        assert_eq!(restore(&mut shard, 1, pieces.last().unwrap()), REFUSED);
        assert_eq!(
            (shard.state.keys_count(), shard.blocks_count(), shard.export()),
            (0, 2, Vec::new())
        );
        assert_eq!(shard.state.is_due(Stamp { now_ms }), now_ms > 0);
        shard.apply(Stamp { now_ms }, &end);
        shard.reload();
        assert_eq!(shard.parts_count(), 0);
    }
}

#[test]
fn a_key_that_a_client_has_created_meanwhile_stays() {
    let [pieces, _] = queue();
    let mut shard = Stored::default();
    restore(&mut shard, 1, &pieces[0]);
    shard.apply(NOW, &command("xadd s * f v"));
    let created = shard.export();
    assert!(pieces[1..].iter().all(|piece| restore(&mut shard, 1, piece) == Reply::Count(0)));
    assert_eq!(shard.export(), created);
}

#[test]
fn dead_letters_wait_until_their_stream_is_restored() {
    let [stream, dead] = queue();
    let mut shard = Stored::default();
    assert!(
        stream.iter().any(streams::names_dead_letter)
            && !dead.iter().any(streams::names_dead_letter)
    );
    let due = |it: &Stored| {
        it.state
            .search_upkeep(it, Stamp { now_ms: 9000 }, &mut UpkeepPosition::default())
            .unwrap()
            .iter()
            .filter(|it| !matches!(it, Command::Stream(StreamCommand::TidyLinks { .. })))
            .count()
    };
    dead[..1].iter().chain(&stream).for_each(|piece| drop(restore(&mut shard, 1, piece)));
    assert_eq!(due(&shard), 0);
    dead[1..].iter().for_each(|piece| drop(restore(&mut shard, 1, piece)));
    assert_eq!(due(&shard), 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn spoiled_pieces_are_refused_or_give_a_stream_that_works() {
    let [whole, _] = queue();
    let refused = spoil(&whole, Rules::V1, 3000);
    assert!((1000..3000).contains(&refused), "{refused}");
    let refused = spoil(&split(samples::rules_11::sparse().export()), Rules::NEWEST, 1000);
    assert!((500..1000).contains(&refused), "{refused}");
}

/// Restores the pieces with a flipped bit, many times. Returns how often that was refused.
fn spoil(whole: &[Piece], rules: Rules, rounds: usize) -> usize {
    let entropy = SeededEntropy::new(1);
    let mut refused = 0;
    let below = |count: usize| entropy.below(count as u64) as usize;
    for _ in 0..rounds {
        let mut pieces = whole.to_vec();
        let mut shard = Stored::under(rules);
        let (name, value) = &mut pieces[below(whole.len() - 1)].parts[0];
        let text = if below(8) == 0 { name } else { value };
        let mut spoiled = text.to_vec();
        spoiled[below(text.len().min(60))] ^= 1 << below(8);
        *text = spoiled.into();
        refused += usize::from(pieces.iter().any(|piece| restore(&mut shard, 1, piece) == REFUSED));
        for line in [
            "xadd s * f v",
            "xautoclaim s g c 0 -",
            "xreadgroup group g d streams s >",
            "xtrim s maxlen 70",
            "xtrim s maxlen 9",
        ] {
            shard.reload();
            shard.apply(NOW, &command(line));
        }
    }
    refused
}

fn all_entries(shard: &mut Stored) -> Reply<Entry> {
    let Request::Query(all) = Words::new("xrange s - +").request() else { panic!() };
    shard.load_and_answer(NOW, &all)
}

#[test]
fn a_stream_is_restored_whichever_of_its_pages_are_folded() {
    let mut original = samples::rules_11::sparse();
    let folded = original.export();
    original.apply(NOW, &command("xdel s 257-0"));
    let partly_folded = original.export();
    let mut unfolded = paging::shard(Rules::V10, 3);
    let never_folded = unfolded.export();
    for (pieces, mut original) in
        [(folded, samples::rules_11::sparse()), (partly_folded, original), (never_folded, unfolded)]
    {
        let [mut in_memory, mut saved] = [Rules::NEWEST; 2].map(Stored::under);
        for piece in split(pieces) {
            assert_eq!(restore(&mut in_memory, 1, &piece), Reply::Count(1));
            assert_eq!(restore(&mut saved, 1, &piece), Reply::Count(1));
            if piece.number < 30 {
                saved.reload()
            } else {
                saved.evict()
            }
            assert_eq!(saved.state.hash(), in_memory.state.hash());
        }
        assert_eq!(saved.pages_count(), 2);
        assert!(!saved.parts.keys().any(|key| key.starts_with(b"r")));
        for copy in [&mut in_memory, &mut saved] {
            assert_eq!(all_entries(copy), all_entries(&mut original));
            // Of the first copy, this removes pages that no checkpoint has yet.
            copy.apply(NOW, &command("xtrim s maxlen 0"));
            copy.reload();
            assert_eq!((copy.blocks_count(), copy.pages_count()), (0, 0));
        }
    }
}

#[test]
fn a_backup_that_lacks_a_part_of_its_stream_is_refused() {
    let whole = samples::rules_11::sparse().export().remove(0);
    for at in 0..whole.parts.len() {
        let mut piece = whole.clone();
        piece.parts.remove(at);
        assert_eq!(restore(&mut Stored::under(Rules::NEWEST), 1, &piece), REFUSED, "part {at}");
    }
}

/// Replicas with an older program refuse the same piece.
#[test]
fn a_page_is_refused_by_a_restore_that_began_before_rules_v11() {
    let pieces = split(samples::rules_11::sparse().export());
    let mut shard = Stored::under(Rules::V10);
    let refused = pieces.iter().find(|piece| restore(&mut shard, 1, piece) == REFUSED).unwrap();
    let key = [&streams::stream_prefix(Default::default())[..], &refused.parts[0].0].concat();
    assert!(streams::page_of_part(&key).is_some());

    let [pieces, _] = queue();
    for piece in &pieces {
        assert_eq!(restore(&mut shard, 2, piece), Reply::Count(1));
        shard.state.adopt_rules(Rules::NEWEST);
        shard.reload();
    }
    assert_eq!(shard.state.keys_count(), 1);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn an_unfinished_restore_keeps_only_a_summary_for_each_page() {
    const PAGES: u64 = 7;
    let [little, much] = [PAGES, 10 * PAGES].map(|pages| {
        let mut shard = Stored::under(Rules::NEWEST);
        for piece in paging::shard(Rules::NEWEST, pages).export() {
            let unfinished = Piece { is_last: false, ..piece };
            assert_eq!(restore(&mut shard, 1, &unfinished), Reply::Count(1));
            shard.evict();
        }
        shard.parts.clear();
        paging::bytes_of(shard.state)
    });
    assert!(much <= little + 9 * PAGES * 128, "{little} bytes, and {much}");
}

#[test]
fn a_piece_is_logged_as_in_format_7() {
    let piece =
        Piece { key: "k".into(), number: 2, is_last: true, parts: vec![("n".into(), "v".into())] };
    assert_eq!(
        Command::Key(KeyCommand::Restore { attempt: 7, piece }).encode()[..],
        *b"\x01\x7e\x07\x01k\x02\x01\x01\x01n\x01v"
    );
}
