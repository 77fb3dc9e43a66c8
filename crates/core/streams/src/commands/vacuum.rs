//! The steps of a vacuum that change the replicated state. No client can see their effects.

use base::NodeId;

use super::context::{ApplyContext, Outcome};
use crate::api::id::StreamNumber;
use crate::api::reply::Reply;
use crate::shard::listed::Listed;
use crate::shard::state::State;

impl ApplyContext<'_> {
    /// Blanks the deleted entries in the open blocks of those streams that still exist.
    pub(super) fn blank_open_blocks(&mut self, streams: &[StreamNumber]) -> Outcome {
        for number in streams {
            let Some(key) = self.state.listed_as(*number).map(Listed::to_key) else { continue };
            self.state.load_key(self.blocks, &key)?;
            let stream = self.state.numbered_mut(*number);
            if let Some(tail) = stream.and_then(|stream| stream.tail.change().as_mut()) {
                tail.blank();
                let bytes = tail.open.bytes_count();
                self.state.note_dirty_bytes(bytes);
            }
        }
        self.state.keep_watched();
        Ok(Reply::Ok)
    }

    /// Forgets the kept replies that may have a user's data, and that no later command of their session would displace:
    /// all of the nodes that are `gone`, and those of standing reads that have saved values, or into which a split has put entries.
    pub(super) fn forget_replies(&mut self, gone: &[NodeId]) -> Outcome {
        self.state.sessions.forget_replies(|id, session| {
            gone.contains(&id.node)
                || id.read_session.is_some()
                    && session
                        .kept
                        .iter()
                        .any(|it| it.has_resolved_entries() || has_saved_value(it))
        });
        Ok(Reply::Ok)
    }
}

impl State {
    /// Whether upkeep has yet to remove outcomes that no group keeps any more, or the saved values of jobs that have left.
    pub fn has_abandoned_outcomes(&self) -> bool {
        self.has_overdue_stubs()
            || self.loaded_with_upkeep().iter().any(|number| {
                self.loaded_as(*number).is_some_and(|stream| {
                    stream.outcomes_due_ms() == Some(0)
                        || stream
                            .busy_groups_behind(None)
                            .any(|(_, group)| group.has_stale_values())
                })
            })
    }
}

fn has_saved_value<E>(reply: &Reply<E>) -> bool {
    matches!(reply, Reply::Fetched { entries, .. } if entries.iter().any(|it| it.saved.is_some()))
}
