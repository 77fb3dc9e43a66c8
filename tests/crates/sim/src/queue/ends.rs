//! Cancels jobs, and finally reads how each job has ended.

use std::sync::Arc;

use base::Entropy;
use checker::justice::outcomes::{Cancellation, Ends, OwnEnd};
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
    for (job, id) in ids.clone() {
        let reply = world.ask(&[&format!("XGROUP STATE {STREAM} {GROUP} {id}")]).await;
        ends.last_states
            .insert(job, reply.as_ref().and_then(state_in).expect("there are no faults"));
        let own_end = match reply.as_ref().and_then(|it| member(it, "reason")).unwrap_or_default() {
            "expired" => Some(OwnEnd::Expired),
            reason => reason
                .strip_prefix("replaced by ")
                .map(|by| OwnEnd::Replaced { by: ids.iter().find(|it| it.1 == by).map(|it| it.0) }),
        };
        ends.own_ends.extend(own_end.map(|end| (job, end)));
    }
    ends
}

fn state_in(reply: &Value) -> Option<String> {
    member(reply, "state").map(str::to_owned)
}

/// A text in the reply of XGROUP STATE.
pub(super) fn member<'a>(reply: &'a Value, name: &str) -> Option<&'a str> {
    reply.as_items()?.chunks(2).find(|pair| pair[0].as_text() == Some(name))?[1].as_text()
}
