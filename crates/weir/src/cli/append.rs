//! The arguments with which `weir append` schedules entries, or appends all of them or none.

use std::time::{Duration, SystemTime};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use weir_client::{EntryId, When};

use super::values::{duration, time};

#[derive(Args, Clone, Debug)]
#[group(conflicts_with_all = ["Together", "keep_ids", "keep_newest", "ids"])]
pub(crate) struct Later {
    /// Schedule the entries: append them after this time, such as 1h. Prints the name of each.
    #[arg(long = "in", value_name = "DURATION", group = "when", value_parser = duration)]
    pub(crate) delay: Option<Duration>,
    /// Schedule the entries for a UTC time such as 2026-01-31T12:00:00Z, or for milliseconds since
    /// 1970.
    #[arg(long, value_name = "TIME", group = "when", value_parser = time)]
    pub(crate) at: Option<SystemTime>,
    /// The name of one scheduled entry. If an entry has it already, that one stays and nothing is
    /// added.
    #[arg(long, requires = "when", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) name: Option<String>,
    /// Replace the entry that is scheduled under --name.
    #[arg(long, requires = "name")]
    pub(crate) replace: bool,
}

#[derive(Args, Clone, Debug)]
#[group(conflicts_with_all = ["keep_ids", "keep_newest"])]
pub(crate) struct Together {
    /// Append all entries or none, up to 1000.
    #[arg(long)]
    pub(crate) atomic: bool,
    /// With --atomic: append only if this is the stream's last id, which is 0-0 for a new stream.
    #[arg(long, value_name = "ID", requires = "atomic")]
    pub(crate) if_last: Option<EntryId>,
}

impl Later {
    /// When the entries are due; `None` if they are appended now.
    pub(crate) fn when(&self) -> Option<When> {
        self.delay.map(When::In).or(self.at.map(When::At))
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
        for options in ["--in 1h --name n --replace", "--at 0 --json", "--atomic --if-last 0-0"] {
            assert!(parses(options), "{options}");
        }
        for options in [
            "--in 1h --at 0",
            "--name n",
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
