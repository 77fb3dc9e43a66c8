//! The recent denials and failed logins at this node, for ACL LOG.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use base::Clock;
use parking_lot::Mutex;

use crate::number::Number;

/// Redis's default of `acllog-max-len`.
const COUNT_DEFAULT: u64 = 128;

/// How many of the newest ACL LOG entries a new denial is compared with. As in Redis, the denial is merged into
/// an equal entry that was updated within the last minute.
const MERGED_AMONG: usize = 10;
const MERGED_WITHIN_MS: u64 = 60_000;

/// The most bytes that are kept of a name.
const NAME_BYTES_MAX: usize = 1024;

/// The reason and the object of a failed login.
pub const FAILED_LOGIN: (&str, &[u8]) = ("auth", b"AUTH");

/// One entry of ACL LOG: recent denials with the same reason, context, object and user, and their count.
#[derive(Clone, Debug, Default)]
pub struct Denied {
    pub id: u64,
    pub count: u64,
    pub reason: &'static str,
    /// `toplevel`, `multi`, `grpc`, `http` or `console`.
    pub context: &'static str,
    pub object: Vec<u8>,
    pub user: Vec<u8>,
    pub client: String,
    pub created_ms: u64,
    pub updated_ms: u64,
}

pub struct Denials {
    clock: Arc<dyn Clock>,
    log: Mutex<Log>,
    pub count_max: Number,
}

#[derive(Default)]
struct Log {
    newest_first: VecDeque<Denied>,
    id_next: u64,
    totals: BTreeMap<&'static str, u64>,
}

impl Denials {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, log: Mutex::default(), count_max: Number::new(COUNT_DEFAULT) }
    }

    pub fn record(
        &self,
        (reason, object): (&'static str, &[u8]),
        context: &'static str,
        user: &[u8],
        client: String,
    ) {
        let shortened = |name: &[u8]| name[..name.len().min(NAME_BYTES_MAX)].to_vec();
        let object = shortened(object);
        let user = shortened(user);
        let now_ms = self.clock.wall_ms();
        let mut log = self.log.lock();
        *log.totals.entry(reason).or_default() += 1;
        let equal = log.newest_first.iter().take(MERGED_AMONG).position(|it| {
            (it.reason, it.context, &it.object, &it.user) == (reason, context, &object, &user)
                && now_ms.abs_diff(it.updated_ms) <= MERGED_WITHIN_MS
        });
        let earlier = match equal.and_then(|at| log.newest_first.remove(at)) {
            Some(earlier) => earlier,
            None => {
                let id = log.id_next;
                log.id_next += 1;
                Denied {
                    id,
                    reason,
                    context,
                    object,
                    user,
                    created_ms: now_ms,
                    ..Denied::default()
                }
            }
        };
        log.newest_first.push_front(Denied {
            count: earlier.count + 1,
            client,
            updated_ms: now_ms,
            ..earlier
        });
        log.newest_first.truncate(usize::try_from(self.count_max.get()).unwrap_or(usize::MAX));
    }

    pub fn newest(&self, count: usize) -> Vec<Denied> {
        self.log.lock().newest_first.iter().take(count).cloned().collect()
    }

    /// How many requests were denied for `reason` since the node started.
    pub fn total(&self, reason: &str) -> u64 {
        self.log.lock().totals.get(reason).copied().unwrap_or(0)
    }

    pub fn clear(&self) {
        self.log.lock().newest_first.clear();
    }
}
