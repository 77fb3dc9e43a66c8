//! `Declaration`: the options of a group that a worker states at each start.

use std::time::Duration;

use bytes::Bytes;
use weir_proto::v1;
use weir_proto::v1::update_group_request::Change;

use crate::call::method;
use crate::groups::about;
use crate::policy::ms;
use crate::{ConsumerGroup, Detail, Error, IntoBytes, Policy, Position};

/// Some options of a group, for [`ConsumerGroup::declare`] and [`ConsumerGroup::update`]. A limit of 0 or an empty name clears its option.
#[derive(Clone, Debug, Default, PartialEq)]
#[must_use]
pub struct Declaration {
    /// The names of the fields of `policy` that this declaration sets.
    options: Vec<String>,
    policy: v1::Policy,
    position: Option<Position>,
    keep_finished: Option<Duration>,
}

/// The result of [`ConsumerGroup::declare`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "log its warnings"]
pub struct Declared {
    /// What the application should log, such as why a new group has no dead-letter stream.
    pub warnings: Vec<String>,
}

impl Declaration {
    fn with(mut self, option: &str, set: impl FnOnce(&mut v1::Policy)) -> Self {
        self.options.push(option.to_owned());
        set(&mut self.policy);
        self
    }

    fn with_control(self, option: &str, set: impl FnOnce(&mut v1::Controls)) -> Self {
        self.with(option, |policy| set(policy.controls.get_or_insert_default()))
    }

    fn with_quota(self, option: &str, set: impl FnOnce(&mut v1::Quotas)) -> Self {
        self.with(option, |policy| set(policy.quotas.get_or_insert_default()))
    }

    fn with_job_option(self, option: &str, set: impl FnOnce(&mut v1::JobOptions)) -> Self {
        self.with(option, |policy| set(policy.job_options.get_or_insert_default()))
    }

    /// Sets how long a consumer may take to settle a delivery. A new group has 30 s.
    pub fn ack_wait(self, wait: Duration) -> Self {
        self.with("ack_wait_ms", |it| it.ack_wait_ms = Some(ms(wait)))
    }

    /// Sets the delays between deliveries. The last one repeats.
    pub fn backoff(self, delays: impl IntoIterator<Item = Duration>) -> Self {
        self.with("backoff_ms", |it| it.backoff_ms = delays.into_iter().map(ms).collect())
    }

    /// Sets after how many deliveries an entry becomes a dead letter.
    pub fn deliveries_max(self, count: u32) -> Self {
        self.with("deliveries_max", |it| it.deliveries_max = count)
    }

    /// Sets the stream for dead letters. A new group has `{STREAM}:dead`.
    pub fn dead_letter_stream(self, stream: impl IntoBytes) -> Self {
        self.with("dead_letter_stream", |it| it.dead_letter_stream_bytes = stream.into_bytes())
    }

    /// Sets whether retention and idle time keep the group's unfinished jobs. By default they do.
    pub fn protect(mut self, is_on: bool) -> Self {
        self.options.retain(|name| name != "protect" && name != "no_protect");
        self.with(if is_on { "protect" } else { "no_protect" }, |it| {
            it.protect = is_on;
            it.no_protect = (!is_on).then_some(true);
        })
    }

    /// Delivers the entries with the same value in this field one at a time, in order.
    pub fn order_by(self, field: impl IntoBytes) -> Self {
        self.with_control("order_by", |it| it.order_by_bytes = field.into_bytes())
    }

    /// Sets the most pending entries.
    pub fn pending_max(self, count: u64) -> Self {
        self.with_control("pending_max", |it| it.pending_max = count)
    }

    /// Lengthens each delay of the backoff by up to this share of itself.
    pub fn jitter_percent(self, percent: u32) -> Self {
        self.with_control("jitter_percent", |it| it.jitter_percent = percent)
    }

    /// Delivers fairly: the entries are grouped by their value in this field, and the values take turns.
    pub fn fair_by(self, field: impl IntoBytes) -> Self {
        self.with_quota("fair_by", |it| it.fair_by_bytes = field.into_bytes())
    }

    /// With [`Declaration::fair_by`], sets the most pending entries of one value.
    pub fn per_key(self, count: u64) -> Self {
        self.with_quota("per_key", |it| it.per_key = count)
    }

    /// Sets the most deliveries in any `window`.
    pub fn rate(self, deliveries: u64, window: Duration) -> Self {
        self.with_quota("rate_deliveries", |it| it.rate_deliveries = deliveries)
            .with_quota("rate_window_ms", |it| {
                it.rate_window_ms = if deliveries > 0 { ms(window) } else { 0 }
            })
    }

    /// Sets the number of unread and pending entries at which the stream refuses appends.
    pub fn backlog_max(self, count: u64) -> Self {
        self.with_quota("backlog_max", |it| it.backlog_max = count)
    }

    /// Delivers by the level in this field: 5 first, 1 last. A missing or invalid value counts as 3.
    pub fn priority_by(self, field: impl IntoBytes) -> Self {
        self.with_job_option("priority_by", |it| it.priority_by_bytes = field.into_bytes())
    }

    /// Remembers for this long how each job has ended, for [`ConsumerGroup::state`] and [`ConsumerGroup::wait`]. If the group
    /// keeps outcomes for longer, or this is zero, a declaration leaves that time, and has a warning.
    pub fn keep_outcomes(self, time: Duration) -> Self {
        self.with_job_option("keep_outcomes_ms", |it| it.keep_outcomes_ms = ms(time))
    }

    /// Cancels a job that no worker has begun within this time after the time in its id.
    pub fn start_within(self, time: Duration) -> Self {
        self.with("start_within_ms", |it| it.start_within_ms = Some(ms(time)))
    }

    /// With [`Declaration::order_by`], sets whether a waiting job is cancelled once its key has a newer one.
    pub fn newest_wins(self, is_on: bool) -> Self {
        self.with("newest_wins", |it| it.newest_wins = Some(is_on))
    }

    /// Removes finished entries this long after their append, by the stream's retention. If the stream keeps entries for
    /// longer, it goes on doing so, and the declaration has a warning.
    pub fn keep_finished(self, age: Duration) -> Self {
        Self { keep_finished: Some(age), ..self }
    }

    /// Sets where a new group begins, by default at the start.
    pub fn position(self, position: Position) -> Self {
        Self { position: Some(position), ..self }
    }
}

/// The policy of a new group with these options.
impl From<Declaration> for Policy {
    fn from(Declaration { policy, .. }: Declaration) -> Self {
        let ack_wait_ms = policy.ack_wait_ms.or(Self::default().ack_wait.map(ms));
        v1::Policy { ack_wait_ms, ..policy }.into()
    }
}

impl ConsumerGroup {
    /// Creates the group and its stream, or sets the stated options and keeps all others. It writes
    /// nothing if they match, so every worker may call it when it starts, also one that may only consume.
    ///
    /// # Errors
    ///
    /// If an option is invalid, or the user may not make a change that is needed.
    pub async fn declare(&self, declaration: Declaration) -> Result<Declared, Error> {
        let Declaration { options, policy, position: start, keep_finished } = declaration;
        let patch = Some(v1::PolicyPatch { options, policy: Some(policy) });
        let position = start.map(Into::into);
        let keep_finished_ms = keep_finished.map(ms);
        let message = about!(self, DeclareGroupRequest { patch, position, keep_finished_ms });
        let response = self.client.idempotent(message, method!(groups, declare_group)).await?;
        Ok(Declared { warnings: response.warnings })
    }

    /// Sets the stated options of a group that exists, and keeps all others. Unlike [`ConsumerGroup::declare`], it adds no default,
    /// and may lower `keep_outcomes`, which removes the older outcomes.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the group does not exist. [`Error::Invalid`] if no option is stated, or a position or `keep_finished` is.
    pub async fn update(&self, declaration: Declaration) -> Result<(), Error> {
        let Declaration { options, policy, position: None, keep_finished: None } = declaration
        else {
            return Err(Error::Invalid(Detail::new(
                "an update takes neither a position nor `keep_finished`",
            )));
        };
        let change = Some(Change::Patch(v1::PolicyPatch { options, policy: Some(policy) }));
        self.client
            .idempotent(about!(self, UpdateGroupRequest { change }), method!(groups, update_group))
            .await
            .map(drop)
    }

    /// `{STREAM}:dead`, or `STREAM:dead` if the stream has a tag in braces: a key in the stream's slot.
    pub fn usual_dead_letter_stream(&self) -> Bytes {
        let key = &self.stream[..];
        let parts: &[&[u8]] =
            if key.contains(&b'}') { &[key, b":dead"] } else { &[b"{", key, b"}:dead"] };
        parts.concat().into()
    }
}
