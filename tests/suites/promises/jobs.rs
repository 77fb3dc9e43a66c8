//! The promises about jobs, checked with nothing but what a user is told. Random requests go to a real node, and after each
//! the test asks for all jobs by all their names:
//!
//! 1. A job whose append or schedule has succeeded is open, or has ended in a way that some request explains.
//! 2. Only a job that waits is delivered, so a cancelled one is not.
//! 3. All names of a job give the same state, and lists, counts and previews agree with that.
//! 4. A refused request changes nothing. One that succeeds changes only what it names.
//!
//! `WEIR_TEST_SEED=n` runs sequence n alone.

mod appends;
mod endings;
mod groups;
mod observation;
mod removals;
mod work;
mod world;

use std::collections::BTreeSet;
use std::pin::Pin;

use anyhow::Context;
use tests::cluster::{Cluster, Options};
use tests::grpc::block_on;
use weir_proto::{Message, v1};

use world::{Promise, World};

const REQUESTS_COUNT: usize = 40;

/// Draws a request and sends it. Returns what the reply has promised, or the refusal.
type Generator = fn(&mut World) -> Pin<Box<dyn Future<Output = anyhow::Result<Promise>> + '_>>;

macro_rules! generators {
    ($($method:literal $weight:literal $generate:path,)*) => {
        /// Each method, how often it is drawn, and its generator.
        const GENERATORS: &[(&str, usize, Generator)] =
            &[$(($method, $weight, |world| Box::pin($generate(world))),)*];
    };
}

generators! {
    "Append" 14 appends::append,
    "AppendMany" 2 appends::append_many,
    "AppendAll" 4 appends::append_all,
    "AppendMulti" 1 appends::append_multi,
    "Schedule" 9 appends::schedule,
    "Unschedule" 1 appends::unschedule,
    "Fetch" 14 work::fetch,
    "Settle" 14 work::settle,
    "Consume" 2 work::consume,
    "Requeue" 1 work::requeue,
    "CancelJob" 6 endings::cancel_job,
    "CallMany" 1 endings::call_many,
    "CancelJobs" 5 endings::cancel_jobs,
    "Redrive" 7 endings::redrive,
    "TrimStream" 3 removals::trim,
    "DeleteEntries" 1 removals::delete_entries,
    "Erase" 1 removals::erase,
    "DeleteStream" 1 removals::delete_stream,
    "RENAME" 3 removals::rename,
    "ExpireStream" 1 removals::expire_stream,
    "SetRetention" 1 removals::set_retention,
    "SetDefaults" 1 removals::set_defaults,
    "DeleteDefaults" 1 removals::delete_defaults,
    "RevokeTokens" 1 removals::revoke_tokens,
    "CreateGroup" 1 groups::create,
    "DeclareGroup" 2 groups::declare,
    "UpdateGroup" 3 groups::update,
    "DeleteGroup" 1 groups::delete,
    "SeekGroup" 1 groups::seek,
    "PauseGroup" 1 groups::pause,
    "ResumeGroup" 3 groups::resume,
}

async fn run(cluster: &Cluster, seed: u64, history: &mut Vec<String>) -> anyhow::Result<()> {
    let mut world = World::new(cluster, seed).await?;
    let weighted = GENERATORS.iter().flat_map(|row| std::iter::repeat_n(row, row.1));
    for _ in 0..REQUESTS_COUNT {
        let (method, _, generate) = world.pick(weighted.clone()).context("no generator")?;
        let outcome = if world.groups.is_empty() {
            groups::create(&mut world).await
        } else {
            generate(&mut world).await
        };
        history.push(format!("{method} {}", std::mem::take(&mut world.request)));
        let promise = match outcome {
            Err(error) if error.downcast_ref().is_some_and(world::is_refusal) => {
                history.push(format!("  refused: {error}"));
                Promise::default()
            }
            outcome => outcome?,
        };
        world.check(promise).await?;
    }
    world.remove_keys()
}

#[test]
fn a_job_has_one_identity_and_a_write_does_exactly_what_was_asked() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let seeds = match std::env::var_os("WEIR_TEST_SEED") {
        Some(_) => test_size::seed()..=test_size::seed(),
        None => 1..=test_size::of(4, 2000),
    };
    let failures = Vec::from_iter(seeds.filter_map(|seed| {
        let mut history = Vec::new();
        let error = block_on(run(&cluster, seed, &mut history)).err()?;
        Some(format!("{}\nWEIR_TEST_SEED={seed}: {error:#}", history.join("\n")))
    }));
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn every_method_that_writes_has_a_generator() {
    // The name of a method that only reads begins with one of these words.
    let verbs = ["Get", "List", "Describe", "Count", "Range", "Tail", "Read", "Wait", "Issue"];
    let files = prost_types::FileDescriptorSet::decode(v1::DESCRIPTORS).unwrap().file;
    let of_jobs = files.iter().flat_map(|it| &it.service).filter(|it| it.name() != "Cluster");
    let methods = of_jobs.flat_map(|it| &it.method).map(|it| it.name());
    let writes = BTreeSet::from_iter(methods.filter(|it| !verbs.iter().any(|v| it.starts_with(v))));
    let generated = BTreeSet::from_iter(GENERATORS.iter().map(|row| row.0));
    assert_eq!(Vec::from_iter(writes.difference(&generated)), [""; 0].each_ref());
    assert!(writes.contains("Append"));
}
