//! `Progress`: a progress bar on stderr if that is a terminal, and a final count. stdout is for
//! results only.

use std::time::Duration;

use base::{Clock, SystemClock};
use indicatif::{ProgressBar, ProgressStyle};

use crate::out;

/// A bar appears only after this time.
const BAR_DELAY: Duration = Duration::from_secs(1);

/// How often the bar is redrawn.
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);

/// `add` draws the bar only once per this many entries, because each draw reads the clock.
const ENTRIES_PER_DRAW: u64 = 64;

/// Counts processed entries, or other things.
pub(super) struct Progress {
    verb: &'static str,
    singular: &'static str,
    plural: &'static str,
    count: u64,
    began: Duration,
    bar: Option<ProgressBar>,
    total: Option<u64>,
}

impl Progress {
    /// Starts at zero. `total` is the expected number of entries, if known.
    pub(super) fn new(verb: &'static str, total: Option<u64>) -> Self {
        let began = SystemClock.monotonic();
        Self { verb, singular: "entry", plural: "entries", count: 0, began, bar: None, total }
    }

    /// Names what is counted, if that is not entries.
    pub(super) fn of(self, singular: &'static str, plural: &'static str) -> Self {
        Self { singular, plural, ..self }
    }

    /// Counts an entry.
    pub(super) fn add(&mut self) {
        self.count += 1;
        if self.count.is_multiple_of(ENTRIES_PER_DRAW) {
            self.draw();
        }
    }

    /// Sets the count, for work in large steps.
    pub(super) fn set(&mut self, count: u64) {
        self.count = count;
        self.draw();
    }

    /// Hides the bar while `print` writes to the terminal.
    pub(super) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        match &self.bar {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    /// Removes the bar and prints the count.
    pub(super) fn finish(self) {
        let Self { verb, singular, plural, count, began, bar, .. } = self;
        if let Some(bar) = bar {
            bar.finish_and_clear();
        }
        let seconds = SystemClock.monotonic().saturating_sub(began).as_secs_f64();
        let noun = if count == 1 { singular } else { plural };
        out::note(format!("{verb} {count} {noun} in {seconds:.1} s"));
    }

    /// Removes the bar and prints nothing.
    pub(super) fn clear(self) {
        self.bar.iter().for_each(ProgressBar::finish_and_clear);
    }

    fn draw(&mut self) {
        if self.bar.is_none() && SystemClock.monotonic().saturating_sub(self.began) > BAR_DELAY {
            self.bar = Some(bar(self.verb, self.total));
        }
        if let Some(bar) = &self.bar {
            bar.set_position(self.count);
        }
    }
}

/// A bar on stderr. It is invisible if stderr is not a terminal.
fn bar(verb: &'static str, total: Option<u64>) -> ProgressBar {
    let (bar, template) = match total {
        Some(total) => {
            (ProgressBar::new(total), "{msg} {bar:30} {human_pos} of {human_len}, {per_sec}, {eta}")
        }
        None => (ProgressBar::new_spinner(), "{spinner} {msg} {human_pos} entries, {per_sec}"),
    };
    let style = ProgressStyle::with_template(template).expect("the templates are valid");
    bar.set_style(style);
    bar.set_message(verb);
    bar.enable_steady_tick(REDRAW_INTERVAL);
    bar
}
