//! The arguments of `weir group`.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args, Subcommand};
use weir_client::{EntryId, JobName};

use super::connection::Common;
use super::error::ValueError;
use super::selection::{Request, Selection};
use super::values::{duration, percent, position, rate};

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Ls(List),
    Create(Create),
    Rm(Remove),
    Seek(Seek),
    Policy(Policy),
    Pause(Pause),
    Resume(Resume),
    Holds(Holds),
    Pending(Pending),
    Requeue(Requeue),
    Redrive(Redrive),
    State(State),
    Jobs(Jobs),
    Wait(Wait),
    Watch(Watch),
    Cancel(Cancel),
}

/// The group that a command is about.
#[derive(Args, Debug)]
pub(crate) struct Names {
    /// The stream's key.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: String,
    /// The group's name.
    #[arg(long, short, value_name = "NAME")]
    pub(crate) group: String,
}

/// List groups with their lag, pending and blocked entries, dead letters and pauses.
#[derive(Args, Debug)]
pub(crate) struct List {
    /// Only the groups of this stream.
    #[arg(long, short, value_name = "KEY")]
    pub(crate) stream: Option<String>,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Create a group, and its stream if that is missing.
///
/// Safe to repeat. Fails if the group has another policy. --ack-wait is 30s by default.
#[derive(Args, Debug)]
pub(crate) struct Create {
    #[command(flatten)]
    pub(crate) names: Names,
    /// Skip the entries that the stream has now.
    #[arg(long)]
    pub(crate) only_new: bool,
    #[command(flatten)]
    pub(crate) policy: PolicyChanges,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Delete a group, which forgets what is pending. The stream and the dead letters stay.
#[derive(Args, Debug)]
pub(crate) struct Remove {
    #[command(flatten)]
    pub(crate) names: Names,
    /// Don't ask.
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Move a group back to deliver entries again, or forward to skip them. Pending entries stay pending.
#[derive(Args, Debug)]
pub(crate) struct Seek {
    #[command(flatten)]
    pub(crate) names: Names,
    /// The first entry to deliver: `start`, `end`, or an id or a time as for `weir read --from`. A time
    /// after the last entry means `end`.
    #[arg(long, value_name = "ID", value_parser = seek_target)]
    pub(crate) to: SeekTarget,
    /// Don't ask.
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum SeekTarget {
    From(EntryId),
    End,
}

fn seek_target(text: &str) -> Result<SeekTarget, ValueError> {
    match text {
        "start" => Ok(SeekTarget::From(EntryId::MIN)),
        "end" | "$" => Ok(SeekTarget::End),
        _ => position(text, 0).map(SeekTarget::From),
    }
}

/// Show or change in which order a group delivers entries, when again, and when it gives them up.
///
/// Settings that are not named stay as they are. A group that --create makes begins with --ack-wait 30s.
#[derive(Args, Debug)]
pub(crate) struct Policy {
    #[command(flatten)]
    pub(crate) names: Names,
    #[command(flatten)]
    pub(crate) changes: PolicyChanges,
    /// Create the group, and its stream, if it is missing. It begins at the stream's first entry.
    #[arg(long)]
    pub(crate) create: bool,
    /// Remove the policy: the group then delivers nothing again by itself.
    #[arg(long, conflicts_with_all = ["PolicyChanges", "create"])]
    pub(crate) remove: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

#[derive(Args, Debug, Default, PartialEq, Eq)]
pub(crate) struct PolicyChanges {
    /// Deliver an entry again that is not acknowledged in this time; 0 is never.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) ack_wait: Option<Duration>,
    /// The delays added after the first delivery, the second, and so on, such as 0,1s,1m.
    #[arg(long, value_name = "DURATIONS", value_delimiter = ',', value_parser = duration)]
    pub(crate) backoff: Option<Vec<Duration>>,
    /// Give an entry up after this many deliveries; 0 is never.
    #[arg(long, value_name = "COUNT")]
    pub(crate) max_deliver: Option<u32>,
    /// The stream for entries that are given up or rejected [default: {KEY}:dead with --max-deliver, otherwise none].
    #[arg(long, value_name = "KEY")]
    pub(crate) dead_letter: Option<String>,
    /// With `false`, retention and idle time may remove the group's unfinished jobs [default: true].
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) protect: Option<bool>,
    /// Deliver the entries that have the same value in this field one at a time, in their order.
    #[arg(long, value_name = "FIELD", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) order_by: Option<String>,
    /// Remove --order-by.
    #[arg(long, conflicts_with = "order_by")]
    pub(crate) unordered: bool,
    /// Deliver no new entries while this many are pending; 0 is no limit.
    #[arg(long, value_name = "ENTRIES")]
    pub(crate) max_pending: Option<u64>,
    /// Lengthen each delay of --backoff by up to this share, such as 20%; 0 is none.
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    pub(crate) jitter: Option<u8>,
    /// Let the values of this field, such as tenants, take turns.
    #[arg(long, value_name = "FIELD", conflicts_with = "order_by")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) fair_by: Option<String>,
    /// With --fair-by, the most pending entries of one value. 1 keeps their order; 0 is no limit.
    #[arg(long, value_name = "ENTRIES")]
    pub(crate) per_key: Option<u64>,
    /// Remove --fair-by and --per-key.
    #[arg(long, conflicts_with_all = ["fair_by", "per_key"])]
    pub(crate) no_fair_by: bool,
    /// The most deliveries in any such time, retries included, such as 100/1s; 0 is no limit.
    #[arg(long, value_name = "COUNT/DURATION", value_parser = rate)]
    pub(crate) rate: Option<(u64, Duration)>,
    /// Refuse appends while this many entries are unread or pending; 0 is no limit.
    #[arg(long, value_name = "ENTRIES")]
    pub(crate) max_backlog: Option<u64>,
    /// Deliver by the level in this field: 5 first, 1 last, and 3 by default.
    #[arg(long, value_name = "FIELD", conflicts_with = "order_by")]
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    pub(crate) priority_by: Option<String>,
    /// Remove --priority-by.
    #[arg(long, conflicts_with = "priority_by")]
    pub(crate) no_priority_by: bool,
    /// Remember for this long how each job has ended, such as 1h; 0 removes all outcomes.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) keep_outcomes: Option<Duration>,
    /// Cancel a job that no worker has begun within this time, such as 10m; 0 is no limit.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) start_within: Option<Duration>,
    /// With --order-by, cancel a waiting job once its key has a newer one [default: false].
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    pub(crate) newest_wins: Option<bool>,
}

/// Stop the deliveries of a group. Its workers find nothing, and can finish what they have.
#[derive(Args, Debug)]
pub(crate) struct Pause {
    #[command(flatten)]
    pub(crate) names: Names,
    /// End the pause after this time, such as 10m [default: at `weir group resume`].
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// End the pause of a group.
#[derive(Args, Debug)]
pub(crate) struct Resume {
    #[command(flatten)]
    pub(crate) names: Names,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Show what holds a group back: a pause, its pending entries, its quotas, and the keys that block most.
///
/// With --order-by in the policy, an entry is blocked while an earlier one of its key is pending.
/// With --fair-by, it is blocked until its key's turn.
#[derive(Args, Debug)]
pub(crate) struct Holds {
    #[command(flatten)]
    pub(crate) names: Names,
    /// List at most this many keys, up to 1000.
    #[arg(long, short = 'n', value_name = "KEYS", default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) limit: u32,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Selects pending entries.
#[derive(Args, Debug)]
pub(crate) struct Filter {
    /// Only the entries of this consumer.
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) consumer: Option<String>,
    /// Only entries that were delivered at least this long ago, such as 5m, or given back.
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) idle: Option<Duration>,
}

/// List the entries that were delivered and not acknowledged.
#[derive(Args, Debug)]
pub(crate) struct Pending {
    #[command(flatten)]
    pub(crate) names: Names,
    #[command(flatten)]
    pub(crate) filter: Filter,
    /// List at most this many entries.
    #[arg(long, short = 'n', value_name = "ENTRIES")]
    pub(crate) limit: Option<usize>,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Deliver pending entries again at once, with delivery count 0.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("which").required(true).multiple(true).args(["ids", "all", "consumer", "idle"]))]
pub(crate) struct Requeue {
    #[command(flatten)]
    pub(crate) names: Names,
    /// Ids of pending entries.
    #[arg(value_name = "ID", conflicts_with_all = ["all", "Filter"])]
    pub(crate) ids: Vec<EntryId>,
    /// All pending entries, also those that workers are handling.
    #[arg(long)]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) filter: Filter,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Return dead letters to the group that gave them up, with delivery count 0.
///
/// It takes the ids of jobs, --all, or a selection. --from and --to concern the time of a job's death.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("which").required(true).multiple(true).args(Selection::ARGS))]
pub(crate) struct Redrive {
    #[command(flatten)]
    pub(crate) names: Names,
    /// Ids of jobs, as in the field weir-id of their dead letters.
    #[arg(value_name = "ID", group = "which", conflicts_with_all = ["all", "Selection"])]
    pub(crate) ids: Vec<EntryId>,
    /// All dead letters that the group has now.
    #[arg(long, group = "which", conflicts_with = "Selection")]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) selection: Selection,
    /// Append entries anew that no longer exist. The stream's other groups skip them.
    #[arg(long)]
    pub(crate) add_missing: bool,
    /// Begin the jobs without the values that they have saved.
    #[arg(long)]
    pub(crate) afresh: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Show the state of jobs: scheduled, waiting, running, retrying, parked, done, dead, cancelled or unknown.
///
/// Without --keep-outcomes in the policy, a job that has ended is unknown.
#[derive(Args, Debug)]
pub(crate) struct State {
    #[command(flatten)]
    pub(crate) names: Names,
    /// Ids of entries.
    #[arg(value_name = "ID", required_unless_present = "request_id")]
    pub(crate) ids: Vec<EntryId>,
    #[command(flatten)]
    pub(crate) request: Request,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// List jobs with their states and fields.
///
/// With --state dead, --from and --to concern the time of a job's death.
#[derive(Args, Debug)]
pub(crate) struct Jobs {
    #[command(flatten)]
    pub(crate) names: Names,
    /// Only the jobs in this state, such as waiting or dead [default: all but scheduled and unknown].
    #[arg(long)]
    pub(crate) state: Option<String>,
    #[command(flatten)]
    pub(crate) selection: Selection,
    /// List at most this many jobs.
    #[arg(long, short = 'n', value_name = "JOBS")]
    pub(crate) limit: Option<usize>,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// The one job that a command is about.
#[derive(Args, Debug)]
pub(crate) struct Job {
    /// The id of an entry.
    #[arg(
        value_name = "ID",
        required_unless_present = "request_id",
        conflicts_with = "request_id"
    )]
    id: Option<EntryId>,
    #[command(flatten)]
    request: Request,
}

impl Job {
    pub(crate) fn name(&self) -> JobName {
        self.request.or_ids(self.id.as_slice()).pop().expect("one of the two arguments is required")
    }
}

/// Wait until a job has ended, and show its outcome. The exit code is 0 only if it is done.
///
/// The policy needs --keep-outcomes. --for limits the wait, and --timeout only each request to the cluster.
#[derive(Args, Debug)]
pub(crate) struct Wait {
    #[command(flatten)]
    pub(crate) names: Names,
    #[command(flatten)]
    pub(crate) job: Job,
    /// Give up after this time, such as 30s [default: never].
    #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
    pub(crate) duration: Option<Duration>,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Print a line for each delivery, retry and save of a job, until it has ended. The exit code is 0 only if it is done.
///
/// The policy needs --keep-outcomes.
#[derive(Args, Debug)]
pub(crate) struct Watch {
    #[command(flatten)]
    pub(crate) names: Names,
    #[command(flatten)]
    pub(crate) job: Job,
    #[command(flatten)]
    pub(crate) common: Common,
}

/// Cancel jobs. Other groups still get their entries.
///
/// With ids, it shows the state in which each job was, and the exit code is 1 if one is unknown. With a selection, it counts
/// what matches, and asks. It then cancels all that matches when you answer.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("which").required(true).multiple(true).args(["ids", "request_id", "state"]).args(Selection::ARGS))]
#[command(group = ArgGroup::new("named").multiple(true).args(["ids", "request_id"]).conflicts_with_all(["state", "Selection", "dry_run"]))]
pub(crate) struct Cancel {
    #[command(flatten)]
    pub(crate) names: Names,
    /// Ids of entries.
    #[arg(value_name = "ID")]
    pub(crate) ids: Vec<EntryId>,
    #[command(flatten)]
    pub(crate) request: Request,
    /// Only the jobs in this state, such as waiting or dead [default: all that have yet to end].
    #[arg(long)]
    pub(crate) state: Option<String>,
    #[command(flatten)]
    pub(crate) selection: Selection,
    /// Why; a group with --keep-outcomes keeps this.
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,
    /// Only count what the selection matches.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Don't ask.
    #[arg(long, short)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) common: Common,
}
