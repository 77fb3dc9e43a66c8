//! How workers receive and settle jobs, over `Consume`, `Fetch` and RESP. A delivery is recorded when it
//! arrives, even if its worker is frozen or dead. Each holder is a consumer, named by its number.

use std::sync::Arc;
use std::time::Duration;

use checker::justice::{Delivery, Holder};
use checker::replies::{first_of, text_of};
use futures::StreamExt;
use resp::Value;
use tokio::sync::mpsc;
use tokio::time::timeout;
use weir_proto::v1::groups_server::Groups;
use weir_proto::v1::{self, Action};

use super::ends::member;
use super::world::{ACK_WAITS_MS, GROUP, STREAM, World};
use crate::connection::{call_node, grpc_request};

/// How long a worker waits for the reply to a settlement before it tries another node.
const ATTEMPT: Duration = Duration::from_millis(250);

const PAUSE_MS_MAX: u64 = 500;

const WAIT_MS: u32 = 1000;

#[derive(Clone, Copy, Debug)]
pub(super) enum Transport {
    Consume,
    Fetch,
    Resp,
}

/// A delivery, as its worker knows it.
pub(super) struct Received {
    pub(super) job: usize,
    /// Its place in the history.
    pub(super) place: usize,
    pub(super) told_ms: u64,
    receipt: Receipt,
}

/// What settles a delivery.
enum Receipt {
    Token(String),
    Id { id: String, holder: usize },
}

/// Gets jobs for one life of a worker.
pub(super) struct Link {
    pub(super) world: Arc<World>,
    pub(super) life: usize,
    pub(super) concurrency: u32,
    /// Closed when the worker dies.
    pub(super) credits: mpsc::UnboundedReceiver<()>,
    pub(super) inbox: mpsc::UnboundedSender<Received>,
}

/// Records the deliveries of one holder, and passes them to its worker.
#[derive(Clone)]
struct Recorder {
    world: Arc<World>,
    holder: usize,
    inbox: mpsc::UnboundedSender<Received>,
}

impl Recorder {
    fn record(&self, job: usize, count: Option<u64>, told_ms: u64, receipt: Receipt) {
        let Self { world, holder, .. } = self;
        let at_ms = world.now_ms();
        let delivery = Delivery {
            job,
            holder: *holder,
            at_ms,
            count,
            told_ms,
            extended_ms: at_ms,
            settled: None,
        };
        world.trace.note(format_args!("{delivery:?}"));
        let mut history = world.history.lock();
        let place = history.deliveries.len();
        history.deliveries.push(delivery);
        history.jobs[job].deliveries.push(place);
        drop(self.inbox.send(Received { job, place, told_ms, receipt }));
    }

    /// Returns the number of deliveries.
    fn record_tokens(&self, deliveries: Vec<v1::Delivery>, told_ms: u64) -> u32 {
        let count = deliveries.len() as u32;
        for v1::Delivery { entry, token, deliveries, saved } in deliveries {
            let number = |bytes: &[u8]| str::from_utf8(bytes).ok()?.parse().ok();
            let job = entry.and_then(|it| number(&it.fields[0].value)).expect("a job has a number");
            self.world.note_value(job, saved.map(|it| number(&it).expect("a value is a number")));
            self.record(job, Some(deliveries), told_ms, Receipt::Token(token));
        }
        count
    }
}

impl Link {
    pub(super) async fn run(mut self, transport: Transport) {
        let mut free = self.concurrency;
        while !self.credits.is_closed() {
            let recorder = self.new_holder(transport);
            let holder = recorder.holder;
            let busy = match transport {
                Transport::Consume => self.consume(recorder, &mut free).await,
                Transport::Fetch => self.fetch(recorder).await,
                Transport::Resp => self.read(recorder).await,
            };
            self.world.history.lock().holders[holder].open.end = self.world.now_ms();
            for _ in 0..busy {
                self.credits.recv().await;
            }
            self.world.sleep_below(10).await;
        }
    }

    fn new_holder(&self, transport: Transport) -> Recorder {
        let mut history = self.world.history.lock();
        let holder = history.holders.len();
        let is_call = matches!(transport, Transport::Consume);
        history.holders.push(Holder {
            life: self.life,
            is_call,
            open: self.world.now_ms()..u64::MAX,
        });
        Recorder { world: self.world.clone(), holder, inbox: self.inbox.clone() }
    }

    /// One call, until it ends or the worker dies. The next one may begin while its jobs still run.
    async fn consume(&mut self, recorder: Recorder, free: &mut u32) -> u32 {
        let (requests, sent) = futures::channel::mpsc::unbounded();
        let send = |request| drop(requests.unbounded_send(Ok(request)));
        send(v1::ConsumeRequest {
            stream: STREAM.into(),
            group: GROUP.into(),
            consumer: recorder.holder.to_string(),
            credit_entries: *free,
            ..Default::default()
        });
        let process = self.world.any_process();
        let service = process.groups();
        let (count, mut counts) = mpsc::unbounded_channel();
        tokio::spawn(process.gate.run(async move {
            let Ok(mut responses) = service.consume_from(sent.boxed()).await else { return };
            while let Some(Ok(response)) = responses.next().await {
                count.send(recorder.record_tokens(response.deliveries, response.ack_wait_ms)).ok();
            }
        }));
        loop {
            tokio::select! {
                biased;
                count = counts.recv() => match count {
                    Some(count) => *free -= count,
                    None => return 0,
                },
                credit = self.credits.recv() => {
                    if credit.is_none() {
                        return 0;
                    }
                    *free += 1;
                    send(v1::ConsumeRequest { credit_entries: 1, ..Default::default() });
                }
            }
        }
    }

    /// Returns the number of jobs.
    async fn fetch(&self, recorder: Recorder) -> u32 {
        let request = v1::FetchRequest {
            stream: STREAM.into(),
            group: GROUP.into(),
            consumer: recorder.holder.to_string(),
            entries_max: self.concurrency,
            wait_ms: WAIT_MS,
            ..Default::default()
        };
        let process = self.world.any_process();
        let service = process.groups();
        let calling = async move {
            let response = service.fetch(grpc_request(request)).await.ok()?.into_inner();
            Some(recorder.record_tokens(response.deliveries, response.ack_wait_ms))
        };
        call_node(&process, &self.world.delay, calling).await.flatten().unwrap_or(0)
    }

    /// Returns the number of jobs.
    async fn read(&self, recorder: Recorder) -> u32 {
        let holder = recorder.holder;
        let count = self.concurrency;
        let request = format!(
            "XREADGROUP GROUP {GROUP} {holder} COUNT {count} BLOCK {WAIT_MS} STREAMS {STREAM} >"
        );
        let reply = self.world.ask(&[&request]).await;
        let number = |fields: &[Value]| fields.get(1)?.as_text()?.parse().ok();
        let jobs = reply.and_then(|reply| first_of(&reply, number)).unwrap_or_default();
        for (id, job) in &jobs {
            recorder.record(
                *job as usize,
                None,
                ACK_WAITS_MS[0],
                Receipt::Id { id: text_of(*id), holder },
            );
        }
        jobs.len() as u32
    }
}

/// Sends a settlement or an extension to one node after the other, until one answers.
pub(super) async fn settle(world: &World, delivery: &Received, action: Action) {
    if !matches!(action, Action::Extend | Action::Save) {
        let now_ms = world.now_ms();
        world.trace.note(format_args!("job {}: {action:?}", delivery.job));
        let mut history = world.history.lock();
        history.deliveries[delivery.place].settled = Some((now_ms, action != Action::Ack));
        if let Receipt::Id { .. } = delivery.receipt {
            history.jobs[delivery.job].settled_by_id_ms.get_or_insert(now_ms);
        }
    }
    let began_ms = world.now_ms();
    loop {
        let sent_ms = world.now_ms();
        let value = (action == Action::Save).then(|| world.begin_save(delivery.job));
        let Ok(Some(is_done)) =
            timeout(ATTEMPT, attempt(world, &delivery.receipt, action, value)).await
        else {
            // As in real clients, the pauses grow during an outage.
            world.sleep_below(20 + ((sent_ms - began_ms) / 4).min(PAUSE_MS_MAX)).await;
            continue;
        };
        if let Some(value) = value {
            world.history.lock().saves.attempts[value].reply = Some((world.now_ms(), is_done));
            if !is_done {
                look_at_value(world, delivery.job).await;
            }
        }
        let mut history = world.history.lock();
        match action {
            Action::Extend | Action::Save if is_done => {
                history.deliveries[delivery.place].extend(sent_ms)
            }
            Action::Ack if is_done => history.jobs[delivery.job].finished_ms = Some(world.now_ms()),
            _ => {}
        }
        return;
    }
}

async fn look_at_value(world: &World, job: usize) {
    let Some((_, id)) = world.ids.lock().iter().find(|it| it.0 == job).cloned() else { return };
    let reply = world.ask(&[&format!("XGROUP STATE {STREAM} {GROUP} {id}")]).await;
    if let Some(value) = reply.and_then(|it| member(&it, "saved")?.parse().ok()) {
        world.note_value(job, Some(value));
    }
}

/// Whether the delivery was still the worker's; `None` without an answer. `value` is that of a save.
async fn attempt(
    world: &World,
    receipt: &Receipt,
    action: Action,
    value: Option<usize>,
) -> Option<bool> {
    let snooze_ms = || world.one_of(&[0, 1, 1, 50]);
    match receipt {
        Receipt::Token(token) => {
            let settlement = v1::Settlement {
                token: token.clone(),
                action: action.into(),
                delay_ms: (action == Action::Release).then(snooze_ms),
                saved: value.map(|it| it.to_string().into()),
                ..Default::default()
            };
            let request = v1::SettleRequest {
                stream: STREAM.into(),
                group: GROUP.into(),
                settlements: vec![settlement],
                ..Default::default()
            };
            let process = world.any_process();
            let service = process.groups();
            let calling = async move { service.settle(grpc_request(request)).await.ok() };
            let response = call_node(&process, &world.delay, calling).await??.into_inner();
            Some(response.results().all(|result| result != v1::SettleResult::NotYours))
        }
        Receipt::Id { id, holder } => {
            let request = match action {
                Action::Ack => format!("XACK {STREAM} {GROUP} {id}"),
                Action::Extend => format!("XEXTEND {STREAM} {GROUP} {holder} IDS 1 {id}"),
                Action::Save => format!("XGROUP SAVE {STREAM} {GROUP} {holder} {id} {}", value?),
                Action::Release => {
                    format!("XNACK {STREAM} {GROUP} SILENT IDS 1 {id} DELAY {}", snooze_ms())
                }
                Action::DeadLetter => format!("XNACK {STREAM} {GROUP} FATAL IDS 1 {id}"),
                _ => format!("XNACK {STREAM} {GROUP} FAIL IDS 1 {id}"),
            };
            let reply = world.ask(&[&request]).await.filter(|it| it.as_error().is_none())?;
            Some(reply.as_items().map_or(reply != Value::Integer(0), |ids| !ids.is_empty()))
        }
    }
}
