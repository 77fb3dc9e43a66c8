//! Script lines for scheduled entries.

use bytes::Bytes;
use streams::Texts;
use streams::command::{Command, ScheduleCommand};
use streams::query::Query;
use streams::schedule::{Cron, CronTime, Naming, Schedule, ScheduledPage, When};

use super::{Words, list, or_nil};

impl Words {
    /// `in 50 name n replace f v`, or `at 50 f v`. The time may also be `every 50` or `cron daily next 50`.
    pub(super) fn schedule(&mut self, key: Bytes) -> Command {
        let when = match self.word().as_str() {
            "in" => When::InMs(self.number()),
            "at" => When::AtMs(self.number()),
            "every" => When::EveryMs(self.number()),
            "cron" => When::Cron(Box::new(self.cron_time())),
            other => panic!("no such time: {other}"),
        };
        let naming = match self.after("name", Self::bytes) {
            Some(name) if self.take("replace") => Naming::Replacing(name),
            Some(name) if self.take("request") => Naming::Request(name),
            Some(name) if self.take("maxwait") => {
                Naming::Debouncing { name, wait_ms_max: self.number() }
            }
            Some(name) => Naming::Given(name),
            None if self.take("idmp") => Naming::Request(self.job_request().scheduled_name),
            None if self.take("request") => Naming::SharedRequest(self.job_request().into()),
            None => Naming::Made,
        };
        let no_overlap = self.take("nooverlap");
        let fields = Texts::of([self.bytes(), self.bytes()]);
        Command::Schedule(ScheduleCommand::Add(Schedule { key, when, naming, no_overlap, fields }))
    }

    /// An expression, and the time that a leader would fill in.
    pub(super) fn cron_time(&mut self) -> CronTime {
        CronTime {
            cron: Cron { expression: self.word(), zone: "UTC".to_owned() },
            next_ms: self.after("next", Self::number),
        }
    }

    /// `key after 50-1 count 2`.
    pub(super) fn scheduled(&mut self) -> Query {
        let key = self.bytes();
        let after = self.after("after", Self::id);
        let count = self.after("count", Self::number).unwrap_or(100);
        Query::Scheduled { key, after, count }
    }
}

pub(super) fn shown(page: &ScheduledPage) -> String {
    let entries = list(&page.entries, |entry| {
        let fields: Vec<_> = entry.fields.iter().map(|it| it.escape_ascii().to_string()).collect();
        let skipped =
            entry.skipped_count.map(|count| format!(" skipped {count}")).unwrap_or_default();
        format!(
            "{} due {}{skipped}: {}",
            entry.name.escape_ascii(),
            entry.position.ms,
            fields.join(" ")
        )
    });
    format!("{entries} of {}, next {}", page.total, or_nil(page.next))
}
