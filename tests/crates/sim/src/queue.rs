//! The simulation of one queue, with `--queue`. Workers of all kinds handle good and bad jobs, while an
//! operator changes the policy, trims, redrives, restarts nodes and causes outages. Then
//! [`checker::justice`] judges by what each handler really did.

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
use crate::options::Options;
use crate::pipe;
use crate::simulation::Report;
use crate::trace::Trace;
use operator::Operator;
use world::World;

/// Panics if a rule is broken.
pub(crate) async fn run(drawn: Options, entropy: Arc<SeededEntropy>, trace: Trace) -> Report {
    let options = Options { nodes: 3, replicas: 3, zones: 0, shards: 1, ..drawn };
    let end = Instant::now() + options.faults_for;
    let delay = pipe::delay_between(entropy.clone(), options.delay.0, options.delay.1);
    let world = Arc::new(World::new(entropy.clone(), trace.clone(), delay));
    let mut operator = Operator::start(Cluster::new(options, entropy, trace.clone()), &world).await;
    let producer = tokio::spawn(world.clone().produce());
    for _ in 0..world.one_of(&[1, 2, 4, 6]) {
        tokio::spawn(worker::run(world.clone()));
    }
    while Instant::now() < end {
        operator.act().await;
    }
    world.is_ending.store(true, Ordering::Relaxed);
    producer.await.expect("the producer doesn't panic");
    operator.finish().await;

    let history = world.history.lock();
    let violations = justice::check(&history);
    assert!(violations.is_empty(), "{}", violations[..violations.len().min(5)].join("\n"));
    Report::of(&trace, history.deliveries.len() as u64)
}
