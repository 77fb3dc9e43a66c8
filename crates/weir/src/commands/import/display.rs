//! Shows the steps of an import on stderr: as progress bars, or as a line each.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::commands::progress::Progress;
use crate::import::{Numbered, Omission, REPORTED_ENTRIES, Step, ValueKind};
use crate::out;

/// The part of an import that a bar stands for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Entries,
    Comparison,
    Values(ValueKind),
}

#[derive(Default)]
pub(super) struct Display {
    is_verbose: bool,
    bar: Option<(Phase, Progress)>,
    /// The number of entries copied from all finished streams.
    entries_of_finished: u64,
    /// The number of entries copied from the current stream. Reset to 0 once that count has been printed.
    entries_of_current: u64,
    /// The keys that are copied incompletely, by the kind of data that is omitted.
    pub(super) omitted: BTreeMap<Omission, BTreeSet<Bytes>>,
}

impl Display {
    pub(super) fn new(is_verbose: bool) -> Self {
        Self { is_verbose, ..Self::default() }
    }

    pub(super) fn show(&mut self, step: Step<'_>) {
        if let Step::Omitted(omission, key) = step {
            self.omitted.entry(omission).or_default().insert(Bytes::copy_from_slice(key));
        }
        if let Step::Limited { prefix, key, count } = step {
            out::note(format!(
                "the target's defaults of the prefix {} may remove entries from {count} of the streams, \
                 such as {}",
                out::word(prefix),
                out::word(key)
            ));
        }
        if self.is_verbose {
            self.print(step);
        } else {
            self.draw(step);
        }
    }

    /// Removes the current progress bar, if there is one, and prints its final count.
    pub(super) fn finish(&mut self) {
        if let Some((_, progress)) = self.bar.take() {
            progress.finish();
        }
    }

    fn print(&mut self, step: Step<'_>) {
        match step {
            Step::Entries(stream, copied) if copied.is_multiple_of(REPORTED_ENTRIES) => {
                out::note(format!("{}: {copied} entries", name(stream)));
                self.entries_of_current = 0;
            }
            Step::Entries(_, copied) => self.entries_of_current = copied,
            Step::Groups(stream, groups) => {
                if self.entries_of_current > 0 {
                    out::note(format!("{}: {} entries", name(stream), self.entries_of_current));
                    self.entries_of_current = 0;
                }
                out::note(format!("{}: {groups} groups", name(stream)));
            }
            Step::Comparing(Numbered { number, total, .. }) => {
                out::note(format!("comparing stream {number} of {total}"));
            }
            Step::Values { kind, copied, total } => {
                out::note(format!("{copied} of {total} {}", kind.plural()))
            }
            Step::Omitted(..) | Step::Limited { .. } | Step::Planned { .. } | Step::Compared => {}
        }
    }

    fn draw(&mut self, step: Step<'_>) {
        match step {
            Step::Omitted(..) | Step::Limited { .. } => {}
            Step::Planned { entries } => self.progress(Phase::Entries, Some(entries)).set(0),
            Step::Entries(_, copied) => {
                self.entries_of_current = copied;
                let all = self.entries_of_finished + copied;
                self.progress(Phase::Entries, None).set(all);
            }
            Step::Groups(..) => {
                self.entries_of_finished += self.entries_of_current;
                self.entries_of_current = 0;
            }
            Step::Comparing(_) => {
                self.progress(Phase::Comparison, None);
            }
            Step::Compared => self.progress(Phase::Comparison, None).add(),
            Step::Values { kind, copied, total } => {
                self.progress(Phase::Values(kind), Some(total as u64)).set(copied as u64);
            }
        }
    }

    /// The progress of a phase. If the phase is new, it ends the one before and expects `total`.
    fn progress(&mut self, phase: Phase, total: Option<u64>) -> &mut Progress {
        if self.bar.as_ref().is_some_and(|(current, _)| *current != phase) {
            self.finish();
        }
        let begin = || match phase {
            Phase::Entries => Progress::new("copied", total),
            Phase::Comparison => Progress::new("compared", total),
            Phase::Values(kind) => {
                Progress::new("copied", total).of(kind.singular(), kind.plural())
            }
        };
        let (_, progress) = self.bar.get_or_insert_with(|| (phase, begin()));
        progress
    }
}

fn name(stream: Numbered<'_>) -> String {
    format!("stream {} of {}, {}", stream.number, stream.total, stream.key.escape_ascii())
}
