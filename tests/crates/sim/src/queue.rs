//! The simulation of one queue, with `--queue`. Workers of all kinds handle good and bad jobs, while an
//! operator changes the policy, trims, redrives, restarts nodes and causes outages. Then
//! [`checker::justice`] judges by what each handler really did.
//!
//! With `--outcomes` the group also has outcomes and priorities, and jobs save values, expire, are replaced and are cancelled.
//! Then [`justice::outcomes`] judges.

mod ends;
mod links;
mod operator;
mod worker;
mod world;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use base::SeededEntropy;
use checker::justice;
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::options::{Mode, Options};
use crate::pipe;
use crate::simulation::Report;
use crate::trace::Trace;
use operator::Operator;
use world::World;

/// Panics if a rule is broken.
pub(crate) async fn run(
    drawn: Options,
    mode: Mode,
    entropy: Arc<SeededEntropy>,
    trace: Trace,
) -> Report {
    let options = Options { nodes: 3, replicas: 3, zones: 0, shards: 1, ..drawn };
    let end = Instant::now() + options.faults_for;
    let delay = pipe::delay_between(entropy.clone(), options.delay.0, options.delay.1);
    let world = Arc::new(World::new(mode, entropy.clone(), trace.clone(), delay));
    let mut operator = Operator::start(Cluster::new(options, entropy, trace.clone()), &world).await;
    let producer = tokio::spawn(world.clone().produce());
    let canceller = world.has_outcomes().then(|| tokio::spawn(ends::cancel_jobs(world.clone())));
    for _ in 0..world.one_of(&[1, 2, 4, 6]) {
        tokio::spawn(worker::run(world.clone()));
    }
    while Instant::now() < end {
        operator.act().await;
    }
    world.is_ending.store(true, Ordering::Relaxed);
    producer.await.expect("the producer doesn't panic");
    let cancellations = match canceller {
        Some(canceller) => Some(canceller.await.expect("the canceller doesn't panic")),
        None => None,
    };
    let dead_letters = operator.finish().await;

    let violations = match cancellations {
        Some(cancellations) => {
            let ends = ends::read(&world, cancellations, &dead_letters).await;
            justice::outcomes::check(&world.history.lock(), &ends)
        }
        None => justice::check(&world.history.lock()),
    };
    assert!(violations.is_empty(), "{}", violations[..violations.len().min(5)].join("\n"));
    let deliveries_count = world.history.lock().deliveries.len();
    Report::of(&trace, deliveries_count as u64)
}
