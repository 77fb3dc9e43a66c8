//! The digests for keys of all types, transactions and scripts. They also cover what each command costs, because that
//! decides where a log entry ends, and what a restriction refuses.

use base::{Entropy, Incarnation, NodeId, SeededEntropy};
use streams::collection::{Change, End, MemberRange, StoreRange};
use streams::command::{CollectionCommand, Command, Stamp, Step, Transaction};
use streams::list::ListChange;
use streams::restriction::Restriction;
use streams::{Budgets, Origin, Rules};
use xxhash_rust::xxh3::Xxh3Default;

use crate::collections::{move_item, name, on, push, set_field, set_scores};
use crate::script::{Request, Words};
use crate::stored::Stored;
use crate::whole::TINY;
use crate::whole::requests::{Encoded, script_of};

/// The digests of the short and of the long form, as the released programs give them. They are never updated.
const DIGESTS: [(Rules, u64, u64); 5] = [
    (Rules::V1, 0x265c_a60f_379f_0b1a, 0xc8be_d291_0952_fffa),
    (Rules::V12, 0x41d4_4940_3b46_fcea, 0x5b3d_af2b_1f53_7a8a),
    (Rules::V13, 0xb91b_968e_9036_7918, 0x6220_6077_9d90_0e62),
    (Rules::V15, 0xb6b7_17ac_3fcf_5ccc, 0xbfe1_8906_0fdf_5585),
    (Rules::V18, 0xbea0_71e7_97f6_3166, 0x4c1b_29cd_e204_5dcc),
];

/// `K` stands for any key, `ID` for a recent id, and `a|b` for one of these. An underscore joins the words of one choice.
const REQUESTS: &[&str] = &[
    "xadd s |iflast_ID |idmp_p_ID ||maxlen_6|maxlen_3_acked * k a|b",
    "xadd s|s|K |iflast_0-0 * k a|b",
    "xgroup create s|K g 0 mkstream",
    "xgroup setpolicy s g |ackwait_3_fairby_k|ackwait_3_maxdeliver_1_deadletter_{s}:dead|maxbacklog_5",
    "xgroup setid_s_g_0|createconsumer_s_g_eve|delconsumer_s_g_ann|pause_s_g_for_3|destroy_K_g",
    "xreadgroup group g ann count 3 streams s|s|K >|>|0",
    "xack_s_g|xackdel_s_g|xdel_K|xdelex_s|xextend_s_g_ann|xredrive_{s}:dead ID ID",
    "xnack s g fail|fatal ID ID |force |delay_3",
    "xclaim_s_g_bob_0_ID_ID|xclaim_s_g_bob_0_ID_force|xautoclaim_K_g_bob_0_0|fetch_s_g_ann_2",
    "xtrim_K_maxlen_2|xtrim_s_maxlen_1_acked|xcfgset_K_maxsize_2|xretain_K_keepms_9|xsetid_K_ID",
    "xschedule_K_in_2_name_n_k_a|xunschedule_K_n|xscheduledue_K",
    "incr_K|mset_K_7|del_K|rename_K_K|copy_K_{s}:dead_replace|copy_s_a|watch_K",
    "pexpire_K_4|persist_K|tick",
    "xrange_K_-_+|xrange_s_-_+|xlen_K|type_K|pttl_K|xinfo_stream_K|xpending_K_g",
];

const KEYS: [&str; 5] = ["s", "a", "b", "c", "{s}:dead"];

struct Run<'a> {
    shard: Stored,
    random: SeededEntropy,
    now_ms: u64,
    digest: &'a mut Xxh3Default,
}

impl Run<'_> {
    fn pick<T: Clone>(&self, choices: &[T]) -> T {
        choices[self.random.below(choices.len() as u64) as usize].clone()
    }

    fn on_collection(&self) -> Command {
        let key = self.pick(&KEYS[1..]);
        let other = self.pick(&KEYS);
        let range = MemberRange::Ranks { first: 0, last: 5 };
        let stored = StoreRange {
            source: key.into(),
            target: other.into(),
            range,
            from: End::Lowest,
            skipped: 0,
            count: 4,
        };
        self.pick(&[
            on(key, set_field(self.random.below(12), 100)),
            on(key, set_scores((0..10).map(|member| (member, self.random.below(5))))),
            on(key, Change::Pop { end: End::Lowest, count: Some(6) }),
            on(key, push(End::Lowest, (0..3).map(name))),
            on(key, Change::List(ListChange::Remove { item: name(1), count: 0 })),
            move_item(key, other),
            Command::Collection(CollectionCommand::StoreRange(stored.into())),
        ])
    }

    fn step(&self) -> Step {
        if self.random.below(6) == 0 {
            return Step::Command(self.on_collection());
        }
        let choices =
            self.pick(REQUESTS).split(' ').map(|it| self.pick(&Vec::from_iter(it.split('|'))));
        let words = choices.flat_map(|choice| choice.split('_')).map(|word| match word {
            "K" => self.pick(&KEYS).to_owned(),
            "ID" => format!("{}-0", self.now_ms - self.random.below(5)),
            word => word.to_owned(),
        });
        match Words::new(&Vec::from_iter(words).join(" ")).request() {
            Request::Command(command) => Step::Command(command),
            Request::Query(query) => Step::Query(query),
        }
    }

    fn command(&self) -> Command {
        let steps = Vec::from_iter((0..=self.random.below(5)).map(|_| self.step()));
        match (self.random.below(3), &steps[0]) {
            (0, Step::Command(command)) => command.clone(),
            (1, _) => script_of(&steps),
            _ => Command::Transaction(Transaction { watched: Vec::new(), steps }),
        }
    }

    fn restriction(&self) -> Option<Restriction> {
        (self.random.below(8) == 0).then(|| Restriction {
            closed_keys: [self.pick(&KEYS).into()].into(),
            admits_groups: false,
            admits_consumers: false,
            ..Restriction::none(NodeId(1))
        })
    }

    fn apply_next(&mut self, sequence: u64) {
        self.now_ms += self.random.below(2);
        let stamp = Stamp { now_ms: self.now_ms };
        let command = self.command();
        let origin =
            Origin { node: NodeId(1), read_session: None, incarnation: Incarnation::default() };
        let mut state = std::mem::take(&mut self.shard.state);
        state.admit(&origin, sequence, sequence);
        let restriction = self.restriction();
        let applied =
            state.apply_with(Some(&Encoded), restriction, &self.shard, stamp, &command).unwrap();
        // The hash covers a kept reply.
        state.keep(&origin, sequence, &applied.reply);
        for number in
            [applied.cost_bytes, applied.work_bytes, applied.events.len() as u64, state.hash()]
        {
            self.digest.update(&number.to_le_bytes());
        }
        self.digest.update(&command.encode());
        self.shard.state = state;
    }
}

fn digest_under(rules: Rules) -> u64 {
    let mut digest = Xxh3Default::new();
    for seed in 0..test_size::of(4, 200) {
        let budgets = if seed % 2 == 0 { TINY } else { Budgets::default() };
        let mut run = Run {
            shard: Stored::under(rules),
            random: SeededEntropy::new(seed),
            now_ms: 10,
            digest: &mut digest,
        };
        for sequence in 1..=400 {
            run.shard.state = run.shard.state.with_budgets(budgets);
            run.apply_next(sequence);
            match run.random.below(20) {
                0 => run.shard.reload(),
                1 => run.shard.evict_streams(),
                _ => continue,
            }
            run.shard.parts.values().for_each(|part| run.digest.update(part));
        }
    }
    digest.digest()
}

#[test]
fn keys_transactions_and_scripts_behave_and_cost_under_released_rules_as_they_always_have() {
    let expected = DIGESTS.map(|(rules, short, long)| (rules, test_size::of(short, long)));
    assert_eq!(DIGESTS.map(|(rules, ..)| (rules, digest_under(rules))), expected);
}
