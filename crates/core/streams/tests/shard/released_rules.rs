//! Replicas that run different releases must agree, so the rules of a released format never change. This
//! test applies random commands to groups under each of them, and compares a digest of all replies, events,
//! hashes and stored bytes with a recorded one.

mod keys;

use base::{Entropy, SeededEntropy};
use streams::Rules;
use streams::clock::Outage;
use streams::command::{Command, Stamp};
use streams::query::Query;
use streams::reply::Reply;
use xxhash_rust::xxh3::Xxh3Default;

use crate::script::{self, Request, Words};
use crate::stored::Stored;

/// The digests of the short and of the long form. They are never updated.
const DIGESTS: [(Rules, u64, u64); 9] = [
    (Rules::V1, 0xbfbf_a47c_9562_9b51, 0x9a33_935f_3d02_5e7f),
    (Rules::V11, 0x4e7f_2409_6273_d173, 0x4fec_0f58_7b1c_5471),
    (Rules::V12, 0x3382_577e_9dcc_9f90, 0x2e54_57f2_e829_2940),
    (Rules::V13, 0xd1a9_d6be_4060_1aa1, 0x252d_743c_9c2a_0618),
    (Rules::V14, 0xe973_78e3_a212_e334, 0xb3fd_af94_8e50_e55b),
    (Rules::V15, 0x0ff2_591e_f818_30e8, 0x2388_bb65_a8bf_955e),
    (Rules::V16, 0x6ece_80b5_0607_31f8, 0xa22f_f214_aeb6_8f98),
    (Rules::V17, 0x9e17_0fa2_8290_17f7, 0x6c7b_b2b2_cc59_4459),
    (Rules::V18, 0x01c6_e181_787d_3ee4, 0x8090_2360_4d42_7723),
];

/// Requests with their weights. `G` stands for a group, `ID` and `TOKEN` for a recent delivery of it, and
/// `a|b` for one of these. An underscore joins the words of one choice.
const REQUESTS: &[(usize, &str)] = &[
    (20, "xadd s * k a|a|b|c"),
    (4, "xadd s maxlen |~ 5|20 ||acked|delref * k d"),
    (12, "xreadgroup group G ann|bob count 1|3|10 |||claim_10|noack|deferslast streams s >|>|>|0"),
    (12, "fetch s G ann 1|3|10 |call_1|call_2|call_3"),
    (16, "settle s G ID TOKEN ack|ack|retry|retry|release|release_after_20|extend|dead_x"),
    (3, "xack s G ID"),
    (4, "xnack s G fail|fail|silent|fatal ID ||retrycount_0 ||force ||delay_15"),
    (1, "xextend s G ann|bob ID"),
    (1, "xdelex s |acked|delref ID"),
    (1, "xackdel s G |acked|delref ID"),
    (1, "xtrim s maxlen_10|maxlen_0|minid_ID |acked|delref"),
    (1, "redrive {s}d - +"),
    (2, "xclaim s G eve 0 ID |idle_50 |force |justid"),
    (2, "xautoclaim s G eve 0|10 - count 3 |justid"),
    (1, "xgroup delconsumer_s_G_ann|setid_s_G_ID|pause_s_G_for_20|setpolicy_s_G"),
    (1, "xsetid_s_ID|xretain_s_keepms_200|copy_s_{s}c_replace|xgroup_create_s_G_0"),
    (3, POLICY),
    (3, "xpending s G |idle_20_-_+_3|idle_60_ID_+_2_ann"),
    (3, "xinfo_full_s|xholds_s_G"),
    (8, "would group G ann ||claim_10|noack |deferslast|call_1|call_2 streams s >"),
];

/// Further requests, for the rules that have the states and outcomes of jobs.
const JOB_REQUESTS: &[(usize, &str)] = &[
    (4, "xcancel s G ID"),
    (2, "xcancel s G AHEAD"),
    (2, "xcomplete s G ID result"),
    (2, "xstate s G ID AHEAD"),
    (1, "redrive {s}d - + addmissing"),
    (2, "xadd_s_idmp_p_1_*_k_a|xaddall_s_idmp_p_1_k=a|xaddall_s_idmp_p_1_k=a_k=b"),
    (1, "multi ; xack s G ID ; xadd s iflast ID * k a"),
    (
        3,
        "xgroup setpolicy s G |ackwait_20 deadletter_{s}d |orderby_k|priorityby_k keepoutcomes_200",
    ),
];

/// Further requests, for the rules that have saved values, erasures and jobs that end by themselves.
const LATER_JOB_REQUESTS: &[(usize, &str)] = &[
    (3, "settle s G ID TOKEN save_v"),
    (1, "xsave s G ann|bob ID w"),
    (1, "freekeys s G 0"),
    (1, "erase s entries|results ID"),
    (2, "xschedule s in 5 idmp_p_1|idmp_p_2|name_n_replace|name_n_maxwait_9 k a|b"),
    (2, "xcancel|xjob s G idmp p 1|2"),
    (1, "xadd s * k \"\"|null"),
    (
        3,
        "xgroup setpolicy s G ackwait_20 maxdeliver_2 deadletter_{s}d|deadletter_{s}e \
         keepoutcomes_200_startwithin_30|orderby_k_keepoutcomes_200_newestwins|fairby_k",
    ),
];

const POLICY: &str = "xgroup setpolicy s G |ackwait_20|ackwait_100 |backoff_0,30 \
    |deadletter_{s}d|maxdeliver_2_deadletter_{s}d|maxdeliver_5_deadletter_{s}d ||protect \
    ||orderby_k|orderby_k_maxpending_4|maxpending_1|maxpending_4_jitter_50|fairby_k|maxpending_3_fairby_k|\
    fairby_k_perkey_2 ||||rate_3_20|maxbacklog_60";

struct Run<'a> {
    shard: Stored,
    rules: Rules,
    random: SeededEntropy,
    stamp: Stamp,
    /// Released versions kept queues in memory. Evicting them must make no difference.
    evicts_streams: bool,
    /// For each group, the ids of its deliveries with the numbers of their tokens.
    delivered: Vec<Vec<(String, u64)>>,
    digest: &'a mut Xxh3Default,
}

impl Run<'_> {
    fn pick<T>(&self, choices: impl IntoIterator<Item = T>) -> T {
        let mut choices = Vec::from_iter(choices);
        choices.swap_remove(self.random.below(choices.len() as u64) as usize)
    }

    fn request(&mut self, group: usize, pattern: &str) {
        let (id, token) = self.pick(self.delivered[group].iter().rev().take(8));
        let line = Vec::from_iter(pattern.split(' ').map(|word| self.pick(word.split('|'))))
            .join(" ")
            .replace('_', " ")
            .replace('G', &format!("g{group}"))
            .replace("ID", id)
            .replace("AHEAD", &format!("{}-0", self.stamp.now_ms - 1))
            .replace("TOKEN", &token.to_string());
        let mut words = Words::new(&line);
        match words.request() {
            Request::Command(command) => self.apply(group, &command),
            Request::Query(query) => self
                .digest
                .update(script::shown(&self.shard.load_and_answer(self.stamp, &query)).as_bytes()),
        }
        assert!(words.is_empty(), "left over in: {line}");
    }

    fn apply(&mut self, group: usize, command: &Command) {
        let (reply, events) = self.shard.apply_with_events(self.stamp, command);
        self.digest.update(format!("{} {}", script::shown(&reply), events.len()).as_bytes());
        self.digest.update(&self.shard.state.hash().to_le_bytes());
        let delivered = &mut self.delivered[group];
        match reply {
            Reply::Fetched { entries, .. } => {
                delivered.extend(entries.iter().map(|it| (it.entry.id.to_string(), it.number)))
            }
            Reply::Streams(streams) => {
                delivered.extend(streams[0].1.iter().map(|it| (it.id.to_string(), 0)))
            }
            _ => {}
        }
    }

    fn step(&mut self) {
        self.stamp.now_ms += self.random.below(4);
        match self.random.below(100) {
            0 => {
                let from_ms = self.stamp.now_ms;
                self.stamp.now_ms += Outage::MS_MIN;
                self.shard.state.note_outage(Outage { from_ms, until_ms: self.stamp.now_ms });
            }
            1..4 => {
                let due = self.shard.search_upkeep(self.stamp);
                due.iter().for_each(|command| self.apply(0, command));
            }
            4 if self.evicts_streams => self.shard.evict_streams(),
            4 => self.shard.evict(),
            5 => self.save(),
            _ => {
                let of_jobs = JOB_REQUESTS.iter().filter(|_| self.rules >= Rules::V17);
                let later = LATER_JOB_REQUESTS.iter().filter(|_| self.rules >= Rules::V18);
                let patterns = REQUESTS
                    .iter()
                    .chain(of_jobs)
                    .chain(later)
                    .flat_map(|(weight, it)| std::iter::repeat_n(*it, *weight));
                self.request(
                    self.pick([0, self.pick(0..self.delivered.len())]),
                    self.pick(patterns),
                );
            }
        }
    }

    fn save(&mut self) {
        let query = Query::GroupPage { key: "s".into(), from: "".into(), count: 100 };
        let Reply::GroupPage(page) = self.shard.load_and_answer(self.stamp, &query) else {
            panic!()
        };
        page.items.iter().for_each(|group| self.digest.update(&group.lost_count.to_le_bytes()));
        self.shard.reload();
        self.shard.parts.values().for_each(|part| self.digest.update(part));
    }
}

fn digest_under(rules: Rules) -> u64 {
    let mut digest = Xxh3Default::new();
    for seed in 0..test_size::of(8, 400) {
        let groups_count = if seed % 4 == 0 { 40 } else { 1 };
        let mut run = Run {
            shard: Stored::under(rules),
            rules,
            random: SeededEntropy::new(seed),
            stamp: Stamp { now_ms: 1 },
            evicts_streams: seed % 2 == 1,
            delivered: vec![vec![("1-0".into(), 0)]; groups_count],
            digest: &mut digest,
        };
        run.request(0, "set 1 entries 4");
        for group in 0..groups_count {
            run.request(group, "xgroup create s G 0 mkstream");
            run.request(group, POLICY);
        }
        (0..600).for_each(|_| run.step());
        run.save();
    }
    digest.digest()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn groups_behave_under_released_rules_as_they_always_have() {
    let expected = DIGESTS.map(|(rules, short, long)| (rules, test_size::of(short, long)));
    assert_eq!(DIGESTS.map(|(rules, ..)| (rules, digest_under(rules))), expected);
}

/// The random commands meet these cases too rarely. The hashes are those of version 0.5.0.
#[test]
fn a_change_of_all_pending_entries_frees_the_keys_of_trimmed_ones() {
    let hash_after = |last_requests: &[&str]| {
        let mut shard = Stored::under(Rules::V14);
        let first_requests = [
            "ensure s g 0 ackwait 20",
            "xadd s * k a",
            "xreadgroup group g ann streams s >",
            "xtrim s maxlen 0",
        ];
        for line in first_requests.iter().chain(last_requests) {
            shard.apply(Stamp { now_ms: 5 }, &script::command(line));
        }
        shard.state.hash()
    };
    let shorter_ack_wait =
        ["xgroup setpolicy s g ackwait 20 fairby k", "xgroup setpolicy s g ackwait 10 fairby k"];
    let lower_last_id = [
        "xgroup setpolicy s g",
        "xreadgroup group g bob claim 0 streams s >",
        "xgroup setpolicy s g fairby k",
        "xsetid s 1-0",
    ];
    assert_eq!(
        [hash_after(&shorter_ack_wait), hash_after(&lower_last_id)],
        [0x38d2_defb_cb6b_4aa7, 0x8ae7_da9a_1631_4a44]
    );
}
