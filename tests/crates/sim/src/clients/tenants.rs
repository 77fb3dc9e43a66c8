//! A group with FAIRBY, RATE and MAXBACKLOG. Each read shares a transaction with the shard's clock and
//! the group's state, so the checks need no tolerance.

use std::time::Duration;

use base::Entropy;
use checker::quotas::{self, Quotas, Read};
use checker::replies::{group_of, id_of, text_of};
use resp::Value;
use tokio::time::{Instant, sleep};

use super::{Client, GROUP};
use crate::connection::{entries_of, history_of};

const STREAM: &str = "tenants";
const TENANTS: u64 = 3;
const QUOTAS: Quotas = Quotas { per_key: 2, rate: 3, window_ms: 1500, backlog_max: 8 };

/// Time after which no entry may be left, once there are no faults.
const FINISH_TIMEOUT: Duration = Duration::from_secs(60);

impl Client {
    pub(super) async fn make_tenants(&mut self) {
        let Quotas { per_key, rate, window_ms, backlog_max } = QUOTAS;
        let policy = format!(
            "XGROUP SETPOLICY {STREAM} {GROUP} ACKWAIT 800 FAIRBY k PERKEY {per_key} \
             RATE {rate} {window_ms} MAXBACKLOG {backlog_max}"
        );
        let create = request!["XGROUP", "CREATE", STREAM, GROUP, "0", "MKSTREAM"];
        let replies =
            self.transact(vec![create, policy.split(' ').map(String::from).collect()]).await;
        assert!(replies.as_ref().is_some_and(|it| it[1].as_error().is_none()), "{replies:?}");
        // A group that never read reports no position.
        self.add_for_tenant().await;
    }

    pub(super) async fn add_for_tenant(&mut self) {
        let value = self.value();
        let tenant = request!["k", (value % TENANTS).to_string()];
        self.send([request!["XADD", STREAM, "*"], self.fields(value), tenant].concat()).await;
    }

    pub(super) async fn work_for_tenants(&mut self) {
        for id in self.read_for_tenants().await.into_iter().flat_map(|read| read.delivered) {
            let request = match self.entropy.below(4) {
                0 => continue,
                1 => request![
                    "XNACK",
                    STREAM,
                    GROUP,
                    "FAIL",
                    "IDS",
                    "1",
                    text_of(id),
                    "REASON",
                    "no"
                ],
                _ => request!["XACK", STREAM, GROUP, text_of(id)],
            };
            self.send(request).await;
        }
    }

    async fn read_for_tenants(&mut self) -> Option<Read> {
        let steps = vec![
            request!["XADD", "{tenants}:clock", "MAXLEN", "0", "*", "", ""],
            request!["XREADGROUP", "GROUP", GROUP, self.index.to_string(), "STREAMS", STREAM, ">"],
            request!["XPENDING", STREAM, GROUP, "-", "+", "100"],
            request!["XINFO", "GROUPS", STREAM],
        ];
        let [clock, delivered, pending, group] = &self.transact(steps).await?[..] else {
            return None;
        };
        let pending_id = |line: &Value| id_of(line.as_items()?.first()?);
        let read = Read {
            clock_ms: id_of(clock)?.0,
            delivered: history_of(delivered).into_iter().flatten().map(|(id, _)| id).collect(),
            pending: pending.as_items()?.iter().map(pending_id).collect::<Option<_>>()?,
            backlog: group_of(group).map(|it| it.lag + it.pending)?,
        };
        self.shared.trace.note(format_args!("client {} for tenants: {read:?}", self.index));
        self.shared.tenants.lock().push(read.clone());
        Some(read)
    }

    /// Handles all entries that are left when there are no faults, and checks the reads.
    pub(super) async fn finish_tenants(&mut self) {
        let deadline = Instant::now() + FINISH_TIMEOUT;
        loop {
            let read = self.read_for_tenants().await.expect("a read succeeds without faults");
            if read.backlog == 0 {
                break;
            }
            assert!(Instant::now() < deadline, "entries of tenants are left: {read:?}");
            for id in read.delivered {
                self.send(request!["XACK", STREAM, GROUP, text_of(id)]).await;
            }
            sleep(Duration::from_millis(QUOTAS.window_ms / 4)).await;
        }
        let reply = self.send(request!["XRANGE", STREAM, "-", "+"]).await;
        let entries = reply.as_ref().and_then(entries_of).expect("XRANGE succeeds without faults");
        let tenants = entries.into_iter().map(|(id, value)| (id, value % TENANTS)).collect();
        let violations = quotas::check(QUOTAS, &self.shared.tenants.lock(), &tenants);
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }
}
