//! Cancels jobs, and finally reads how each job has ended.

use std::sync::Arc;

use base::Entropy;
use checker::justice::outcomes::{Cancellation, Ends};
use resp::Value;

use super::world::{GROUP, STREAM, World};

/// Cancels one job after the other until the end: mostly new ones, which still wait or run.
pub(super) async fn cancel_jobs(world: Arc<World>) -> Vec<Cancellation> {
    let mut cancellations = Vec::new();
    while !world.is_ending() {
        world.sleep_below(300).await;
        let age = world.entropy.below(world.one_of(&[1, 10, 200])) as usize;
        let Some((job, id)) = world.ids.lock().iter().nth_back(age).cloned() else { continue };
        let reply = world.ask(&[&format!("XGROUP CANCEL {STREAM} {GROUP} {id}")]).await;
        let found = reply.as_ref().and_then(state_in).map(|state| (world.now_ms(), state));
        world.trace.note(format_args!("job {job} is cancelled: {found:?}"));
        cancellations.push(Cancellation { job, found });
    }
    cancellations
}

/// `dead_letters` has the ids of those that are left.
pub(super) async fn read(
    world: &World,
    cancellations: Vec<Cancellation>,
    dead_letters: &[String],
) -> Ends {
    let dead = dead_letters.iter().map(|id| world.history.lock().dead_letters[id].job).collect();
    let mut ends = Ends { cancellations, dead, ..Ends::default() };
    let ids = world.ids.lock().clone();
    for (job, id) in ids {
        let reply = world.ask(&[&format!("XGROUP STATE {STREAM} {GROUP} {id}")]).await;
        ends.last_states
            .insert(job, reply.as_ref().and_then(state_in).expect("there are no faults"));
    }
    ends
}

fn state_in(reply: &Value) -> Option<String> {
    Some(reply.as_items()?.get(1)?.as_text()?.to_owned())
}
