//! A worker: it runs the handlers of its jobs, extends and settles them, freezes now and then, and dies at
//! certain jobs. A new life then takes its place.

use std::sync::Arc;
use std::time::Duration;

use base::Entropy;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};
use weir_proto::v1::Action;

use super::links::{self, Link, Received, Transport};
use super::world::{ACK_WAITS_MS, Behaviour, World};

/// How often a job snoozes at most. More would only make the simulation slower.
const SNOOZES_MAX: usize = 25;

/// What a handler leaves of its worker.
#[derive(PartialEq, Eq)]
enum Worker {
    Lives,
    Dies,
}

pub(super) async fn run(world: Arc<World>) {
    let transport =
        world.one_of(&[Transport::Consume, Transport::Consume, Transport::Fetch, Transport::Resp]);
    let concurrency = world.one_of(&[1, 8, 32]);
    let freezes = world.entropy.below(3) == 0;
    loop {
        let life = world.history.lock().silences.len();
        world.history.lock().silences.push(Vec::new());
        let (credit, credits) = mpsc::unbounded_channel();
        let (inbox, received) = mpsc::unbounded_channel();
        tokio::spawn(
            Link { world: world.clone(), life, concurrency, credits, inbox }.run(transport),
        );
        live(&world, life, freezes, received, credit).await;
        world.trace.note(format_args!("worker {life} dies"));
        world.history.lock().silences[life].push(world.now_ms()..u64::MAX);
        world.sleep_below(300).await;
    }
}

/// Returns when the worker dies. It returns a `credit` for each job that it is done with.
async fn live(
    world: &World,
    life: usize,
    freezes: bool,
    mut received: mpsc::UnboundedReceiver<Received>,
    credit: mpsc::UnboundedSender<()>,
) {
    let next_freeze = || Instant::now() + Duration::from_millis(world.entropy.below(15_000));
    let mut freeze = next_freeze();
    let mut handlers = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            () = sleep_until(freeze), if freezes && !world.is_ending() => {
                let length_ms = world.entropy.below(3 * ACK_WAITS_MS[1]);
                world.trace.note(format_args!("worker {life} freezes for {length_ms} ms"));
                world.history.lock().silences[life].push(world.now_ms()..world.now_ms() + length_ms);
                sleep(Duration::from_millis(length_ms)).await;
                freeze = next_freeze();
            }
            Some(delivery) = received.recv() => handlers.push(handle(world, delivery)),
            Some(worker) = handlers.next() => {
                if worker == Worker::Dies || credit.send(()).is_err() {
                    return;
                }
            }
        }
    }
}

async fn handle(world: &World, delivery: Received) -> Worker {
    let behaviour = world.behaviours.lock()[delivery.job];
    let is_first = world.history.lock().jobs[delivery.job].deliveries[0] == delivery.place;
    let deliveries_count = world.history.lock().jobs[delivery.job].deliveries.len();
    let work_ms = match behaviour {
        Behaviour::Hangs => {
            sleep(Duration::from_millis(delivery.told_ms + 1000)).await;
            if world.has_outcomes() {
                // By now another worker may have the job.
                links::settle(world, &delivery, Action::Save).await;
            }
            return Worker::Lives;
        }
        Behaviour::Slow => ACK_WAITS_MS[1],
        _ => 60,
    };
    let action = match behaviour {
        Behaviour::Fails => Action::Retry,
        Behaviour::FailsOnce if is_first => Action::Retry,
        Behaviour::Snoozes if deliveries_count < SNOOZES_MAX && !world.is_ending() => {
            Action::Release
        }
        Behaviour::Rejects => Action::DeadLetter,
        _ => Action::Ack,
    };
    let work = async {
        world.sleep_below(work_ms).await;
        if behaviour == Behaviour::KillsWorker {
            return Worker::Dies;
        }
        links::settle(world, &delivery, action).await;
        Worker::Lives
    };
    let extend = async {
        loop {
            sleep(Duration::from_millis(delivery.told_ms / 3)).await;
            let action = if world.has_outcomes() { Action::Save } else { Action::Extend };
            links::settle(world, &delivery, action).await;
        }
    };
    tokio::select! {
        biased;
        worker = work => worker,
        never = extend => never,
    }
}
