//! The requests that create, change and remove groups.

use base::EntryId;
use weir_proto::v1;
use weir_proto::v1::position::Position;

use super::world::{DAY_MS, Group, Promise, State, World, id_message, on_group};

/// A name is used once, or a new group would find the dead letters of the one that was removed.
const NAMES: [&str; 4] = ["g", "h", "i", "j"];

fn position(position: Position) -> Option<v1::Position> {
    Some(v1::Position { position: Some(position) })
}

fn patch(option: &str, policy: v1::Policy) -> v1::PolicyPatch {
    v1::PolicyPatch { options: vec![option.into()], policy: Some(policy) }
}

fn keeping_outcomes(keep_outcomes_ms: u64) -> v1::Policy {
    let job_options = Some(v1::JobOptions { keep_outcomes_ms, ..Default::default() });
    v1::Policy { job_options, ..Default::default() }
}

pub(super) async fn create(world: &mut World) -> anyhow::Result<Promise> {
    let mut promise = Promise::default();
    let last_name = world.groups.keys().next_back();
    let Some(name) = NAMES.into_iter().find(|it| Some(it) > last_name) else { return Ok(promise) };
    let group = Group {
        keeps_outcomes: world.once_in(2),
        newest_wins: world.once_in(5),
        ..Group::default()
    };
    let order_by = if group.newest_wins { "key" } else { "" }.into();
    let policy = Some(v1::Policy {
        ack_wait_ms: Some(DAY_MS),
        dead_letter_stream: world.any_dead_letter_stream(),
        controls: Some(v1::Controls { order_by, ..Default::default() }),
        newest_wins: Some(group.newest_wins),
        ..keeping_outcomes(if group.keeps_outcomes { DAY_MS } else { 0 })
    });
    let request = on_group!(
        world,
        name,
        CreateGroupRequest { policy, position: position(Position::End(true)) }
    );
    let request = world.noted(request);
    world.group_calls.create_group(request).await?;
    world.groups.insert(name, group);
    world.scheduled().await?.into_iter().for_each(|it| promise.add(name, it, &[State::Scheduled]));
    Ok(promise)
}

/// A worker that would keep outcomes for a shorter time, or states no limit, removes none.
pub(super) async fn declare(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let keep_ms = if world.groups[group].keeps_outcomes { world.one_of([0, 1]) } else { 0 };
    let patch = Some(patch("keep_outcomes_ms", keeping_outcomes(keep_ms)));
    let request = world.noted(on_group!(world, group, DeclareGroupRequest { patch }));
    world.group_calls.declare_group(request).await?;
    Ok(Promise::default())
}

pub(super) async fn update(world: &mut World) -> anyhow::Result<Promise> {
    let policy =
        v1::Policy { dead_letter_stream: world.any_dead_letter_stream(), ..Default::default() };
    let change = Some(v1::update_group_request::Change::Patch(patch("dead_letter_stream", policy)));
    let request = world.noted(on_group!(world, world.any_group(), UpdateGroupRequest { change }));
    world.group_calls.update_group(request).await?;
    Ok(Promise::default())
}

/// Removes the oldest group, unless it is the only one.
pub(super) async fn delete(world: &mut World) -> anyhow::Result<Promise> {
    if world.groups.len() > 1
        && let Some((group, _)) = world.groups.pop_first()
    {
        world.group_calls.delete_group(on_group!(world, group, DeleteGroupRequest {})).await?;
    }
    Ok(Promise::default())
}

/// A seek may reopen the jobs after its position, and skip those up to it. It stays behind dead jobs, running jobs and copies:
/// it would deliver those again beside their letters or workers, and a copy would be a job of its own in another group.
pub(super) async fn seek(world: &mut World) -> anyhow::Result<Promise> {
    let group = world.any_group();
    let held = world.jobs_in(group, &[State::Dead, State::Running]);
    let held = held.into_iter().flat_map(|it| world.ids_of(group, it));
    let copies = world.groups.values().flat_map(|it| it.copies.keys().copied());
    let lowest = held.chain(copies).max().unwrap_or(EntryId::MIN);
    let to = world.pick(world.entries.range(lowest..).map(|(id, _)| *id));
    let mut promise = Promise::default();
    let Some(to) = to else { return Ok(promise) };
    let request = on_group!(
        world,
        group,
        SeekGroupRequest { position: position(Position::After(id_message(to))) }
    );
    let request = world.noted(request);
    world.group_calls.seek_group(request).await?;
    for marker in world.jobs.keys().copied().filter(|it| world.has_entry(group, *it)) {
        let state = world.state(group, marker);
        if world.ids_of(group, marker).pop() > Some(to) {
            promise.add(group, marker, &[state, State::Waiting]);
        } else if state == State::Waiting {
            promise.add(group, marker, &[state, State::Unknown]);
        }
    }
    Ok(promise)
}

pub(super) async fn pause(world: &mut World) -> anyhow::Result<Promise> {
    let request = world.noted(on_group!(world, world.any_group(), PauseGroupRequest {}));
    world.group_calls.pause_group(request).await?;
    Ok(Promise::default())
}

pub(super) async fn resume(world: &mut World) -> anyhow::Result<Promise> {
    let request = world.noted(on_group!(world, world.any_group(), ResumeGroupRequest {}));
    world.group_calls.resume_group(request).await?;
    Ok(Promise::default())
}
