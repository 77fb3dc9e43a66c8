//! The flags of `weir group create` and `weir group policy`, as the options that they set. It names no option that no flag does.

use std::time::Duration;

use weir_client::{ConsumerGroup, Declaration, Policy};

use crate::cli::group::PolicyChanges;

/// Options to which only the flags that were given are added.
struct Stated(Declaration);

impl Stated {
    fn with<T>(self, flag: Option<T>, set: impl FnOnce(Declaration, T) -> Declaration) -> Self {
        match flag {
            Some(value) => Self(set(self.0, value)),
            None => self,
        }
    }
}

/// `present` is the group's policy. If that has no dead-letter stream, `--max-deliver` brings the usual one.
pub(super) fn of(
    flags: &PolicyChanges,
    group: &ConsumerGroup,
    present: Option<Policy>,
) -> Declaration {
    let field =
        |name: &Option<String>, is_cleared: bool| name.clone().or(is_cleared.then(String::new));
    let needs_usual_stream = flags.max_deliver.is_some_and(|count| count > 0)
        && present.is_none_or(|it| it.dead_letter.is_none());
    let usual_stream = needs_usual_stream.then(|| group.usual_dead_letter_stream());
    Stated(Declaration::default())
        .with(flags.ack_wait, Declaration::ack_wait)
        .with(flags.backoff.clone(), Declaration::backoff)
        .with(flags.max_deliver, Declaration::deliveries_max)
        .with(
            flags.dead_letter.clone().map(Into::into).or(usual_stream),
            Declaration::dead_letter_stream,
        )
        .with(flags.protect, Declaration::protect)
        .with(field(&flags.order_by, flags.unordered), Declaration::order_by)
        .with(flags.max_pending, Declaration::pending_max)
        .with(flags.jitter.map(u32::from), Declaration::jitter_percent)
        .with(field(&flags.fair_by, flags.no_fair_by), Declaration::fair_by)
        .with(flags.per_key.or(flags.no_fair_by.then_some(0)), Declaration::per_key)
        .with(flags.rate, |options, (count, window): (u64, Duration)| options.rate(count, window))
        .with(flags.max_backlog, Declaration::backlog_max)
        .with(field(&flags.priority_by, flags.no_priority_by), Declaration::priority_by)
        .with(flags.keep_outcomes, Declaration::keep_outcomes)
        .with(flags.start_within, Declaration::start_within)
        .with(flags.newest_wins, Declaration::newest_wins)
        .0
}
