//! A sample of what only a group with controls stores.

use streams::command::Stamp;
use streams::{NoBlocks, Rules, State};

use crate::script::command;

/// A paused group with all controls, whose order has a key of each form.
pub(crate) fn state() -> State {
    let mut state = State::new();
    state.adopt_rules(Rules::V11);
    let lines = [
        "ensure s g 0 ackwait 100 orderby k maxpending 9 jitter 20",
        "xadd s * k a",
        "xadd s * k a",
        "xadd s * k b",
        "xreadgroup group g ann streams s >",
        // The copy has no ORDERBY, so its blocked entry has no key.
        "copy s t",
        // The key of a forced entry is unknown.
        "xack s g 1000-2",
        "xclaim s g ann 0 1000-2 force",
        "xgroup pause s g for 500",
    ];
    for line in lines {
        state.apply(&NoBlocks, Stamp { now_ms: 1_000 }, &command(line)).unwrap();
    }
    state
}
