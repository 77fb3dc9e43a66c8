//! A state with scheduled entries.

use streams::command::{Command, ScheduleCommand, Stamp};
use streams::schedule::{Naming, Schedule, When};
use streams::{NoBlocks, Rules, State, Texts};

use super::b;

/// One entry has a made name, and one a given name and long fields.
pub(crate) fn state() -> State {
    let mut state = State::new();
    state.adopt_rules(Rules::V11);
    for (naming, value_bytes) in [(Naming::Made, 1), (Naming::Given(b("n")), 260)] {
        let fields = Texts::of(["f", &"v".repeat(value_bytes)]);
        let schedule =
            Schedule { key: b("s"), when: When::InMs(300), naming, no_overlap: false, fields };
        state
            .apply(
                &NoBlocks,
                Stamp { now_ms: 1000 },
                &Command::Schedule(ScheduleCommand::Add(schedule)),
            )
            .unwrap();
    }
    state
}
