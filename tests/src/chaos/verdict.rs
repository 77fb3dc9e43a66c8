//! The result of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use super::fault::{Action, Kind, PastFault};
use super::producers::{Rounds, pause_of};
use checker::Violation;
use checker::history::{Final, Op, OpKind, Outcome, RequestId, Stream};

/// Number of slowest failovers that are listed.
const LONGEST_SHOWN: usize = 5;
/// Promised limit of 99 of 100 failovers after a kill.
const FAILOVER_P99_LIMIT: Duration = Duration::from_secs(4);

/// The ways to lose a leader whose failovers are listed on their own.
const LOSSES: [(Action, &str); 3] =
    [(Action::Kill, "killed"), (Action::Pause, "frozen"), (Action::Stop, "stopped")];

/// Failover times after faults of one kind: the longest time in which a stream acknowledged no append.
#[derive(Clone, Copy, Debug, Default)]
pub struct FailoverTimes {
    pub faults: usize,
    pub p50: Duration,
    pub p99: Duration,
    pub max: Duration,
}

/// The results of a run, displayed as a table.
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    /// Processes killed.
    pub kills: usize,
    pub kinds: BTreeMap<Kind, FailoverTimes>,
    /// Pauses of a producer after the leader of most shards was killed, frozen or stopped.
    pub leaders: Vec<(&'static str, FailoverTimes)>,
    /// Faults without a measured failover, since no append was acknowledged after them.
    pub unmeasured: usize,
    /// Disk faults without any failed write. They do not count as faults.
    pub without_effect: usize,
    /// Kinds that the machine does not allow, or only in part, with the reason.
    pub skipped: BTreeMap<Kind, String>,
    /// Requests of clients.
    pub operations: usize,
    pub acknowledged: usize,
    pub unknown: usize,
    pub refused: usize,
    /// Entries received by waiting readers.
    pub followed: usize,
    pub delivered: usize,
    pub acknowledged_deliveries: usize,
    /// Appends that were repeated with their producer ids.
    pub asked_again: usize,
    /// Pending entries that a consumer claimed.
    pub taken_over: usize,
    /// Entries that were trimmed or deleted.
    pub removed: usize,
    pub lost: usize,
    pub doubled: usize,
    /// Longest time in which a stream with pending appends acknowledged none.
    pub longest_pause: Duration,
    /// Failover times by kind of fault.
    pub failover: FailoverTimes,
    /// The slowest failovers with their faults.
    pub failovers_longest: Vec<(Duration, String)>,
    pub shards_equal: bool,
    /// Requests that were checked for linearizability, and those that were too many to check.
    pub windows: checker::Windows,
    /// The first violation of each check.
    pub violations: Vec<Violation>,
    /// Number of violations by check.
    pub counts: BTreeMap<u8, usize>,
}

impl Verdict {
    pub(super) fn new(
        ops: &[Op],
        end: &Final,
        faults: &[PastFault],
        checked: checker::Verdict,
    ) -> Self {
        let checker::Verdict { violations, counts, windows } = checked;
        let mut verdict = Self { windows, operations: ops.len(), ..Self::default() };
        let nodes = end.entries.len();
        verdict.kills = faults.iter().map(|done| done.fault.kills(nodes)).sum();
        verdict.without_effect = faults.iter().filter(|done| !done.had_effect).count();
        ops.iter().for_each(|op| verdict.count(op));
        verdict.asked_again = asked_again(ops);
        verdict.counts = counts;
        (verdict.lost, verdict.doubled) = (verdict.count_of(3), verdict.count_of(5));
        let answers = answers(ops);
        verdict.longest_pause = longest_pause(&answers);
        let faults: Vec<PastFault> =
            faults.iter().copied().filter(|done| done.had_effect).collect();
        let failovers = failovers(&answers, &faults);
        verdict.failover = FailoverTimes::of(&failovers, |_| true);
        verdict.unmeasured = faults.len() - failovers.len();
        for kind in Kind::ALL {
            let waits = FailoverTimes::of(&failovers, |done| done.fault.action.kind() == kind);
            if waits.faults > 0 {
                verdict.kinds.insert(kind, waits);
            }
        }
        let longest = failovers.iter().rev().take(LONGEST_SHOWN);
        verdict.failovers_longest =
            longest.map(|(time, done)| (*time, done.fault.to_string())).collect();
        verdict.shards_equal = verdict.count_of(1) == 0;
        verdict.violations = violations;
        verdict
    }

    /// Adds the producers' pauses, for faults that hit only leaders.
    pub(super) fn add_pauses(&mut self, faults: &[PastFault], rounds: &Rounds) {
        let pause = |done: &PastFault| Some((pause_of(done, rounds)?, *done));
        let mut pauses: Vec<_> = faults.iter().filter_map(pause).collect();
        pauses.sort_by_key(|(time, _)| *time);
        for (action, name) in LOSSES {
            let waits =
                FailoverTimes::of(&pauses, |done| done.fault.action == action && done.fault.leads);
            if waits.faults > 0 {
                self.leaders.push((name, waits));
            }
        }
    }

    /// Number of violations of a check.
    fn count_of(&self, check: u8) -> usize {
        self.counts.get(&check).copied().unwrap_or(0)
    }

    /// Number of violations of all checks.
    pub fn violations_count(&self) -> usize {
        self.counts.values().sum()
    }

    fn count(&mut self, op: &Op) {
        match &op.what {
            OpKind::Add { outcome: Outcome::Ok(_), .. } => self.acknowledged += 1,
            OpKind::Add { outcome: Outcome::Unknown, .. } => self.unknown += 1,
            OpKind::Add { outcome: Outcome::Fail, .. } => self.refused += 1,
            OpKind::Follow { entries, .. } => self.followed += entries.len(),
            OpKind::Deliver { entries, .. } => self.delivered += entries.len(),
            OpKind::Ack { outcome: Outcome::Ok(count), .. } => {
                self.acknowledged_deliveries += usize::try_from(*count).unwrap_or(0);
            }
            OpKind::Trim { outcome: Outcome::Ok(count), .. }
            | OpKind::Delete { outcome: Outcome::Ok(count), .. } => {
                self.removed += usize::try_from(*count).unwrap_or(0);
            }
            OpKind::Claim { ids, outcome: Outcome::Ok(()), .. } => self.taken_over += ids.len(),
            _ => {}
        }
    }

    /// Number of faults of all kinds.
    pub fn faults(&self) -> usize {
        self.failover.faults
    }

    /// Whether there were operations, no violations, and, in a run of kills alone, fast failovers.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty()
            && self.acknowledged > 0
            && self.faults() > 0
            && self.is_quick() != Some(false)
    }

    /// Whether failovers were within the promised time; none in a run with other faults than kills, whose lengths would count
    /// as well.
    pub fn is_quick(&self) -> Option<bool> {
        let only_kills = self.kinds.keys().all(|kind| *kind == Kind::Kill);
        let was_killed = only_kills && self.kills > 0;
        was_killed.then_some(self.unmeasured == 0 && self.failover.p99 < FAILOVER_P99_LIMIT)
    }

    /// The lines about lost leaders.
    fn leader_lines(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.leaders.is_empty() {
            let pause = "a producer's pause: median, p99 in ms";
            writeln!(f, "{:<32}{:>12}    {pause}", "the leader was", "how often")?;
        }
        for (name, FailoverTimes { faults, p50, p99, .. }) in &self.leaders {
            writeln!(f, "  {name:<30}{faults:>12}{:>10}{:>10}", p50.as_millis(), p99.as_millis())?;
        }
        Ok(())
    }

    /// The line about failover times.
    fn failover_line(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(is_quick) = self.is_quick() else { return Ok(()) };
        let required = format!("< {:.2}", FAILOVER_P99_LIMIT.as_secs_f64());
        let measured = format!("{:.2}", self.failover.p99.as_secs_f64());
        let verdict = if is_quick { "met" } else { "BROKEN" };
        writeln!(f, "{:<32}{:>12}{:>10}{:>10}", "", "required", "measured", "verdict")?;
        writeln!(f, "{:<32}{required:>12}{measured:>10}{verdict:>10}", "p99 of failover in s")
    }
}

impl FailoverTimes {
    /// The failover that must be within the promised time; `failovers` are sorted.
    fn of(failovers: &[(Duration, PastFault)], wanted: impl Fn(&PastFault) -> bool) -> Self {
        let times: Vec<Duration> =
            failovers.iter().filter(|(_, done)| wanted(done)).map(|(time, _)| *time).collect();
        let at = |share: f64| {
            let place = (times.len() as f64 * share).ceil() as usize;
            times.get(place.saturating_sub(1)).copied().unwrap_or_default()
        };
        Self { faults: times.len(), p50: at(0.5), p99: at(0.99), max: at(1.0) }
    }
}

impl fmt::Display for FailoverTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [p50, p99, max] = [self.p50, self.p99, self.max].map(|time| time.as_secs_f64());
        write!(f, "{:>12}{p50:>10.2}{p99:>10.2}{max:>10.2}", self.faults)
    }
}

/// Number of repeated appends with producer ids.
fn asked_again(ops: &[Op]) -> usize {
    let once = |op: &Op| if let OpKind::Add { once, .. } = op.what { once } else { None };
    let asked: Vec<RequestId> = ops.iter().filter_map(once).collect();
    asked.len() - asked.iter().collect::<BTreeSet<_>>().len()
}

/// Times of acknowledged appends by stream, in order.
fn answers(ops: &[Op]) -> BTreeMap<Stream, Vec<Duration>> {
    let mut answers: BTreeMap<Stream, Vec<Duration>> = BTreeMap::new();
    for op in ops {
        if matches!(op.what, OpKind::Add { outcome: Outcome::Ok(_), .. }) {
            answers.entry(op.stream).or_default().push(op.ret);
        }
    }
    answers.values_mut().for_each(|times| times.sort());
    answers
}

fn longest_pause(answers: &BTreeMap<Stream, Vec<Duration>>) -> Duration {
    let gaps = answers.values().flat_map(|times| times.windows(2).map(|pair| pair[1] - pair[0]));
    gaps.max().unwrap_or_default()
}

/// For each fault the longest time in which a stream acknowledged nothing, sorted. Only gaps that overlap with the time from
/// the fault to the recovery count.
fn failovers(
    answers: &BTreeMap<Stream, Vec<Duration>>,
    faults: &[PastFault],
) -> Vec<(Duration, PastFault)> {
    let longest = |done: &PastFault, times: &[Duration]| {
        let first = times.partition_point(|time| *time < done.at);
        let last = times.partition_point(|time| *time < done.healed);
        let ends = times.get(first..=last.min(times.len().checked_sub(1)?))?;
        let begins = [done.at].into_iter().chain(ends.iter().copied());
        ends.iter().zip(begins).map(|(end, begin)| *end - begin).max()
    };
    let mut all: Vec<(Duration, PastFault)> = faults
        .iter()
        .filter_map(|done| {
            let waits = answers.values().filter_map(|times| longest(done, times));
            Some((waits.max()?, *done))
        })
        .collect();
    all.sort_by_key(|(time, _)| *time);
    all
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |check: u8| self.count_of(check);
        let failover = "failover: p50, p99, max in s";
        writeln!(f, "{:<32}{:>12}    {failover}", "faults", "how often")?;
        for (kind, waits) in &self.kinds {
            writeln!(f, "  {kind:<30}{waits}")?;
        }
        writeln!(f, "  {:<30}{}", "all", self.failover)?;
        for (kind, why) in &self.skipped {
            writeln!(f, "  {kind:<30}{:>12}    {why}", "SKIPPED")?;
        }
        self.leader_lines(f)?;
        let rows = [
            ("kinds skipped, whole or in part", self.skipped.len().to_string()),
            ("processes killed", self.kills.to_string()),
            ("faults without an answer behind", self.unmeasured.to_string()),
            ("disks spoilt, nothing failed", self.without_effect.to_string()),
            ("operations", self.operations.to_string()),
            ("appends acknowledged", self.acknowledged.to_string()),
            ("appends refused", self.refused.to_string()),
            ("appends of unknown outcome", self.unknown.to_string()),
            ("appends asked again", self.asked_again.to_string()),
            ("entries given to who waits", self.followed.to_string()),
            ("entries delivered", self.delivered.to_string()),
            ("deliveries acknowledged", self.acknowledged_deliveries.to_string()),
            ("entries taken over", self.taken_over.to_string()),
            ("entries removed", self.removed.to_string()),
            ("lost", self.lost.to_string()),
            ("doubled", self.doubled.to_string()),
            ("out of order", count(2).to_string()),
            ("again after XACK, or forgotten", count(11).to_string()),
            ("replicas equal", if self.shards_equal { "yes" } else { "NO" }.to_owned()),
            ("longest pause of a stream", format!("{:.2} s", self.longest_pause.as_secs_f64())),
            ("calls explained in one order", self.windows.ops_explained.to_string()),
            ("calls too many to explain", self.windows.ops_left_out.to_string()),
            ("violations", self.violations_count().to_string()),
        ];
        for (name, value) in rows {
            writeln!(f, "{name:<32}{value:>12}")?;
        }
        self.failover_line(f)?;
        for (time, fault) in &self.failovers_longest {
            writeln!(f, "  {:.2} s after: {fault}", time.as_secs_f64())?;
        }
        for violation in &self.violations {
            writeln!(f, "  check {}: {}", violation.check, violation.text)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::fault::Fault;
    use super::*;

    #[test]
    fn a_failover_is_the_longest_wait_of_a_stream_from_the_fault_until_all_is_healed() {
        let at = Duration::from_millis;
        let times = |all: &[u64]| all.iter().map(|ms| at(*ms)).collect::<Vec<_>>();
        // One more reply arrives before the fault has an effect; gaps after the recovery do not count.
        let streams = [times(&[100, 900, 1_010, 1_800, 1_850, 9_000]), times(&[990, 1_200, 1_300])];
        let answers = streams.into_iter().enumerate().collect();
        let length = at(0);
        let fault = Fault { action: Action::FailSync, node: 0, leads: false, length, killed: None };
        let done = PastFault { fault, at: at(1_000), healed: at(1_830), had_effect: true };
        assert_eq!(failovers(&answers, &[done]), [(at(790), done)]);
        let never = PastFault { at: at(10_000), healed: at(11_000), ..done };
        assert_eq!(failovers(&answers, &[never]), []);
    }

    /// A verdict with only kills, and their failover times in milliseconds.
    fn of_kills(failovers_ms: &[u64], action: Action) -> Verdict {
        let at = Duration::from_millis;
        let mut ops = Vec::new();
        let mut faults = Vec::new();
        let mut now = 0;
        for wait in failovers_ms {
            let fault = Fault { action, node: 0, leads: true, length: at(0), killed: None };
            faults.push(PastFault { fault, at: at(now), healed: at(now + wait), had_effect: true });
            now += wait;
            let what = OpKind::Add { value: now, once: None, outcome: Outcome::Ok((now, 0)) };
            ops.push(Op { client: 0, stream: 0, call: at(now - 1), ret: at(now), what });
            now += 2_000;
        }
        Verdict::new(&ops, &Final::default(), &faults, checker::Verdict::default())
    }

    #[test]
    fn kills_alone_are_got_over_in_less_than_4_seconds_99_times_of_100() {
        let mut failovers = vec![1_500; 299];
        failovers.push(9_000);
        let verdict = of_kills(&failovers, Action::Kill);
        assert!(verdict.is_good() && verdict.failover.faults == 300, "{verdict}");
        failovers.extend([4_000, 4_100, 4_200]);
        let verdict = of_kills(&failovers, Action::Kill);
        let line = "p99 of failover in s                  < 4.00      4.00    BROKEN";
        assert!(!verdict.is_good() && verdict.to_string().contains(line), "{verdict}");
        assert_eq!(of_kills(&failovers, Action::Pause).is_quick(), None);
    }

    #[test]
    fn a_spoilt_disk_on_which_nothing_failed_is_no_fault() {
        let at = Duration::from_millis;
        let length = at(0);
        let fault =
            Fault { action: Action::BreakDisk, node: 0, leads: false, length, killed: None };
        let done = PastFault { fault, at: at(1), healed: at(2), had_effect: false };
        let verdict = Verdict::new(&[], &Final::default(), &[done], checker::Verdict::default());
        assert_eq!((verdict.faults(), verdict.without_effect, verdict.unmeasured), (0, 1, 0));
        assert!(verdict.kinds.is_empty());
    }

    #[test]
    fn a_kill_behind_which_nothing_is_acknowledged_is_not_got_over() {
        let mut verdict = of_kills(&[1_000, 1_000], Action::Kill);
        assert_eq!(verdict.is_quick(), Some(true));
        verdict.unmeasured = 1;
        assert!(!verdict.is_good());
    }
}
