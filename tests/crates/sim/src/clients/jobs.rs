//! A queue: a group with a policy on a stream with a retention. Its workers use RESP and gRPC. They
//! read jobs, claim them or read their own again. They acknowledge jobs, give them back, settle them late, redrive them, or forget them as if they had died.

use std::time::Duration;

use base::Entropy;
use checker::history::{Outcome, ReadEntry};
use checker::queue::{self, Action, DeadLetter, Op, OpKind, Path, Policy};
use checker::replies::{count_of, id_of, judge, text_of};
use resp::Value;
use tokio::time::{Instant, sleep};
use weir_proto::v1;

use super::counter::Counter;
use super::{Client, GROUP};
use crate::connection::{self, entries_of};

const JOBS: &str = "jobs";
const DEAD_LETTERS: &str = "{jobs}:dead";
const POLICY: Policy = Policy { ack_wait_ms: 800, backoff_ms: 200, deliveries_max: 4 };
const BACKOFF: &str = "200,300";
/// The minimum idle time of claims: below ACKWAIT, as frameworks have it.
const CLAIM_IDLE_MS: u64 = 400;
const RETRY_DELAY_MS: u64 = 600;
/// How long a worker waits for jobs.
const WAIT_MS: u64 = 100;
/// Time after which no job may be left, once there are no faults.
const FINISH_TIMEOUT: Duration = Duration::from_secs(30);

/// The jobs that a worker received over gRPC and has not settled, with their tokens.
type Unsettled = Vec<(u64, String)>;

impl Client {
    pub(super) async fn make_jobs(&mut self) {
        let create = request!["XGROUP", "CREATE", JOBS, GROUP, "0", "MKSTREAM"];
        let mut policy = request!["XGROUP", "SETPOLICY", JOBS, GROUP, "PROTECT"];
        policy.extend(request!["ACKWAIT", POLICY.ack_wait_ms.to_string(), "BACKOFF", BACKOFF]);
        policy.extend(request![
            "MAXDELIVER",
            POLICY.deliveries_max.to_string(),
            "DEADLETTER",
            DEAD_LETTERS
        ]);
        for request in [create, policy, request!["XCFGSET", JOBS, "KEEP-LEN", "1"]] {
            let reply = self.send(request).await;
            assert!(reply.as_ref().is_some_and(|it| it.as_error().is_none()), "{reply:?}");
        }
    }

    /// Adds jobs, works on them and counts until writing is stopped.
    pub(crate) async fn work_on_jobs(mut self) {
        let mut unsettled = Unsettled::new();
        while self.shared.writes() {
            sleep(Duration::from_millis(1 + self.entropy.below(300))).await;
            if !self.connect() {
                continue;
            }
            match self.entropy.below(40) {
                0..14 => self.add_job().await,
                14..21 => self.work_over_resp().await,
                21..33 => self.work_over_grpc(&mut unsettled).await,
                33 => self.redrive_job().await,
                number => drop(self.count(Counter::String, number % 3 > 0).await),
            }
        }
    }

    fn note_job(&self, job: u64, call: Duration, what: OpKind) {
        self.shared.trace.note(format_args!("client {} job {job}: {what:?}", self.index));
        self.shared.jobs.lock().push(Op { job, call, ret: self.now(), what });
    }

    async fn add_job(&mut self) {
        let job = self.value();
        let call = self.now();
        let mut request = self.add(0, job, None);
        JOBS.clone_into(&mut request[1]);
        if let Outcome::Ok((clock_ms, _)) = judge(self.send(request).await.as_ref(), id_of) {
            self.note_job(job, call, OpKind::Added { clock_ms });
        }
    }

    async fn work_over_resp(&mut self) {
        let jobs = match self.entropy.below(8) {
            0 => self.auto_claim_jobs().await,
            1 => self.claim_jobs().await,
            2 => self.receive_own_jobs().await,
            _ => self.receive_jobs("3").await,
        };
        for (id, job) in jobs {
            let give_back =
                |mode: &str| request!["XNACK", JOBS, GROUP, mode, "IDS", "1", text_of(id)];
            match self.entropy.below(20) {
                0..10 => self.acknowledge_job((id, job)).await,
                10..13 => {
                    let retry = Action::Retry { delay_ms: POLICY.backoff_ms };
                    self.settle_job(job, retry, give_back("FAIL")).await
                }
                13 => self.settle_job(job, Action::DeadLetter, give_back("FATAL")).await,
                _ => {}
            }
        }
    }

    async fn receive_jobs(&mut self, count: &str) -> Vec<ReadEntry> {
        let options = request!["COUNT", count, "BLOCK", WAIT_MS.to_string()];
        self.read_jobs(options, ">", Path::Due).await
    }

    async fn claim_jobs(&mut self) -> Vec<ReadEntry> {
        let mut options = request!["COUNT", "3", "BLOCK", WAIT_MS.to_string()];
        options.extend(request!["CLAIM", CLAIM_IDLE_MS.to_string()]);
        self.read_jobs(options, ">", Path::Claim { idle_ms: CLAIM_IDLE_MS }).await
    }

    async fn receive_own_jobs(&mut self) -> Vec<ReadEntry> {
        self.read_jobs(request!["COUNT", "3"], "0", Path::Claim { idle_ms: 0 }).await
    }

    async fn read_jobs(&mut self, options: Vec<String>, from: &str, path: Path) -> Vec<ReadEntry> {
        let call = self.now();
        let mut request = request!["XREADGROUP", "GROUP", GROUP, self.index.to_string()];
        request.extend(options);
        request.extend(request!["STREAMS", JOBS, from]);
        let reply = self.send(request).await;
        let reply = reply.as_ref().filter(|it| it.as_error().is_none());
        // A reply that is sent again lacks the fields of entries that retention has removed since.
        let jobs = reply.and_then(connection::history_of).unwrap_or_default();
        self.note_received(&jobs, call, path);
        jobs
    }

    async fn auto_claim_jobs(&mut self) -> Vec<ReadEntry> {
        let call = self.now();
        let mut request = request!["XAUTOCLAIM", JOBS, GROUP, self.index.to_string()];
        request.extend(request![CLAIM_IDLE_MS.to_string(), "0", "COUNT", "3"]);
        let reply = self.send(request).await;
        let claimed = reply.as_ref().and_then(|reply| reply.as_items()?.get(1));
        let jobs = claimed.and_then(entries_of).unwrap_or_default();
        self.note_received(&jobs, call, Path::Claim { idle_ms: CLAIM_IDLE_MS });
        jobs
    }

    fn note_received(&self, jobs: &[ReadEntry], call: Duration, path: Path) {
        let reply: Vec<u64> = jobs.iter().map(|(_, job)| *job).collect();
        for job in &reply {
            self.note_job(
                *job,
                call,
                OpKind::Delivered { token: None, path, reply: reply.clone() },
            );
        }
    }

    async fn acknowledge_job(&mut self, (id, job): ReadEntry) {
        self.settle_job(job, Action::Ack, request!["XACK", JOBS, GROUP, text_of(id)]).await;
    }

    async fn redrive_job(&mut self) {
        let newest = self.send(request!["XREVRANGE", DEAD_LETTERS, "+", "-", "COUNT", "1"]).await;
        for (id, job) in newest.as_ref().and_then(entries_of).unwrap_or_default() {
            let request =
                request!["XGROUP", "REDRIVE", DEAD_LETTERS, "RANGE", text_of(id), text_of(id)];
            self.settle_job(job, Action::Redrive, request).await;
        }
    }

    /// Sends a request whose reply is the number of jobs that it changed, or begins with it.
    async fn settle_job(&mut self, job: u64, action: Action, request: Vec<String>) {
        let call = self.now();
        let count =
            |reply: &Value| count_of(reply).or_else(|| count_of(reply.as_items()?.first()?));
        let outcome = match judge(self.send(request).await.as_ref(), count) {
            Outcome::Ok(0) | Outcome::Fail => Outcome::Fail,
            Outcome::Ok(_) => Outcome::Ok(()),
            Outcome::Unknown => Outcome::Unknown,
        };
        self.note_job(job, call, OpKind::Settled { token: None, action, outcome });
    }

    /// One `Consume` call: settles some jobs of earlier calls, and receives more.
    async fn work_over_grpc(&mut self, unsettled: &mut Unsettled) {
        let Some((process, _)) = &self.at else { return };
        let chosen = unsettled.extract_if(.., |_| self.entropy.below(3) > 0);
        let chosen: Vec<_> =
            chosen.map(|(job, token)| (job, self.some_settlement(token))).collect();
        let request = v1::ConsumeRequest {
            stream: JOBS.into(),
            group: GROUP.into(),
            credit_entries: 3,
            settlements: chosen.iter().map(|(_, (_, message))| message.clone()).collect(),
            ..v1::ConsumeRequest::default()
        };
        let call = self.now();
        let open_for = Duration::from_millis(self.entropy.below(2 * WAIT_MS));
        let responses = connection::consume(process, &self.shared.delay, request, open_for).await;
        let mut results = responses.iter().flat_map(v1::ConsumeResponse::results);
        for (job, (action, message)) in chosen {
            let outcome = match results.next() {
                Some(v1::SettleResult::NotYours) => Outcome::Fail,
                Some(_) => Outcome::Ok(()),
                None => Outcome::Unknown,
            };
            if action == Action::Extend {
                unsettled.push((job, message.token.clone()));
            }
            self.note_job(
                job,
                call,
                OpKind::Settled { token: Some(message.token), action, outcome },
            );
        }
        for response in &responses {
            let job_of = |delivery: &v1::Delivery| {
                delivery.entry.as_ref().and_then(connection::seen).expect("it has an entry").1
            };
            let reply: Vec<u64> = response.deliveries.iter().map(job_of).collect();
            for (job, delivery) in reply.iter().zip(&response.deliveries) {
                let token = Some(delivery.token.clone());
                self.note_job(
                    *job,
                    call,
                    OpKind::Delivered { token, path: Path::Due, reply: reply.clone() },
                );
                unsettled.push((*job, delivery.token.clone()));
            }
        }
        if responses.is_empty() {
            self.at = None;
        }
    }

    fn some_settlement(&self, token: String) -> (Action, v1::Settlement) {
        let (action, sent) = match self.entropy.below(12) {
            0..6 => (Action::Ack, v1::Action::Ack),
            6..8 => (Action::Retry { delay_ms: RETRY_DELAY_MS }, v1::Action::Retry),
            8..10 => (Action::Extend, v1::Action::Extend),
            10 => (Action::Release, v1::Action::Release),
            _ => (Action::DeadLetter, v1::Action::DeadLetter),
        };
        let delay_ms = (sent == v1::Action::Retry).then_some(RETRY_DELAY_MS);
        (action, v1::Settlement { token, action: sent.into(), delay_ms, ..Default::default() })
    }

    /// Handles all jobs that are left when there are no faults, and checks the queue's history.
    pub(crate) async fn finish_jobs(mut self) {
        // Faults may have kept every job out, and a group that never read reports no position.
        self.add_job().await;
        let deadline = Instant::now() + FINISH_TIMEOUT;
        loop {
            for job in self.receive_jobs("1000").await {
                self.acknowledge_job(job).await;
            }
            let reply = self.send(request!["XINFO", "GROUPS", JOBS]).await;
            let group = reply.as_ref().and_then(checker::replies::group_of);
            if group.is_some_and(|group| group.pending == 0 && group.lag == 0) {
                break;
            }
            assert!(Instant::now() < deadline, "jobs are left: {reply:?}");
        }
        let reply = self.send(request!["XRANGE", DEAD_LETTERS, "-", "+"]).await;
        let dead = reply.as_ref().and_then(entries_of).expect("XRANGE succeeds without faults");
        let dead_letter = |((clock_ms, _), job)| DeadLetter { job, clock_ms };
        let dead: Vec<DeadLetter> = dead.into_iter().map(dead_letter).collect();
        let violations = queue::check(POLICY, &self.shared.jobs.lock(), &dead);
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }
}
