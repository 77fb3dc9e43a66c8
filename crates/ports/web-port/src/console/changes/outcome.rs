//! Passes the result of a change to the page that is shown next. The URL carries only a keyword and
//! counts, so a link can't make the page show arbitrary text. No I/O.

use streams::reply::{Deleted, Entry, Reply};

use crate::console::view::link::Link;
use crate::console::view::routes::Done;
use crate::console::view::units;
use crate::params::Params;

#[derive(Clone, Copy, Default)]
pub(super) struct Tally {
    /// How many items, such as entries, the change has affected.
    pub(super) count: u64,
    /// How many dead letters a redrive has left in place, because their entry or group no longer exists.
    pub(super) kept: u64,
}

impl Tally {
    pub(super) fn changed(count: u64) -> Self {
        Self { count, kept: 0 }
    }

    pub(super) fn of(reply: &Reply<Entry>) -> Self {
        match reply {
            Reply::Count(count) => Self::changed(*count),
            Reply::Deleted(all) => {
                let count_of = |kind| all.iter().filter(|it| **it == kind).count() as u64;
                Self { count: count_of(Deleted::Done), kept: count_of(Deleted::Kept) }
            }
            _ => Self::changed(1),
        }
    }

    /// Parses the tally from the URL parameters that [`Tally::added_to`] wrote.
    pub(super) fn of_params(params: &Params) -> Self {
        let number = |param| params.number(param).ok().flatten().unwrap_or(0);
        Self { count: number("count"), kept: number("kept") }
    }

    pub(super) fn added_to(self, link: Link) -> Link {
        link.with("count", self.count).with("kept", self.kept)
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            count: self.count.saturating_add(other.count),
            kept: self.kept.saturating_add(other.kept),
        }
    }
}

/// Adds the result of a change to the link `page`, so that the page can report it.
pub(super) fn link(page: Link, done: Done, tally: Tally) -> Link {
    tally.added_to(page.with("done", done.word()))
}

/// The message for the user, such as "Saved.", for the result that [`link`] has put into a URL.
pub(super) fn sentence(params: &Params) -> Option<String> {
    let done = Done::of_word(params.get("done")?)?;
    let Tally { count, kept } = Tally::of_params(params);
    let entries = units::entries(count);
    Some(match done {
        Done::Created => "Created.".to_owned(),
        Done::Saved => "Saved.".to_owned(),
        Done::Unchanged => "No field was edited, so nothing was changed.".to_owned(),
        Done::Dismissed => "Removed the consumer.".to_owned(),
        Done::Deleted if count == 0 => "The stream was already gone.".to_owned(),
        Done::Deleted => "Deleted.".to_owned(),
        Done::Appended => format!("Appended {entries}."),
        Done::Scheduled => format!("Scheduled {entries}."),
        Done::Unscheduled if count == 0 => {
            "The entry was no longer scheduled: it has been appended or cancelled.".to_owned()
        }
        Done::Unscheduled => "Cancelled the scheduled entry.".to_owned(),
        Done::Removed if count == 0 => "There was no such entry to remove.".to_owned(),
        Done::Removed => format!("Removed {entries}."),
        Done::Requeued | Done::Acknowledged if count == 0 => {
            "None of these entries was still pending.".to_owned()
        }
        Done::Requeued => format!("Requeued {entries}."),
        Done::Acknowledged => format!("Acknowledged {entries}."),
        Done::Cancelled if count == 0 => "The job had ended already.".to_owned(),
        Done::Cancelled => "Cancelled the job.".to_owned(),
        Done::CancelledRunning => {
            "Cancelled the job. A worker had begun it, so its work may still happen.".to_owned()
        }
        Done::CancelledJobs => format!("Cancelled {}.", units::counted(count, "job", "jobs")),
        Done::Redriven if kept > 0 => {
            let kept = units::count(kept);
            format!("Redrove {entries}. Left {kept}, whose entry or group no longer exists.")
        }
        Done::Redriven if count == 0 => "There was no such dead letter to redrive.".to_owned(),
        Done::Redriven => format!("Redrove {entries}."),
    })
}
