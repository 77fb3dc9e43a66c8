//! How much a test relies on the machine's speed. The short form doesn't: its nodes and clients have
//! patient timeouts, and only a hang fails it. The long form and the campaigns of `scripts/` use the
//! timeouts that users get, and assert the promised times.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Whatever takes longer has hung, however slow the machine is.
pub const HANG_LIMIT: Duration = Duration::from_secs(300);

/// A variable that a test sets for `trials`, which is then as patient as that test.
pub const AS_TEST: &str = "WEIR_TRIALS_AS_TEST";

static IS_CAMPAIGN: AtomicBool = AtomicBool::new(false);

/// Declares that this process is `trials`. No test calls it.
pub fn begin_campaign() {
    IS_CAMPAIGN.store(std::env::var_os(AS_TEST).is_none(), Ordering::Relaxed);
}

pub(crate) fn is_campaign() -> bool {
    IS_CAMPAIGN.load(Ordering::Relaxed)
}

/// Whether times are bounded, and a timeout or an election that a client notices is a failure.
pub fn is_strict() -> bool {
    test_size::is_long() || is_campaign()
}

/// A bound on real time: `promised` in a strict run, and otherwise [`HANG_LIMIT`].
pub fn bound(promised: Duration) -> Duration {
    if is_strict() { promised } else { HANG_LIMIT }
}

/// The variable that overrides `limits.request_timeout_ms`.
pub(crate) const REQUEST_TIMEOUT: &str = "WEIR_LIMITS__REQUEST_TIMEOUT_MS";

/// With these, requests and commands outlast several elections.
const PATIENT_REQUESTS: [(&str, &str); 2] = [(REQUEST_TIMEOUT, "45000"), ("WEIR_TIMEOUT", "60")];

/// With these, a leader survives a pause of a second or two. A failover must still fit into the users'
/// lease of 4 s, which no setting lengthens.
const PATIENT_ELECTIONS: [(&str, &str); 2] =
    [("WEIR_RAFT__HEARTBEAT_MS", "250"), ("WEIR_RAFT__ELECTION_MS", "1500,3000")];

/// The settings of `[raft]`, which the limits for stalls and connections follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Elections {
    Patient,
    /// As the node's files say, for tests that are about elections or those limits.
    AsConfigured,
}

impl Elections {
    pub fn of_this_run() -> Self {
        if is_strict() { Self::AsConfigured } else { Self::Patient }
    }
}

/// The variables that give a node or a command of `weir` the timeouts of this run.
pub fn variables(elections: Elections) -> impl Iterator<Item = (&'static str, &'static str)> {
    let requests = (!is_strict()).then_some(PATIENT_REQUESTS);
    let elections = (elections == Elections::Patient).then_some(PATIENT_ELECTIONS);
    requests.into_iter().chain(elections).flatten()
}

/// Whether an error reply says only that the cluster was too slow for this request.
pub fn is_delay(error: &str) -> bool {
    ["CLUSTERDOWN ", "UNKNOWN ", "BUSY "].iter().any(|code| error.starts_with(code))
}
