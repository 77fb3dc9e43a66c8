//! The arguments with which `weir append` schedules entries, or appends all of them or none.

use std::time::{Duration, SystemTime};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use weir_client::{EntryId, Repeat, Schedule, When};

use super::values::{duration, last_id, time};

#[derive(Args, Clone, Debug)]
#[group(conflicts_with_all = ["Together", "keep_ids", "keep_newest", "ids"])]
pub(crate) struct Later {
    /// Schedule the entries: append them after this time, such as 1h. Prints the name of each.
    #[arg(long = "in", value_name = "DURATION", group = "when", value_parser = duration)]
    pub(crate) delay: Option<Duration>,
    /// Schedule the entries for a time such as 2026-01-31T13:00:00+01:00 (UTC without an offset),
    /// or for milliseconds since
    /// 1970.
    #[arg(long, value_name = "TIME", group = "when", value_parser = time)]
    pub(crate) at: Option<SystemTime>,
    /// Append one entry again and again, at this interval. Needs --name.
    #[arg(long, value_name = "DURATION", group = "when", requires = "name", value_parser = duration)]
    pub(crate) every: Option<Duration>,
    /// Append one entry at the times of a cron expression, such as '30 8 * * MON-FRI'. Needs --name.
    #[arg(long, value_name = "EXPRESSION", group = "when", requires = "name")]
    pub(crate) cron: Option<String>,
    /// The time zone of --cron, such as Europe/Berlin [default: UTC].
    #[arg(long, value_name = "ZONE", requires = "cron", conflicts_with_all = ["delay", "at", "every"])]
    pub(crate) tz: Option<String>,
    /// The name of one scheduled entry. If the same entry waits under it, nothing is added. A different one
    /// needs --replace.
    #[arg(long, requires = "when", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    /// Replace the entry that is scheduled under --name.
    #[arg(long, requires = "name")]
    pub(crate) replace: bool,
    /// With --replace, don't put the entry off for longer than this after it was first scheduled.
    #[arg(long, value_name = "DURATION", requires = "replace", conflicts_with_all = ["every", "cron"], value_parser = duration)]
    pub(crate) max_wait: Option<Duration>,
    /// In place of --name, an id of your own for this request. Repeating it schedules nothing, even after the entry is due.
    #[arg(long, value_name = "ID", requires = "when", conflicts_with = "name", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) request_id: Option<String>,
    /// The producer of --request-id.
    #[arg(long, value_name = "NAME", default_value = "app", requires = "request_id")]
    pub(crate) producer: String,
}

/// What a double quote at the start of a value means in a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Quoting {
    /// It begins a quoted value, which may have separators and line ends.
    Csv,
    /// It is a character like any other.
    Text,
}

#[derive(Args, Clone, Debug)]
#[group(conflicts_with_all = ["keep_ids", "keep_newest"])]
pub(crate) struct Together {
    /// Append all entries or none, up to 1000.
    #[arg(long)]
    pub(crate) atomic: bool,
    /// With --atomic: append only if this is the stream's last id, which is 0-0 for a new stream.
    #[arg(long, value_name = "ID", requires = "atomic", value_parser = last_id)]
    pub(crate) if_last: Option<EntryId>,
}

impl Later {
    /// The entry to schedule, still without fields; `None` if entries are appended now.
    pub(crate) fn schedule(&self, stream: &str) -> Option<Schedule> {
        let stream = stream.to_owned();
        let cron =
            |expression| Repeat::Cron { expression, zone: self.tz.clone().unwrap_or_default() };
        let entry = match self.every.map(Repeat::Every).or(self.cron.clone().map(cron)) {
            Some(repeat) => {
                Schedule::repeating(stream, self.name.clone().unwrap_or_default(), repeat)
            }
            None => Schedule::to(stream, self.delay.map(When::In).or(self.at.map(When::At))?),
        };
        let entry = self.max_wait.into_iter().fold(entry, Schedule::max_wait);
        Some(match self.name.clone() {
            Some(name) if self.replace => entry.replacing(name),
            Some(name) => entry.name(name),
            None => {
                self.request_id.iter().fold(entry, |entry, id| entry.request_id(&self.producer, id))
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use crate::cli::Cli;

    fn parses(options: &str) -> bool {
        Cli::try_parse_from(format!("weir append -s s {options}").split(' ')).is_ok()
    }

    #[test]
    fn an_option_that_would_be_ignored_is_refused() {
        for options in [
            "--in 1h --name n --replace",
            "--in 1h --name n --replace --max-wait 2h",
            "--in 1h --request-id r --producer p",
            "--at 0 --json",
            "--atomic --if-last 0-0",
            "--atomic --if-last 0",
        ] {
            assert!(parses(options), "{options}");
        }
        for options in [
            "--in 1h --at 0",
            "--name n",
            "--request-id r",
            "--in 1h --producer p",
            "--in 1h --name n --request-id r",
            "--in 1h --name n --max-wait 2h",
            "--in 1h --replace",
            "--in 1h --atomic",
            "--in 1h --if-last 0-0",
            "--in 1h --keep-newest 5",
            "--if-last 0-0",
            "--if-last 0-0 --keep-newest 5",
            "--atomic --name n",
            "--atomic --json --keep-ids",
        ] {
            assert!(!parses(options), "{options}");
        }
    }
}
