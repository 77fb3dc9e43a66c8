//! Makes random requests from forms such as `SET key value NX|XX`. Of words with `|` between them one is chosen.

use base::{Entropy, SeededEntropy};

use super::sequence::{Arg, Request};

/// Keys in one slot that are no streams.
pub(super) const KEYS: &[&str] = &["{t}x", "{t}y", "{t}z"];

pub(super) struct Forms {
    entropy: SeededEntropy,
}

impl Forms {
    pub(super) fn new(seed: u64) -> Self {
        Self { entropy: SeededEntropy::new(seed) }
    }

    pub(super) fn pick(&self, from: &[&'static str]) -> &'static str {
        from[self.entropy.below(from.len() as u64) as usize]
    }

    pub(super) fn one_in(&self, count: u64) -> bool {
        self.entropy.below(count) == 0
    }

    /// One of the words that `|` separates.
    pub(super) fn text(&self, words: &'static str) -> Arg {
        Arg::Text(self.pick(&words.split('|').collect::<Vec<_>>()).to_owned())
    }

    /// A sequence whose first request makes the stream `a`. `arg` says what a word of a form stands for.
    pub(super) fn sequence(
        &self,
        forms: &[&'static str],
        commands: usize,
        arg: impl Fn(&'static str) -> Arg,
    ) -> Vec<Request> {
        let arg = |word| if word == "stream" { Arg::Key("a") } else { arg(word) };
        let request = |number| {
            let form = if number == 0 { "XADD stream 1-1 f v" } else { self.pick(forms) };
            Request { number, args: form.split(' ').map(arg).collect() }
        };
        (0..commands).map(request).collect()
    }
}
